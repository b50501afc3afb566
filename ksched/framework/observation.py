"""Observations for :mod:`ksched.gym` agents: the cluster state as arrays of numbers between 0 and 1.

A trained policy is a plugin that calls :func:`observe` in its ``score`` and so sees what the agent saw. Amounts are
shares of the largest node's, so that ``nodes[:, :3] - pod[:3]`` is what would be left once the pod is placed, and a
policy trained on one cluster can read another.
"""

from __future__ import annotations

from collections.abc import Iterable
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from ksched.framework.cycle import Cycle
from ksched.framework.extra_observations import LONGEST_S, Extra, parse_extras
from ksched.objects import CPU, MEMORY
from ksched.tables import NODE, WHOLE, NodeTable, NodeView, PodView
from ksched.tables.arrays import AnyArray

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


def observe(
    cycle: Cycle, pod: PodView, nodes: NodeView, extra_observations: Iterable[str] = ()
) -> dict[str, Float32Array]:
    """Encode the state for placing a pod as arrays of numbers between 0 and 1.

    Args:
        cycle: The scheduling cycle.
        pod: The pod to place.
        nodes: The nodes to describe. A score gets only the feasible ones, while an agent in training sees all:
            for those, pass ``cycle.cluster``, and index the model's output with ``nodes.select``.
        extra_observations: Keys of further arrays, as for a :class:`~ksched.gym.JobChooser`. ``job:COLUMN`` has the
            pod's value, float32[1], and any other is float32[n]. They may lie outside 0 to 1.

    Returns:
        ``nodes`` float32[n, 8]: free cpu, memory and GPU, the capacity of each, the free share of the least used GPU,
        and the number of idle GPUs. ``pod`` float32[4]: requested cpu, memory and GPU, and the share of a single GPU.
        These amounts are relative to the largest node capacity. ``queue`` float32[4]: the cpu, memory and GPU
        requested by other pending pods, relative to cluster capacity (at most 1), and n / (n + nodes) for n of them.

    Examples:
        >>> from ksched.framework import Cycle
        >>> from ksched.framework.observation import observe
        >>> table = ksched.testing.make_table([ksched.testing.make_node("a", cpu=4)])
        >>> pod = ksched.tables.PodView(ksched.testing.make_pod(cpu=1))
        >>> observe(Cycle(table, pod, now=0, seed=0), pod, ksched.tables.NodeView(table))["pod"].tolist()
        [0.25, 0.0, 0.0, 0.0]
    """
    state = {"nodes": of_nodes(cycle, nodes), "pod": of_pod(cycle, pod), "queue": of_queue(cycle)}
    for extra in parse_extras(extra_observations):
        state[extra.key] = extra.encode(_read(extra, cycle, pod, nodes))
    return state


def _read(extra: Extra, cycle: Cycle, pod: PodView, nodes: NodeView) -> AnyArray:
    if extra.kind == "job":
        return np.array([pod.column(extra.name)])
    if extra.kind == "run_times":
        return nodes.run_time(pod)
    if extra.kind == "busy_s":
        running = cycle.running
        busy_s = np.zeros(nodes.total_nodes)
        np.maximum.at(busy_s, running.rows, np.fmin(running.estimated_left_s, LONGEST_S))
        return busy_s[nodes.rows]
    return extra.of_nodes(nodes)


def of_nodes(cycle: Cycle, nodes: NodeView) -> Float32Array:
    """Return the part ``nodes`` of :func:`observe`."""
    sizes, devices = _sizes(cycle), nodes.devices
    columns = sizes.columns.copy() if nodes.everything else sizes.columns[:, nodes.select].copy()
    columns[0:2] = nodes.free_of((CPU, MEMORY))
    columns[2] = devices.milli_free
    columns[6] = devices.largest_free
    columns[7] = devices.wholly_free * (WHOLE / sizes.largest[2])
    columns /= sizes.divisors
    return np.minimum(np.maximum(columns, 0, out=columns), 1, out=columns).T.astype(np.float32)


def of_pod(cycle: Cycle, pod: PodView) -> Float32Array:
    """Return the part ``pod`` of :func:`observe`."""
    gpu = pod.gpu
    requests = (pod.request(CPU), pod.request(MEMORY), gpu.total_milli if gpu else 0, gpu.milli if gpu else 0)
    return _shares(requests, (*_sizes(cycle).largest, WHOLE))


def of_queue(cycle: Cycle) -> Float32Array:
    """Return the part ``queue`` of :func:`observe`."""
    queue, sizes = cycle.queue, _sizes(cycle)
    if not len(queue):
        return np.zeros(len(QUEUE_COLUMNS), dtype=np.float32)
    requests = [sum(column.tolist()) for column in (queue.request(CPU), queue.request(MEMORY), queue.gpu_milli)]
    return _shares((*requests, len(queue)), (*sizes.total, len(queue) + sizes.columns.shape[1]))


def _shares(parts: Iterable[float], wholes: Iterable[float]) -> Float32Array:
    return np.array([min(part / whole, 1) for part, whole in zip(parts, wholes, strict=True)], dtype=np.float32)


class _Sizes:
    """The capacities of a cluster's nodes: their ``columns``, and the ``largest`` and ``total`` cpu, memory and GPU."""

    def __init__(self, cluster: NodeView, version: object) -> None:
        self.version = version
        self.columns = np.zeros((len(NODE_COLUMNS), len(cluster)))
        self.columns[3:6] = capacity = np.vstack([cluster.allocatable_of((CPU, MEMORY)), cluster.devices.capacity])
        self.largest: list[int] = capacity.max(1, initial=1).tolist()
        self.total: list[int] = np.maximum(capacity.sum(1), 1).tolist()
        self.divisors = np.array([*self.largest, *self.largest, WHOLE, 1], dtype=np.float64)[:, None]


_known_sizes: WeakKeyDictionary[NodeTable, _Sizes] = WeakKeyDictionary()


def _sizes(cycle: Cycle) -> _Sizes:
    table = cycle._table
    sizes, version = _known_sizes.get(table), (table.structure, table.logs[NODE].position)
    if sizes is None or sizes.version != version:
        sizes = _known_sizes[table] = _Sizes(cycle.cluster, version)
    return sizes
