"""The cluster-autoscaler's expanders (cluster-autoscaler/expander), as scores for offerings."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence

import numpy as np
from pydantic import Field

from ksched.framework import OfferingView
from ksched.objects import CPU, MEMORY, PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched_plugins.plugin_args import PluginArgs

_CORE_PRICE = 0.033174
_GIB_PRICE = 0.004446
_SMALL_POD_WORTH = 0.5 * _CORE_PRICE + 500 / 1024 * _GIB_PRICE
"""It is added to both prices, so that the options for tiny pods stay comparable."""
_PREFERRED = ((2, 1000), (6, 2000), (20, 4000), (60, 8000), (200, 16000), (math.inf, 32000))
"""The preferred millicores of a node, by the largest size of the cluster."""
_GPU_UNFITNESS = 1000.0


class LeastWasteExpander:
    """Buy the machines that leave the smallest shares of CPU and memory idle.

    Source: cluster-autoscaler, `--expander=least-waste`
    Measured: experiments/autoscalers
    """

    name = "LeastWasteExpander"

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> FloatArray:
        """Return minus the sum of the two shares. They are shares of the capacity, so a node's reserve is waste."""
        idle = np.zeros(len(offerings))
        for resource, capacity in ((CPU, offerings.cpu_capacity), (MEMORY, offerings.memory_capacity)):
            added = capacity * offerings.count
            idle += np.where(added > 0, (added - offerings.placed(resource)) / np.maximum(added, 1), 0)
        return -idle


class MostPodsExpander:
    """Buy the machines that take the most pending pods.

    Source: cluster-autoscaler, `--expander=most-pods`
    Claimed: suits pods that select particular nodes
    """

    name = "MostPodsExpander"

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> Int64Array:
        """Return the number of pods."""
        return offerings.placed(PODS)


class LeastNodesExpander:
    """Buy the fewest machines.

    Source: cluster-autoscaler, `--expander=least-nodes`
    Claimed: keeps the number of nodes low, by preferring large ones
    """

    name = "LeastNodesExpander"

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> Int64Array:
        """Return minus their number."""
        return -offerings.count


class PriceExpander:
    """Buy the machines that cost least for the pods that they take, and whose size suits the cluster's.

    Source: cluster-autoscaler, `--expander=price` (proposals/pricing.md)
    Claimed: a low bill, without filling a large cluster with small nodes
    """

    name = "PriceExpander"

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> FloatArray:
        """Return minus the ratio of the machines' price to the pods' worth, weighted by the unfitness of the size."""
        preferred = next(cpu for size, cpu in _PREFERRED if len(nodes) + offerings.starting <= size)
        cpu = np.maximum(offerings.cpu_capacity, 1)
        unfitness = np.maximum(preferred / cpu, cpu / preferred)
        # The more machines are bought, the less their size matters.
        unfitness = (unfitness - 1) * (1 - np.tanh((offerings.count - 1) / 15)) + 1
        has_gpus = [any("gpu" in resource for resource in node.status.allocatable) for node in offerings.objects]
        unfitness = np.where(has_gpus, _GPU_UNFITNESS, unfitness)
        worth = offerings.placed(CPU) / 1000 * _CORE_PRICE + offerings.placed(MEMORY) / 2**30 * _GIB_PRICE
        price = offerings.price * offerings.count
        return np.asarray(-unfitness * (price + _SMALL_POD_WORTH) / (worth + _SMALL_POD_WORTH))


class PriorityExpanderArgs(PluginArgs):
    """The arguments of PriorityExpander."""

    priorities: dict[int, list[re.Pattern[str]]] = Field(
        default_factory=dict, description="regular expressions of groups' names, by priority; higher goes first"
    )


class PriorityExpander:
    """Buy from the node group of the highest priority.

    Source: cluster-autoscaler, `--expander=priority`
    Claimed: follows an order that the operator sets, such as spot first
    """

    name = "PriorityExpander"
    Args = PriorityExpanderArgs

    def __init__(self, args: PriorityExpanderArgs) -> None:
        self._priorities = args.priorities

    def score_offerings(self, pods: Sequence[PodView], offerings: OfferingView, nodes: NodeView) -> FloatArray:
        """Return the highest priority with a pattern that matches the group. A group without one comes last."""
        scores = np.full(len(offerings), -np.inf)
        for priority, patterns in sorted(self._priorities.items()):
            matches = [any(pattern.search(name) for pattern in patterns) for name in offerings.names]
            scores[matches] = priority
        return scores
