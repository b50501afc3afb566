"""BalancedConsolidation: Karpenter's ``consolidationPolicy: Balanced`` (pkg/controllers/disruption/balanced.go)."""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import ConsolidationProposal
from ksched.objects.wellknown import NODE_POOL_LABEL
from ksched.tables import NodeView
from ksched_plugins.plugin_args import PluginArgs

_ROUNDING = 1e-9
"""Halving the price of an average node scores exactly 1/2, which must not depend on the order of a sum."""


class BalancedConsolidationArgs(PluginArgs):
    """The arguments of BalancedConsolidation."""

    k: float = Field(2, gt=0, description="a lower value refuses more; in Karpenter it is fixed at 2")
    pools: list[str] | None = Field(None, description="the NodePools that it applies to; default: all")


class BalancedConsolidation:
    """Consolidate only if the share of a pool's price that is saved is at least 1/k of the share that is disrupted.

    Source: Karpenter 1.16, `consolidationPolicy: Balanced`
    Measured: experiments/autoscalers
    """

    name = "BalancedConsolidation"
    Args = BalancedConsolidationArgs

    def __init__(self, args: BalancedConsolidationArgs) -> None:
        self._args = args

    def accept_consolidation(self, proposal: ConsolidationProposal, nodes: NodeView) -> bool:
        """Judge each pool that loses a node. Nodes outside any NodePool count as one pool."""
        leaving = proposal.nodes.rows
        costs = proposal.disruption_cost(nodes)
        if costs[leaving].max() <= 1:  # Karpenter removes empty nodes without a score
            return True
        if proposal.saving <= 0:
            return False
        prices = nodes.price if proposal.nodes.price.any() else np.ones(len(nodes))
        pools = np.array([node.metadata.labels.get(NODE_POOL_LABEL, "") for node in nodes.objects])
        for pool in set(pools[leaving]):
            if self._args.pools is not None and pool not in self._args.pools:
                continue
            own = leaving[pools[leaving] == pool]
            # The pools share the saving as they share the price of the nodes.
            saving = proposal.saving * prices[own].sum() / prices[leaving].sum()
            if saving <= 0:
                return False
            saved_share = saving / prices[pools == pool].sum()
            disrupted_share = costs[own].sum() / costs[pools == pool].sum()
            if saved_share / disrupted_share < 1 / self._args.k - _ROUNDING:
                return False
        return True
