"""Decisions that need no filter call for the pod: a refresh of its signature's totals, and an argmax."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.plain import normalized, raw_scores_of, wants_score
from ksched.framework.decide.selection import TieBreak
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.framework.decide.signatures import SignatureCache
from ksched.framework.framework import Framework
from ksched.tables import NODE, NodeView, PodView
from ksched.tables.arrays import Int64Array, IntArray


class DirectChoice:
    """Chooses the node that :meth:`Framework.schedule` would in a pod's first attempt, without explaining it.

    It skips the plugins that declare ``only_gangs``, so for a pod of a gang the caller must do their checks.
    """

    def __init__(self, framework: Framework, cache: SignatureCache) -> None:
        self._framework = framework
        self._cache = cache
        self._check = framework.node_local_check
        self._table = framework.table
        self._objects = framework.objects
        self._nominator = framework.nominator
        self._by_name = framework.tie_break is TieBreak.NAME
        scores = cache.plugins.scores
        is_first_fit = len(scores) == 1 and all(plugin.prefers_first_name and weight > 0 for plugin, weight in scores)
        self.fills_in_order = is_first_fit and self._check is None
        """Whether :meth:`rows_in_order` gives the nodes that the scores would choose."""

    def entry(self, pod: PodView) -> SignatureEntry | None:
        """Return the entry of a pod's signature, unless choosing needs a scheduling cycle."""
        entry = self._cache.entry(pod)
        return entry if entry.totals is not None and self._filters_are_cached(entry, pod) else None

    def _filters_are_cached(self, entry: SignatureEntry, pod: PodView) -> bool:
        calls = entry.uncached
        if calls is None or not calls.filters_are_cached or self._nominator.concerns(pod):
            return False
        is_current = calls.contents == (self._objects.kinds_seen, self._table.counts.any_terms)
        return is_current and not (calls.selective and any(plugin.instance.concerns(pod) for plugin in calls.selective))

    def row(self, pod: PodView, new_cycle: Callable[[Framework, PodView], Cycle]) -> int | None:
        """Return the row of the chosen node; None if there is none, or if choosing needs a scheduling cycle.

        ``new_cycle`` is called if Score plugins are. None is returned before any that keeps state.
        """
        entry = self.entry(pod)
        if entry is None or (self._check is not None and self._check.is_due):
            return None
        tied = self._cache.best_rows(entry, needs_scores=False)
        if tied is None or not len(tied):
            return None
        if self._check is not None:
            self._check.count_unchecked()
        calls = entry.uncached
        if calls is not None and calls.calls_scores:
            tied = self._best_with_scores(entry, pod, new_cycle(self._framework, pod))
        if len(tied) == 1:
            return int(tied[0])
        if self._by_name:
            return int(tied[self._table.name_ranks()[tied].argmin()])
        draw = None if pod.earlier_attempts else pod.first_tie_break
        if not draw:  # only the draw of a first attempt is made in advance
            draw = new_cycle(self._framework, pod).tie_break()
        return int(tied[draw % len(tied)])

    def _best_with_scores(self, entry: SignatureEntry, pod: PodView, cycle: Cycle) -> IntArray:
        """Return the rows with the highest total, including the scores that are not cached."""
        assert entry.totals is not None and entry.uncached is not None
        rows: IntArray = (entry.totals.totals >= 0).nonzero()[0]
        if len(rows) == 1 and entry.uncached.scores_are_pure:
            return rows
        nodes = NodeView(self._table, None if len(rows) == self._table.n else rows)
        totals = entry.totals.totals.take(rows)
        for plugin, weight, zeros in entry.uncached.scores:
            cycle.plugin = plugin.name
            if zeros is None and wants_score(plugin, (cycle, pod), nodes):
                scores = normalized(plugin, (cycle, pod), nodes, raw_scores_of(plugin, (cycle, pod), nodes))
                totals += scores if weight == 1 else weight * scores
        best: IntArray = rows[totals == totals.item(totals.argmax())]
        return best

    def room(self, pods: Sequence[PodView]) -> Int64Array | None:
        """Return how many pods of one spec each node is certain to take, if their requests alone decide that."""
        entry = self.entry(pods[0])
        if entry is None or entry.totals is None or entry.uncached is None:
            return None
        if not entry.uncached.scores_are_pure:  # a plugin may ask for the gang's other pods in the queue
            return None
        if len(pods) > 1 and any(any(map(each.instance.concerns, pods)) for each in entry.uncached.selective):
            return None
        if self._cache.labels_read.version and any(self._cache.entry(pod) is not entry for pod in pods):
            return None
        if (request := self._request(entry, pods[0])) is None:
            return None
        rows, amounts, allocatable = request
        used = self._table.requested.take(rows, 0)
        room: Int64Array = np.minimum.reduce(np.maximum(allocatable - used[:, : self._table.n], 0) // amounts)
        return room

    def _request(self, entry: SignatureEntry, pod: PodView) -> tuple[IntArray, Int64Array, Int64Array] | None:
        """Return the table's rows of the resources that alone decide, the amounts, and what eligible nodes offer."""
        table, totals = self._table, entry.totals
        version = table.logs[NODE].position, totals
        if entry.request is None or entry.request[0] != version:
            entry.request = version, None
            if (plugin := entry.resource_filter(alone=True)) is not None and totals is not None:
                amounts = {name: n for name, n in plugin.call("required_resources", pod).items() if n}
                rows = np.array([table.resource_row(name) for name in amounts])
                offered = table.allocatable[rows, : table.n] * totals.eligible
                entry.request = version, (rows, np.array([*amounts.values()])[:, None], offered)
        return entry.request[1]

    def rows_in_order(self, room: Int64Array, count: int) -> list[int]:
        """Return the nodes of up to ``count`` pods that fill the ``room`` in the order of the nodes' names."""
        rows = room.nonzero()[0]
        rows = rows[self._table.name_ranks()[rows].argsort()[:count]]
        chosen: list[int] = rows.repeat(np.minimum(room[rows], count))[:count].tolist()
        return chosen
