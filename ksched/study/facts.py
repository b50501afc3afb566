"""What the defaults of a study depend on besides its keys, and what they tell the user."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, NamedTuple


class Purpose(Enum):
    """What the caller does with the runs."""

    VERDICT = auto()
    PRECISION = auto()
    """It adds replicates until an interval is narrow enough."""
    SEARCH = auto()
    """It measures candidates that are not known yet, and tests nothing."""
    TABLES = auto()
    """It only stores the runs of shipped policies."""


class Fact(Enum):
    """Something that only a replay can reveal. The value completes "a first replay shows ..."."""

    WAITS = "whether jobs wait under the baseline"
    BATCH = "whether most jobs run after the last arrival"
    STOPS = "whether the policy suspends or moves jobs"
    RECORD = "which scheduler matches the record"
    MOVES = "how many pods the policy and its rival move"
    MATCHED_MOVES = "how much of an equal budget of moves the rival spends"
    OTHERS_WAIT = "whether jobs wait under any policy"
    PERIODS = "whether periods can give a verdict"


class Waits(NamedTuple):
    """The share of the jobs that wait, and the offered load; 0 if the arrivals have no rate."""

    share: float
    offered_load: float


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


Facts = Mapping[Fact, Any]
"""Those that have been measured: one of the records above, a bool, or for PERIODS the obstacle or ""."""


class Message(NamedTuple):
    """A choice that a user would not expect, or a warning."""

    text: str
    is_warning: bool = False

    def __str__(self) -> str:
        return f"warning: {self.text}" if self.is_warning else self.text
