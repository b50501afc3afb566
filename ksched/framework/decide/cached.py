"""Cached evaluation: like :mod:`.plain`, with node-local results cached per signature and node.

Few nodes change between two decisions, usually only the last one chosen. Node-local plugins run again on those
alone; other plugins always run on all nodes.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from enum import Enum
from typing import Any

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.columns import relevant_labels
from ksched.framework.decide.evaluation import (
    Filtered,
    Found,
    PreFilterOutcome,
    Scored,
    merge,
)
from ksched.framework.decide.plain import PlainEvaluation, always_filters, scores_of, wants_score
from ksched.framework.decide.signature_entry import SignatureEntry
from ksched.framework.decide.signatures import SignatureCache
from ksched.framework.decide.totals import StateTotals
from ksched.framework.decide.uncached import UncachedCalls
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.status import Code, Status
from ksched.tables import NODE, NodeView, PodView
from ksched.tables.arrays import BoolArray, Int32Array, IntArray


class Algorithm(Enum):
    """The filtering and scoring algorithm. Both give the same decisions."""

    CACHED = "cached"
    """Per-node results are cached until the node changes."""
    PLAIN = "plain"
    """The slow reference implementation, which recomputes everything for every pod."""


class CachedEvaluation(PlainEvaluation):
    """An evaluation that brings the entry of the pod's signature up to date.

    A search that is restricted to a few rows bypasses the cache.
    """

    __slots__ = ("_cache", "_entry", "_labels_read", "_uncached")

    def __init__(self, cache: SignatureCache, pod: PodView, cycle: Cycle) -> None:
        self.plugins = cache.plugins
        self.pod = pod
        self.cycle = cycle
        self._cache = cache
        self._find_entry()
        entry = self._entry
        contents = cycle.objects.kinds_seen, entry.table.counts.any_terms
        if entry.uncached is None or entry.uncached.contents != contents:
            entry.uncached = UncachedCalls(self.plugins, pod, entry.pre_filter_answers, contents)
        self._uncached = entry.uncached

    def _find_entry(self) -> None:
        self._entry: SignatureEntry = self._cache.entry(self.pod)
        self.kept = self._entry
        self._node_local = self._entry.node_local
        self._labels_read = self._cache.labels_read.version

    def cache_key(self) -> Hashable | None:
        read = self._cache.labels_read
        return (
            self.pod.info,
            self.pod.namespace,
            read.version and (read.version, relevant_labels(self.pod, read)),
        )

    def _reset_cache(self) -> None:
        """Reset the cache after a plugin first reads a label: pods with different values of it shared the entry."""
        self._cache.forget()
        self._find_entry()

    # -- pre filter -----------------------------------------------------------------------------------------

    def pre_filter(self) -> PreFilterOutcome:
        """Run the uncached PreFilters and merge all results.

        The merged result is cached as long as plugins only skip.
        """
        calls = self._uncached
        results: dict[str, Any] = {}
        skipping: tuple[str, ...] = ()
        if calls.outcome.status is None:
            for plugin in calls.pre_filters:
                result = results[plugin.name] = plugin.call("pre_filter", *self.args(plugin))
                if isinstance(result, Status) and result.code is Code.SKIP:
                    skipping += (plugin.name,)
                elif result is not None:
                    break
            else:
                self.outcome = calls.outcome_without(skipping) if skipping else calls.outcome
                return self.outcome
        self.outcome = merge(self._pre_filter_answers(calls.answers | results))
        return self.outcome

    def _pre_filter_answers(self, known: dict[str, Any]) -> Iterator[tuple[Any, Any]]:
        for plugin in self.plugins.pre_filters:
            if plugin.name in known:
                yield plugin, known[plugin.name]
            else:
                yield plugin, plugin.call("pre_filter", *self.args(plugin))

    # -- filter ---------------------------------------------------------------------------------------------

    def filter(self, rows: IntArray | None = None) -> Filtered:
        """Combine the cached verdicts with those of the uncached filters."""
        try:
            found = self._filter() if rows is None else super().filter(rows)
        except BaseException:
            self._cache.forget()  # a plugin failed: columns may be half refreshed
            raise
        if self._cache.labels_read.version != self._labels_read:
            self._reset_cache()
            return self.filter(rows)
        return found

    def _filter(self) -> Filtered:
        entry = self._entry
        entry.filter()
        first = entry.first
        uncached = self._uncached.filters(self.outcome.skipped)
        if uncached:
            first = self._join(first, uncached)
        if first is not entry.first:
            return Filtered.of(None, first)
        return Filtered(None, first, entry.feasible, entry.count, entry.nodes_by_verdict.copy())

    def _join(self, first: Int32Array, filters: list[tuple[int, PluginRecord]]) -> Int32Array:
        """Merge the verdicts of ``filters`` into ``first``; the earliest rejection in profile order wins."""
        latest = None  # position of the last filter that contributed to ``first``
        nodes, verdicts = NodeView(self.plugins.table), self.plugins.verdicts
        for order, plugin in filters:
            is_reached = PASSES in first or verdicts.orders()[first].max(initial=-1) > order
            if not (is_reached or always_filters(plugin)):
                continue
            result = plugin.call("filter", *self.args(plugin), nodes)
            codes = verdicts.encode(plugin, order, result, len(nodes))
            if codes is None:
                continue
            if latest is None:
                latest = self._entry.latest_filter(verdicts)
            if latest < 0:
                first = codes
            elif latest < order:
                first = np.where(first == PASSES, codes, first)
            else:
                orders = verdicts.orders()
                first = np.where(orders[codes] < orders[first], codes, first)
            latest = max(latest, order)
        return first

    # -- score ----------------------------------------------------------------------------------------------

    def score(self, filtered: Filtered) -> Scored:
        """Add the scores of uncached plugins to the cached totals."""
        try:
            found = self._score(filtered.feasible) if filtered.rows is None else super().score(filtered)
        except BaseException:
            self._cache.forget()
            raise
        if self._cache.labels_read.version != self._labels_read:
            self._reset_cache()
            return self.score(filtered)
        return found

    def _score(self, feasible: BoolArray) -> Scored:
        if not self._entry.count:
            self._entry.filter()  # the entry is new, see _reset_cache
        entry = self._entry
        scored = entry.score(feasible)
        # A signature that is seen once between two changes of the nodes would not repay the effort.
        version = entry.table.logs[NODE].position
        needs_totals = entry.totals is None and entry.nodes_version == version
        entry.nodes_version = version
        if needs_totals and feasible is entry.feasible and StateTotals.suit(entry):
            entry.totals = StateTotals(entry, scored, self.plugins.verdicts)
        return self._with_uncached(scored) if self._uncached.scores else scored

    def _with_uncached(self, scored: Scored) -> Scored:
        """Add the scores of the plugins that are not node-local."""
        rows = scored.rows
        scored.parts = parts = [*scored.parts]
        nodes = None
        for plugin, weight, zeros in self._uncached.scores:
            if zeros is not None:
                parts.append(zeros)
                continue
            if nodes is None:  # a view of all nodes copies nothing
                nodes = NodeView(self.plugins.table, None if len(rows) == self.plugins.table.n else rows)
            args = self.args(plugin)
            if wants_score(plugin, args, nodes):
                part = scores_of(plugin, weight, args, nodes, rows)
                scored.totals = scored.totals + (part.scores if weight == 1 else weight * part.scores)
                parts.append(part)
        return scored

    # -- both at once ---------------------------------------------------------------------------------------

    def search(self, *, needs_scores: bool) -> Found | None:
        """Refresh the signature's array of totals, if it has one and no uncached filter takes part."""
        state, calls = self._entry.totals, self._uncached
        if state is None or calls.filters(self.outcome.skipped):
            return None
        best, totals = self._cache.best_rows(self._entry, needs_scores=needs_scores), state.totals
        if best is None:
            if self._cache.labels_read.version != self._labels_read:
                self._reset_cache()
            return None
        if not len(best):
            return Found(state.first, None)
        if calls.calls_scores:
            rows = (totals >= 0).nonzero()[0]
            return Found(state.first, self._with_uncached(Scored(rows, totals[rows], state.parts)))
        scored = Scored(state.rows, totals, state.parts)
        return Found(state.first, self._with_uncached(scored) if needs_scores and calls.scores else scored, best)
