"""The cells of pods that ``columns.yaml`` names, which summarize container states."""

from __future__ import annotations

from typing import Any, NamedTuple

from ksched.serve.tables.printers import NONE, Ages, Object, at, condition, holds

_ENDED = {"Succeeded": "The pod has completed successfully.", "Failed": "The pod failed."}


class _Summary(NamedTuple):
    """The combined state of containers. ``last_restart`` is the latest termination that led to a restart."""

    status: str
    ready: int
    restarts: int
    last_restart: str


def pod_ready(pod: Object) -> str:
    sidecars = sum(map(_is_sidecar, at(pod, "spec.initContainers") or ()))
    return f"{_summary(pod).ready}/{len(at(pod, 'spec.containers') or ()) + sidecars}"


def pod_status(pod: Object) -> str:
    return _summary(pod).status


def pod_restarts(pod: Object, ages: Ages) -> str:
    _, _, restarts, last = _summary(pod)
    return f"{restarts} ({ages.since(last)} ago)" if restarts and last else str(restarts)


def first_ip(addresses: list[Object] | None) -> str | None:
    return addresses[0].get("ip") if addresses else None


def row_conditions(pod: Object) -> list[dict[str, str]]:
    """Return the row conditions of a terminated pod."""
    phase = at(pod, "status.phase")
    if phase not in _ENDED:
        return []
    return [{"type": "Completed", "status": "True", "reason": phase, "message": _ENDED[phase]}]


def readiness_gates(pod: Object) -> str:
    gates = at(pod, "spec.readinessGates") or ()
    return f"{sum(holds(pod, gate['conditionType']) for gate in gates)}/{len(gates)}" if gates else NONE


def _is_sidecar(container: Object | None) -> bool:
    return container is not None and container.get("restartPolicy") == "Always"


def _summary(pod: Object) -> _Summary:
    status = pod.get("status") or {}
    phase = status.get("phase") or ""
    reason = status.get("reason") or phase
    scheduled = condition(pod, "PodScheduled")
    if scheduled is not None and scheduled.get("reason") == "SchedulingGated":
        reason = "SchedulingGated"
    summary, sidecars = _initialization(pod)
    if not summary.status or holds(pod, "Initialized"):
        summary = _running(pod, summary.status or reason, sidecars)
    if pod["metadata"].get("deletionTimestamp"):
        if status.get("reason") == "NodeLost":
            return summary._replace(status="Unknown")
        if phase not in _ENDED:
            return summary._replace(status="Terminating")
    return summary


def _initialization(pod: Object) -> tuple[_Summary, _Summary]:
    """Summarize (all init containers, sidecars only) up to the first incomplete one, or with status "" if none is."""
    declared = {container["name"]: container for container in at(pod, "spec.initContainers") or ()}
    every = sidecars = _Summary("", 0, 0, "")
    for index, container in enumerate(at(pod, "status.initContainerStatuses") or ()):
        is_sidecar = _is_sidecar(declared.get(container["name"]))
        every = _restarted(every, container)
        if is_sidecar:
            sidecars = _restarted(sidecars, container)
        state = container.get("state") or {}
        ended = state.get("terminated")
        if ended is not None and not ended.get("exitCode"):
            continue
        if is_sidecar and container.get("started"):
            ready = every.ready + bool(container.get("ready"))
            every, sidecars = every._replace(ready=ready), sidecars._replace(ready=ready)
            continue
        waiting = (state.get("waiting") or {}).get("reason")
        if ended is not None:
            now = _how_it_ended(ended)
        elif waiting and waiting != "PodInitializing":
            now = waiting
        else:
            now = f"{index}/{len(declared)}"
        return every._replace(status=f"Init:{now}"), sidecars
    return every, sidecars


def _running(pod: Object, reason: str, summary: _Summary) -> _Summary:
    """Add the regular containers to the sidecars' ``summary``."""
    failure, some_run = "", False
    for container in reversed(at(pod, "status.containerStatuses") or ()):
        summary = _restarted(summary, container)
        state = container.get("state") or {}
        waiting, ended = (state.get("waiting") or {}).get("reason"), state.get("terminated")
        if waiting:
            reason = waiting
        elif ended is not None:
            reason = _how_it_ended(ended)
            if ended.get("exitCode"):
                failure = reason
        elif container.get("ready") and state.get("running") is not None:
            some_run = True
            summary = summary._replace(ready=summary.ready + 1)
    if reason == "Completed":
        if some_run and holds(pod, "Ready"):
            reason = "Running"
        elif failure:
            reason = failure
        elif some_run:
            reason = "NotReady"
    return summary._replace(status=reason)


def _restarted(summary: _Summary, container: Object) -> _Summary:
    """Add one container's restarts to the summary."""
    before: Any = at(container, "lastState.terminated.finishedAt") or ""
    return summary._replace(
        restarts=summary.restarts + (container.get("restartCount") or 0),
        last_restart=max(summary.last_restart, before),
    )


def _how_it_ended(ended: Object) -> str:
    if ended.get("reason"):
        return str(ended["reason"])
    return f"Signal:{ended['signal']}" if ended.get("signal") else f"ExitCode:{ended.get('exitCode') or 0}"
