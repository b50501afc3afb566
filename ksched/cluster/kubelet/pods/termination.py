"""Graceful termination (killContainer in pkg/kubelet/kuberuntime).

Each container gets its preStop hook, then SIGTERM, then SIGKILL when the grace period (which includes the hook)
expires, at least two seconds after SIGTERM. Sidecars stop in reverse order after the main containers, or when it
expires.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final

from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.execution.behavior import Behavior
from ksched.cluster.kubelet.pods.containers import INIT, SIDECAR, ContainerRun
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Container
from ksched.sim.kernel import SECOND, Timer

_LEAST: Final = 2 * SECOND


class Stopping:
    """Termination of the running containers ``runs``; calls ``over()`` when all have exited."""

    def __init__(
        self, kubelet: KubeletContext, runs: Sequence[ContainerRun], grace_seconds: int, over: Callable[[], object]
    ) -> None:
        self.kubelet = kubelet
        self._over = over
        self._begun = kubelet.kernel.now
        self._ends = self._begun + grace_seconds * SECOND
        self._left = list(runs)
        self._signalled: list[ContainerRun] = []
        self._next_turn: Timer | None = None

    def shorten(self, grace_seconds: int) -> None:
        """Shorten the grace period."""
        self._ends = min(self._ends, self.kubelet.kernel.now + grace_seconds * SECOND)
        for run in tuple(self._signalled):
            self._signal(run)
        self.signal_due()

    @deferred_while_stalled
    def signal_due(self) -> None:
        """Send SIGTERM to the containers that are due."""
        kernel = self.kubelet.kernel
        for run in tuple(self._left):
            if run in self._left and run not in self._signalled and self._turn(run) <= kernel.now:
                self._signal(run)
        if self._next_turn is not None:
            self._next_turn.cancel()
        turns = [self._turn(run) for run in self._left if run not in self._signalled]
        self._next_turn = kernel.call_at(min(turns), self.signal_due, priority=KUBELET) if turns else None

    def _turn(self, run: ContainerRun) -> int:
        """Return when SIGTERM is due if no other container exits first. All preStop hooks start together."""
        assert run.now is not None
        following = self._left[self._left.index(run) + 1 :]
        if run.role == SIDECAR and any(other.role != INIT for other in following):
            return self._ends
        return min(self._begun + hook_ns(run.spec, "preStop", run.now.behavior), self._ends)

    def _signal(self, run: ContainerRun) -> None:
        assert run.now is not None
        if run not in self._signalled:
            self._signalled.append(run)
        timeout = max(self._ends - self.kubelet.kernel.now, _LEAST)
        self.kubelet.runtime.stop_container(run.now, timeout, partial(self._ended, run))

    @deferred_while_stalled
    def _ended(self, run: ContainerRun) -> None:
        if run not in self._left:
            return  # signalled more than once
        self._left.remove(run)
        self._signalled.remove(run)
        if self._left:
            self.signal_due()
        else:
            self._over()


def hook_ns(container: Container, hook: str, behavior: Behavior | None) -> int:
    """Return the duration of a ``postStart`` or ``preStop`` hook."""
    action: Any = (container.lifecycle or {}).get(hook)
    if not action:
        return 0
    if action.get("sleep"):
        return int(action["sleep"].get("seconds") or 0) * SECOND
    if behavior is None:
        return 0
    return behavior.post_start if hook == "postStart" else behavior.pre_stop
