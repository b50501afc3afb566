"""Pods that have a node and are held by Permit (upstream: waitingPodsMap)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from ksched.cluster.priorities import SCHEDULE
from ksched.cluster.scheduler.attempt import Attempt
from ksched.framework import Status
from ksched.sim.kernel import SECOND, Kernel, Timer
from ksched.tables import PodView

Released = Callable[[Attempt, int, bool], object]
"""Called on release with the attempt, the time held (ns) and whether the pod may be bound."""


@dataclass(slots=True, eq=False)
class _Held:
    attempt: Attempt
    since: int
    timers: dict[str, Timer]
    """The timeout of each plugin that still holds the pod."""
    allowed: Callable[[Attempt], None]
    refused: Callable[[Attempt, Status], None]


class HeldPods:
    """Holds each pod until every plugin allows it or the first timeout runs out."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._held: dict[str, _Held] = {}
        self.on_release: list[Released] = []

    def __contains__(self, uid: str) -> bool:
        return uid in self._held

    def __len__(self) -> int:
        return len(self._held)

    def __iter__(self) -> Iterator[Attempt]:
        """Iterate over the held attempts, oldest first."""
        return (held.attempt for held in self._held.values())

    def hold(
        self, attempt: Attempt, allowed: Callable[[Attempt], None], refused: Callable[[Attempt, Status], None]
    ) -> None:
        """Hold the pod for the plugins that asked for it in its cycle, and then call ``allowed`` or ``refused``."""
        uid = attempt.pod.uid
        now = self._kernel.now
        timers = {
            plugin: self._kernel.call_at(
                now + int(timeout * SECOND), self._timed_out, uid, plugin, timeout, priority=SCHEDULE
            )
            for plugin, timeout in attempt.cycle.waits.items()
        }
        self._held[uid] = _Held(attempt, now, timers, allowed, refused)

    def deadline(self, uid: str) -> int:
        """Return when the first timeout of a held pod expires (ns)."""
        return min(timer.time for timer in self._held[uid].timers.values())

    def _timed_out(self, uid: str, plugin: str, timeout: float) -> None:
        self.reject(uid, f"timeout after waiting {timeout:g}s at plugin {plugin}", plugin=plugin)

    def allow(self, uid: str, plugin: str | None = None) -> None:
        """Release the hold of ``plugin`` (None: all plugins); the pod is bound when no hold remains."""
        held = self._held.get(uid)
        if held is None:
            return
        for name in [plugin] if plugin is not None else list(held.timers):
            timer = held.timers.pop(name, None)
            if timer is not None:
                timer.cancel()
        if not held.timers:
            del self._held[uid]
            self._release(held, allowed=True)
            held.allowed(held.attempt)

    def reject(self, uid: str, why: str, *, plugin: str = "") -> None:
        """Reject a held pod, on behalf of ``plugin``."""
        held = self._held.pop(uid, None)
        if held is not None:
            for timer in held.timers.values():
                timer.cancel()
            self._release(held, allowed=False)
            held.refused(held.attempt, Status.unschedulable(f"rejected while waiting on permit: {why}").by(plugin))

    def preempt(self, uid: str) -> bool:
        """Reject a victim of a preemption if it is held, and return whether it was."""
        is_held = uid in self._held
        self.reject(uid, "preempted")
        return is_held

    def _release(self, held: _Held, *, allowed: bool) -> None:
        for callback in self.on_release:
            callback(held.attempt, self._kernel.now - held.since, allowed)


@dataclass(frozen=True, slots=True)
class WaitingPod:
    """One plugin's handle on a pod held by Permit."""

    pod: PodView
    node_name: str
    allow: Callable[[], None]
    reject: Callable[[str], None]


class DeferredActivations:
    """An :class:`OtherPods` for group simulation, which hides held pods and defers activations."""

    def __init__(self) -> None:
        self.uids: list[str] = []

    def waiting(self, plugin: str) -> list[WaitingPod]:
        """Return no pods."""
        return []

    def activate(self, uids: Iterable[str]) -> None:
        """Collect pods to activate when the group has been decided."""
        self.uids += uids


class OtherPods:
    """The scheduler's implementation of :class:`ksched.framework.cycle.OtherPods`."""

    def __init__(self, kernel: Kernel, held: HeldPods, activate: Callable[[Iterable[str]], None]) -> None:
        self._kernel = kernel
        self._held = held
        self._activate = activate

    def waiting(self, plugin: str) -> list[WaitingPod]:
        """Return the pods held by Permit, oldest first."""
        return [
            WaitingPod(
                attempt.framework.assumed(plugin, attempt.pod, attempt.node),
                attempt.node,
                partial(self._held.allow, attempt.pod.uid, plugin),
                partial(self._reject, attempt.pod.uid, plugin),
            )
            for attempt in self._held
        ]

    def _reject(self, uid: str, plugin: str, why: str) -> None:
        """Reject the pod between this cycle and the next, so that this cycle's view stays unchanged."""
        reject = partial(self._held.reject, uid, why, plugin=plugin)
        self._kernel.call_at(self._kernel.now, reject, priority=SCHEDULE)

    def activate(self, uids: Iterable[str]) -> None:
        """Move pods to the active queue from back-off or the unschedulable pods (upstream: Activate)."""
        self._activate(uids)
