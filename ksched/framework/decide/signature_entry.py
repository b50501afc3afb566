"""The cache entry of a pod signature: verdicts, feasibility and total scores of all nodes.

After a decision one row of the table changed, so bringing an entry up to date costs a few operations on that row; only
node selection scans all rows.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from ksched.framework.decide.columns import FilterColumn, Watermark
from ksched.framework.decide.evaluation import (
    CallArgs,
    DecidingPlugins,
    Kept,
    Scored,
    ScoresOfRows,
    counts_of,
)
from ksched.framework.decide.plain import NO_OPINION
from ksched.framework.decide.pre_filter import PreFilterOutcome, merge
from ksched.framework.decide.score_part import ScorePart
from ksched.framework.decide.verdicts import PASSES, Verdicts
from ksched.tables import ALL_GROUPS, NodeView
from ksched.tables.arrays import BoolArray, Int32Array, Int64Array, IntArray


class SignatureEntry(Kept):
    """Cached results of the node-local plugins for one signature, and the list of uncached plugins.

    ``node_local``: call arguments by plugin. ``pre_filter_answers``: by plugin, answers that follow from the signature.
    ``uncached_scores``: (plugin, weight, silent) of the other Score plugins: called every time, or ``silent`` for pods
    of this signature, which then get 0 points everywhere.
    """

    def __init__(
        self,
        plugins: DecidingPlugins,
        node_local: Mapping[str, CallArgs],
        pre_filter_answers: Mapping[str, Any],
        columns: Sequence[FilterColumn],
        parts: Sequence[ScorePart],
        uncached_scores: Sequence[tuple[Any, int, bool]],
        shared: dict[Hashable, Any],
    ) -> None:
        super().__init__(columns, parts, shared)
        self.table = plugins.table
        self._base = 0 if plugins.scores else NO_OPINION
        self.node_local = node_local
        self.pre_filter_answers = dict(pre_filter_answers)
        self.uncached_pre_filters = [p for p in plugins.pre_filters if p.name not in pre_filter_answers]
        """The PreFilter plugins to call every time."""
        self.uncached_scores = uncached_scores
        self.outcome = merge(
            (p, pre_filter_answers[p.name]) for p in plugins.pre_filters if p.name in pre_filter_answers
        )
        """The merged result of the cached PreFilters."""
        self._outcomes: dict[tuple[str, ...], PreFilterOutcome] = {(): self.outcome}
        self.first: Int32Array = np.array([], dtype=np.int32)
        self.feasible: BoolArray = np.array([], dtype=np.bool_)
        self._rows: IntArray | None = None
        """The numbers of the feasible rows, if they were needed since these changed."""
        self.count = 0
        self.nodes_by_verdict: Counter[int] = Counter()
        self._totals: Int64Array = np.array([], dtype=np.int64)
        """Weighted sums of the feasible rows, int64[n]."""
        self._latest: tuple[IntArray, Int64Array] | None = None
        """Feasible rows and their totals that are not yet in ``_totals``. Often all change again before: 4 % with all
        pods distinct and 5000 nodes, 8 % with one Score plugin (tests/benchmarks/test_node_count.py)."""
        self._totals_hold = False
        self._watermark = Watermark(self.table)
        self._unscored_groups = ALL_GROUPS
        """Column groups that changed since the last :meth:`score`."""
        self._unscored: list[int] | IntArray | None = None
        """Feasible rows that changed since then; None if any may have."""

    def outcome_without(self, skipping: tuple[str, ...]) -> PreFilterOutcome:
        """Return the outcome where the filters of these plugins are skipped too."""
        found = self._outcomes.get(skipping)
        if found is None:
            skipped = self.outcome.skipped | set(skipping)
            found = self._outcomes[skipping] = replace(self.outcome, skipped=skipped)
        return found

    # -- filter ---------------------------------------------------------------------------------------------

    def filter(self) -> None:
        """Bring ``first``, ``feasible``, ``count`` and ``nodes_by_verdict`` up to date."""
        watermark = self._watermark
        rows, moved = watermark.changed_rows(), watermark.moved
        if not moved:
            return
        watermark.nodes = NodeView(self.table, rows)
        for column in self.columns:
            if column.groups & moved:
                column.refresh(watermark)
        feasible: list[int] | IntArray | None = None
        if rows is None or len(self.first) != self.table.n:
            self._filter_all()
        elif isinstance(rows, list):
            feasible = self._filter_few(rows)
        else:
            feasible = self._filter_rows(rows)
        # Changes that no score followed, because the pod fitted nowhere, are not added up.
        self._unscored = None if self._unscored_groups else feasible
        self._unscored_groups |= moved

    def _filter_all(self) -> None:
        self.first = self._first_verdicts(slice(None), self.table.n)
        self.feasible = self.first == PASSES
        self._rows = None
        self.nodes_by_verdict = Counter(counts_of(self.first))
        self.count = self.nodes_by_verdict[PASSES]

    def _filter_rows(self, rows: IntArray) -> IntArray:
        """Update the verdicts of ``rows`` and return the feasible ones."""
        first, before = self._first_verdicts(rows, len(rows)), self.first.take(rows)
        passes = first == PASSES
        moved = (first != before).nonzero()[0]
        if len(moved):
            self.first[rows] = first
            self.feasible[rows] = passes
            self._rows = None
            for verdict, count in counts_of(before.take(moved)).items():
                self.nodes_by_verdict[verdict] -= count
            for verdict, count in counts_of(first.take(moved)).items():
                self.nodes_by_verdict[verdict] += count
            self.count = self.nodes_by_verdict[PASSES]
        feasible: IntArray = rows[passes]
        return feasible

    def _first_verdicts(self, rows: IntArray | slice, size: int) -> Int32Array:
        rejecting = [column.codes[rows] for column in self.columns if column.rejects]
        if not rejecting:
            return np.zeros(size, dtype=np.int32)
        first, *others = rejecting
        for codes in others:
            first = np.where(first == PASSES, codes, first)
        return first if others else first.copy()

    def _filter_few(self, rows: list[int]) -> list[int]:
        """Do :meth:`_filter_rows` without arrays: 6 % of a decision in SchedulingBasic (test_scheduler_perf.py)."""
        verdicts = [column.codes.item for column in self.columns if column.rejects]
        numbers = self.nodes_by_verdict
        feasible = []
        for row in rows:
            verdict = PASSES
            for verdict_of in verdicts:
                verdict = verdict_of(row)
                if verdict != PASSES:
                    break
            else:
                feasible.append(row)
            before = self.first.item(row)
            if verdict != before:
                self.first[row] = verdict
                self.feasible[row] = verdict == PASSES
                self._rows = None
                numbers[before] -= 1
                numbers[verdict] += 1
        self.count = numbers[PASSES]
        return feasible

    def latest_filter(self, verdicts: Verdicts) -> int:
        """Return the order of the last filter that rejects some row, -1 where none does."""
        return max(
            (verdicts[i].order for i, count in self.nodes_by_verdict.items() if count and i != PASSES), default=-1
        )

    # -- score ----------------------------------------------------------------------------------------------

    def score(self, feasible: BoolArray) -> Scored:
        """Score ``feasible``: either ``self.feasible`` itself or a non-empty subset of it."""
        changed = self._refresh_raw_scores()
        if feasible is not self.feasible:
            self._totals_hold = False
            return self._score_some(feasible.nonzero()[0])
        if not self._totals_hold:
            changed, self._totals_hold = None, True
        rows = self._feasible_rows()
        anywhere = changed is None or not self.parts
        for part in self.parts:
            anywhere |= part.refresh(changed, rows)
        if anywhere or changed is None:
            self._latest = rows, self._sum(rows, self.parts)
        elif changed.n:
            self._keep_latest()
            self._totals[changed.select] = self._sum(changed.rows, self.parts)
        if self._latest is not None and self._latest[0] is rows:
            return Scored(rows, self._latest[1], self.parts)
        self._keep_latest()
        return Scored(rows, self._totals.take(rows), self.parts)

    def _refresh_raw_scores(self) -> NodeView | None:
        """Refresh raw scores and return the feasible nodes that changed; None if any may have."""
        moved, self._unscored_groups = self._unscored_groups, 0
        if not moved:
            return NodeView(self.table, [])
        changed = None if self._unscored is None else NodeView(self.table, self._unscored)
        for part in self.parts:
            part.column.refresh_where(self.feasible, self._watermark, moved, changed)
        return changed

    def _score_some(self, rows: IntArray) -> Scored:
        nodes = NodeView(self.table, rows)
        parts = [
            part if part.refresh_constant(rows) else ScoresOfRows(part.name, part.weight, rows, part.of_some(nodes))
            for part in self.parts
        ]
        return Scored(rows, self._sum(rows, parts), parts)

    def _keep_latest(self) -> None:
        if self._latest is not None:
            rows, totals = self._latest
            self._latest = None
            self._totals = np.zeros(self.table.n, dtype=np.int64)
            self._totals[rows] = totals

    def _feasible_rows(self) -> IntArray:
        if self._rows is None:
            self._rows = self.feasible.nonzero()[0]
        return self._rows

    def _sum(self, rows: IntArray, parts: Sequence[ScorePart | ScoresOfRows]) -> Int64Array:
        """Compute the totals of ``rows``. Constant parts are added up as numbers."""
        constant, total = self._base, None
        for part in parts:
            if part.constant is not None:
                constant += part.weight * part.constant
            else:
                scores = part.weight * part.of(rows)
                total = scores if total is None else total + scores
        return np.full(len(rows), constant) if total is None else total + constant
