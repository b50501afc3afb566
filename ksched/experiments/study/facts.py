"""What the defaults of a study depend on besides its keys, and what they tell the user."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, NamedTuple, TypeVar, cast

from ksched.common.warning_record import WarningRecord

T = TypeVar("T")


class Purpose(Enum):
    """What the caller does with the runs."""

    VERDICT = auto()
    PRECISION = auto()
    """It adds replicates until an interval is narrow enough."""
    SEARCH = auto()
    """It measures candidates that are not known yet, and tests nothing."""
    NODE_AGENT = auto()
    """A search whose episodes each have another seed."""
    JOB_AGENT = auto()
    """Likewise, for an agent that orders jobs."""
    SIZING = auto()
    """It replays the workload on other numbers of nodes, and has targets instead of a question."""
    TABLES = auto()
    """It only stores the runs of shipped policies."""


class Fact(Enum):
    """Something that only a replay can reveal. The value completes "a first replay shows ..."."""

    INPUTS = "what the policy reads"
    ESTIMATES = "whether the policy reads estimates"
    NODE_COLUMNS = "which columns of the nodes are read"
    AT_ONCE = "whether all jobs are submitted at once"
    WAITS = "whether jobs wait under the baseline"
    OVERFULL = "whether pods are left without a node"
    BATCH = "whether most of the work is done after the last arrival"
    STOPS = "whether the policy suspends or moves jobs"
    RUN_TIMES = "whether a policy changes how long jobs run"
    OVERLOAD = "whether packing overloads the nodes"
    RECORD = "which scheduler matches the record"
    BARRED = "whether the policy can get a verdict"
    PANEL = "which built-in policy is the strongest"
    JOINED_PANEL = "whether the best order and the best score are stronger together"
    MOVES = "how many pods the policy and its rival move"
    MATCHED_MOVES = "how much of an equal budget of moves the rival spends"
    OTHERS_WAIT = "whether jobs wait under any policy"
    JOB_MEAN = "whether the metric is a mean over jobs"
    PARTS = "how many parts the primary metrics have"
    PERIODS = "whether periods can give a verdict"


PANELS = (Fact.PANEL, Fact.JOINED_PANEL)
"""These are measured last, on the replicates that the other facts decide. The panel's values are then the study's."""


class Waits(NamedTuple):
    """The share of the jobs that wait, and the offered load; 0 if the arrivals have no rate.

    ``overload`` is the metric that shows the cluster to be overcommitted, or "". ``any_started`` is false if no
    job found a node. ``is_batch`` says that most work follows the last arrival, and ``crowded_out`` is the share of
    the pods that never got a node because others kept the space; None if every pod finishes.
    """

    share: float
    offered_load: float
    overload: str = ""
    any_started: bool = True
    is_batch: bool = False
    crowded_out: float | None = None


class Stops(NamedTuple):
    """How often the policies under study suspended a job, and moved a pod."""

    suspensions: int
    moves: int


class RecordMatch(NamedTuple):
    """A metric's value in a history's record, and in its replays under the default profile and under packing."""

    recorded: float
    spreading: float
    packing: float


class Moves(NamedTuple):
    """The moves per 100 pods of the policy under study and its rival, and the time between the policy's rounds."""

    own: float
    rival: float
    interval_s: float


class Barred(NamedTuple):
    """Why no policy under study can get a verdict, and the seeds of the replays that show it."""

    reasons: tuple[str, ...]
    seeds: frozenset[str]


class Facts:
    """The facts that have been measured, and those that a choice had to assume.

    Attributes:
        measured: For each fact one of the records above, a bool, for PERIODS the obstacle or "", for
            OVERLOAD the metric or "", for INPUTS and NODE_COLUMNS their names, for ESTIMATES the policy or "", for
            PARTS their number by metric, and for a panel its ranking or None.
        open: The assumed ones, in the order in which they were needed.
    """

    def __init__(self, measured: Mapping[Fact, Any], purpose: Purpose) -> None:
        self.measured = measured
        self.open: tuple[Fact, ...] = ()
        self._can_measure = purpose not in (Purpose.TABLES, Purpose.SIZING)

    def get(self, fact: Fact, assumed: T) -> T:
        """Return a fact, or else the assumed value."""
        if self._can_measure and fact not in (*self.measured, *self.open):
            self.open += (fact,)
        return cast(T, self.measured.get(fact, assumed))

    def close(self) -> None:
        """Assume every fact that is needed from now on, instead of measuring it."""
        self._can_measure = False

    @property
    def open_before_panel(self) -> tuple[Fact, ...]:
        """The assumed ones other than :data:`PANELS`."""
        return tuple(fact for fact in self.open if fact not in PANELS)

    def waits(self) -> Waits:
        """Return the waits under the baseline, or else assume that all jobs wait."""
        return self.get(Fact.WAITS, Waits(1.0, 0.0))


Message = str | WarningRecord
"""A choice that a user would not expect, or a warning."""
