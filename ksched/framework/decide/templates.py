"""Evaluate a pod through its template, where a cache entry for its own amounts would not pay.

The plugins that ignore amounts have one entry for the template. Resource fit is one comparison over all nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.cached import CachedEvaluation
from ksched.framework.decide.signatures import SignatureCache
from ksched.tables import Memo, NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array

WithRoom = Callable[[Any], BoolArray]
"""Marks the nodes that have the resources for a pod."""


class Templates:
    """The cache entries of a profile's pod templates."""

    def __init__(self, signatures: SignatureCache) -> None:
        self._signatures = signatures
        plugins = signatures.plugins
        self._table = plugins.table
        self._known_needs: Memo[SpecInfo, tuple[tuple[str, ...], Int64Array]] = Memo()
        shared = frozenset(plugin.name for plugin in plugins.all if plugin.node_local and plugin.ignores_amounts)
        self.cache = SignatureCache(replace(plugins, node_local=shared), by_template=True)
        self._fit = plugins.resource_filter
        others = {plugin for _, plugin in plugins.filters if plugin is not self._fit}
        others.update(plugins.pre_filters, [plugin for plugin, _ in plugins.scores])
        self._only_fit_reads_amounts = all(plugin.name in shared for plugin in others if plugin.node_local)

    def evaluation(self, pod: PodView, cycle: Cycle, explains: bool, with_room: WithRoom | None) -> CachedEvaluation:
        """Start an evaluation through the pod's template, or through its signature if that saves more."""
        signatures = self._signatures
        served = self._table.served
        if not signatures.shares_templates or (served is not None and served.classes):  # amounts alone do not tell
            return CachedEvaluation(signatures, pod, cycle)
        if (explains or not self._only_fit_reads_amounts) and not signatures.is_rare(pod):
            return CachedEvaluation(signatures, pod, cycle)

        if with_room is not None:
            return CachedEvaluation(self.cache, pod, cycle, with_room(pod))
        resources, amounts = self._needs(pod)
        room = np.logical_and.reduce(NodeView(self._table).free_of(resources) >= amounts)
        if not room.item(room.argmax()):  # it has to wait, and bulk retries need its signature
            return CachedEvaluation(signatures, pod, cycle)
        return CachedEvaluation(self.cache, pod, cycle, room)

    def capacity(self, pods: Sequence[PodView], cycle: Cycle) -> Int64Array | None:
        """Return how many pods of one spec each node is certain to take; None unless their requests decide that."""
        if not self._signatures.shares_templates:
            return None
        calls = CachedEvaluation(self.cache, pods[0], cycle).uncached
        if calls.outcome.status is not None or calls.outcome.narrowing or not calls.scores_are_pure:
            return None
        skipping: tuple[str, ...] = ()
        for plugin in calls.pre_filters:
            if plugin.only_gangs:
                continue
            if not plugin.skips_unconcerned_pods or any(map(plugin.instance.concerns, pods)):
                return None
            skipping += (plugin.name,)
        if calls.filters(calls.outcome_without(skipping).skipped) != [calls.fit]:
            return None
        entry = self.cache.entry(pods[0])
        if not entry.has_fixed_verdicts():
            entry.filter()
        if self.cache.plugins.verdicts.has_errors or not entry.has_fixed_verdicts():  # a filter reads the usage
            return None
        resources, amounts = self._needs(pods[0])
        counts = np.minimum.reduce(NodeView(self._table).free_of(resources) // amounts)
        capacity: Int64Array = np.maximum(counts, 0) * entry.feasible
        return capacity

    def _needs(self, pod: PodView) -> tuple[tuple[str, ...], Int64Array]:
        """Return the resources that a node must have free for a pod, and their amounts as a column."""
        needs = self._known_needs.get(pod.info)
        if needs is None:
            required = {} if self._fit is None else self._fit.call("required_resources", pod)
            resources = tuple(name for name, amount in required.items() if amount)  # zero fits on any node
            amounts = np.array([required[name] for name in resources], dtype=np.int64)
            needs = self._known_needs[pod.info] = resources, amounts[:, np.newaxis]
        return needs
