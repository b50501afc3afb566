"""What a plugin may do about other pods than the one it is asked about (:class:`ksched.framework.cycle.OtherPods`)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from ksched.cluster.priorities import SCHEDULE
from ksched.sim.kernel import Kernel
from ksched.tables import PodView

if TYPE_CHECKING:
    from ksched.cluster.scheduler.scheduler import Scheduler


@dataclass(frozen=True, slots=True)
class WaitingPod:
    """A pod that Permit holds, as the plugin sees it that is asked."""

    pod: PodView
    node_name: str
    allow: Callable[[], None]
    reject: Callable[[str], None]


class DeferredActivations:
    """Stands in for :class:`OtherPods` while a group is only tried: no held pod is released, activations are kept."""

    def __init__(self) -> None:
        self.uids: list[str] = []

    def waiting(self, plugin: str) -> list[WaitingPod]:
        """Return no pods."""
        return []

    def activate(self, uids: Iterable[str]) -> None:
        """Collect pods to activate when the group has been decided."""
        self.uids += uids


class OtherPods:
    """Pods of one scheduler."""

    def __init__(self, scheduler: Scheduler, kernel: Kernel) -> None:
        self._scheduler = scheduler
        self._kernel = kernel

    def waiting(self, plugin: str) -> list[WaitingPod]:
        """Every pod that Permit holds, the longest first."""
        return [
            WaitingPod(
                pod,
                node_name,
                partial(self._scheduler.allow_waiting, pod.uid, plugin),
                partial(self._reject, pod.uid, plugin),
            )
            for pod, node_name in self._scheduler.held_by_permit()
        ]

    def _reject(self, uid: str, plugin: str, why: str) -> None:
        """Refuse the pod when the cycle under way is over, which sees the cluster as it is, and before the next one."""
        reject = partial(self._scheduler.reject_waiting, uid, why, plugin=plugin)
        self._kernel.call_at(self._kernel.now, reject, priority=SCHEDULE)

    def activate(self, uids: Iterable[str]) -> None:
        """Move pods to the active queue from back-off or the unschedulable pods (upstream: Activate)."""
        self._scheduler.queue.activate(uids)
        self._scheduler.wake()
