"""Rules for the containers of a pod (regular, init and ephemeral ones), with their probes and lifecycle hooks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ksched.objects.core.settings import (
    ContainerResizePolicy,
    ContainerRestartRuleOnExitCodes,
    ExecAction,
    HTTPGetAction,
    Lifecycle,
    SleepAction,
    TCPSocketAction,
)
from ksched.objects.resources import is_sidecar
from ksched.objects.validation import names
from ksched.objects.validation.environment import check_variable_sources, check_variables
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.quantities import check_requirements
from ksched.objects.validation.security import check_container_security
from ksched.objects.validation.values import (
    PROTOCOLS,
    check,
    check_not_negative,
    check_port,
    check_relative,
    check_required,
    http_header,
    read,
)

if TYPE_CHECKING:
    from ksched.objects.core.pod import (
        Container,
        ContainerPort,
        EphemeralContainer,
        GRPCAction,
        PodSpec,
        Probe,
        VolumeMount,
    )
    from ksched.objects.core.volumes import Volume

_PULL_POLICIES: Final = ("Always", "IfNotPresent", "Never")

_RESTART_POLICIES: Final = ("Always", "Never", "OnFailure")
_RESIZE_POLICIES: Final = ("NotRequired", "RestartContainer")
_MAX_RESTART_RULES: Final = 20
_MAX_EXIT_CODES: Final = 255


class PodContext(NamedTuple):
    """The pod-level context needed to validate a container."""

    volumes: Mapping[str, Volume]
    claims: frozenset[str]
    """The names of its resource claims."""
    grace_seconds: int | None
    restart_policy: str
    host_users: bool


def all_containers(path: str, spec: PodSpec) -> Iterator[tuple[str, Container]]:
    """Yield every container of a pod with its path, in the order in which upstream visits them."""
    for field, containers in (
        ("initContainers", spec.init_containers),
        ("containers", spec.containers),
        ("ephemeralContainers", spec.ephemeral_containers),
    ):
        for index, container in enumerate(containers):
            yield f"{path}.{field}[{index}]", container


def check_containers(errors: FieldErrors, path: str, containers: tuple[Container, ...], pod: PodContext) -> None:
    """Validate the regular containers; there must be one."""
    if not containers:
        errors.required(path)
        return
    seen: set[str] = set()
    for index, container in enumerate(containers):
        at = f"{path}[{index}]"
        _check_container(errors, at, container, pod)
        errors.unique(f"{at}.name", container.name or "", seen)
        check_lifecycle(errors, f"{at}.lifecycle", container.lifecycle, pod.grace_seconds)
        check_probes(errors, at, container)
        _check_restart_policy(errors, at, container)
    _check_host_ports(errors, path, containers)


def check_init_containers(errors: FieldErrors, path: str, spec: PodSpec, pod: PodContext) -> None:
    """Validate the init containers, sidecars among them."""
    seen = {container.name or "" for container in spec.containers}
    for index, container in enumerate(spec.init_containers):
        at = f"{path}[{index}]"
        _check_container(errors, at, container, pod)
        _check_restart_policy(errors, at, container)
        if (container.name or "") in seen:
            errors.duplicate(f"{at}.name", container.name or "")
        elif container.name:
            seen.add(container.name)
        # They run one after the other, so their ports cannot collide.
        _check_host_ports(errors, path, (container,))
        if is_sidecar(container):
            check_lifecycle(errors, f"{at}.lifecycle", container.lifecycle, pod.grace_seconds)
            check_probes(errors, at, container)
        else:
            _check_ends(errors, at, container)


def _check_ends(errors: FieldErrors, path: str, container: Container) -> None:
    """Forbid probes, hooks and restarting resize policies on a non-sidecar init container."""
    for field, value in (("lifecycle", container.lifecycle), *_probes(container).items()):
        if value is not None:
            errors.forbidden(f"{path}.{field}", "may not be set for init containers without restartPolicy=Always")
    for index, written in enumerate(container.resize_policy):
        at = f"{path}.resizePolicy[{index}]"
        policy = read(errors, at, ContainerResizePolicy, written)
        if policy is not None and policy.restart_policy == "RestartContainer":
            detail = "must not be set to 'RestartContainer' for non-sidecar initContainers"
            errors.invalid(f"{at}.restartPolicy", policy.restart_policy, detail)


def check_ephemeral_containers(errors: FieldErrors, path: str, spec: PodSpec, pod: PodContext) -> None:
    """Validate ephemeral containers, which support fewer fields."""
    others = {container.name or "" for container in (*spec.containers, *spec.init_containers)}
    seen = set(others)
    for index, container in enumerate(spec.ephemeral_containers):
        at = f"{path}[{index}]"
        _check_container(errors, at, container, pod)
        check_image(errors, at, container)
        errors.unique(f"{at}.name", container.name or "", seen)
        if container.target_container_name and container.target_container_name not in others:
            errors.not_found(f"{at}.targetContainerName", container.target_container_name)
        _check_ephemeral(errors, at, container)


def _check_ephemeral(errors: FieldErrors, path: str, container: EphemeralContainer) -> None:
    detail = "cannot be set for an Ephemeral Container"
    resources = container.resources
    for field, value in (
        ("ports", container.ports),
        ("resources", resources.limits or resources.requests or resources.claims),
        ("resizePolicy", container.resize_policy),
        ("restartPolicy", container.restart_policy),
        ("restartPolicyRules", container.restart_policy_rules),
        *_probes(container).items(),
        ("lifecycle", container.lifecycle),
    ):
        if value not in (None, ()) and value != {}:
            errors.forbidden(f"{path}.{field}", detail)
    for index, mount in enumerate(container.volume_mounts):
        if mount.sub_path:
            errors.forbidden(f"{path}.volumeMounts[{index}].subPath", detail)
        if mount.sub_path_expr:
            errors.forbidden(f"{path}.volumeMounts[{index}].subPathExpr", detail)


def _check_container(errors: FieldErrors, path: str, container: Container, pod: PodContext) -> None:
    """Apply the rules common to all containers."""
    check_required(errors, f"{path}.name", container.name, names.dns_label)
    errors.present(f"{path}.image", container.image)
    policy = container.termination_message_policy
    errors.one_of(f"{path}.terminationMessagePolicy", policy, ("File", "FallbackToLogsOnError"))
    _check_ports(errors, f"{path}.ports", container.ports)
    check_variables(errors, f"{path}.env", container.env)
    check_variable_sources(errors, f"{path}.envFrom", container.env_from)
    check_mounts(errors, f"{path}.volumeMounts", container, pod.volumes)
    check_devices(errors, f"{path}.volumeDevices", container, pod.volumes)
    errors.one_of(f"{path}.imagePullPolicy", container.image_pull_policy, _PULL_POLICIES)
    check_requirements(errors, f"{path}.resources", container.resources, pod.claims)
    _check_resize_policies(errors, f"{path}.resizePolicy", container.resize_policy, pod.restart_policy)
    check_container_security(errors, f"{path}.securityContext", container.security_context, host_users=pod.host_users)


def check_image(errors: FieldErrors, path: str, container: Container) -> None:
    """Validate the image of a pod's container. Templates may use a placeholder."""
    image = container.image or ""
    if image != image.strip():
        errors.invalid(f"{path}.image", image, "must not have leading or trailing whitespace")


def _check_ports(errors: FieldErrors, path: str, ports: tuple[ContainerPort, ...]) -> None:
    seen: set[str] = set()
    for index, port in enumerate(ports):
        at = f"{path}[{index}]"
        if port.name and check(errors, f"{at}.name", port.name, names.port_name):
            errors.unique(f"{at}.name", port.name, seen)
        errors.present(f"{at}.containerPort", port.container_port)
        errors.within(f"{at}.containerPort", port.container_port or None, 1, 65535)
        errors.within(f"{at}.hostPort", port.host_port or None, 1, 65535)
        errors.one_of(f"{at}.protocol", port.protocol, PROTOCOLS)


def _check_host_ports(errors: FieldErrors, path: str, containers: Iterable[Container]) -> None:
    """Reject duplicate host ports."""
    taken: set[str] = set()
    for index, container in enumerate(containers):
        for position, port in enumerate(container.ports):
            if port.host_port:
                key = f"{port.protocol or 'TCP'}/{port.host_ip or ''}/{port.host_port}"
                errors.unique(f"{path}[{index}].ports[{position}].hostPort", key, taken)


def _check_resize_policies(errors: FieldErrors, path: str, policies: tuple[Any, ...], restart_policy: str) -> None:
    seen: set[str | None] = set()
    for index, written in enumerate(policies):
        policy = read(errors, f"{path}[{index}]", ContainerResizePolicy, written)
        if policy is None:
            continue
        errors.unique(f"{path}[{index}]", policy.resource_name, seen)
        errors.required_one_of(path, policy.resource_name, ("cpu", "memory"))
        errors.required_one_of(path, policy.restart_policy, _RESIZE_POLICIES)
        if restart_policy == "Never" and policy.restart_policy != "NotRequired":
            detail = "must be 'NotRequired' when pod `restartPolicy` is 'Never'"
            errors.invalid(path, policy.restart_policy or "", detail)


def _check_restart_policy(errors: FieldErrors, path: str, container: Container) -> None:
    """Validate a container's restart policy and restart rules."""
    rules = container.restart_policy_rules
    if container.restart_policy is None and rules:
        errors.required(f"{path}.restartPolicy", "must specify restartPolicy when restart rules are used")
    errors.one_of(f"{path}.restartPolicy", container.restart_policy, _RESTART_POLICIES)
    errors.at_most(f"{path}.restartPolicyRules", rules, _MAX_RESTART_RULES)
    for index, rule in enumerate(rules):
        at = f"{path}.restartPolicyRules[{index}]"
        errors.one_of(f"{at}.action", rule.action or "", ("Restart", "RestartAllContainers"))
        if rule.exit_codes is None:
            errors.required(f"{at}.exitCodes", "must be specified")
            continue
        codes = read(errors, f"{at}.exitCodes", ContainerRestartRuleOnExitCodes, rule.exit_codes)
        if codes is not None:
            errors.one_of(f"{at}.exitCodes.operator", codes.operator or "", ("In", "NotIn"))
            errors.at_most(f"{at}.exitCodes.values", codes.values, _MAX_EXIT_CODES)


_PROPAGATIONS: Final = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE_READ_ONLY: Final = ("Disabled", "Enabled", "IfPossible")


def check_mounts(errors: FieldErrors, path: str, container: Container, volumes: Mapping[str, Volume]) -> None:
    """Validate volume mounts."""
    devices = {device.name or "": device.device_path or "" for device in container.volume_devices}
    seen: set[str] = set()
    for index, mount in enumerate(container.volume_mounts):
        at, name, place = f"{path}[{index}]", mount.name or "", mount.mount_path or ""
        errors.present(f"{at}.name", name)
        if name not in volumes:
            errors.not_found(f"{at}.name", name)
        errors.present(f"{at}.mountPath", place)
        if place in seen:
            errors.invalid(f"{at}.mountPath", place, "must be unique")
        seen.add(place)
        if name in devices:
            errors.invalid(f"{at}.name", name, "must not already exist in volumeDevices")
        if place in devices.values():
            errors.invalid(f"{at}.mountPath", place, "must not already exist as a path in volumeDevices")
        _check_sub_paths(errors, path, at, mount)
        _check_propagation(errors, path, mount, container.security_context)


def _check_sub_paths(errors: FieldErrors, path: str, at: str, mount: VolumeMount) -> None:
    """Validate subpaths. As upstream, a path error names the list instead of the mount."""
    if mount.sub_path:
        check_relative(errors, f"{path}.subPath", mount.sub_path)
    if mount.sub_path_expr:
        if mount.sub_path:
            errors.invalid(f"{at}.subPathExpr", mount.sub_path_expr, "subPathExpr and subPath are mutually exclusive")
        check_relative(errors, f"{path}.subPathExpr", mount.sub_path_expr)


def _check_propagation(errors: FieldErrors, path: str, mount: VolumeMount, security_context: Any) -> None:
    propagation, recursive = mount.mount_propagation, mount.recursive_read_only
    errors.one_of(f"{path}.mountPropagation", propagation, _PROPAGATIONS)
    privileged = isinstance(security_context, dict) and security_context.get("privileged") is True
    if propagation == "Bidirectional" and not privileged:
        detail = "Bidirectional mount propagation is available only to privileged containers"
        errors.forbidden(f"{path}.mountPropagation", detail)
    if recursive in ("Enabled", "IfPossible"):
        at = f"{path}.recursiveReadOnly"
        if not mount.read_only:
            errors.forbidden(at, "may only be specified when readOnly is true")
        if propagation not in (None, "None"):
            errors.forbidden(at, "may only be specified when mountPropagation is None or not specified")
    else:
        errors.one_of(f"{path}.recursiveReadOnly", recursive, _RECURSIVE_READ_ONLY)


def check_devices(errors: FieldErrors, path: str, container: Container, volumes: Mapping[str, Volume]) -> None:
    """Validate raw block devices."""
    mounts = {mount.name or "": mount.mount_path or "" for mount in container.volume_mounts}
    names_seen: set[str] = set()
    places_seen: set[str] = set()
    for index, device in enumerate(container.volume_devices):
        at, name, place = f"{path}[{index}]", device.name or "", device.device_path or ""
        volume = volumes.get(name)
        errors.present(f"{at}.name", name)
        if name in names_seen:
            errors.invalid(f"{at}.name", name, "must be unique")
        if volume is None:
            errors.not_found(f"{at}.name", name)
        elif volume.persistent_volume_claim is None and volume.ephemeral is None:
            detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            errors.invalid(f"{at}.name", name, detail)
        errors.present(f"{at}.devicePath", place)
        if place in places_seen:
            errors.invalid(f"{at}.devicePath", place, "must be unique")
        if ".." in place.split("/"):
            errors.invalid(f"{at}.devicePath", place, "can not contain backsteps ('..')")
        else:
            places_seen.add(place)
        if name in mounts:
            errors.invalid(f"{at}.name", name, "must not already exist in volumeMounts")
        if place in mounts.values():
            errors.invalid(f"{at}.devicePath", place, "must not already exist as a path in volumeMounts")
        if name:
            names_seen.add(name)


_SCHEMES: Final = ("HTTP", "HTTPS")


def check_probes(errors: FieldErrors, path: str, container: Container) -> None:
    """Validate all probes of a container."""
    for field, probe in _probes(container).items():
        if probe is not None:
            _check_probe(errors, f"{path}.{field}", probe, is_readiness=field == "readinessProbe")


def _probes(container: Container) -> dict[str, Probe | None]:
    return {
        "livenessProbe": container.liveness_probe,
        "readinessProbe": container.readiness_probe,
        "startupProbe": container.startup_probe,
    }


def _check_probe(errors: FieldErrors, path: str, probe: Probe, *, is_readiness: bool) -> None:
    handlers = {"exec": probe.exec, "httpGet": probe.http_get, "tcpSocket": probe.tcp_socket, "grpc": probe.grpc}
    _check_handlers(errors, path, handlers, None)
    check_not_negative(errors, path, probe, "initial_delay_seconds", "timeout_seconds", "period_seconds")
    check_not_negative(errors, path, probe, "success_threshold", "failure_threshold")
    seconds = probe.termination_grace_period_seconds
    if seconds is not None and seconds <= 0:
        errors.invalid(f"{path}.terminationGracePeriodSeconds", seconds, "must be greater than 0")
    if is_readiness and seconds is not None:
        errors.invalid(f"{path}.terminationGracePeriodSeconds", seconds, "must not be set for readinessProbes")
    if not is_readiness and probe.success_threshold not in (None, 1):
        errors.invalid(f"{path}.successThreshold", probe.success_threshold, "must be 1")


def check_lifecycle(errors: FieldErrors, path: str, written: Any, grace_seconds: int | None) -> None:
    """Validate a container's hooks against its grace period."""
    lifecycle = read(errors, path, Lifecycle, written)
    if lifecycle is None:
        return
    for field, hook in (("postStart", lifecycle.post_start), ("preStop", lifecycle.pre_stop)):
        if hook is not None:
            handlers = {"exec": hook.exec, "httpGet": hook.http_get, "tcpSocket": hook.tcp_socket, "sleep": hook.sleep}
            _check_handlers(errors, f"{path}.{field}", handlers, grace_seconds)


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
