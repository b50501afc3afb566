"""Prefetching of plugin results while the pods of a wide job are placed one after another.

Each placement puts one node into a state that is probably new, and a plugin call for one row costs nearly as much as
one for hundreds. The next pods will go to the best nodes, so those are evaluated together, each with one more pod.
This only fills a memo: a wrong guess costs time and changes no decision.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from ksched.errors import KschedError
from ksched.framework.decide.columns import FilterColumn, ScoreColumn
from ksched.framework.decide.evaluation import Scored
from ksched.framework.decide.verdicts import PASSES
from ksched.tables import USAGE, NodeTable, PodView
from ksched.tables.arrays import AnyArray, IntArray

Evaluate = Callable[[IntArray, AnyArray], object]
"""Evaluates and remembers some rows, which are temporarily in the resource states given."""
_MISSES = 3
"""A prefetch costs about as much as this many placements that miss the memo."""
_MIN_ROWS, _MAX_ROWS = 16, 512


class Lookahead:
    """Detects consecutive placements of one signature and prefetches for its columns.

    ``streak`` counts the consecutive refreshes that found a single changed row.
    """

    __slots__ = ("_filters", "_last_row", "_misses", "_pod", "_scores", "_table", "streak")

    def __init__(
        self, table: NodeTable, pod: PodView, filters: Sequence[FilterColumn], scores: Sequence[ScoreColumn]
    ) -> None:
        self._table = table
        self._pod = pod
        self._filters = filters
        self._scores = scores
        self.streak = 0
        self._misses = 0
        self._last_row = -1

    def record_miss(self, row: int, scored: Callable[[], Scored], evaluate: Evaluate | None = None) -> None:
        """Record that ``row`` reached a new state, and prefetch if that keeps happening.

        ``evaluate`` replaces the memo of the columns.
        """
        if row == self._last_row:
            return  # the policy packs, so the other nodes are not next
        self._last_row = row
        self._misses = min(self._misses + 1, self.streak)
        if self._misses >= _MISSES and self._table.n >= _MIN_ROWS and len((found := scored()).rows) >= _MIN_ROWS:
            self._misses = 0
            self._prefetch(found, evaluate or self._memoise)

    def _prefetch(self, scored: Scored, evaluate: Evaluate) -> None:
        table = self._table
        if not all(column.reads_only_resources for column in self._filters if column.groups & USAGE):
            return  # feasibility is unknown, and Score may rely on it
        wanted = min(_MIN_ROWS + 2 * self.streak, _MAX_ROWS, len(scored.rows))
        best = scored.rows[scored.totals >= np.partition(scored.totals, -wanted)[-wanted]].tolist()
        row_of = dict(zip(map(table.states.by_row.__getitem__, best), best, strict=True))
        rows, held = np.array(list(row_of.values())), table.held_by(self._pod)[np.newaxis]
        states = np.array(list(map(table.state_step(self._pod).__add__, row_of)), dtype=object)
        table.shift(rows, held)
        try:
            evaluate(rows, states)
        except KschedError:
            pass  # reported if a node ever reaches that state
        finally:
            table.shift(rows, -held)

    def _memoise(self, rows: IntArray, states: AnyArray) -> None:
        for filter_column in self._filters:
            if filter_column.groups & USAGE and len(rows):
                passes = filter_column.prefetch(rows, states) == PASSES
                rows, states = rows[passes], states[passes]
        for score_column in self._scores:
            if score_column.reads_only_resources and len(rows):
                score_column.prefetch(rows, states)
