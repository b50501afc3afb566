"""The record of one scheduling attempt."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields
from enum import Enum
from functools import lru_cache
from operator import attrgetter
from typing import NamedTuple, overload

from ksched.common.points import plain_points
from ksched.framework.decide.verdicts import Rejection, Verdicts
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray


class Outcome(Enum):
    """The result of a scheduling attempt."""

    SCHEDULED = "scheduled"
    UNSCHEDULABLE = "unschedulable"
    ERROR = "error"


class Tally(NamedTuple):
    """Node counts by verdict id, from which a decision's ``rejections`` are derived."""

    verdicts: Verdicts
    nodes: Mapping[int, int]

    def rejections(self) -> tuple[Rejection, ...]:
        """Return the rejections, most nodes first."""
        return self.verdicts.rejections(self.nodes)


@dataclass(frozen=True, slots=True)
class Candidate:
    """A feasible node with its total and each plugin's weighted score."""

    node: str
    total: float
    scores: dict[str, float]


@dataclass(frozen=True, slots=True)
class ScoreDetail:
    """A Score plugin or extender over the feasible nodes: ``raw`` as returned, and ``normalized`` to points."""

    plugin: str
    weight: int
    raw: AnyArray
    normalized: AnyArray

    @property
    def weighted(self) -> AnyArray:
        """The plugin's contribution to the total."""
        return self.normalized * self.weight


class Ranking(Sequence[Candidate]):
    """The best nodes of a decision as columns. It acts as a tuple of candidates, which are created on first use.

    ``scores`` are unweighted: those of the first of ``plugins`` (name, weight) for all ``nodes``, then the second's.
    """

    __slots__ = ("_candidates", "nodes", "plugins", "scores", "totals")

    def __init__(
        self, nodes: list[str], totals: list[float], plugins: tuple[tuple[str, int], ...], scores: list[float]
    ) -> None:
        self.nodes = nodes
        self.totals = totals
        self.plugins = plugins
        self.scores = scores
        self._candidates: tuple[Candidate, ...] | None = None

    @classmethod
    def of(cls, candidates: Sequence[Candidate]) -> Ranking:
        """Convert the candidates of one decision to columns."""
        names = candidates[0].scores if candidates else {}
        return cls(
            [candidate.node for candidate in candidates],
            [candidate.total for candidate in candidates],
            tuple((name, 1) for name in names),
            [candidate.scores[name] for name in names for candidate in candidates],
        )

    def select(self, ranks: list[int]) -> Ranking:
        """Return some of the candidates, in this order."""
        scores = [self.scores[first + rank] for first in range(0, len(self.scores), len(self)) for rank in ranks]
        return Ranking(
            [self.nodes[rank] for rank in ranks], [self.totals[rank] for rank in ranks], self.plugins, scores
        )

    def _tuple(self) -> tuple[Candidate, ...]:
        if self._candidates is None:
            self._candidates = tuple(map(self._candidate, range(len(self))))
        return self._candidates

    def _candidate(self, rank: int) -> Candidate:
        scores = zip(self.plugins, self.scores[rank :: len(self)], strict=True)
        points = {name: plain_points(weight * score) for (name, weight), score in scores}
        return Candidate(self.nodes[rank], plain_points(self.totals[rank]), points)

    def __len__(self) -> int:
        return len(self.nodes)

    @overload
    def __getitem__(self, index: int) -> Candidate: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[Candidate, ...]: ...
    def __getitem__(self, index: int | slice) -> Candidate | tuple[Candidate, ...]:
        return self._tuple()[index]

    def __iter__(self) -> Iterator[Candidate]:
        return iter(self._tuple())

    def __eq__(self, other: object) -> bool:
        return self._tuple() == other

    def __add__(self, other: Sequence[Candidate]) -> tuple[Candidate, ...]:
        return (*self, *other)

    def __radd__(self, other: Sequence[Candidate]) -> tuple[Candidate, ...]:
        return (*other, *self)

    def __repr__(self) -> str:
        return repr(self._tuple())


@dataclass(slots=True)
class Decision:
    """The scheduling decision for a pod, with its reasons.

    ``nodes`` is the number of nodes in the cluster, ``evaluated`` how many were examined, ``feasible`` how many could
    run the pod, ``tied`` how many shared the best total. ``top`` holds the best candidates, best first.
    """

    pod: PodView
    outcome: Outcome
    time_ns: int
    attempt: int
    nodes: int
    evaluated: int
    feasible: int = 0
    node: str | None = None
    score: float | None = None
    tied: int = 0
    top: Sequence[Candidate] = ()
    tally: Tally | None = None
    """Filter results, None if filters did not run. ``rejections`` are derived from it lazily."""
    nominated_node: str | None = None
    """The node that PostFilter nominated."""
    pre_filter_reasons: tuple[str, ...] = ()
    """The reasons for a PreFilter rejection, before any node was evaluated, or for an error."""
    victims: tuple[str, ...] = ()
    """Preemption victims ("namespace/name")."""
    post_filter: str = ""
    """The reason PostFilter failed."""
    _rejections: tuple[Rejection, ...] | None = field(default=None, init=False, repr=False)
    _plugins: frozenset[str] | None = field(default=None, init=False, repr=False)

    @property
    def rejections(self) -> tuple[Rejection, ...]:
        """Rejection reasons: as set, otherwise derived from the results of the filters."""
        if self._rejections is None:
            self._rejections = self.tally.rejections() if self.tally is not None else ()
        return self._rejections

    @rejections.setter
    def rejections(self, rejections: tuple[Rejection, ...]) -> None:
        self._rejections = rejections

    @property
    def plugins(self) -> frozenset[str]:
        """Plugins that rejected the pod or a node: their events may make it schedulable."""
        if self._plugins is None:
            self._plugins = frozenset([rejection.plugin for rejection in self.rejections])
        return self._plugins

    @plugins.setter
    def plugins(self, plugins: frozenset[str]) -> None:
        self._plugins = plugins

    def of(self, pod: PodView, attempt: int) -> Decision:
        """Copy the decision for an equivalent pod."""
        # Several times faster than dataclasses.replace.
        same = Decision(pod, self.outcome, self.time_ns, attempt, *_LATER_FIELDS(self))
        same.rejections = self.rejections
        same.plugins = self.plugins
        return same

    def message(self) -> str:
        """Format the failure like upstream's FitError: ``0/5 nodes are available: 3 Insufficient cpu.``"""
        if not self.nodes:
            return "no nodes available to schedule pods"
        if self.outcome is Outcome.ERROR:
            return ", ".join(self.pre_filter_reasons)
        if self.pre_filter_reasons:
            message = f"0/{self.nodes} nodes are available: {', '.join(self.pre_filter_reasons)}."
        else:
            message = _fit_error(self.nodes, self.rejections)
        return f"{message} {self.post_filter}" if self.post_filter else message


_LATER_FIELDS = attrgetter(*[one.name for one in fields(Decision) if one.init][4:])


@lru_cache(maxsize=1024)
def _fit_error(nodes: int, rejections: tuple[Rejection, ...]) -> str:
    """Format a FitError; cached because pods of one template get the same message."""
    counts: dict[str, int] = {}
    for rejection in rejections:
        counts[rejection.reason] = counts.get(rejection.reason, 0) + rejection.nodes
    reasons = ", ".join(sorted([f"{count} {reason}" for reason, count in counts.items()]))
    return f"0/{nodes} nodes are available:" + (f" {reasons}." if reasons else "")
