"""The result types of PreFilter, Filter and Score for one pod.

:mod:`.plain` is the reference implementation; :mod:`.cached` gives the same results incrementally.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, TypeAlias

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.verdicts import PASSES, Verdicts
from ksched.framework.diagnostics.mistakes import wrong_answer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import PreFilterResult
from ksched.framework.status import Code, Status
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import AnyArray, BoolArray, Int32Array, IntArray
from ksched.tables.changes import NodeRows

if TYPE_CHECKING:
    from ksched.framework.decide.columns import FilterColumn
    from ksched.framework.decide.plain import Evaluation
    from ksched.framework.decide.score_part import ScorePart

PreFilterAnswer = Status | PreFilterResult | None
CallArgs: TypeAlias = tuple[Cycle, PodView]
"""The first two arguments of a plugin's methods: the cycle, and the pod as the plugin may see it."""


@dataclass(frozen=True, slots=True)
class PreFilterOutcome:
    """``status`` rejects the pod everywhere; ``node_names`` narrows the search; ``skipped`` filters are not run.

    ``narrowing`` are the plugins that left nodes out.
    """

    skipped: frozenset[str]
    status: Status | None = None
    node_names: frozenset[str] | None = None
    narrowing: tuple[str, ...] = ()


def merge(answers: Iterable[tuple[PluginRecord, PreFilterAnswer]]) -> PreFilterOutcome:
    """Merge (plugin, answer) pairs in profile order (upstream: frameworkImpl.RunPreFilterPlugins, v1.30).

    "Unschedulable" is recorded and later plugins still run; "UnschedulableAndUnresolvable" stops the loop. ``answers``
    may be lazy: the remaining plugins are then never called.
    """
    skipped: set[str] = set()
    rejected: Status | None = None
    names: frozenset[str] | None = None
    narrowing: list[str] = []
    for plugin, result in answers:
        if isinstance(result, Status):
            if result.code is Code.SKIP:
                skipped.add(plugin.name)
            elif result.code is Code.UNSCHEDULABLE:
                rejected = result.by(plugin.name)
            elif result.code is not Code.SUCCESS:
                return PreFilterOutcome(frozenset(skipped), result.by(plugin.name))
        elif isinstance(result, PreFilterResult):
            if result.node_names is None:
                continue
            narrowing.append(plugin.name)
            names = result.node_names if names is None else names & result.node_names
            if not names:
                return PreFilterOutcome(frozenset(skipped), _no_nodes_status(narrowing), names)
        elif result is not None:
            expected = "None, a Status or a PreFilterResult"
            raise wrong_answer(plugin, "pre_filter", result, expected, "keep what you computed in cycle.state")
    return PreFilterOutcome(frozenset(skipped), rejected, names, tuple(narrowing))


def _no_nodes_status(narrowing: list[str]) -> Status:
    if len(narrowing) == 1:
        reason = f"node(s) didn't satisfy plugin {narrowing[0]}"
    else:
        reason = f"node(s) didn't satisfy plugin(s) [{' '.join(narrowing)}] simultaneously"
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,))


@dataclass(frozen=True, slots=True)
class DecidingPlugins:
    """A profile's PreFilter, Filter and Score plugins, in order, with their table.

    ``filters`` are (order, plugin), ``scores`` (plugin, weight) with node-local plugins first: in this order a decision
    records their points. ``node_local`` are the names of the node-local ones.
    """

    table: NodeTable
    pre_filters: Sequence[PluginRecord]
    filters: Sequence[tuple[int, PluginRecord]]
    scores: Sequence[tuple[PluginRecord, int]]
    verdicts: Verdicts
    node_local: frozenset[str]

    @property
    def all(self) -> list[PluginRecord]:
        """Each of the plugins once."""
        filters = [plugin for _, plugin in self.filters]
        scores = [plugin for plugin, _ in self.scores]
        return list(dict.fromkeys([*self.pre_filters, *filters, *scores]))

    @property
    def resource_filter(self) -> PluginRecord | None:
        """The first filter that only compares a pod's requests with what is free."""
        fits = (plugin for _, plugin in self.filters if plugin.filters_only_by_resources)
        return next((plugin for plugin in fits if plugin.node_local and not plugin.ignores_amounts), None)


@dataclass(slots=True)
class Filtered:
    """Filter results for ``rows`` of the table (None: all nodes). The arrays are read-only.

    ``first`` int32: verdict id of the first filter that rejects a node, ``PASSES`` where none does. ``feasible`` bool:
    nodes that can run the pod and were evaluated; ``count`` of them. ``nodes_by_verdict``: the number of evaluated
    nodes per verdict.
    """

    rows: IntArray | None
    first: Int32Array
    feasible: BoolArray
    count: int
    nodes_by_verdict: Mapping[int, int]

    @classmethod
    def of(cls, rows: IntArray | None, first: Int32Array) -> Filtered:
        """Build a result in which all ``rows`` were evaluated."""
        numbers = counts_of(first)
        return cls(rows, first, first == PASSES, numbers.get(PASSES, 0), numbers)

    def feasible_rows(self) -> IntArray:
        """Return the feasible nodes' rows in the table, ascending."""
        places = self.feasible.nonzero()[0]
        return places if self.rows is None else self.rows[places]


def counts_of(verdicts: Int32Array) -> dict[int, int]:
    """Count rows by verdict."""
    return {verdict: count for verdict, count in enumerate(np.bincount(verdicts).tolist()) if count}


class PluginScores(Protocol):
    """One Score plugin's normalised scores."""

    @property
    def name(self) -> str: ...

    @property
    def weight(self) -> int: ...

    @property
    def constant(self) -> float | None:
        """The score of all nodes, if their raw scores are known to be equal."""

    def of(self, rows: IntArray) -> AnyArray:
        """Return the scores of some feasible ``rows`` of the table."""

    def of_few(self, rows: list[int]) -> Iterable[float]:
        """Return the scores of some feasible ``rows`` of the table, to be consumed before the next evaluation."""

    @property
    def is_rounded(self) -> bool:
        """Whether nodes with the same weighted score may differ in :meth:`exact`."""

    def exact(self, rows: IntArray) -> AnyArray:
        """Return numbers that order some feasible ``rows`` as the plugin does, without rounding. Higher is better."""


class ZeroScores(NamedTuple):
    """:class:`PluginScores` of a plugin that skips the pod without having a PreScore."""

    name: str
    weight: int
    constant: int = 0
    is_rounded: bool = False

    def of(self, rows: IntArray) -> AnyArray:
        return np.zeros(len(rows), dtype=np.int64)

    def of_few(self, rows: list[int]) -> Iterable[float]:
        return [0] * len(rows)

    def exact(self, rows: IntArray) -> AnyArray:
        return self.of(rows)


class ScoresOfRows(NamedTuple):
    """:class:`PluginScores` as ``scores`` of ascending ``rows``."""

    name: str
    weight: int
    rows: IntArray
    scores: AnyArray
    unrounded: AnyArray | None = None
    """What :meth:`exact` selects from; None if the weighted ``scores`` have lost nothing."""
    constant: None = None
    """Always None; mirrors ``constant`` of :class:`~.score_part.ScorePart`."""

    def of(self, rows: IntArray) -> AnyArray:
        """Return the scores of some of the rows."""
        return self.scores if rows is self.rows else self.scores[np.searchsorted(self.rows, rows)]

    def of_few(self, rows: list[int]) -> Iterable[float]:
        return map(self.scores.item, self.rows.searchsorted(rows).tolist())

    @property
    def is_rounded(self) -> bool:
        return self.unrounded is not None

    def exact(self, rows: IntArray) -> AnyArray:
        values = self.scores if self.unrounded is None else self.unrounded
        return values.take(self.rows.searchsorted(rows))


@dataclass(slots=True)
class Scored:
    """Weighted sums of all scores: ``totals`` int64 or float64 of the feasible ``rows`` of the table, ascending.

    ``parts`` are the per-plugin scores. The arrays are read-only and valid until the next evaluation.
    """

    rows: IntArray
    totals: AnyArray
    parts: Sequence[PluginScores]


@dataclass(slots=True)
class Placed:
    """The node in ``row`` is the best for a pod. The arrays are valid until the table changes."""

    evaluation: Evaluation
    row: int
    scored: Scored
    best: NodeRows
    """The positions in ``scored`` of the best nodes."""
    nodes_by_verdict: Mapping[int, int] | None = None
    """The number of evaluated nodes per verdict; None unless the decision is to be explained."""
    filtered: Filtered | None = None
    """None if filtering was no separate step."""


@dataclass(slots=True)
class Rejected:
    """No node takes a pod (upstream: FitError)."""

    evaluation: Evaluation
    filtered: Filtered | None = None
    """None if nothing has needed the verdict of each node."""
    nominated: Filtered | None = None
    """The result for the pod's nominated node, which is evaluated first."""
    status: Status | None = None
    """A rejection by PreFilter or an error, which holds for all nodes."""
    rejecting: tuple[str, ...] | None = None
    """Where a template's entry has left no node: the filters after its own that rejected any, if that is known."""


BreakTie: TypeAlias = Callable[[IntArray, Cycle, NodeRows], int]
"""Returns one of some rows, given the positions of those that are equally good."""


class CachedResults:
    """Per-node results that may be cached for later pods of the same signature.

    ``columns`` are verdicts of node-local filters, ``parts`` their scores; ``nominated`` are verdicts with nominated
    pods in place (a NominatedPass), ``findings`` PostFilter results (a RowMemory), ``shared`` more of these by key, for
    any signature.
    """

    def __init__(
        self,
        columns: Sequence[FilterColumn] = (),
        parts: Sequence[ScorePart] = (),
        shared: dict[Hashable, Any] | None = None,
    ) -> None:
        self.columns = columns
        self.parts = parts
        self.nominated: Any = None
        self.findings: Any = None
        self.shared: dict[Hashable, Any] = {} if shared is None else shared
