"""Prefetching of plugin results while the pods of a wide job are placed one after another.

Each placement puts one node into a state that is probably new, and a plugin call for one row costs nearly as much as
one for hundreds. The next pods will go to the best nodes, so those are evaluated together, each with one more pod.
This only fills the memo of the columns: a wrong guess costs time and changes no decision.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from ksched.errors import KschedError
from ksched.framework.decide.columns import FilterColumn, ScoreColumn
from ksched.framework.decide.evaluation import Scored
from ksched.framework.decide.verdicts import PASSES
from ksched.tables import USAGE, NodeTable, PodView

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

    def record_miss(self, row: int, scored: Callable[[], Scored]) -> None:
        """Record that ``row`` reached a new state, and prefetch if that keeps happening."""
        if row == self._last_row:
            return  # the policy packs, so the other nodes are not next
        self._last_row = row
        self._misses = min(self._misses + 1, self.streak)
        if self._misses >= _MISSES and self._table.n >= _MIN_ROWS and len((found := scored()).rows) >= _MIN_ROWS:
            self._misses = 0
            self._prefetch(found)

    def _prefetch(self, scored: Scored) -> None:
        table = self._table
        filters = [column for column in self._filters if column.groups & USAGE]
        scores = [column for column in self._scores if column.reads_only_resources]
        if not all(column.reads_only_resources for column in filters):
            return  # feasibility is unknown, and Score may rely on it
        wanted = min(_MIN_ROWS + 2 * self.streak, _MAX_ROWS, len(scored.rows))
        best = scored.rows[scored.totals >= np.partition(scored.totals, -wanted)[-wanted]]
        states, step = table.states.by_row, table.state_step(self._pod)
        row_of = {states[row] + step: row for row in best.tolist()}
        shifted, held = np.array(list(row_of.values())), table.held_by(self._pod)[np.newaxis]
        rows, keys = shifted, np.array(list(row_of), dtype=object)
        table.shift(shifted, held)
        try:
            for filter_column in filters:
                passes = filter_column.prefetch(rows, keys) == PASSES
                rows, keys = rows[passes], keys[passes]
                if not len(rows):
                    return
            for score_column in scores:
                score_column.prefetch(rows, keys)
        except KschedError:
            pass  # reported if a node ever reaches that state
        finally:
            table.shift(shifted, -held)
