"""Decisions that need no filter call for the pod: a refresh of its signature's totals, and an argmax."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from ksched.framework.decide.invoke import call_plugin
from ksched.framework.decide.plain import normalized, raw_scores_of, wants_score
from ksched.framework.decide.selection import TieBreak
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.framework.decide.signatures import SignatureCache
from ksched.framework.decide.verification import NodeLocalCheck
from ksched.framework.jobs.capacity import count_fitting
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import IntArray

if TYPE_CHECKING:
    from ksched.framework.framework import Framework


class DirectChoice:
    """Chooses the node that :meth:`Framework.schedule` would in a pod's first attempt, without explaining it.

    The caller answers for the plugins that serve only gangs.
    """

    def __init__(self, framework: Framework, cache: SignatureCache, check: NodeLocalCheck | None) -> None:
        self._framework, self._cache, self._check = framework, cache, check
        self._table, self._objects, self._nominator = framework.table, framework.objects, framework.nominator

    def entry(self, pod: PodView) -> SignatureEntry | None:
        """Return the entry of a pod's signature, unless choosing needs a scheduling cycle."""
        entry = self._cache.entry(pod)
        calls = entry.uncached
        if entry.totals is None or calls is None or not (calls.filters_are_cached and calls.scores_are_pure):
            return None
        if calls.contents != (self._objects.kinds_seen, self._table.counts.any_terms) or self._nominator.concerns(pod):
            return None
        return None if calls.selective and any(plugin.concerns(pod) for plugin in calls.selective) else entry

    def row(self, pod: PodView, now: int) -> int | None:
        """Return the row of the chosen node; None if there is none, or if choosing needs a scheduling cycle."""
        entry = self.entry(pod)
        if entry is None or (self._check is not None and not self._check.lets_pass()):
            return None
        tied = self._cache.best_rows(entry, needs_scores=False)
        if tied is None or not len(tied):
            return None
        if entry.uncached is not None and entry.uncached.calls_scores and self._table.n > 1:
            tied = self._best_with_scores(entry, pod, now)
        if len(tied) == 1:
            return int(tied[0])
        if self._framework.tie_break is TieBreak.NAME:
            return int(tied[self._table.name_ranks()[tied].argmin()])
        draw = pod.first_tie_break or self._framework.new_cycle(pod, now=now).tie_break()
        return int(tied[draw % len(tied)])

    def _best_with_scores(self, entry: SignatureEntry, pod: PodView, now: int) -> IntArray:
        """Return the rows with the highest total, including the scores that are not cached."""
        assert entry.totals is not None and entry.uncached is not None
        rows: IntArray = (entry.totals.totals >= 0).nonzero()[0]
        if len(rows) == 1:
            return rows
        cycle, nodes = self._framework.new_cycle(pod, now=now), NodeView(self._table, rows)
        totals = entry.totals.totals.take(rows)
        for plugin, weight, zeros in entry.uncached.scores:
            cycle.plugin = plugin.name
            if zeros is None and wants_score(plugin, (cycle, pod), nodes):
                scores = normalized(plugin, (cycle, pod), nodes, raw_scores_of(plugin, (cycle, pod), nodes))
                totals += scores if weight == 1 else weight * scores
        best: IntArray = rows[totals == totals.item(totals.argmax())]
        return best

    def all_fit(self, pods: list[PodView]) -> bool:
        """Return whether pods of one spec are certain to find nodes, whichever nodes the scores choose."""
        entry = self.entry(pods[0])
        plugin = None if entry is None else entry.resource_filter(alone=True)
        if entry is None or plugin is None or entry.totals is None or entry.uncached is None:
            return False
        if any(each.concerns(pod) for each in entry.uncached.selective for pod in pods):
            return False
        if self._cache.labels_read.version and any(self._cache.entry(pod) is not entry for pod in pods):
            return False
        amounts = call_plugin(plugin, "required_resources", pods[0])
        free = NodeView(self._table).free_of(tuple(amounts))
        room = count_fitting(free, np.array(list(amounts.values())))
        return int(room[entry.totals.eligible].sum()) >= len(pods)
