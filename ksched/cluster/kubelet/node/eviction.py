"""Node-pressure eviction for memory and disk (pkg/kubelet/eviction).

Upstream checks every ten seconds. Checks that could have no effect are skipped here.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple, Protocol

from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.node.admission import needs_of
from ksched.cluster.kubelet.node.image_manager import ImageManager
from ksched.cluster.kubelet.node.status import DISK_PRESSURE, MEMORY_PRESSURE, NodeStatusManager
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.cluster.kubelet.runtime.cri import RuntimeContainer
from ksched.cluster.kubelet.runtime.host import resource
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.node import Taint
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.meta import Condition
from ksched.objects.machinery.quantity import BINARY_SI, Quantity
from ksched.sim.kernel import MINUTE, SECOND, Timer

_INTERVAL: Final = 10 * SECOND
_CLEANUP: Final = SECOND
"""Polling interval while an evicted pod terminates."""
_TRANSITION: Final = 5 * MINUTE
"""Time for which a pressure condition outlasts its last observation."""
_CRITICAL: Final = 2_000_000_000
"""Pods of this priority are neither evicted nor refused."""
_MEMORY_TAINT: Final = Taint(key="node.kubernetes.io/memory-pressure", effect=NO_SCHEDULE)
_RESOURCES: Final = {MEMORY_PRESSURE: "memory", DISK_PRESSURE: "ephemeral-storage"}


class Shortage(NamedTuple):
    """A crossed eviction threshold; amounts are in bytes."""

    pressure: str
    threshold: int
    available: int


class _Kubelet(KubeletContext, Protocol):
    images: ImageManager
    node_status: NodeStatusManager

    @property
    def workers(self) -> list[PodWorker]: ...


class EvictionManager:
    """Watches memory and disk of one node."""

    def __init__(self, kubelet: _Kubelet) -> None:
        self.kubelet = kubelet
        self._seen: dict[str, int] = {}
        """Time of the last observation of each reported pressure."""
        self._evicted: PodWorker | None = None
        self._next_check: Timer | None = None

    def usage_changed(self) -> None:
        """Schedule a check if usage has crossed a threshold."""
        due = _INTERVAL - self.kubelet.kernel.now % _INTERVAL
        if self._next_check is not None and self._next_check.time <= self.kubelet.kernel.now + due:
            return
        if self._shortages():
            self._check_in(due)

    def refusal(self, pod: Pod) -> tuple[str, str] | None:
        """Return the reason and message for rejecting a pod under node pressure, or None."""
        if not self._seen or (pod.spec.priority or 0) >= _CRITICAL:
            return None
        if list(self._seen) == [MEMORY_PRESSURE] and (
            pod.status.qos_class != "BestEffort"
            or find_untolerated((_MEMORY_TAINT,), pod.spec.tolerations, (NO_SCHEDULE,)) is None
        ):
            return None
        return "Evicted", f"The node had condition: [{' '.join(self._seen)}]. "

    def _check_in(self, delay: int) -> None:
        if self._next_check is not None:
            self._next_check.cancel()
        self._next_check = self.kubelet.kernel.call_later(delay, self._synchronize, priority=KUBELET)

    @deferred_while_stalled
    def _synchronize(self) -> None:
        """Report pressure conditions and evict at most one pod (synchronize)."""
        self._next_check = None
        if self.kubelet.is_stopped:
            return
        if self._evicted is not None and not self._evicted.is_over:
            self._check_in(_CLEANUP)
            return
        self._evicted = None
        now = self.kubelet.kernel.now
        found = self._shortages()
        for shortage in found:
            self._seen[shortage.pressure] = now
        self._seen = {pressure: since for pressure, since in self._seen.items() if now - since < _TRANSITION}
        self.kubelet.node_status.set_pressures(self._seen)
        if found:
            self._reclaim(found[0])
        if self._evicted is not None:
            self._check_in(_CLEANUP)
        elif found:
            self._check_in(_INTERVAL)
        elif self._seen:
            self._check_in(min(self._seen.values()) + _TRANSITION - now)

    def _shortages(self) -> list[Shortage]:
        """Return the crossed thresholds, memory first."""
        kubelet = self.kubelet
        found = []
        capacity = resource(kubelet.capacity.node, "memory")
        if capacity is not None:
            used = sum(_usage(worker, MEMORY_PRESSURE) for worker in kubelet.workers)
            found.append(Shortage(MEMORY_PRESSURE, kubelet.config.eviction_memory, capacity - used))
        disk = kubelet.runtime.image_fs_info()
        threshold = disk.capacity * kubelet.config.eviction_disk // 100
        found.append(Shortage(DISK_PRESSURE, threshold, disk.capacity - disk.used))
        return [shortage for shortage in found if shortage.available < shortage.threshold]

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
            if (worker.pod.spec.priority or 0) < _CRITICAL and not worker.is_static:
                self._evict(worker, shortage)
                return

    def _evict(self, worker: PodWorker, shortage: Shortage) -> None:
        resource = _RESOURCES[shortage.pressure]
        available = f"Threshold quantity: {_bytes(shortage.threshold)}, available: {_bytes(shortage.available)}. "
        message = f"The node was low on resource: {resource}. {available}"
        for run in worker.runs:
            used = 0 if run.now is None else _used(run.now, shortage.pressure)
            request = run.spec.resources.requests.get(resource)
            if used > (request.value() if request is not None else 0):
                amounts = f"was using {_bytes(used)}, request is {request or 0}"
                message += f"Container {run.spec.name} {amounts}, has larger consumption of {resource}. "
        condition = Condition(
            type="DisruptionTarget",
            status="True",
            reason="TerminationByKubelet",
            message=message,
            last_transition_time=self.kubelet.clock.timestamp(),
        )
        if self.kubelet.on_event:
            self.kubelet.record_event(worker.pod, "Warning", "Evicted", message)
        self._evicted = worker
        worker.end_for("Evicted", message, 1, condition)


def ranked(workers: Iterable[PodWorker], pressure: str) -> list[PodWorker]:
    """Sort running pods for eviction: those above their requests first, then by priority, then by excess."""

    def rank(worker: PodWorker) -> tuple[bool, int, int]:
        over = _usage(worker, pressure) - needs_of(worker.pod.spec).requests.get(_RESOURCES[pressure], 0)
        return over <= 0, worker.pod.spec.priority or 0, -over

    return sorted((worker for worker in workers if any(run.is_running for run in worker.runs)), key=rank)


def _usage(worker: PodWorker, pressure: str) -> int:
    return sum(_used(run.now, pressure) for run in worker.runs if run.now is not None)


def _used(container: RuntimeContainer, pressure: str) -> int:
    return container.memory if pressure == MEMORY_PRESSURE else container.disk


def _bytes(amount: int) -> str:
    return str(Quantity.of(amount, format=BINARY_SI))
