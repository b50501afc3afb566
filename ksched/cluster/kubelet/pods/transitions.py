"""Start and stop the containers of a pod."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from ksched.cluster.kubelet.awake import awake
from ksched.cluster.kubelet.execution.behavior import Behavior
from ksched.cluster.kubelet.node.image_manager import PullFailure
from ksched.cluster.kubelet.pods.containers import INIT, MAIN, SIDECAR, ContainerRun, go_duration
from ksched.cluster.kubelet.pods.probes import Prober
from ksched.cluster.kubelet.runtime.cri import START_ERROR, PodSandbox, RuntimeContainer
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Container
from ksched.sim.kernel import SECOND, Timer

if TYPE_CHECKING:
    from ksched.cluster.kubelet.kubelet import Kubelet
    from ksched.cluster.kubelet.pods.worker import PodWorker


# Graceful termination (killContainer in pkg/kubelet/kuberuntime).
#
# Each container gets its preStop hook, then SIGTERM, and SIGKILL once the grace period is over, in which the hook counts;
# from SIGTERM on it has two seconds at least. Sidecars have their turn after the main containers, the last of them first,
# or when the grace period is over.
_LEAST: Final = 2 * SECOND


class Stopping:
    """Ends the containers ``runs``, all of which run, and then calls ``over()``."""

    def __init__(
        self, kubelet: Kubelet, runs: Sequence[ContainerRun], grace_seconds: int, over: Callable[[], object]
    ) -> None:
        self.kubelet = kubelet
        self._over = over
        self._begun = kubelet.kernel.now
        self._ends = self._begun + grace_seconds * SECOND
        self._left = list(runs)
        self._signalled: list[ContainerRun] = []
        self._next_turn: Timer | None = None

    def shorten(self, grace_seconds: int) -> None:
        """Less time is left than was said."""
        self._ends = min(self._ends, self.kubelet.kernel.now + grace_seconds * SECOND)
        for run in tuple(self._signalled):
            self._signal(run)
        self.go_on()

    @awake
    def go_on(self) -> None:
        """Send SIGTERM to all whose turn it is."""
        kernel = self.kubelet.kernel
        for run in tuple(self._left):
            if run in self._left and run not in self._signalled and self._turn(run) <= kernel.now:
                self._signal(run)
        if self._next_turn is not None:
            self._next_turn.cancel()
        turns = [self._turn(run) for run in self._left if run not in self._signalled]
        self._next_turn = kernel.call_at(min(turns), self.go_on, priority=KUBELET) if turns else None

    def _turn(self, run: ContainerRun) -> int:
        """When a container gets SIGTERM if no other ends before. The preStop hooks of all begin at once."""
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

    @awake
    def _ended(self, run: ContainerRun) -> None:
        if run not in self._left:
            return  # it was told to end more than once
        self._left.remove(run)
        self._signalled.remove(run)
        if self._left:
            self.go_on()
        else:
            self._over()


def hook_ns(container: Container, hook: str, behavior: Behavior | None) -> int:
    """How long a container's ``postStart`` or ``preStop`` hook takes."""
    action: Any = (container.lifecycle or {}).get(hook)
    if not action:
        return 0
    if action.get("sleep"):
        return int(action["sleep"].get("seconds") or 0) * SECOND
    if behavior is None:
        return 0
    return behavior.post_start if hook == "postStart" else behavior.pre_stop


# Starts the containers of a pod that a round of its worker is about, one after the other.
#
# Each gets its image, is created and started, and has its postStart hook run before the next one has its turn. What has
# to wait, for its back-off or its image, is left to a later round.
class StartRound:
    """``to_start``: the containers, in order. ``is_cancelled``: the pod ends, and nothing more is to start."""

    __slots__ = ("_run", "_to_start", "is_cancelled", "kubelet", "worker")

    _run: ContainerRun

    def __init__(self, worker: PodWorker, to_start: list[ContainerRun]) -> None:
        self.worker = worker
        self.kubelet = worker.kubelet
        self.is_cancelled = False
        self._to_start = to_start

    def begin(self) -> None:
        """Start them, in a new sandbox if the pod has none."""
        if self.worker.sandbox is None:
            self.kubelet.runtime.run_pod_sandbox(self.worker.pod, self._has_sandbox)
        else:
            self._next()

    @awake
    def _has_sandbox(self, sandbox: PodSandbox) -> None:
        if self.is_cancelled:
            return
        worker = self.worker
        worker.sandbox = sandbox
        worker.sandbox_ns = worker.images_ns = self.kubelet.kernel.now
        self._next()

    def _next(self) -> None:
        kubelet = self.kubelet
        while self._to_start:
            run = self._to_start.pop(0)
            if run.now is not None:
                wait = run.wait_ns(kubelet.config, kubelet.kernel.now)
                if wait:
                    self._back_off(run, wait)
                    continue
                run.restarted(kubelet.config, kubelet.kernel.now)
            self._run = run
            kubelet.images.ensure(self.worker.pod, run.spec, self._has_image)
            return
        self.worker.end_round()

    def _back_off(self, run: ContainerRun, wait: int) -> None:
        meta = self.worker.pod.metadata
        pod = f"{meta.name}_{meta.namespace}({meta.uid})"
        why = f"back-off {go_duration(run.backoff)} restarting failed container={run.spec.name} pod={pod}"
        run.waiting = ("CrashLoopBackOff", why)
        if self.kubelet.on_event:
            text = f"Back-off restarting failed container {run.spec.name} in pod {pod}"
            self.kubelet.tell(self.worker.pod, "Warning", "BackOff", text)
        self.worker.sync_in(wait)

    @awake
    def _has_image(self, failure: PullFailure | None) -> None:
        if self.is_cancelled:
            return
        run, worker = self._run, self.worker
        if failure is not None:
            run.waiting = (failure.reason, failure.message)
            if failure.retry_ns is not None:
                worker.sync_in(failure.retry_ns)
            self._next()
            return
        if not worker.started_up:
            worker.images_ns = self.kubelet.kernel.now
        assert worker.sandbox is not None
        attempt = run.restarts + (run.now is not None)
        self.kubelet.runtime.create_container(worker.sandbox, run.spec, attempt, self._is_created)

    @awake
    def _is_created(self, container: RuntimeContainer) -> None:
        if self.is_cancelled:
            self.kubelet.runtime.remove_container(container)
            return
        run = self._run
        if run.last is not None:
            self.kubelet.runtime.remove_container(run.last)
        run.last, run.now, run.restarts = run.now, container, container.attempt
        self.kubelet.runtime.start_container(container, self._is_started)

    @awake
    def _is_started(self) -> None:
        if self.is_cancelled:
            return
        run, kubelet = self._run, self.kubelet
        run.waiting = None
        spec = run.spec
        assert run.now is not None
        if kubelet.on_event:
            if run.now.reason == START_ERROR:
                kubelet.tell(self.worker.pod, "Warning", "Failed", f"Error: {run.now.message}")
            else:
                kubelet.tell(self.worker.pod, "Normal", "Started", f"Container started: {spec.name}")
        behavior = run.now.behavior
        if run.is_running and (spec.readiness_probe or spec.liveness_probe or spec.startup_probe):
            run.prober = Prober(kubelet.kernel, spec, behavior, self.worker.bound_ns, self.worker.probed)
            run.prober.begin()
        if run.role != MAIN:
            self.worker.sync_again = True  # the next one may have its turn
        hook = hook_ns(spec, "postStart", behavior) if spec.lifecycle else 0
        if hook:
            kubelet.kernel.call_later(hook, self._hook_done, priority=KUBELET)
        else:
            self._next()

    @awake
    def _hook_done(self) -> None:
        if not self.is_cancelled:
            self._next()
