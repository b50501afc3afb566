"""Remaining capacity after placement, the measure behind best fit and worst fit."""

from __future__ import annotations

import numpy as np
from pydantic import Field, field_validator

from ksched.framework import Cycle
from ksched.objects.gpu import GPU_RESOURCES
from ksched.tables import WHOLE, NodeView, PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched_plugins.plugin_args import PluginArgs

GPU = "gpu"
"""The milli of all GPU devices of a node, regardless of the requested resource name."""


class FitArgs(PluginArgs):
    """``resources``: resource name (or "gpu") -> weight; weights need not sum to 1."""

    resources: dict[str, float] = Field(default={"cpu": 1.0, "memory": 1.0, GPU: 1.0}, min_length=1)

    @field_validator("resources")
    @classmethod
    def _positive(cls, resources: dict[str, float]) -> dict[str, float]:
        for name, weight in resources.items():
            if not 0 < weight < float("inf"):
                raise ValueError(f"the weight of {name} must be a positive number, got {weight}")
        return resources


def remaining(resources: dict[str, float], cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
    """Return the weighted mean remaining capacity, as a fraction 0..1 of the largest node, float64[n].

    Dividing by the largest node, not by the node's own size, keeps "remaining" an amount: a small empty node has
    less of it than a large empty one. Resources no node has do not count.
    """
    total = np.zeros(len(nodes))
    weights = 0.0
    cluster = cycle.cluster
    for resource, weight in sorted(resources.items()):
        capacity = capacity_of(cluster, resource)
        largest = capacity.item(capacity.argmax()) if len(capacity) else 0  # faster than max
        if largest:
            total += weight * (free_of(nodes, resource) - request_of(pod, resource)) / largest
            weights += weight
    return total / weights if weights else total


def capacity_of(nodes: NodeView, resource: str) -> Int64Array:
    """Return the allocatable amount of a resource or of :data:`GPU`, int64[n]."""
    return nodes.devices.capacity if resource == GPU else nodes.allocatable(resource)


def free_of(nodes: NodeView, resource: str) -> Int64Array:
    """Return the free amount, likewise."""
    return nodes.devices.milli_free if resource == GPU else nodes.free(resource)


def request_of(pod: PodView, resource: str) -> int:
    """Return the requested amount, likewise."""
    if resource != GPU:
        return pod.request(resource)
    # A share counts its milli, whole devices 1000 each.
    return pod.gpu.count * min(pod.gpu.milli, WHOLE) if pod.gpu else 0


def requested_resources(pod: PodView) -> list[str]:
    """List the resources that a pod requests, with :data:`GPU` for its devices."""
    resources = sorted(name for name, amount in pod.requests.items() if amount and name not in GPU_RESOURCES)
    if pod.gpu:
        resources.append(GPU)
    return resources
