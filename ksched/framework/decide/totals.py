"""One array of total scores per signature, for plugins whose results follow from a node's resources.

A decision is then a refresh of the nodes that changed and an argmax. Nodes in a state that was seen before cost one
dictionary lookup; plugins are called only for new states. :mod:`.signature_entry` serves all other signatures.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections.abc import Hashable, Iterable, Sequence
from typing import TYPE_CHECKING, cast

import numpy as np

from ksched.framework.decide.columns import state_function
from ksched.framework.decide.evaluation import PluginScores, Scored
from ksched.framework.decide.invoke import check_bounds
from ksched.framework.decide.score_part import ScorePart
from ksched.framework.decide.verdicts import PASSES, Verdicts
from ksched.tables import IMAGES, NODE, USAGE, NodeView
from ksched.tables.arrays import AnyArray, FloatArray, Int32Array, IntArray
from ksched.tables.changes import NodeRows, rows_where

if TYPE_CHECKING:
    from ksched.framework.decide.signature_entry import SignatureEntry

REJECTED = -math.inf
"""The total of a node that is not feasible."""
UNSCORED = math.inf
"""The total of a feasible node that has yet to be scored."""
_UNCHECKED = -1
_MAX_STATES = 1 << 12
_FEW_ROWS = 16
_MAX_RECALLED_ROWS = 100
"""For more changed nodes than this, calling the plugins is cheaper than looking up each state."""


class NoLongerValid(Exception):
    """A plugin has read more than the states identify, or has scored nodes differently that had one score so far."""


class StateTotals:
    """The verdict and the total score of every node, as of the last :meth:`refresh`.

    Plugins that read no usage are *static*: their verdicts are fixed, and their scores must be equal on all nodes.
    The others are *dynamic*, and must have no normaliser.
    """

    @staticmethod
    def suit(entry: SignatureEntry) -> bool:
        """Return whether the plugins of an entry that has just been scored qualify."""
        return all(column.is_memoised or not column.groups & USAGE for column in entry.columns) and all(
            (part.column.is_memoised and not part.is_normalised)
            if part.column.groups & USAGE
            else part.constant is not None
            for part in entry.parts
        )

    def __init__(self, entry: SignatureEntry, scored: Scored, verdicts: Verdicts) -> None:
        self.table = table = entry.table
        self._entry, self._verdicts = entry, verdicts
        self._usage, self._position = table.logs[USAGE], table.logs[USAGE].position
        self._logs = table.logs[NODE], table.logs[IMAGES]
        self._version = self._logs[0].position + self._logs[1].position
        self._filters = [column for column in entry.columns if column.groups & USAGE]
        self._dynamic = [part for part in entry.parts if part.column.groups & USAGE]
        self._static_parts = [part for part in entry.parts if not part.column.groups & USAGE]
        self._constant = entry.base + sum(part.weight * (part.constant or 0) for part in self._static_parts)
        self._sum_type = np.int64 if all(part.plugin.scale.is_integer for part in entry.parts) else np.float64
        self._reads = self._dynamic_reads()
        self._state_of = state_function(table, self._reads | USAGE) or int
        self._known: dict[Hashable, tuple[int, float]] = {}
        """The dynamic filters' verdict and the total, by state."""
        self.first: Int32Array = entry.first.copy()
        self.totals: FloatArray = np.full(table.n, REJECTED)
        self.totals[scored.rows] = scored.totals
        self._firsts = self.first.data
        self._totals = cast("memoryview[float]", self.totals.data)
        self._static: Int32Array = np.zeros(table.n, dtype=np.int32)
        """The first verdict of the static filters."""
        for column in reversed(entry.columns):
            if column.rejects and not column.groups & USAGE:
                self._static = np.where(column.codes == PASSES, self._static, column.codes)
        self._has_static = bool(self._static.any())
        exceptions = self._static.copy()
        for part in self._static_parts:  # Score may rely on feasibility, so it has not seen all nodes yet
            exceptions[part.column.stale & (exceptions == PASSES)] = _UNCHECKED
        self._exceptions: list[int] = exceptions.tolist()
        """By row: the static verdict, or _UNCHECKED while the static scores are unknown."""
        self._unchecked = self._exceptions.count(_UNCHECKED)
        self._streak = 0
        self._top = REJECTED
        self._tied: NodeRows = []
        """The scored rows with the highest total, ``_top``, ascending; empty while they are unknown."""
        self._unscored: list[int] | None = []
        """Rows that include all that are UNSCORED; None if those may be any."""
        self.rows: IntArray = np.arange(table.n)
        self._is_listed = bytearray(b"\1") * table.n
        """By row: whether its scores are in the arrays of ``_scores``. The others are memoised by state."""
        self._scores = {part: _StateScores(part, scored.rows, self._is_listed) for part in self._dynamic}
        self.parts: Sequence[PluginScores] = [self._scores.get(part) or part for part in entry.parts]
        self.scored = Scored(self.rows, self.totals, self.parts)
        """All nodes, including the rejected ones."""

    def _dynamic_reads(self) -> int:
        reads = 0
        for column in (*self._filters, *(part.column for part in self._dynamic)):
            reads |= column.reads
        return reads

    # -- filtering ------------------------------------------------------------------------------------------

    def refresh(self) -> None:
        """Filter the nodes that changed, and give those that pass a known total or UNSCORED.

        Raises:
            NoLongerValid: The totals must be discarded.
        """
        node, images = self._logs
        if node.position + images.position != self._version:  # the static results no longer hold
            raise NoLongerValid
        usage = self._usage
        if usage.position == self._position:
            return
        rows = usage.touched(self._position)
        self._position = usage.position
        if not isinstance(rows, list):
            # With fewer known states than changed nodes, as after a wide gang, most nodes are in a known state.
            if rows is None or not len(self._known) < len(rows) <= _MAX_RECALLED_ROWS:
                self._streak = 0
                self._filter_many(self.rows if rows is None else rows)
                return
            rows = cast("list[int]", rows.tolist())
        self._streak = self._streak + 1 if len(rows) == 1 else 0
        if not isinstance(self._tied, list):
            self._tied = self._tied.tolist()
        # Nodes in a state that has been seen before need no plugin call.
        missing = self._recall(rows)
        if missing:
            verdicts = self._dynamic_verdicts(missing).tolist()
            results = [(verdict, REJECTED if verdict else UNSCORED) for verdict in verdicts]
            self._remember(map(self._state_of, missing), results)
            self._recall(missing)

    def _recall(self, rows: list[int]) -> list[int]:
        """Update the rows whose state is known, and return the others."""
        known, state_of, exceptions = self._known, self._state_of, self._exceptions
        firsts, is_listed, missing = self._firsts, self._is_listed, []
        for row in rows:
            is_listed[row] = False
            found = known.get(state_of(row))
            if found is None:
                missing.append(row)
            elif exceptions[row] > PASSES:
                firsts[row] = min(found[0], exceptions[row], key=self._verdicts.orders().item)
            else:
                firsts[row], total = found
                total = UNSCORED if exceptions[row] and total != REJECTED else total
                if total != self._totals[row]:
                    self._set_total(row, total)
        return missing

    def _set_total(self, row: int, total: float) -> None:
        before, self._totals[row], tied = self._totals[row], total, self._tied
        if total == UNSCORED and self._unscored is not None:
            self._unscored = [*self._unscored, row] if len(self._unscored) < _FEW_ROWS else None
        if not isinstance(tied, list) or not tied:
            self._tied = []
        elif total > self._top and total != UNSCORED:
            self._top, self._tied = total, [row]
        elif total == self._top:
            insort(tied, row)
        elif before == self._top:
            del tied[bisect_left(tied, row)]

    def _remember(self, states: Iterable[Hashable], results: Iterable[tuple[int, float]]) -> None:
        if len(self._known) > _MAX_STATES:
            self._known.clear()
        self._known.update(zip(states, results, strict=True))

    def _filter_many(self, rows: IntArray) -> None:
        first = self._dynamic_verdicts(rows)
        if self._has_static:
            orders, static = self._verdicts.orders(), self._static[rows]
            first = np.where(orders[static] < orders[first], static, first)
        self.first[rows] = first
        self.totals[rows] = np.where(first, REJECTED, UNSCORED)
        self._tied, self._unscored = [], None

    def _dynamic_verdicts(self, rows: NodeRows) -> AnyArray:
        first = None
        for column in self._filters:
            codes = column.results(rows)
            first = codes if first is None else np.where(first, first, codes)
        if self._dynamic_reads() != self._reads:
            raise NoLongerValid
        return np.zeros(len(rows), dtype=np.int32) if first is None else first

    # -- scoring --------------------------------------------------------------------------------------------

    def best(self, *, needs_scores: bool) -> NodeRows:
        """Score the nodes that need it, and return the feasible rows with the highest total, ascending.

        Without ``needs_scores``, the only feasible node stays UNSCORED. The result is valid until the next refresh.

        Raises:
            NoLongerValid: The totals must be discarded.
        """
        totals = self.totals
        if self._unscored != []:
            if self._unscored is None:
                rows = rows_where(totals == UNSCORED)
            else:
                rows = sorted({row for row in self._unscored if self._totals[row] == UNSCORED})
            if len(rows) == 1 and not needs_scores and not len(self._tied) and self._has_one_feasible_node():
                self._unscored = list(rows)
                return rows
            if len(rows):
                self._score(rows, needs_scores)
            self._unscored = []
        if not len(self._tied):
            self._top = totals.item(totals.argmax())
            self._tied = [] if self._top == REJECTED else (totals == self._top).nonzero()[0]
        return self._tied

    def _has_one_feasible_node(self) -> bool:
        return len(self.first) == 1 or np.count_nonzero(self.first) == len(self.first) - 1

    def _sum(self, rows: NodeRows, *, lists_scores: bool = False) -> AnyArray:
        totals = np.full(len(rows), self._constant, dtype=self._sum_type)
        for part in self._dynamic:
            raw = part.column.results(rows)
            scale = part.plugin.scale
            if not scale.contains(raw):
                check_bounds(part.plugin, raw, raw, NodeView(self.table, rows))
            scores = scale.points(raw)
            if lists_scores:
                self._scores[part].listed[rows] = scores
            totals += scores if part.weight == 1 else part.weight * scores
        if self._dynamic_reads() != self._reads:
            raise NoLongerValid
        return totals

    def _score(self, rows: NodeRows, needs_scores: bool) -> None:
        if self._unchecked:
            self._check_static(rows if isinstance(rows, list) else rows.tolist())
        totals = self._sum(rows, lists_scores=not isinstance(rows, list))
        if not isinstance(rows, list):
            self.totals[rows], self._tied = totals, []
            np.frombuffer(self._is_listed, dtype=np.bool_)[rows] = True
            return
        results = totals.tolist()
        for row, total in zip(rows, results, strict=True):
            self._is_listed[row] = False
            self._set_total(row, total)
        self._remember(map(self._state_of, rows), [(PASSES, total) for total in results])
        if self._streak:
            keeps_totals = not needs_scores and all(part.column.reads_only_resources for part in self._dynamic)
            self._entry.look_ahead(rows[0], self._streak, self._feasible, self._learn if keeps_totals else None)

    def _learn(self, rows: IntArray, states: AnyArray) -> None:
        """Remember the verdicts and totals of rows that are temporarily in other ``states``."""
        verdicts, totals = self._dynamic_verdicts(rows), np.full(len(rows), REJECTED)
        if len(feasible := (verdicts == PASSES).nonzero()[0]):
            totals[feasible] = self._sum(rows[feasible])
        self._remember(states.tolist(), zip(verdicts.tolist(), totals.tolist(), strict=True))

    def _check_static(self, rows: list[int]) -> None:
        """Make sure that the static scores hold for nodes that are feasible for the first time."""
        exceptions = self._exceptions
        if not (new := [row for row in rows if exceptions[row] == _UNCHECKED]):
            return
        for part in self._static_parts:
            if part.column.stale[new].any():
                part.column.refresh_where(self.totals == UNSCORED)
            if part.column.groups & USAGE or not part.column.uniform:
                raise NoLongerValid
        for row in new:
            exceptions[row] = PASSES
        self._unchecked -= len(new)

    def feasible_rows(self) -> IntArray:
        """Return the rows that pass the filters, ascending."""
        return (self.totals > REJECTED).nonzero()[0]

    def _feasible(self) -> Scored:
        rows = self.feasible_rows()
        return Scored(rows, self.totals[rows], self.parts)


class _StateScores:
    """:class:`~.evaluation.PluginScores` of a dynamic plugin, which are looked up only for a record."""

    __slots__ = ("_column", "_is_listed", "_scale", "listed", "name", "weight")
    constant = None

    def __init__(self, part: ScorePart, scored: IntArray, is_listed: bytearray) -> None:
        self.name, self.weight, self._column, self._is_listed = part.name, part.weight, part.column, is_listed
        self._scale = part.plugin.scale
        self.listed = np.zeros(len(is_listed), dtype=np.int8 if self._scale.is_integer else np.float64)
        self.listed[scored] = part.of(scored)

    def of(self, rows: IntArray) -> AnyArray:
        return np.fromiter(self.of_few(rows.tolist()), np.float64, len(rows))

    def of_few(self, rows: list[int]) -> Iterable[float]:
        is_listed, listed = self._is_listed, self.listed.item
        memoised = iter(self._column.results_of_few([row for row in rows if not is_listed[row]]))
        return [listed(row) if is_listed[row] else self._scale.point(next(memoised)) for row in rows]
