"""Evaluate a pod whose amounts are rare, so that a cache entry of its own would not be used again.

The plugins that ignore amounts have one entry for the pod's template. The others compare arrays over all nodes.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from dataclasses import replace

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.decide.cached import CachedEvaluation
from ksched.framework.decide.evaluation import CachedResults, Filtered, Found, Scored
from ksched.framework.decide.plain import node_local_args
from ksched.framework.decide.signatures import SignatureCache
from ksched.tables import NodeTable, PodView
from ksched.tables.arrays import BoolArray


class Templates:
    """The cache entries of a profile's pod templates."""

    def __init__(self, signatures: SignatureCache) -> None:
        self._signatures = signatures
        plugins = signatures.plugins
        shared = frozenset(plugin.name for plugin in plugins.all if plugin.node_local and plugin.ignores_amounts)
        self.cache = SignatureCache(replace(plugins, node_local=shared), by_template=True)
        self.reading_amounts = [
            plugin.name for plugin in plugins.all if plugin.node_local and plugin.name not in shared
        ]
        """The node-local plugins that are called for every pod."""
        self.score_ranks = {plugin.name: rank for rank, (plugin, _) in enumerate(plugins.scores)}

    def evaluation(self, pod: PodView, cycle: Cycle) -> CachedEvaluation:
        """Start an evaluation through the pod's template, or through its signature if that is likely to recur."""
        signatures = self._signatures
        # A pod that has to wait is tried again, and bulk retries need its signature.
        if not signatures.is_rare(pod) or not self._may_fit(pod):
            return CachedEvaluation(signatures, pod, cycle)
        signatures.count_use(pod)
        return TemplateEvaluation(self, pod, cycle)

    def _may_fit(self, pod: PodView) -> bool:
        table = self.cache.plugins.table
        fits = with_free_amounts(table, np.ones(table.n, dtype=np.bool_), pod.requests)
        return bool(fits.item(fits.argmax()))


def with_free_amounts(table: NodeTable, nodes: BoolArray, amounts: Mapping[str, int]) -> BoolArray:
    """Return those of the marked ``nodes`` that have these amounts free."""
    for resource, amount in amounts.items():
        if not amount:  # it fits even on an overcommitted node
            continue
        if resource not in table.resources:
            return np.zeros_like(nodes)
        part = table.resource_row(resource), slice(table.n)
        nodes = nodes & (table.allocatable[part] - table.requested[part] >= amount)
    return nodes


class TemplateEvaluation(CachedEvaluation):
    """An evaluation in which only the plugins that ignore amounts have cached results."""

    __slots__ = ("_templates",)

    def __init__(self, templates: Templates, pod: PodView, cycle: Cycle) -> None:
        self._templates = templates
        super().__init__(templates.cache, pod, cycle)

    def _find_entry(self) -> None:
        super()._find_entry()
        # What preemption and nominated pods add to the results depends on the amounts, so it is not shared.
        self.kept = CachedResults(self._entry.columns, self._entry.parts)
        arguments = dict(self._node_local)
        for name in self._templates.reading_amounts:
            arguments[name] = node_local_args(name, self.pod)
        self._node_local = arguments

    def cache_key(self) -> Hashable | None:
        return None

    def score(self, filtered: Filtered) -> Scored:
        """Score the feasible nodes, and list the plugins in the order in which a decision records them."""
        scored = super().score(filtered)
        if len(scored.parts) > 1:
            ranks = self._templates.score_ranks
            scored.parts = sorted(scored.parts, key=lambda part: ranks[part.name])
        return scored

    def search(self, *, needs_scores: bool) -> Found | None:
        return None
