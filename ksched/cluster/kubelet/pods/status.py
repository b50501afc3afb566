"""The pod status a kubelet reports (pkg/kubelet/status/generate.go and kubelet_pods.go)."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple

from ksched.cluster.clock import Clock
from ksched.cluster.kubelet.pods.containers import INIT, SIDECAR, ContainerRun
from ksched.cluster.kubelet.runtime.cri import CREATED, RUNNING, RuntimeContainer
from ksched.objects.core.pod import (
    Container,
    ContainerState,
    ContainerStateRunning,
    ContainerStateTerminated,
    ContainerStateWaiting,
    ContainerStatus,
    PodStatus,
)
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.meta import Condition, condition_of
from ksched.objects.wellknown import FAILED, FINISHED, SUCCEEDED
from ksched.sim.kernel import SECOND

if TYPE_CHECKING:
    from ksched.cluster.kubelet.pods.worker import PodWorker

READY: Final = "Ready"


class _ConditionContent(NamedTuple):
    """The content of a pod condition."""

    status: str
    reason: str | None = None
    message: str | None = None


_YES, _NO = _ConditionContent("True"), _ConditionContent("False")
_COMPLETED, _FAILED = _ConditionContent("False", "PodCompleted"), _ConditionContent("False", "PodFailed")


def status_writer(worker: PodWorker, clock: Clock, runtime: str | None = None) -> Callable[[PodStatus], PodStatus]:
    """Return a function that updates the kubelet's fields of a pod status.

    Container and image IDs are set only if the ``runtime`` name is given.
    """
    phase, now, start_time = worker.phase, clock.timestamp(), worker.start_time
    init, main = worker.init, worker.main
    waiting = "PodInitializing" if init else "ContainerCreating"
    is_over = worker.is_over and (not init or worker.has_initialized)
    spec = worker.pod.spec
    known = _statuses(spec.containers, main, clock, waiting, is_over)
    if runtime is not None:
        known = _with_ids(known, worker, main, runtime)
    changes = {"phase": phase, "container_statuses": known}
    if init:
        of_init = _statuses(spec.init_containers, init, clock, waiting, False)
        changes["init_container_statuses"] = _with_ids(of_init, worker, init, runtime) if runtime else of_init
        sidecars = (status for status, run in zip(of_init, init, strict=True) if run.role == SIDECAR)
        known = (*sidecars, *known)
    if worker.reason is not None:
        changes["reason"], changes["message"] = worker.reason
    ready = _readiness(phase, known)
    conditions = (
        ("PodReadyToStartContainers", _YES if worker.sandbox is not None and not worker.is_over else _NO),
        ("Initialized", _initialization(phase, worker) if init or phase == SUCCEEDED else _YES),
        (READY, ready),
        ("ContainersReady", ready),
    )
    gates, more = spec.readiness_gates, worker.condition

    def write(current: PodStatus) -> PodStatus:
        known = {condition.type: condition for condition in current.conditions}
        built = []
        for kind, content in conditions:
            if gates and kind == READY and content is _YES:
                content = _gates([gate.condition_type or "" for gate in gates], current.conditions)
            built.append(_condition(known.pop(kind, None), kind, content, now))
        if more is not None:
            known[more.type] = more
        # Conditions of other writers stay: PodScheduled, DisruptionTarget.
        status = current.replaced(
            conditions=(*built, *known.values()), start_time=current.start_time or start_time, **changes
        )
        # Terminal phases are final.
        return status.replaced(phase=current.phase) if current.phase in FINISHED else status

    return write


def rejected(current: PodStatus, reason: str, message: str, now: str) -> PodStatus:
    """Return the status of a pod the kubelet will not run."""
    return current.replaced(
        phase=FAILED, reason=reason, message=f"Pod was rejected: {message}", start_time=current.start_time or now
    )


# -- conditions ---------------------------------------------------------------------------------------------------


def _readiness(phase: str, containers: Iterable[ContainerStatus]) -> _ConditionContent:
    if phase == SUCCEEDED:
        return _COMPLETED
    if phase == FAILED:
        return _FAILED
    unready = [container.name or "" for container in containers if not container.ready]
    if not unready:
        return _YES
    return _ConditionContent("False", "ContainersNotReady", f"containers with unready status: [{' '.join(unready)}]")


def _initialization(phase: str, worker: PodWorker) -> _ConditionContent:
    if phase == SUCCEEDED:
        return _ConditionContent("True", "PodCompleted")
    missing = [run.spec.name or "" for run in worker.init if not run.lets_next_start]
    if worker.has_initialized or not missing:
        return _YES
    return _ConditionContent(
        "False", "ContainersNotInitialized", f"containers with incomplete status: [{' '.join(missing)}]"
    )


def _gates(kinds: Iterable[str], conditions: tuple[Condition, ...]) -> _ConditionContent:
    """Return whether the conditions that the pod's readiness gates name are true."""
    missing = []
    for kind in kinds:
        condition = condition_of(conditions, kind)
        if condition is None:
            missing.append(f'corresponding condition of pod readiness gate "{kind}" does not exist.')
        elif condition.status != "True":
            missing.append(f'the status of pod readiness gate "{kind}" is not "True", but {condition.status}')
    return _ConditionContent("False", "ReadinessGatesNotReady", ", ".join(missing)) if missing else _YES


_NOW: dict[tuple[str, _ConditionContent, str], Condition] = {}
_MAX_SHARED = 256


def _condition(old: Condition | None, kind: str, content: _ConditionContent, now: str) -> Condition:
    """Return a condition, shared by all pods with the same transition in the same second."""
    if old is not None and old.status == content.status:
        if old.reason == content.reason and old.message == content.message:
            return old
        now = old.last_transition_time or now  # only a change of status is a transition
    shared = _NOW.get((kind, content, now))
    if shared is None:
        if len(_NOW) >= _MAX_SHARED:
            _NOW.clear()
        texts = {name: text for name, text in (("reason", content.reason), ("message", content.message)) if text}
        shared = Condition(type=kind, status=content.status, last_transition_time=now, **texts)
        _NOW[kind, content, now] = shared
    return shared


# -- containers ---------------------------------------------------------------------------------------------------

_TEMPLATES: IdentityCache[tuple[Container, ...], tuple[ContainerStatus, ...]] = IdentityCache()

# Copies of these are cheaper than new ones, and cheapest where no field is set that was not before.
_RUNNING = ContainerStateRunning(started_at="")
_IS_RUNNING = ContainerState(running=_RUNNING)
_TERMINATED = ContainerStateTerminated(exit_code=0, reason="", started_at="", finished_at="")
_IS_TERMINATED = ContainerState(terminated=_TERMINATED)
_LOST = ContainerState(
    terminated=ContainerStateTerminated(
        exit_code=137,
        reason="ContainerStatusUnknown",
        message="The container could not be located when the pod was terminated",
    )
)
"""The state of a never-started container in a terminated pod."""


def _statuses(
    containers: tuple[Container, ...], runs: list[ContainerRun], clock: Clock, waiting: str, is_over: bool
) -> tuple[ContainerStatus, ...]:
    templates = _TEMPLATES.get(containers)
    if templates is None:
        built = tuple(
            ContainerStatus(name=c.name, image=c.image, restart_count=0, state=_LOST, ready=False, started=False)
            for c in containers
        )
        templates = _TEMPLATES.put(containers, built)
    if len(runs) == 1:
        return (_status(templates[0], runs[0], clock, waiting, is_over),)
    return tuple(
        [_status(template, run, clock, waiting, is_over) for template, run in zip(templates, runs, strict=True)]
    )


def _status(template: ContainerStatus, run: ContainerRun, clock: Clock, waiting: str, is_over: bool) -> ContainerStatus:
    now, last = run.now, run.last
    is_running = now is not None and now.state == RUNNING
    if now is not None and is_running:
        state = _running(clock.format(now.started_ns // SECOND))
    elif now is None or now.state == CREATED:
        state = _LOST if is_over else _waiting(*(run.waiting or (waiting, None)))
    elif run.waiting is not None and not is_over:
        state, last = _waiting(*run.waiting), now
    else:
        state = _ended(now, clock)
    if run.prober is None and run.role != INIT:  # most are ready as long as they run
        status = template.replaced(state=state, ready=is_running, started=is_running)
    else:
        status = template.replaced(state=state, ready=run.is_ready, started=run.is_started)
    if last is not None:
        status = status.replaced(last_state=_ended(last, clock))
    return status.replaced(restart_count=run.restarts) if run.restarts else status


def _with_ids(
    statuses: tuple[ContainerStatus, ...], worker: PodWorker, runs: list[ContainerRun], runtime: str
) -> tuple[ContainerStatus, ...]:
    return tuple(
        status
        if run.now is None
        else status.replaced(
            container_id=f"{runtime}://{_digest(worker.pod.metadata.uid, run.spec.name, run.now.attempt)}",
            image_id=f"{run.spec.image}@sha256:{_digest(run.spec.image)}",
        )
        for status, run in zip(statuses, runs, strict=True)
    )


def _digest(*what: object) -> str:
    return hashlib.sha256("/".join(map(str, what)).encode()).hexdigest()


@lru_cache(256)
def _running(since: str) -> ContainerState:
    """Return a running state, shared by all containers that started in the same second."""
    return _IS_RUNNING.replaced(running=_RUNNING.replaced(started_at=since))


@lru_cache(256)
def _waiting(reason: str, message: str | None) -> ContainerState:
    content = ContainerStateWaiting(reason=reason, message=message) if message else ContainerStateWaiting(reason=reason)
    return ContainerState(waiting=content)


def _ended(container: RuntimeContainer, clock: Clock) -> ContainerState:
    terminated = _TERMINATED.replaced(
        exit_code=container.exit_code,
        reason=container.reason or ("Completed" if container.exit_code == 0 else "Error"),
        started_at=clock.format(container.started_ns // SECOND),
        finished_at=clock.format(container.finished_ns // SECOND),
    )
    if container.message:
        terminated = terminated.replaced(message=container.message)
    return _IS_TERMINATED.replaced(terminated=terminated)
