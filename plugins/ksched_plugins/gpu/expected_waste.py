"""ExpectedWaste: the node and device on which the GPU capacity that will finally stay idle grows least.

FGD asks which typical pods fit a node now. This score looks further, to the time when the node is full. A node's
cost, in GPUs, has three terms:

    remainders   the part of each device that no combination of the likely shares will fill
    stranding    the rest of its free GPU capacity, as far as its CPU or memory will run out first
    scarcity     a credit for capacity that some pods depend on: a GPU model, or several whole devices

All three follow from the requests of the expected pods, and of those that have been placed so far.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import numpy as np
from pydantic import Field

from ksched.framework import BestOnlyNormalizer, Cycle
from ksched.objects import CPU, MEMORY
from ksched.objects.gpu import allowed_models
from ksched.tables import WHOLE, ExpectedPod, NodeView, PodView
from ksched.tables.arrays import AnyArray, FloatArray
from ksched_plugins.gpu.gpu_share import choose_devices
from ksched_plugins.plugin_args import PluginArgs

_STEEPNESS = 4
"""Capacity earns nearly no credit until the demand for it approaches its supply."""


class ExpectedWasteArgs(PluginArgs):
    """``arrivals``: the number of future GPU pods among which a partly used device finds its best fit.
    ``hostShare``: the part of the workload's CPU and memory per GPU that a node should keep for its free GPUs.
    ``scarcity``: the highest credit, as a share of the capacity that earns it.
    ``prior``: whether to start from the expected workload; without it, the plugin only learns."""

    arrivals: float = Field(45, gt=0, allow_inf_nan=False)
    host_share: float = Field(0.8, gt=0, allow_inf_nan=False)
    scarcity: float = Field(0.4, ge=0, allow_inf_nan=False)
    prior: bool = True


class ExpectedWaste:
    """Prefers the node and device where the pod adds the least GPU capacity that will finally stay idle.

    Source: ksched; its stranding term is Scarf's bound on an expected shortage (1958)
    Measured: experiments/expected-waste
    Use: score: {ExpectedWaste: 1}, filter: [GpuShare]
    """

    name = "ExpectedWaste"
    needs_plugins = ("GpuShare",)
    score_is_pure = True
    normalizer = BestOnlyNormalizer()
    Args = ExpectedWasteArgs

    def __init__(self, args: ExpectedWasteArgs) -> None:
        self._args = args
        self._requests: Counter[tuple[int, int, int, int]] = Counter()
        """Pods by CPU, memory, milli per device and devices."""
        self._demand: Counter[tuple[int, tuple[str, ...]]] = Counter()
        """Requested milli by devices and allowed models."""
        self._known_pods = 0
        self._fitted_pods = -1
        self._priced_at: tuple[int, int] | None = None

    def expect(self, pods: Sequence[ExpectedPod]) -> None:
        """Start from the expected workload."""
        if self._args.prior:
            for pod in pods:
                self._learn(pod)

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return how much each node's cost falls with the pod on its best device, float64[n]."""
        self._update(cycle.cluster)
        free = nodes.devices.free.T
        usable = self._usable.take(free, mode="clip").sum(axis=0)
        whole = nodes.devices.wholly_free
        by_cpu, by_memory = self._supported(nodes)
        credit_rows = nodes.rows * self._whole_credit.shape[1]
        gain = self._cost(usable, np.minimum(by_cpu, by_memory), whole, credit_rows)
        if pod.gpu is not None:
            gpus = pod.gpu.total_milli / WHOLE
            gain -= self._model_credit.take(nodes.rows) * gpus
            usable -= gpus
            if pod.gpu.milli == WHOLE:
                whole = whole - pod.gpu.count
            else:
                growth = self._growth(pod.gpu.milli)
                least = growth.take(free, mode="clip").min(axis=0)
                gain -= least
                usable -= least
                whole = whole - (least == growth[WHOLE])
        by_cpu -= pod.request(CPU) * self._gpus_per_host.item(0)
        by_memory -= pod.request(MEMORY) * self._gpus_per_host.item(1)
        gain -= self._cost(np.abs(usable), np.minimum(by_cpu, by_memory), whole, credit_rows)
        # Among equal nodes, such as those without GPUs, the one with the least free CPU wins.
        return np.asarray(np.rint(1e6 * gain) - by_cpu * (1e-7 / self._gpus_per_host.item(0)))

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Give a share the device that :meth:`score` counted on, and learn from the pod."""
        self._update(cycle.cluster)  # a pod may get its node without a score
        if pod.gpu is not None and pod.gpu.milli < WHOLE:
            free = cycle.free_devices(node_name)
            points = -self._growth(pod.gpu.milli).take(free, mode="clip")
            cycle.devices = choose_devices(free, pod.gpu, points.tolist())
        self._learn(ExpectedPod(pod.info, 1))

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Give up the device."""
        cycle.devices = None

    def _cost(self, usable: AnyArray, supported: AnyArray, whole: AnyArray, credit_rows: AnyArray) -> AnyArray:
        """Return the expected stranding of some nodes, less their credit for ``whole`` devices."""
        excess = usable - supported
        stranded = 0.5 * (excess + np.sqrt(excess * excess + self._variance * usable))
        whole = np.minimum(whole, supported.astype(np.intp))
        return np.asarray(stranded - self._whole_credit.take(credit_rows + whole, mode="clip"))

    def _supported(self, nodes: NodeView) -> FloatArray:
        """Return the GPUs for which the free CPU suffices, and the free memory. What nobody requests always does."""
        return np.asarray((nodes.free_of((CPU, MEMORY)) + 1.0) * self._gpus_per_host)

    def _growth(self, milli: int) -> FloatArray:
        """Return how much a share adds to a device's remainder, by its free milli; most where it does not fit."""
        growth = np.ones(WHOLE + 1)
        growth[milli:] = self._usable[milli:] - self._usable[:-milli] - milli / WHOLE
        growth[WHOLE] += 1e-5  # of two equal devices, keep the whole one
        return growth

    def _learn(self, pod: ExpectedPod) -> None:
        gpu = pod.info.gpu
        devices = (gpu.milli, gpu.count) if gpu else (0, 0)
        self._requests[pod.info.requests.get(CPU, 0), pod.info.requests.get(MEMORY, 0), *devices] += pod.count
        if gpu:
            self._demand[gpu.count, allowed_models(pod.info.spec)] += pod.count * gpu.total_milli
        self._known_pods += pod.count

    def _update(self, cluster: NodeView) -> None:
        """Fit the workload again when a fifth more pods are known, and the credits after a pod on every fifth node."""
        if self._known_pods > 1.2 * self._fitted_pods:
            self._fitted_pods = self._known_pods
            self._fit_workload()
        state = (cluster.structure, self._known_pods // (len(cluster) // 5 + 1))
        if state != self._priced_at:
            self._priced_at = state
            self._price_capacity(cluster)

    def _fit_workload(self) -> None:
        requests = self._requests if self._demand else {(0, 0, WHOLE, 1): 1}
        cpu, memory, milli, devices = np.array(list(requests), dtype=np.float64).T
        pods = np.array(list(requests.values()))
        gpu_pods = pods * (devices > 0)
        gpus = milli * devices / WHOLE
        host = np.array([cpu, memory]) / (pods @ gpus)
        own_need = np.maximum(host @ gpu_pods, 1e-2)
        # Pods without GPUs compete for the same CPU. If they need more than the GPU pods, they have other nodes.
        need = (host @ pods).clip(own_need, 2 * own_need)
        self._gpus_per_host = 1 / (self._args.host_share * need[:, None])
        self._variance = gpu_pods @ (cpu / own_need[0] - gpus) ** 2 / (pods @ gpus)
        arrivals = self._args.arrivals * gpu_pods / gpu_pods.sum()
        remainders = expected_remainders(np.bincount(milli.astype(np.intp), arrivals))
        self._usable = np.maximum(np.arange(WHOLE + 1) - remainders, 0) / WHOLE

    def _price_capacity(self, cluster: NodeView) -> None:
        """Credit the capacity that a kind of pod can use, by its share of the demand over that of the supply."""
        devices = cluster.devices
        usable = self._usable.take(devices.free, mode="clip").sum(axis=1)
        whole = self._supported(cluster).min(axis=0).clip(0, devices.wholly_free)
        models, model_of_node = np.unique(devices.model, return_inverse=True)
        counts = np.arange(devices.free.shape[1] + 1)
        self._model_credit = np.zeros(len(cluster))
        self._whole_credit = np.zeros((len(cluster), len(counts)))
        for (width, allowed), demand in self._demand.items():
            is_allowed = np.array([model in allowed or not allowed for model in models])[model_of_node]
            supply = is_allowed @ (usable if width == 1 else whole // width * width)
            pressure = min(demand / self._demand.total() * usable.sum() / (supply + 1 / WHOLE), 1)
            credit = is_allowed * self._args.scarcity * pressure**_STEEPNESS
            if width == 1:
                self._model_credit += credit
            else:
                self._whole_credit += np.outer(credit, counts // width * width)


def expected_remainders(arrivals: AnyArray) -> FloatArray:
    """Return what will finally stay idle of a device, by its free milli.

    Shares of each size arrive in a Poisson process with the mean ``arrivals[size]``. The device takes the one that
    leaves the least idle, and then waits again. A whole device has no remainder, since every pod can use it.
    """
    sizes = np.flatnonzero(arrivals[:WHOLE])
    step = np.gcd.reduce([WHOLE, *sizes])
    remainder = np.zeros(WHOLE + 1)
    for free in range(0, WHOLE, step):
        fitting = sizes[sizes <= free]
        best_first = fitting[remainder[free - fitting].argsort(kind="stable")]
        none_better = np.exp(-np.append(0, arrivals[best_first].cumsum()))
        expected = remainder[free - best_first] @ -np.diff(none_better) + none_better[-1] * free
        remainder[free : free + step] = expected + np.arange(step)
    return remainder
