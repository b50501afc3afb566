"""NodeResourcesAllocatable: prefers small or large nodes (pkg/noderesources of kubernetes-sigs/scheduler-plugins)."""

from __future__ import annotations

from typing import Literal

import numpy as np
from pydantic import PositiveInt

from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array
from ksched_plugins.plugin_args import PluginArgs

MAX_SCORE = 100
_DEFAULT_WEIGHTS = {"cpu": 1 << 20, "memory": 1}
"""A millicore counts as much as a mebibyte."""


class WeightedResource(PluginArgs):
    """A scored resource. ``name``: the resource's name. ``weight``: the weight of a millicore, byte or unit."""

    name: str
    weight: PositiveInt


class AllocatableArgs(PluginArgs):
    """``mode``: whether the nodes with the least or the most are preferred. ``resources``: what makes up their size."""

    mode: Literal["Least", "Most"] = "Least"
    resources: tuple[WeightedResource, ...] = ()


class NodeResourcesAllocatable:
    """Prefers the smallest or the largest nodes, whatever runs on them."""

    name = "NodeResourcesAllocatable"
    Args = AllocatableArgs

    def __init__(self, args: AllocatableArgs) -> None:
        self._weights = {resource.name: resource.weight for resource in args.resources} or _DEFAULT_WEIGHTS
        self._sign = -1 if args.mode == "Least" else 1

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Return the weighted mean of each node's allocatable amounts, negated in mode Least."""
        total = np.zeros(nodes.n, dtype=np.int64)
        for resource, weight in self._weights.items():
            total += weight * nodes.room_for((resource,), empty=True)[0]
        return self._sign * (total // sum(self._weights.values()))

    def normalize_score(self, cycle: Cycle, pod: PodView, scores: Int64Array) -> Int64Array:
        """Scale to 0..100 and truncate; all 0 if the scores are equal."""
        above_lowest: Int64Array = scores - scores.min()
        return above_lowest * MAX_SCORE // max(int(above_lowest.max()), 1)
