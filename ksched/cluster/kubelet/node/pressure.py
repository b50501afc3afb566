"""The rules of node-pressure eviction (pkg/kubelet/eviction), for kubelets and for the direct path.

Upstream checks for pressure every ten seconds. Checks that could have no effect are skipped here.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from typing import Final, NamedTuple

from ksched.cluster.apiserver.pod_resources import qos_class
from ksched.cluster.kubelet.node.admission import needs_of
from ksched.cluster.kubelet.node.status import MEMORY_PRESSURE
from ksched.cluster.priorities import EVICT
from ksched.objects.core.node import Node, Taint
from ksched.objects.core.pod import PodSpec
from ksched.objects.core.tolerations import NO_SCHEDULE, find_untolerated
from ksched.objects.machinery.meta import Condition
from ksched.objects.resources import MEMORY
from ksched.sim.kernel import MINUTE, SECOND, Kernel, Timer

CRITICAL_PRIORITY: Final = 2_000_000_000
_INTERVAL: Final = 10 * SECOND
_CLEANUP: Final = SECOND
"""Polling interval while an evicted pod terminates."""
_TRANSITION: Final = 5 * MINUTE
"""Time for which a pressure condition outlasts its last observation."""
_MEMORY_TAINT: Final = Taint(key="node.kubernetes.io/memory-pressure", effect=NO_SCHEDULE)


class Shortage(NamedTuple):
    """A crossed eviction threshold; amounts are in bytes."""

    pressure: str
    threshold: int
    available: int


def usable_memory(node: Node, threshold: int) -> int | None:
    """Return the bytes that a node's pods may use before it evicts one; None if it reports no memory."""
    capacity = node.status.capacity.get(MEMORY)
    allocatable = node.status.allocatable.get(MEMORY) or capacity
    if allocatable is None:
        return None
    # A kubelet subtracts the threshold from its capacity, so a node with equal amounts gives only the allocatable one.
    if capacity is None or capacity.value() <= allocatable.value():
        return allocatable.value()
    return min(allocatable.value(), capacity.value() - threshold)


def memory_shortages(node: Node, threshold: int, used: int) -> list[Shortage]:
    """List a node's shortage of memory, if it has one."""
    usable = usable_memory(node, threshold)
    if usable is None or used <= usable:
        return []
    return [Shortage(MEMORY_PRESSURE, threshold, usable + threshold - used)]


def eviction_rank(spec: PodSpec, resource: str, used: int) -> tuple[bool, int, int]:
    """Return a sort key: first the pods above their requests, by priority and then by their excess."""
    excess = used - needs_of(spec).requests.get(resource, 0)
    return excess <= 0, spec.priority or 0, -excess


def disruption_target(timestamp: str, message: str) -> Condition:
    """Build the condition of a pod that the kubelet stops through no fault of the pod's."""
    return Condition(
        type="DisruptionTarget",
        status="True",
        reason="TerminationByKubelet",
        message=message,
        last_transition_time=timestamp,
    )


class PressureMonitor(ABC):
    """Checks one node, evicts at most one pod at a time, and calls ``report`` with the node's pressures."""

    def __init__(self, kernel: Kernel, report: Callable[[Collection[str]], object]) -> None:
        self._kernel = kernel
        self._report = report
        self._seen: dict[str, int] = {}
        """Time of the last observation of each reported pressure."""
        self._next_check: Timer | None = None

    @abstractmethod
    def _shortages(self) -> list[Shortage]:
        """Return the crossed thresholds, memory first."""

    @abstractmethod
    def _relieve(self, shortages: list[Shortage]) -> bool:
        """Evict what has to go, and return whether there was anything."""

    def _needs_check(self) -> bool:
        return bool(self._shortages())

    def _finish_evictions(self) -> bool:
        """Clean up after the evicted pods, or return False if one is still terminating."""
        return True

    def usage_changed(self) -> None:
        """Schedule a check if usage has crossed a threshold."""
        due = _INTERVAL - self._kernel.now % _INTERVAL
        if self._next_check is not None and self._next_check.time <= self._kernel.now + due:
            return
        if self._needs_check():
            self._check_in(due)

    def refusal(self, spec: PodSpec) -> tuple[str, str] | None:
        """Return the reason and message for rejecting a pod under node pressure, or None."""
        if not self._seen or (spec.priority or 0) >= CRITICAL_PRIORITY:
            return None
        if list(self._seen) == [MEMORY_PRESSURE]:
            if qos_class(spec) != "BestEffort":
                return None
            if find_untolerated((_MEMORY_TAINT,), spec.tolerations, (NO_SCHEDULE,)) is None:
                return None
        return "Evicted", f"The node had condition: [{' '.join(self._seen)}]. "

    def stop(self) -> None:
        """Cancel the next check."""
        if self._next_check is not None:
            self._next_check.cancel()

    def _check_in(self, delay: int) -> None:
        self.stop()
        self._next_check = self._kernel.call_later(delay, self._synchronize, priority=EVICT)

    def _synchronize(self) -> None:
        self._next_check = None
        if not self._finish_evictions():
            self._check_in(_CLEANUP)
            return
        now = self._kernel.now
        shortages = self._shortages()
        for shortage in shortages:
            self._seen[shortage.pressure] = now
        self._seen = {pressure: since for pressure, since in self._seen.items() if now - since < _TRANSITION}
        self._report(self._seen)
        if self._relieve(shortages):
            self._check_in(_CLEANUP)
        elif shortages:
            self._check_in(_INTERVAL)
        elif self._seen:
            self._check_in(min(self._seen.values()) + _TRANSITION - now)
