"""Eviction of pods under memory or disk pressure, or to admit a critical pod (pkg/kubelet/eviction, preemption).

:mod:`.pressure` has the rules that the direct path shares.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, Protocol

from ksched.cluster.apiserver.pod_resources import pod_limits, qos_class
from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.node.admission import needs_of
from ksched.cluster.kubelet.node.image_manager import ImageManager
from ksched.cluster.kubelet.node.pressure import (
    CRITICAL_PRIORITY,
    PressureMonitor,
    Shortage,
    disruption_target,
    eviction_rank,
    memory_shortages,
)
from ksched.cluster.kubelet.node.status import DISK_PRESSURE, MEMORY_PRESSURE, NodeStatusManager
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.cluster.kubelet.runtime.cri import RuntimeContainer
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import Condition
from ksched.objects.machinery.quantity import BINARY_SI, Quantity
from ksched.objects.resources import CPU, MEMORY, PODS

_STORAGE: Final = "ephemeral-storage"
_RESOURCES: Final = {MEMORY_PRESSURE: "memory", DISK_PRESSURE: _STORAGE}


class _Kubelet(KubeletContext, Protocol):
    images: ImageManager
    node_status: NodeStatusManager

    @property
    def workers(self) -> list[PodWorker]: ...


class EvictionManager(PressureMonitor):
    """Watches memory and disk of one node."""

    def __init__(self, kubelet: _Kubelet) -> None:
        super().__init__(kubelet.kernel, kubelet.node_status.set_pressures)
        self.kubelet = kubelet
        self.on_memory_eviction: Callable[[Pod], object] = lambda pod: None
        self._evicted: list[PodWorker] = []

    @deferred_while_stalled
    def _synchronize(self) -> None:
        if not self.kubelet.is_stopped:
            super()._synchronize()

    def _needs_check(self) -> bool:
        return bool(self._shortages()) or any(self._over_storage_limits())

    def _finish_evictions(self) -> bool:
        if not all(worker.is_over for worker in self._evicted):
            return False
        while self._evicted:
            self._evicted.pop().remove_containers()
        return True

    def _relieve(self, shortages: list[Shortage]) -> bool:
        for worker, message in list(self._over_storage_limits()):
            self._end(worker, message)
        if shortages and not self._evicted:
            self._reclaim(shortages[0])
        return bool(self._evicted)

    def _shortages(self) -> list[Shortage]:
        kubelet = self.kubelet
        used = sum(_usage(worker, MEMORY_PRESSURE) for worker in kubelet.workers)
        shortages = memory_shortages(kubelet.capacity.node, kubelet.config.eviction_memory, used)
        disk = kubelet.runtime.image_fs_info()
        threshold = disk.capacity * kubelet.config.eviction_disk // 100
        if disk.capacity - disk.used < threshold:
            shortages.append(Shortage(DISK_PRESSURE, threshold, disk.capacity - disk.used))
        return shortages

    def _over_storage_limits(self) -> Iterator[tuple[PodWorker, str]]:
        """Yield the pods that have written more than their ephemeral-storage limits allow, each with a message."""
        for worker in self.kubelet.workers:
            if worker.is_over or not (written := _usage(worker, DISK_PRESSURE)) or is_critical(worker):
                continue
            total = pod_limits(worker.pod.spec).get(_STORAGE)
            if total is not None and written > total.value():
                yield worker, f"Pod ephemeral local storage usage exceeds the total limit of containers {total}. "
                continue
            for run in worker.main:
                limit = run.spec.resources.limits.get(_STORAGE)
                if limit is not None and run.now is not None and 0 < limit.value() < run.now.disk:
                    yield worker, f'Container {run.spec.name} exceeded its local ephemeral storage limit "{limit}". '
                    break

    def _reclaim(self, shortage: Shortage) -> None:
        if shortage.pressure == DISK_PRESSURE:
            for worker in self.kubelet.workers:
                if worker.is_over:
                    worker.remove_containers()
            alive = [worker for worker in self.kubelet.workers if not worker.is_over]
            self.kubelet.images.free(self.kubelet.runtime.image_fs_info().used, alive)
            if not any(left.pressure == DISK_PRESSURE for left in self._shortages()):
                return
        for worker in ranked(self.kubelet.workers, shortage.pressure):
            if not is_critical(worker):
                self._evict(worker, shortage)
                return

    def _evict(self, worker: PodWorker, shortage: Shortage) -> None:
        resource = _RESOURCES[shortage.pressure]
        available = f"Threshold quantity: {_bytes(shortage.threshold)}, available: {_bytes(shortage.available)}. "
        if shortage.pressure == MEMORY_PRESSURE:
            self.on_memory_eviction(worker.pod)
        message = f"The node was low on resource: {resource}. {available}"
        for run in worker.runs:
            used = 0 if run.now is None else _used(run.now, shortage.pressure)
            request = run.spec.resources.requests.get(resource)
            if used > (request.value() if request is not None else 0):
                amounts = f"was using {_bytes(used)}, request is {request or 0}"
                message += f"Container {run.spec.name} {amounts}, has larger consumption of {resource}. "
        self._end(worker, message, disruption_target(self.kubelet.clock.timestamp(), message))

    def _end(self, worker: PodWorker, message: str, condition: Condition | None = None) -> None:
        self.kubelet.record_event(worker.pod, "Warning", "Evicted", message)
        self._evicted.append(worker)
        worker.end_for("Evicted", message, 1, condition)


def ranked(workers: Iterable[PodWorker], pressure: str) -> list[PodWorker]:
    """Sort pods for eviction: those without a sandbox, then those above their requests, by priority and excess."""

    def rank(worker: PodWorker) -> tuple[bool, bool, int, int]:
        return worker.sandbox is not None, *eviction_rank(
            worker.pod.spec, _RESOURCES[pressure], _usage(worker, pressure)
        )

    return sorted((worker for worker in workers if not worker.is_over), key=rank)


def _usage(worker: PodWorker, pressure: str) -> int:
    return sum(_used(run.now, pressure) for run in worker.runs if run.now is not None)


def _used(container: RuntimeContainer, pressure: str) -> int:
    return container.memory if pressure == MEMORY_PRESSURE else container.disk


def _bytes(amount: int) -> str:
    return str(Quantity.of(amount, format=BINARY_SI))


_CLASSES: Final = ("Guaranteed", "Burstable", "BestEffort")


def is_critical(worker: PodWorker) -> bool:
    """Return whether a pod is static or has a system priority. Such pods are never evicted."""
    return worker.is_static or (worker.pod.spec.priority or 0) >= CRITICAL_PRIORITY


def victims(preemptor: PodWorker, others: Iterable[PodWorker], lacking: Mapping[str, int]) -> list[PodWorker] | None:
    """Return pods that free the ``lacking`` amounts, lowest QoS class first, or None if there are none.

    A pod of a higher QoS class is taken only if all pods of the lower classes together would not suffice.
    """
    left = [one for one in others if not is_critical(one) or _outranks(preemptor, one)]
    if _without(lacking, left):
        return None
    chosen: list[PodWorker] = []
    for qos in _CLASSES:
        own = [one for one in left if qos_class(one.pod.spec) == qos]
        left = [one for one in left if one not in own]
        while short := _without(lacking, [*chosen, *left]):
            chosen.append(min(reversed(own), key=lambda one: _rank(one, short)))
            own.remove(chosen[-1])
    return sorted(chosen, key=lambda one: -_CLASSES.index(qos_class(one.pod.spec)))


def _outranks(preemptor: PodWorker, other: PodWorker) -> bool:
    """Compare priorities. A static pod may have none, and is then not comparable."""
    ours, theirs = preemptor.pod.spec.priority, other.pod.spec.priority
    return ours is not None and theirs is not None and ours > theirs


def _request(worker: PodWorker, resource: str) -> int:
    return 1 if resource == PODS else needs_of(worker.pod.spec).requests.get(resource, 0)


def _without(lacking: Mapping[str, int], gone: Sequence[PodWorker]) -> dict[str, int]:
    left = {name: amount - sum(_request(one, name) for one in gone) for name, amount in lacking.items()}
    return {name: amount for name, amount in left.items() if amount > 0}


def _rank(worker: PodWorker, lacking: Mapping[str, int]) -> tuple[float, int, int]:
    """Prefer the pod that leaves the least lacking, in squared shares, and then the smaller one."""
    distance = sum((amount / lacking[name]) ** 2 for name, amount in _without(lacking, [worker]).items())
    return distance, _request(worker, MEMORY), _request(worker, CPU)
