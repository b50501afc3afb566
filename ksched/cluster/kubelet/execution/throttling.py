"""The CPU that containers get of their demand, under CFS quotas (limits) and weights (requests)."""

from __future__ import annotations

from collections.abc import Mapping

from ksched.objects.core.pod import PodSpec, ResourceRequirements
from ksched.objects.resources import CPU, pod_requests

_LEAST_WEIGHT = 2
"""The CPU shares of a pod without a request."""


def limited(demand: int, resources: ResourceRequirements | None) -> int:
    """Cap a demand in millicores at the CPU limit. A limit of zero is none."""
    limit = None if resources is None else resources.limits.get(CPU)
    return demand if limit is None else min(demand, limit.milli_value() or demand)


def cpu_usage(pods: Mapping[str, tuple[PodSpec, Mapping[str, int]]], capacity: int | None) -> dict[str, dict[str, int]]:
    """Return the millicores by pod and container, given the spec and the containers' demands of each pod on a node.

    Pods share the ``capacity`` in proportion to their requests, and what one leaves goes to the others.
    """
    usage, wanted, weights = {}, {}, {}
    for uid, (spec, demands) in pods.items():
        resources = {one.name: one.resources for one in (*spec.init_containers, *spec.containers)}
        usage[uid] = {name: limited(demand, resources.get(name)) for name, demand in demands.items()}
        wanted[uid] = limited(sum(usage[uid].values()), spec.resources)
        weights[uid] = max(pod_requests(spec).get(CPU, 0), _LEAST_WEIGHT)
    free, weight = capacity or sum(wanted.values()), sum(weights.values())
    for uid in sorted(pods, key=lambda uid: wanted[uid] / weights[uid]):
        granted, total = min(wanted[uid], free * weights[uid] // weight), sum(usage[uid].values())
        free, weight = free - granted, weight - weights[uid]
        usage[uid] = {name: used * granted // (total or 1) for name, used in usage[uid].items()}
    return usage
