"""Rules for container probes and lifecycle hooks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.settings import (
    ExecAction,
    HTTPGetAction,
    Lifecycle,
    LifecycleHandler,
    SleepAction,
    TCPSocketAction,
)
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check, check_not_negative, check_port, http_header, read

if TYPE_CHECKING:
    from ksched.objects.core.pod import Container, GRPCAction, Probe

_SCHEMES: Final = ("HTTP", "HTTPS")


def check_probes(errors: FieldErrors, path: str, container: Container) -> None:
    """Validate all probes of a container."""
    if container.liveness_probe is not None:
        _check_probe(errors, f"{path}.livenessProbe", container.liveness_probe)
        _check_successes(errors, f"{path}.livenessProbe", container.liveness_probe)
    if container.readiness_probe is not None:
        at, seconds = f"{path}.readinessProbe", container.readiness_probe.termination_grace_period_seconds
        _check_probe(errors, at, container.readiness_probe)
        if seconds is not None:
            errors.invalid(f"{at}.terminationGracePeriodSeconds", seconds, "must not be set for readinessProbes")
    if container.startup_probe is not None:
        _check_probe(errors, f"{path}.startupProbe", container.startup_probe)
        _check_successes(errors, f"{path}.startupProbe", container.startup_probe)


def _check_probe(errors: FieldErrors, path: str, probe: Probe) -> None:
    handlers = {"exec": probe.exec, "httpGet": probe.http_get, "tcpSocket": probe.tcp_socket, "grpc": probe.grpc}
    _check_handlers(errors, path, handlers, None)
    check_not_negative(errors, path, probe, "initial_delay_seconds", "timeout_seconds", "period_seconds")
    check_not_negative(errors, path, probe, "success_threshold", "failure_threshold")
    seconds = probe.termination_grace_period_seconds
    if seconds is not None and seconds <= 0:
        errors.invalid(f"{path}.terminationGracePeriodSeconds", seconds, "must be greater than 0")


def _check_successes(errors: FieldErrors, path: str, probe: Probe) -> None:
    if probe.success_threshold not in (None, 1):
        errors.invalid(f"{path}.successThreshold", probe.success_threshold, "must be 1")


def check_lifecycle(errors: FieldErrors, path: str, written: Any, grace_seconds: int | None) -> None:
    """Validate a container's hooks against its grace period."""
    lifecycle = read(errors, path, Lifecycle, written)
    if lifecycle is None:
        return
    if lifecycle.post_start is not None:
        _check_hook(errors, f"{path}.postStart", lifecycle.post_start, grace_seconds)
    if lifecycle.pre_stop is not None:
        _check_hook(errors, f"{path}.preStop", lifecycle.pre_stop, grace_seconds)


def _check_hook(errors: FieldErrors, path: str, hook: LifecycleHandler, grace_seconds: int | None) -> None:
    handlers = {"exec": hook.exec, "httpGet": hook.http_get, "tcpSocket": hook.tcp_socket, "sleep": hook.sleep}
    _check_handlers(errors, path, handlers, grace_seconds)


_Handler = ExecAction | HTTPGetAction | TCPSocketAction | SleepAction


def _check_handlers(
    errors: FieldErrors, path: str, handlers: Mapping[str, _Handler | GRPCAction | None], grace_seconds: int | None
) -> None:
    given = {field: handler for field, handler in handlers.items() if handler is not None}
    errors.present(path, given, "must specify a handler type")
    for position, (field, handler) in enumerate(given.items()):
        at = f"{path}.{field}"
        if position:
            errors.forbidden(at, "may not specify more than 1 handler type")
        elif isinstance(handler, ExecAction):
            errors.present(f"{at}.command", handler.command)
        elif isinstance(handler, HTTPGetAction):
            _check_http_get(errors, at, handler)
        elif isinstance(handler, SleepAction):
            _check_sleep(errors, at, handler.seconds or 0, grace_seconds)
        else:
            check_port(errors, f"{at}.port", handler.port)


def _check_http_get(errors: FieldErrors, path: str, action: HTTPGetAction) -> None:
    check_port(errors, f"{path}.port", action.port)
    errors.one_of(f"{path}.scheme", action.scheme, _SCHEMES)
    for header in action.http_headers:
        check(errors, f"{path}.httpHeaders", header.name or "", http_header)


def _check_sleep(errors: FieldErrors, path: str, seconds: int, grace_seconds: int | None) -> None:
    if grace_seconds is not None and not 0 <= seconds <= grace_seconds:
        detail = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_seconds})"
        errors.invalid(path, seconds, detail)
