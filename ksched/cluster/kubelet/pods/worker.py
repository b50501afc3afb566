"""Reconcile a pod's containers with its spec (pkg/kubelet/pod_workers.go).

Each round (:meth:`PodWorker.sync`) computes and runs the next actions. Events during a round trigger another.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.execution.behavior import Probed
from ksched.cluster.kubelet.node.admission import Needs
from ksched.cluster.kubelet.node.image_manager import ImageManager, PullFailure
from ksched.cluster.kubelet.node.volumes import VolumeManager
from ksched.cluster.kubelet.pods.containers import INIT, MAIN, SIDECAR, ContainerRun, go_duration, next_actions
from ksched.cluster.kubelet.pods.probes import Prober
from ksched.cluster.kubelet.pods.termination import Stopping, hook_ns
from ksched.cluster.kubelet.runtime.cri import CREATED, START_ERROR, PodSandbox, RuntimeContainer
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import Condition
from ksched.objects.resources import is_sidecar
from ksched.objects.wellknown import FAILED, PENDING, RUNNING, SUCCEEDED
from ksched.sim.kernel import Timer


class StartUp(NamedTuple):
    """Virtual times (ns) of a pod's startup stages."""

    bound_ns: int
    sandbox_ns: int
    images_ns: int
    running_ns: int


class _StatusManager(Protocol):
    def report(self, worker: PodWorker) -> None: ...


class _Kubelet(KubeletContext, Protocol):
    images: ImageManager
    volumes: VolumeManager
    on_start_up: list[Callable[[Pod, StartUp], object]]

    @property
    def statuses(self) -> _StatusManager: ...
    def release(self, worker: PodWorker) -> None: ...


@dataclass(slots=True, eq=False, repr=False)
class PodWorker:
    """The state of one pod on its node.

    ``reason``: reason and message of a rejection or kill. ``is_over``: terminal. ``is_gone``: removed from the node.
    """

    kubelet: _Kubelet
    pod: Pod
    start_time: str
    init: list[ContainerRun] = field(init=False)
    main: list[ContainerRun] = field(init=False)
    bound_ns: int = 0
    sandbox_ns: int = 0
    images_ns: int = 0
    started_up: bool = False
    sandbox: PodSandbox | None = None
    needs: Needs | None = None
    """Allocated resources; None once released."""
    reason: tuple[str, str] | None = None
    condition: Condition | None = None
    """An additional condition to report: DisruptionTarget."""
    is_static: bool = False
    is_refused: bool = False
    is_terminating: bool = False
    is_over: bool = False
    is_gone: bool = False
    mirror: Pod | None = None
    """The mirror of a static pod."""
    stopping: Stopping | None = None
    # A sync is in progress; another is pending.
    busy: bool = False
    sync_again: bool = False
    round: StartRound | None = None
    wake: Timer | None = None
    """Timer of the next sync."""
    deadline: Timer | None = None
    """activeDeadlineSeconds."""
    # Status manager flags: a write is pending; a write is in flight.
    dirty: bool = False
    in_flight: bool = False
    written: int = 0
    """The revision of the last status that was written."""

    def __post_init__(self) -> None:
        spec = self.pod.spec
        self.main = [ContainerRun(container, MAIN) for container in spec.containers]
        self.init = [ContainerRun(one, SIDECAR if is_sidecar(one) else INIT) for one in spec.init_containers]
        self.bound_ns = self.sandbox_ns = self.images_ns = self.kubelet.kernel.now

    @property
    def runs(self) -> list[ContainerRun]:
        """All containers, init containers first."""
        return self.init + self.main if self.init else self.main

    @property
    def has_initialized(self) -> bool:
        """Whether a main container has been started in this sandbox."""
        return any(run.now is not None and run.now.sandbox is self.sandbox for run in self.main)

    @property
    def phase(self) -> str:
        """The pod's phase (getPhase)."""
        if self.is_over:
            succeeded = self.reason is None and all(run.now is not None and run.now.exit_code == 0 for run in self.main)
            return SUCCEEDED if succeeded else FAILED
        for run in self.main:
            if run.now is None or (run.now.state == CREATED and run.last is None):
                return PENDING
        return RUNNING

    # -- a round ----------------------------------------------------------------------------------------------

    def sync(self) -> None:
        """Start a round (SyncPod), or queue one if a round is in progress."""
        if self.is_terminating:
            return
        if self.busy:
            self.sync_again = True
            return
        if self.pod.spec.volumes and self._lacks_volume():
            return
        has_initialized = bool(self.init) and self.has_initialized
        policy = self.pod.spec.restart_policy
        actions = next_actions(self.init, self.main, policy, has_initialized=has_initialized)
        if actions.is_over:
            self.terminate(self.pod.spec.termination_grace_period_seconds or 0)
        elif actions.stop:
            self.busy = True
            self._kill(actions.stop[0])
        elif actions.start:
            self.busy = True
            self.round = StartRound(self, actions.start)
            self.round.begin()

    def _lacks_volume(self) -> bool:
        """Return whether the pod cannot get its sandbox because a claim is unbound, and record an event if so."""
        if self.sandbox is not None:
            return False
        claim = self.kubelet.volumes.wait_for_claims(self)
        if claim is None:
            return False
        cause = f"error processing PVC {self.pod.namespace}/{claim}: PVC is not bound"
        self.kubelet.record_event(self.pod, "Warning", "FailedMount", f"Unable to attach or mount volumes: {cause}")
        return True

    def _kill(self, run: ContainerRun) -> None:
        """Stop a container whose image has changed or whose probe has failed. The next round restarts it."""
        spec, failed = self.pod.spec, None if run.prober is None else run.prober.failed
        grace = spec.termination_grace_period_seconds
        if run.is_outdated:
            cause, run.is_killed = "definition changed", True
        else:
            cause = f"failed {failed} probe"
            run.is_killed = (run.spec.restart_policy or spec.restart_policy) != "Never"
            own_grace = getattr(run.spec, f"{failed}_probe").termination_grace_period_seconds
            grace = grace if own_grace is None else own_grace
        following = ", will be restarted" if run.is_killed else ""
        self.kubelet.record_event(self.pod, "Normal", "Killing", f"Container {run.spec.name} {cause}{following}")
        self.sync_again = True
        Stopping(self.kubelet, [run], grace or 0, self.end_round).signal_due()

    def update_images(self) -> None:
        """Apply the images of an updated pod. A new image resets the back-off."""
        spec = self.pod.spec
        for run, container in zip(self.runs, (*spec.init_containers, *spec.containers), strict=True):
            if run.spec.image != container.image:
                run.spec, run.backoff = container, 0
                self.sync_in(0)

    @deferred_while_stalled
    def end_round(self) -> None:
        """Report the status and start a queued round."""
        if self.is_terminating:
            return
        self.busy = False
        self.round = None
        kubelet = self.kubelet
        kubelet.statuses.report(self)
        if not self.started_up and self.phase == RUNNING:
            self.started_up = True
            for listener in kubelet.on_start_up:
                listener(self.pod, StartUp(self.bound_ns, self.sandbox_ns, self.images_ns, kubelet.kernel.now))
        if self.sync_again:
            self.sync_again = False
            self.sync()

    # -- events -----------------------------------------------------------------------------------------------

    def sync_in(self, delay: int) -> None:
        """Begin a round after ``delay`` ns, unless one is due before."""
        due = self.kubelet.kernel.now + delay
        if self.wake is not None and self.wake.pending:
            if self.wake.time <= due:
                return
            self.wake.cancel()
        self.wake = self.kubelet.kernel.call_at(due, self._wake_up, priority=KUBELET)

    @deferred_while_stalled
    def _wake_up(self) -> None:
        self.sync()

    def container_exited(self, container: RuntimeContainer) -> None:
        """Stop an exited container's probes and sync the pod."""
        for run in self.runs:
            if run.prober is not None and run.now is container:
                run.prober.stop()
        if not self.busy:
            self.kubelet.statuses.report(self)
            self.sync()
        else:
            self.sync_again = True

    @deferred_while_stalled
    def probed(self, prober: Prober) -> None:
        """Handle a changed probe result."""
        if prober.failed is not None:
            self.kubelet.record_event(self.pod, "Warning", "Unhealthy", f"{prober.failed.capitalize()} probe failed")
        if not self.busy or self.is_terminating:
            self.kubelet.statuses.report(self)
        if prober.failed is not None or self.init:
            self.sync()

    # -- the end ----------------------------------------------------------------------------------------------

    def terminate(self, grace_seconds: int) -> None:
        """Stop the pod within the grace period, at least a second. Further calls can only shorten the period."""
        grace_seconds = max(grace_seconds, 1)
        if self.stopping is not None:
            self.stopping.shorten(grace_seconds)
        if self.is_terminating:
            return
        self.is_terminating = True
        if self.round is not None:
            self.round.is_cancelled = True
        self.cancel_timers(keep="readiness")
        running = []
        for run in self.runs:
            if run.is_running:
                running.append(run)
            elif run.now is not None and run.now.state == CREATED:
                self.kubelet.runtime.remove_container(run.now)
                run.now, run.last = run.last, None
        if running:
            self.stopping = Stopping(self.kubelet, running, grace_seconds, self._all_stopped)
            self.stopping.signal_due()
        else:
            self._all_stopped()

    def end_for(self, reason: str, message: str, grace_seconds: int, condition: Condition | None = None) -> None:
        """Terminate the pod and fail it with this reason."""
        self.reason, self.condition = (reason, message), condition
        self.terminate(grace_seconds)

    def cancel_timers(self, *, keep: Probed | None = None) -> None:
        """Cancel the sync timer, the deadline and all probes but ``keep``."""
        if self.wake is not None:
            self.wake.cancel()
        if self.deadline is not None:
            self.deadline.cancel()
        for run in self.runs:
            if run.prober is not None:
                run.prober.stop(keep=keep)

    def remove_containers(self) -> None:
        """Remove all containers from the disk, killing those that run."""
        for run in self.runs:
            for container in (run.now, run.last):
                if container is not None:
                    self.kubelet.runtime.remove_container(container)

    def _all_stopped(self) -> None:
        self.stopping = None
        if self.sandbox is None:
            self._end()
        else:
            self.kubelet.runtime.stop_pod_sandbox(self.sandbox, self._end)

    @deferred_while_stalled
    def _end(self) -> None:
        self.is_over = True
        self.kubelet.release(self)
        self.kubelet.statuses.report(self)


class StartRound:
    """Sequential start of containers: pull, create, start and postStart hook for each.

    Containers in back-off or without an image are left to a later round. ``is_cancelled`` is set on pod termination.
    """

    __slots__ = ("_run", "_to_start", "is_cancelled", "kubelet", "worker")

    _run: ContainerRun

    def __init__(self, worker: PodWorker, to_start: list[ContainerRun]) -> None:
        self.worker = worker
        self.kubelet = worker.kubelet
        self.is_cancelled = False
        self._to_start = to_start

    def begin(self) -> None:
        """Start the containers, creating the sandbox if needed."""
        if self.worker.sandbox is None:
            self.kubelet.runtime.run_pod_sandbox(self.worker.pod, self._has_sandbox)
        else:
            self._next()

    @deferred_while_stalled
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
            if run.now is not None and (wait := run.claim_restart(kubelet.config, kubelet.kernel.now)):
                self._back_off(run, wait)
                continue
            self._run = run
            kubelet.images.ensure(self.worker.pod, run.spec, self._has_image)
            return
        self.worker.end_round()

    def _back_off(self, run: ContainerRun, wait: int) -> None:
        meta = self.worker.pod.metadata
        pod = f"{meta.name}_{meta.namespace}({meta.uid})"
        message = f"back-off {go_duration(run.backoff)} restarting failed container={run.spec.name} pod={pod}"
        run.waiting = ("CrashLoopBackOff", message)
        text = f"Back-off restarting failed container {run.spec.name} in pod {pod}"
        self.kubelet.record_event(self.worker.pod, "Warning", "BackOff", text)
        self.worker.sync_in(wait)

    @deferred_while_stalled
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

    @deferred_while_stalled
    def _is_created(self, container: RuntimeContainer) -> None:
        if self.is_cancelled:
            self.kubelet.runtime.remove_container(container)
            return
        run = self._run
        if run.last is not None:
            self.kubelet.runtime.remove_container(run.last)
        run.last, run.now, run.restarts = run.now, container, container.attempt
        self.kubelet.runtime.start_container(container, self._is_started)

    @deferred_while_stalled
    def _is_started(self) -> None:
        if self.is_cancelled:
            return
        run, kubelet = self._run, self.kubelet
        run.waiting = None
        spec = run.spec
        assert run.now is not None
        if kubelet.on_event:
            if run.now.reason == START_ERROR:
                kubelet.record_event(self.worker.pod, "Warning", "Failed", f"Error: {run.now.message}")
            else:
                kubelet.record_event(self.worker.pod, "Normal", "Started", f"Container started: {spec.name}")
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

    @deferred_while_stalled
    def _hook_done(self) -> None:
        if not self.is_cancelled:
            self._next()
