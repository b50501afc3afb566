"""Defaults of pod specs and volumes, and the helpers with which every kind fills in its own.

What the api-server fills in when an object is written, before validation and independent of the cluster's state:
upstream's pkg/apis/{core,apps,batch,storage,scheduling,discovery}/v1/defaults.go, v1.36. Defaults of admission plugins
(tolerations, priorities, service accounts) and allocated values (cluster IPs, uids) belong to the api-server model.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, TypeVar

from ksched.objects.core.volumes import (
    VOLUME_SOURCES,
    EphemeralVolumeSource,
    PersistentVolumeClaimSpec,
    Volume,
    VolumeResourceRequirements,
)
from ksched.objects.machinery.base import IdentityCache, KubeModel
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, HUGE_PAGES, MEMORY, containers_limits, containers_nano
from ksched.objects.wellknown import DEFAULT_SCHEDULER

if TYPE_CHECKING:  # the kinds' modules import this one
    from ksched.objects.core.pod import (
        Container,
        ContainerPort,
        PodSpec,
        PodTemplateSpec,
        Probe,
        ResourceRequirements,
    )
    from ksched.objects.core.storage import PersistentVolumeSpec

_M = TypeVar("_M", bound=KubeModel)
_E = TypeVar("_E")
_C = TypeVar("_C", bound="Container")
_R = TypeVar("_R", "ResourceRequirements", VolumeResourceRequirements)
_V = TypeVar("_V", Volume, "PersistentVolumeSpec")


def filled(model: _M, **defaults: Any) -> _M:
    """Fill unset or empty fields from ``defaults``. Return ``model`` itself if none is missing."""
    missing = {name: value for name, value in defaults.items() if getattr(model, name) in (None, (), "")}
    return model.replaced(**missing) if missing else model


def having(model: _M, **values: Any) -> _M:
    """Replace the given fields. Return ``model`` itself if all values are identical to its own."""
    changed = {name: value for name, value in values.items() if getattr(model, name) is not value}
    return model.replaced(**changed) if changed else model


def each(items: tuple[_E, ...], rule: Callable[[_E], _E]) -> tuple[_E, ...]:
    """Apply ``rule`` to each item. Return the same tuple if none changed."""
    new = tuple(rule(item) for item in items)
    return new if any(a is not b for a, b in zip(items, new, strict=True)) else items


def rounded(resources: dict[str, Quantity]) -> dict[str, Quantity]:
    """Round a resource list up to milli-units. Return the same dict if nothing changed."""
    new = {name: quantity.rounded_up_to_milli() for name, quantity in resources.items()}
    return new if any(new[name] is not resources[name] for name in new) else resources


_template_specs: IdentityCache[PodSpec, PodSpec] = IdentityCache()
_pod_specs: IdentityCache[PodSpec, PodSpec] = IdentityCache()


def default_pod_spec(spec: PodSpec) -> PodSpec:
    """Return the spec of a pod with its defaults; cached by identity."""
    known = _pod_specs.get(spec)
    if known is None:
        known = _pod_specs.put(spec, _pod_spec(default_template_spec(spec)))
        _pod_specs.put(known, known)
    return known


def default_template_spec(spec: PodSpec) -> PodSpec:
    """Default the spec of a pod template, cached by identity.

    Requests from limits and host ports from container ports are defaulted only when a pod is created.
    """
    known = _template_specs.get(spec)
    if known is None:
        known = _template_specs.put(spec, _template_spec(spec))
        _template_specs.put(known, known)
    return known


def default_template(template: PodTemplateSpec) -> PodTemplateSpec:
    """Return a pod template with its defaults."""
    return having(template, spec=default_template_spec(template.spec))


def _pod_spec(spec: PodSpec) -> PodSpec:
    host_network = bool(spec.host_network)
    spec = having(
        spec,
        containers=each(spec.containers, lambda c: _container_of_pod(c, host_network)),
        init_containers=each(spec.init_containers, lambda c: _container_of_pod(c, host_network)),
    )
    if spec.resources is not None and (spec.resources.limits or spec.resources.requests):
        spec = having(spec, resources=_resources_of_pod(spec, spec.resources))
    return filled(spec, enable_service_links=True)


def _resources_of_pod(spec: PodSpec, resources: ResourceRequirements) -> ResourceRequirements:
    """Default the pod-level resources.

    The huge page limit comes from the containers. CPU and memory requests come from the containers if any sets them,
    otherwise from the pod's limits.
    """
    requests = dict(resources.requests)
    huge_pages = {
        name: Quantity(nano)
        for name, nano in containers_limits(spec).items()
        if name.startswith(HUGE_PAGES) and name not in requests and name not in resources.limits
    }
    if huge_pages:
        resources = resources.replaced(limits=resources.limits | huge_pages)
    if not resources.limits:
        return resources
    of_containers = containers_nano(spec)
    for name in (CPU, MEMORY):
        if name not in requests and name in of_containers:
            requests[name] = Quantity(of_containers[name])
    requests |= {name: limit for name, limit in resources.limits.items() if name not in requests}
    return resources if requests == resources.requests else resources.replaced(requests=requests)


def _container_of_pod(container: Container, host_network: bool) -> Container:
    resources = container.resources
    missing = [name for name in resources.limits if name not in resources.requests]
    if missing:
        requests = resources.requests | {name: resources.limits[name] for name in missing}
        container = container.replaced(resources=resources.replaced(requests=requests))
    if host_network:
        container = having(container, ports=each(container.ports, _host_port))
    return container


def _host_port(port: ContainerPort) -> ContainerPort:
    return port if port.host_port or port.container_port is None else port.replaced(host_port=port.container_port)


def _template_spec(spec: PodSpec) -> PodSpec:
    spec = having(
        spec,
        containers=each(spec.containers, _container),
        init_containers=each(spec.init_containers, _container),
        ephemeral_containers=each(spec.ephemeral_containers, _container),
        overhead=rounded(spec.overhead),
        volumes=each(spec.volumes, _volume),
        resources=spec.resources and _rounded_requirements(spec.resources),
    )
    # serviceAccount is the old name of the same field.
    account = spec.service_account_name or spec.service_account
    if account:
        spec = having(spec, service_account_name=account, service_account=account)
    return filled(
        spec,
        dns_policy="ClusterFirst",
        restart_policy="Always",
        security_context={},
        termination_grace_period_seconds=30,
        scheduler_name=DEFAULT_SCHEDULER,
    )


def _rounded_requirements(resources: _R) -> _R:
    return having(resources, limits=rounded(resources.limits), requests=rounded(resources.requests))


def _container(container: _C) -> _C:
    container = having(
        container,
        resources=_rounded_requirements(container.resources),
        ports=each(container.ports, lambda port: filled(port, protocol="TCP")),
        env=each(container.env, lambda env: having(env, value_from=variable_source(env.value_from))),
        lifecycle=lifecycle(container.lifecycle),
        liveness_probe=container.liveness_probe and _probe(container.liveness_probe),
        readiness_probe=container.readiness_probe and _probe(container.readiness_probe),
        startup_probe=container.startup_probe and _probe(container.startup_probe),
    )
    return filled(
        container,
        termination_message_path="/dev/termination-log",
        termination_message_policy="File",
        image_pull_policy=image_pull_policy(container.image or ""),
    )


_LABEL: Final = "[a-zA-Z0-9](?:[-a-zA-Z0-9]*[a-zA-Z0-9])?"
_REGISTRY: Final = rf"{_LABEL}(?:\.{_LABEL})*(?::\d+)?"
_PART: Final = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_TAG: Final = r"\w[-\w.]{0,127}"
_DIGEST: Final = "[a-z0-9]+:[0-9a-f]{32,}"
_IMAGE: Final = re.compile(
    f"(?:{_REGISTRY}/)?{_PART}(?:/{_PART})*(?::(?P<tag>{_TAG}))?(?:@(?P<digest>{_DIGEST}))?", re.ASCII
)


@lru_cache(maxsize=1024)
def image_pull_policy(image: str) -> str:
    """Return Always for ``latest`` or an image without tag and digest; otherwise, or if invalid, IfNotPresent."""
    reference = _IMAGE.fullmatch(image)
    if reference is None:
        return "IfNotPresent"
    tag = reference["tag"] or ("" if reference["digest"] else "latest")
    return "Always" if tag == "latest" else "IfNotPresent"


def _probe(probe: Probe) -> Probe:
    probe = having(probe, http_get=probe.http_get and filled(probe.http_get, path="/", scheme="HTTP"))
    if probe.grpc is not None and probe.grpc.service is None:
        probe = probe.replaced(grpc=probe.grpc.replaced(service=""))
    # Zero counts as unset, because these fields are not pointers upstream.
    defaults = {"timeout_seconds": 1, "period_seconds": 10, "success_threshold": 1, "failure_threshold": 3}
    missing = {name: value for name, value in defaults.items() if not getattr(probe, name)}
    return probe.replaced(**missing) if missing else probe


def _volume(volume: Volume) -> Volume:
    if all(getattr(volume, source) is None for source in VOLUME_SOURCES):
        return volume.replaced(empty_dir={})
    image = volume.image
    return having(
        default_disks(volume),
        ephemeral=volume.ephemeral and _ephemeral(volume.ephemeral),
        secret=files(volume.secret),
        config_map=files(volume.config_map),
        downward_api=downward_api(volume.downward_api),
        projected=projected(volume.projected),
        scale_io=scale_io(volume.scale_io),
        image=image and filled(image, pull_policy=image_pull_policy(image.reference or "")),
    )


def default_disks(volume: _V) -> _V:
    """Default the sources that the volumes of pods and PersistentVolumes have in common."""
    disk = volume.azure_disk
    return having(
        volume,
        iscsi=volume.iscsi and filled(volume.iscsi, iscsi_interface="default"),
        rbd=volume.rbd and filled(volume.rbd, pool="rbd", user="admin", keyring="/etc/ceph/keyring"),
        azure_disk=disk and filled(disk, caching_mode="ReadWrite", kind="Shared", fs_type="ext4", read_only=False),
        host_path=host_path(volume.host_path),
    )


def _ephemeral(source: EphemeralVolumeSource) -> EphemeralVolumeSource:
    template = source.volume_claim_template
    if template is None or template.spec is None:
        return source
    return having(source, volume_claim_template=having(template, spec=default_claim_spec(template.spec)))


def default_claim_spec(spec: PersistentVolumeClaimSpec) -> PersistentVolumeClaimSpec:
    """Return the spec of a claim with its defaults."""
    resources = spec.resources and _rounded_requirements(spec.resources)
    return filled(having(spec, resources=resources), volume_mode="Filesystem")


# --- settings that are stored as raw JSON (ksched.objects.core.settings) ----------------------------------------------
# Each defaulter returns its argument if nothing is missing, and leaves malformed values to validation.

Default = Callable[[Any], Any]

_FILE_MODE: Final = 0o644
_HOUR: Final = 3600


def _having(**defaults: Any) -> Default:
    """Build a defaulter that adds missing keys to a map."""

    def complete(written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        missing = {key: value for key, value in defaults.items() if written.get(key) is None}
        return written | missing if missing else written

    return complete


def _inside(**parts: Default) -> Default:
    """Build a defaulter for the existing entries of a map."""

    def complete(written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        changed = {}
        for key, default in parts.items():
            part = written.get(key)
            if part is not None and (new := default(part)) is not part:
                changed[key] = new
        return written | changed if changed else written

    return complete


def _each(default: Default) -> Default:
    """Build a defaulter for every item of a list."""

    def complete(written: Any) -> Any:
        if not isinstance(written, list):
            return written
        new = [default(item) for item in written]
        return new if any(a is not b for a, b in zip(written, new, strict=True)) else written

    return complete


def _both(first: Default, second: Default) -> Default:
    return lambda written: second(first(written))


_field = _having(apiVersion="v1")
_files = _inside(items=_each(_inside(fieldRef=_field)))
_mode = _having(defaultMode=_FILE_MODE)
_hook = _inside(httpGet=_having(path="/", scheme="HTTP"))

variable_source: Final = _inside(fieldRef=_field)
"""``valueFrom`` of an environment variable."""
lifecycle: Final = _inside(postStart=_hook, preStop=_hook)
host_path: Final = _having(type="")
scale_io: Final = _having(storageMode="ThinProvisioned", fsType="xfs")
files: Final = _mode
"""The defaulter of a Secret or ConfigMap volume."""
downward_api: Final = _both(_files, _mode)
projected: Final = _both(
    _inside(sources=_each(_inside(downwardAPI=_files, serviceAccountToken=_having(expirationSeconds=_HOUR)))), _mode
)
failure_policy: Final = _inside(rules=_each(_inside(onPodConditions=_each(_having(status="True")))))
"""The defaulter of a Job's pod failure policy."""
