"""Divide a node's CPU among its pods, as the kubelet's cgroups do (pkg/kubelet/cm/qos_container_manager_linux.go).

Each Guaranteed pod competes with two groups. That of the Burstable pods weighs as much as their requests together, and
that of all BestEffort pods has the least weight. What one leaves goes to the others at its level.
The weights are those of cgroup v2, which are whole numbers, so small requests weigh alike.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.objects.core.pod import PodSpec, ResourceRequirements
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.resources import CPU, pod_requests
from ksched.tables.arrays import BoolArray, FloatArray

_MIN_SHARES = 2
_MAX_SHARES = 262_144
_SHARES_PER_CORE = 1024
_MIN_WEIGHT = 1
_MAX_WEIGHT = 10_000


class _Cgroup(NamedTuple):
    qos: str
    millicores: float


_CGROUPS: IdentityCache[PodSpec, _Cgroup] = IdentityCache()


def _cgroup(spec: PodSpec) -> _Cgroup:
    if known := _CGROUPS.get(spec):
        return known
    return _CGROUPS.put(spec, _Cgroup(qos_class(spec), pod_requests(spec).get(CPU, 0)))


def _weights(millicores: FloatArray) -> FloatArray:
    """Convert requests to ``cpu.weight``, as the kubelet does (``MilliCPUToShares`` and ``getCPUWeight``).

    Container runtimes have another formula, but that only divides a pod's part among its containers.
    """
    shares = np.clip(millicores * _SHARES_PER_CORE // 1000, _MIN_SHARES, _MAX_SHARES)
    return _MIN_WEIGHT + (shares - _MIN_SHARES) * (_MAX_WEIGHT - _MIN_WEIGHT) // (_MAX_SHARES - _MIN_SHARES)


def share_cpu(
    specs: Sequence[PodSpec], demand: FloatArray, capacity: FloatArray, is_present: BoolArray | bool = True
) -> FloatArray:
    """Return the millicores that pods get, at several times.

    Args:
        specs: The spec of each pod on the node.
        demand: What they want, float64[pods, times].
        capacity: What the node has, float64[times].
        is_present: Whether a pod is on the node at each time.
    """
    cgroups = list(map(_cgroup, specs))
    classes = np.array([cgroup.qos for cgroup in cgroups])
    requests = np.array([[cgroup.millicores] for cgroup in cgroups], np.float64) * np.broadcast_to(
        is_present, demand.shape
    )
    if len({cgroup.qos for cgroup in cgroups}) == 1:
        return _fill(demand, requests, capacity)
    guaranteed = classes == "Guaranteed"
    groups = [classes == "Burstable", classes == "BestEffort"]
    top_demand = np.vstack([*(demand[group].sum(axis=0) for group in groups), demand[guaranteed]])
    top_requests = np.vstack([requests[groups[0]].sum(axis=0), np.zeros_like(capacity), requests[guaranteed]])
    top = _fill(top_demand, top_requests, capacity)
    served = np.empty_like(demand)
    served[guaranteed] = top[len(groups) :]
    for group, granted in zip(groups, top, strict=False):
        served[group] = _fill(demand[group], requests[group], granted)
    return served


def _fill(demand: FloatArray, requests: FloatArray, capacity: FloatArray) -> FloatArray:
    """Return the max-min fair allocation of each column among sibling cgroups, which their requests weight."""
    weights = _weights(requests)
    order = (demand / weights).argsort(axis=0, kind="stable"), np.arange(demand.shape[1])
    # If the most modest ones have all that they want, the others divide the rest. The highest such level holds.
    left = capacity - (demand[order].cumsum(axis=0) - demand[order])
    level = (left / weights[order][::-1].cumsum(axis=0)[::-1]).max(axis=0, initial=0)
    offered = level * weights
    return np.where(offered > demand * (1 - 1e-12), demand, offered)


def share_cpu_now(specs: Sequence[PodSpec], demand: Sequence[int], capacity: int) -> list[float]:
    """Return :func:`share_cpu` for one moment."""
    if sum(demand) <= capacity:
        return list(demand)
    served = share_cpu(specs, np.array(demand, np.float64)[:, None], np.array([capacity], np.float64))
    return list(served[:, 0].tolist())


def limited(demand: int, resources: ResourceRequirements | None) -> int:
    """Cap a demand in millicores at the CPU limit. A limit of zero is none."""
    limit = None if resources is None else resources.limits.get(CPU)
    return demand if limit is None else min(demand, limit.milli_value() or demand)


def cpu_usage(pods: Mapping[str, tuple[PodSpec, Mapping[str, int]]], capacity: int | None) -> dict[str, dict[str, int]]:
    """Return the millicores by pod and container, given the spec and the containers' demands of each pod on a node."""
    usage = {}
    wanted = []
    for uid, (spec, demands) in pods.items():
        resources = {one.name: one.resources for one in (*spec.init_containers, *spec.containers)}
        usage[uid] = {name: limited(demand, resources.get(name)) for name, demand in demands.items()}
        wanted.append(limited(sum(usage[uid].values()), spec.resources))
    served = share_cpu_now([spec for spec, _ in pods.values()], wanted, capacity or sum(wanted))
    for uid, granted in zip(pods, served, strict=True):
        total = sum(usage[uid].values()) or 1
        usage[uid] = {name: used * round(granted) // total for name, used in usage[uid].items()}
    return usage
