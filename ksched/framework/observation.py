"""Observations for :mod:`ksched.gym` agents: the cluster state as arrays of numbers between 0 and 1.

A trained policy is a plugin that calls :func:`observe` in its ``score`` and so sees what the agent saw. Amounts are
shares of the largest node's, so that ``nodes[:, :3] - pod[:3]`` is what would be left once the pod is placed, and a
policy trained on one cluster can read another.
"""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

from ksched.framework.cycle import Cycle
from ksched.objects import CPU, MEMORY
from ksched.tables import WHOLE, NodeView, PodView

Float32Array = npt.NDArray[np.float32]

NODE_COLUMNS = (
    "free_cpu",
    "free_memory",
    "free_gpu",
    "cpu",
    "memory",
    "gpu",
    "freest_gpu",
    "whole_gpus",
)
"""Per node: free amounts, capacities, the free share of its freest GPU, and idle GPUs relative to the largest node."""
POD_COLUMNS = ("cpu", "memory", "gpu", "gpu_share")
"""The pod's requests; ``gpu_share`` is the part of a single GPU it needs."""


QUEUE_COLUMNS = ("cpu", "memory", "gpu", "pods")
"""Requests of other pending pods as shares of cluster capacity, and x / (1 + x) for x pending pods per node."""


def observe(cycle: Cycle, pod: PodView, nodes: NodeView) -> dict[str, Float32Array]:
    """Encode the state for placing a pod as arrays of numbers between 0 and 1.

    Args:
        cycle: The scheduling cycle.
        pod: The pod to place.
        nodes: The candidate nodes.

    Returns:
        ``nodes`` float32[n, 8]: free cpu, memory and GPU, the capacity of each, the free share of the least used GPU,
        and the number of idle GPUs. ``pod`` float32[4]: requested cpu, memory and GPU, and the share of a single GPU.
        These amounts are relative to the largest node capacity. ``queue`` float32[4]: the cpu, memory and GPU
        requested by other pending pods, relative to cluster capacity, and their number.

    Examples:
        >>> from ksched.framework import Cycle
        >>> from ksched.framework.observation import observe
        >>> table = ksched.testing.make_table([ksched.testing.make_node("a", cpu=4)])
        >>> pod = ksched.tables.PodView(ksched.testing.make_pod(cpu=1))
        >>> observe(Cycle(table, pod, now=0, seed=0), pod, ksched.tables.NodeView(table))["pod"].tolist()
        [0.25, 0.0, 0.0, 0.0]
    """
    return {"nodes": of_nodes(cycle, nodes), "pod": of_pod(cycle, pod), "queue": of_queue(cycle)}


def of_nodes(cycle: Cycle, nodes: NodeView) -> Float32Array:
    """Return the part ``nodes`` of :func:`observe`."""
    largest, devices = _max_capacity(cycle.cluster), nodes.devices
    columns = np.empty((len(NODE_COLUMNS), len(nodes)), dtype=np.float64)
    columns[0:2] = nodes.free_of((CPU, MEMORY))
    columns[2] = devices.milli_free
    columns[3:5] = nodes.allocatable_of((CPU, MEMORY))
    columns[5] = devices.capacity
    columns[0:6] /= np.tile(largest, 2)[:, None]
    columns[6] = devices.largest_free / WHOLE
    columns[7] = devices.wholly_free * (WHOLE / largest[2])
    return columns.clip(0, 1).T.astype(np.float32)


def of_pod(cycle: Cycle, pod: PodView) -> Float32Array:
    """Return the part ``pod`` of :func:`observe`."""
    gpu = pod.gpu
    milli, share = (gpu.total_milli, gpu.milli / WHOLE) if gpu else (0, 0.0)
    requests = np.array([pod.request(CPU), pod.request(MEMORY), milli]) / _max_capacity(cycle.cluster)
    return np.array([*requests, share], dtype=np.float32).clip(0, 1)


def of_queue(cycle: Cycle) -> Float32Array:
    """Return the part ``queue`` of :func:`observe`."""
    queue, cluster = cycle.queue, cycle.cluster
    requests = (
        [queue.request(CPU).sum(), queue.request(MEMORY).sum(), queue.gpu_milli.sum()] if len(queue) else [0, 0, 0]
    )
    capacity = [*cluster.allocatable_of((CPU, MEMORY)).sum(1), cluster.devices.capacity.sum()]
    shares = np.array(requests) / np.maximum(capacity, 1)
    return np.array([*shares, len(queue) / (len(queue) + len(cluster))], dtype=np.float32).clip(0, 1)


def _max_capacity(cluster: NodeView) -> npt.NDArray[np.float64]:
    """Return the most cpu, memory and milli of GPUs that a node has; at least 1."""
    most = [*cluster.allocatable_of((CPU, MEMORY)).max(1, initial=1), cluster.devices.capacity.max(initial=1)]
    return np.array(most, dtype=np.float64)
