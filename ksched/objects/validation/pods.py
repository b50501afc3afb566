"""Rules for pods, pod specs, templates and their selectors, in the order in which upstream applies them."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any, Final

from ksched.errors import InputError
from ksched.objects.gpu import GPU_INDEX_ANNOTATION, device_indices, gpu_request
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.meta import KubeObject, LabelSelector
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.resources import HUGE_PAGES, containers_limits, containers_nano, pod_requests
from ksched.objects.validation import names
from ksched.objects.validation.addresses import check_dns_config, check_host_aliases, check_hostname_override
from ksched.objects.validation.affinity import check_affinity, check_spread_constraints, check_tolerations
from ksched.objects.validation.containers import (
    PodContext,
    all_containers,
    check_containers,
    check_ephemeral_containers,
    check_image,
    check_init_containers,
)
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.metadata import check_label_selector, check_labels
from ksched.objects.validation.quantities import MAX_AMOUNT, check_overhead, check_pod_resource_name, check_requirements
from ksched.objects.validation.security import check_host_processes, check_host_users, check_os, check_pod_security
from ksched.objects.validation.values import MAX_INT32, check, check_relative
from ksched.objects.validation.volumes import check_volumes
from ksched.objects.wellknown import DELETION_COST, MIRROR_POD

if TYPE_CHECKING:
    from ksched.objects.core.pod import Container, Pod, PodResourceClaim, PodSchedulingGate, PodSpec, PodTemplateSpec

_DNS_POLICIES: Final = ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")

_valid_specs: IdentityCache[PodSpec, bool] = IdentityCache()


def check_pod(errors: FieldErrors, pod: Pod) -> None:
    """Validate a pod, except for its standard metadata."""
    annotations, spec = pod.metadata.annotations, pod.spec
    if annotations:
        check_pod_annotations(errors, "metadata.annotations", annotations, spec)
    if GPU_INDEX_ANNOTATION in annotations:
        try:
            device_indices(pod)
        except InputError as error:
            errors.forbidden(f"metadata.annotations[{GPU_INDEX_ANNOTATION}]", error.message)
    # Specs are shared between the pods of a template; only valid ones are remembered.
    if _valid_specs.get(spec) is None:
        before = len(errors)
        check_pod_spec(errors, "spec", spec)
        _check_only_in_pods(errors, spec)
        if len(errors) == before:
            _valid_specs.put(spec, True)
    if not pod.metadata.resource_version:
        _check_new(errors, spec)
        if annotations:
            check_profiles_agree(errors, "spec", annotations, spec)


def _check_only_in_pods(errors: FieldErrors, spec: PodSpec) -> None:
    """Apply the rules from which templates are exempt."""
    if not spec.service_account_name:
        for index, volume in enumerate(spec.volumes):
            sources = volume.projected.get("sources") if isinstance(volume.projected, dict) else None
            for position, source in enumerate(sources or ()):
                if isinstance(source, dict) and source.get("serviceAccountToken") is not None:
                    at = f"spec.volumes[{index}].projected.sources[{position}].serviceAccountToken"
                    errors.forbidden(at, "must not be specified when serviceAccountName is not set")
    for field, containers in (("containers", spec.containers), ("initContainers", spec.init_containers)):
        for index, container in enumerate(containers):
            check_image(errors, f"spec.{field}[{index}]", container)


def _check_new(errors: FieldErrors, spec: PodSpec) -> None:
    """Apply the rules that hold only on creation."""
    if spec.ephemeral_containers:
        errors.forbidden("spec.ephemeralContainers", "cannot be set on create")
    if spec.node_name and spec.scheduling_gates:
        errors.forbidden("spec.nodeName", "cannot be set until all schedulingGates have been cleared")


def check_pod_spec(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Validate the spec of a pod or template."""
    before = len(errors)
    containers = dict(all_containers(path, spec))
    volumes = check_volumes(errors, f"{path}.volumes", spec.volumes)
    _check_resource_claims(errors, f"{path}.resourceClaims", spec.resource_claims)
    pod = PodContext(
        volumes,
        frozenset(claim.name for claim in spec.resource_claims if claim.name),
        spec.termination_grace_period_seconds,
        spec.restart_policy or "Always",
        spec.host_users is not False,
    )
    check_containers(errors, f"{path}.containers", spec.containers, pod)
    check_init_containers(errors, f"{path}.initContainers", spec, pod)
    check_ephemeral_containers(errors, f"{path}.ephemeralContainers", spec, pod)
    _check_resources(errors, f"{path}.resources", spec, pod.claims)
    _check_host_network(errors, f"{path}.containers", spec)
    errors.one_of(f"{path}.restartPolicy", spec.restart_policy, ("Always", "OnFailure", "Never"))
    errors.one_of(f"{path}.dnsPolicy", spec.dns_policy, _DNS_POLICIES)
    check_labels(errors, f"{path}.nodeSelector", spec.node_selector)
    check_pod_security(errors, f"{path}.securityContext", spec)
    if spec.affinity is not None:
        check_affinity(errors, f"{path}.affinity", spec.affinity)
    check_dns_config(errors, f"{path}.dnsConfig", spec.dns_config, spec.dns_policy)
    for index, gate in enumerate(spec.readiness_gates):
        at = f"{path}.readinessGates[{index}].conditionType"
        check(errors, at, gate.condition_type or "", names.qualified_name)
    _check_scheduling_gates(errors, f"{path}.schedulingGates", spec.scheduling_gates)
    check_spread_constraints(errors, f"{path}.topologySpreadConstraints", spec.topology_spread_constraints)
    check_host_processes(errors, path, spec, containers)
    check_host_users(errors, path, spec, containers)
    check_hostname_override(errors, f"{path}.hostnameOverride", spec)
    _check_names(errors, path, spec)
    errors.one_of(f"{path}.preemptionPolicy", spec.preemption_policy, ("PreemptLowerPriority", "Never"))
    check_overhead(errors, f"{path}.overhead", spec.overhead)
    check_os(errors, path, spec, containers)
    _check_variable_files(errors, spec, containers)
    if len(errors) == before:
        _check_total(errors, path, spec)


def _check_names(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Validate object references, host names and the fields that upstream checks between them."""
    check(errors, f"{path}.serviceAccountName", spec.service_account_name or None, names.dns_subdomain)
    check(errors, f"{path}.nodeName", spec.node_name or None, names.dns_subdomain)
    errors.within(f"{path}.activeDeadlineSeconds", spec.active_deadline_seconds, 1, MAX_INT32)
    check(errors, f"{path}.hostname", spec.hostname or None, names.dns_label)
    check(errors, f"{path}.subdomain", spec.subdomain or None, names.dns_label)
    check_tolerations(errors, f"{path}.tolerations", spec.tolerations)
    check_host_aliases(errors, f"{path}.hostAliases", spec.host_aliases)
    check(errors, f"{path}.priorityClassName", spec.priority_class_name or None, names.dns_subdomain)
    check(errors, f"{path}.runtimeClassName", spec.runtime_class_name or None, names.dns_subdomain)


def _check_resource_claims(errors: FieldErrors, path: str, claims: tuple[PodResourceClaim, ...]) -> None:
    seen: set[str] = set()
    for index, claim in enumerate(claims):
        at = f"{path}[{index}]"
        if not claim.name:
            errors.required(f"{at}.name")
        elif claim.name in seen:
            errors.duplicate(f"{at}.name", claim.name)
        else:
            check(errors, f"{at}.name", claim.name, names.dns_label)
            seen.add(claim.name)
        existing, template = claim.resource_claim_name, claim.resource_claim_template_name
        if existing is not None and template is not None:
            detail = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            errors.invalid(at, claim, detail)
        if existing is None and template is None:
            errors.invalid(at, claim, "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`")
        check(errors, f"{at}.resourceClaimName", existing, names.dns_subdomain)
        check(errors, f"{at}.resourceClaimTemplateName", template, names.dns_subdomain)


def _check_scheduling_gates(errors: FieldErrors, path: str, gates: tuple[PodSchedulingGate, ...]) -> None:
    seen: set[str] = set()
    for index, gate in enumerate(gates):
        name = gate.name or ""
        check(errors, f"{path}[{index}]", name, names.qualified_name)
        errors.unique(f"{path}[{index}]", name, seen)


def _check_host_network(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Require host and container ports to be equal on the host network."""
    for index, container in enumerate(spec.containers if spec.host_network else ()):
        for position, port in enumerate(container.ports):
            if port.host_port and port.host_port != port.container_port:
                detail = "must match `containerPort` when `hostNetwork` is true"
                errors.invalid(f"{path}[{index}].ports[{position}].hostPort", port.host_port, detail)


def _check_variable_files(errors: FieldErrors, spec: PodSpec, containers: dict[str, Container]) -> None:
    """Require environment files to be in emptyDir volumes."""
    volumes = {volume.name: volume for volume in spec.volumes}
    for at, container in containers.items():
        for index, variable in enumerate(container.env):
            source = variable.value_from
            reference = source.get("fileKeyRef") if isinstance(source, dict) else None
            if not isinstance(reference, dict):
                continue
            place, name = f"{at}.env[{index}].valueFrom.fileKeyRef.volumeName", reference.get("volumeName") or ""
            if name not in volumes:
                errors.not_found(place, name)
            elif volumes[name].empty_dir is None:
                errors.invalid(place, name, "referenced volume must be of type emptyDir")


# --- resources of the whole pod -------------------------------------------------------------------------------------


def _check_resources(errors: FieldErrors, path: str, spec: PodSpec, claims: Collection[str]) -> None:
    """Validate pod-level resources, which must cover the containers' requests."""
    resources = spec.resources
    if resources is None:
        return
    if spec.os is not None and spec.os.name == "windows":
        errors.forbidden(path, "may not be set for a windows pod")
        return
    if resources.claims:
        errors.forbidden(f"{path}.claims", "claims may not be set for Resources at pod-level")
    check_requirements(errors, path, resources, claims, check_pod_resource_name)
    for name, nano in containers_nano(spec).items():
        request = resources.requests.get(name)
        if request is not None and nano > request.nano:
            detail = f"must be greater than or equal to aggregate container requests of {Quantity(nano)}"
            errors.invalid(f"{path}.requests[{name}]", request, detail)
    for name, nano in containers_limits(spec).items():
        limit = resources.limits.get(name)
        if limit is not None and nano > limit.nano and name.startswith(HUGE_PAGES):
            detail = f"must be greater than or equal to aggregate container limits of {Quantity(nano)}"
            errors.invalid(f"{path}.limits[{name}]", limit, detail)
    for index, container in enumerate(spec.containers):
        for name, own in container.resources.limits.items():
            limit = resources.limits.get(name)
            if limit is not None and own > limit:
                detail = f"must be less than or equal to pod limits of {limit}"
                errors.invalid(f"{path}.containers[{index}][{name}].limits", own, detail)


def _check_total(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Apply ksched's own rules: totals must not overflow, and GPU shares must be valid."""
    for name, value in pod_requests(spec).items():
        if value > MAX_AMOUNT:
            errors.invalid(f"{path}.containers", value, f"the pod's {name} request must be at most {MAX_AMOUNT}")
    errors.within(f"{path}.priority", spec.priority, -(2**31), MAX_INT32)
    try:
        gpu_request(spec)
    except InputError as error:
        errors.forbidden(f"{path}.containers", error.message)


def check_template(errors: FieldErrors, path: str, template: PodTemplateSpec) -> None:
    """Validate any pod template."""
    annotations = template.metadata.annotations
    check_labels(errors, f"{path}.labels", template.metadata.labels)
    if annotations:
        check_pod_annotations(errors, f"{path}.annotations", annotations, template.spec)
    check_pod_spec(errors, f"{path}.spec", template.spec)
    if annotations:
        check_profiles_agree(errors, f"{path}.spec", annotations, template.spec)
    if template.spec.ephemeral_containers:
        errors.forbidden(f"{path}.spec.ephemeralContainers", "ephemeral containers not allowed in pod template")


def check_lasting(errors: FieldErrors, path: str, template: PodTemplateSpec, kind: str) -> None:
    """Require the restart policy Always and no deadline."""
    policy = template.spec.restart_policy or ""
    if policy != "Always":
        errors.unsupported(f"{path}.spec.restartPolicy", policy, ("Always",))
    if template.spec.active_deadline_seconds is not None:
        errors.forbidden(f"{path}.spec.activeDeadlineSeconds", f"activeDeadlineSeconds in {kind} is not Supported")


def check_selector(errors: FieldErrors, path: str, selector: LabelSelector, kind: str) -> bool:
    """Validate a controller's selector, which must not be empty. Return whether it is well-formed."""
    valid = check_label_selector(errors, path, selector)
    if not selector.match_labels and not selector.match_expressions:
        errors.invalid(path, {}, f"empty selector is invalid for {kind}")
    return valid


def check_selected(
    errors: FieldErrors, path: str, selector: LabelSelector | dict[str, str] | None, template: PodTemplateSpec
) -> None:
    """Require the selector to match the template's labels. A missing selector matches nothing."""
    meta = template.metadata
    if not LabelSelectorMatcher(selector).matches(meta.labels):
        labels = dict(sorted(meta.labels.items())) if "labels" in meta.model_fields_set else None
        errors.invalid(f"{path}.metadata.labels", labels, "`selector` does not match template `labels`")


def as_written(selector: LabelSelector | None) -> dict[str, object] | None:
    """Return a selector without its empty fields, as messages show it."""
    if selector is None:
        return None
    labels = dict(sorted(selector.match_labels.items()))
    expressions = [requirement.to_dict() for requirement in selector.match_expressions]
    parts: dict[str, object] = {"matchLabels": labels, "matchExpressions": expressions}
    return {name: part for name, part in parts.items() if part}


def is_new(obj: KubeObject) -> bool:
    """Return whether the object is being created, and so has no resourceVersion."""
    return not obj.metadata.resource_version


APP_ARMOR: Final = "container.apparmor.security.beta.kubernetes.io/"
"""Followed by a container's name: its AppArmor profile, before there was a field for it."""

_SECCOMP_OF_POD: Final = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP: Final = "container.seccomp.security.alpha.kubernetes.io/"
_LOCALHOST: Final = "localhost/"


def check_pod_annotations(errors: FieldErrors, path: str, annotations: Mapping[str, str], spec: PodSpec) -> None:
    """Validate the annotation values of a pod or template."""
    if MIRROR_POD in annotations and not spec.node_name:
        detail = "must set spec.nodeName if mirror pod annotation is set"
        errors.invalid(f"{path}[{MIRROR_POD}]", annotations[MIRROR_POD], detail)
    cost = annotations.get(DELETION_COST)
    if cost is not None and not _is_int32(cost):
        errors.invalid(f"{path}[{DELETION_COST}]", cost, "must be a 32bit integer")
    for key, value in annotations.items():
        if key == _SECCOMP_OF_POD or key.startswith(_SECCOMP):
            if value.startswith(_LOCALHOST):
                check_relative(errors, f"{path}.{key}", value.removeprefix(_LOCALHOST))
            elif value not in ("runtime/default", "docker/default", "unconfined"):
                errors.invalid(f"{path}.{key}", value, "must be a valid seccomp profile")
    for key, value in annotations.items():
        if key.startswith(APP_ARMOR):
            name = key.removeprefix(APP_ARMOR)
            if all(container.name != name for _, container in all_containers("", spec)):
                errors.invalid(f"{path}[{key}]", name, "container not found")
            if value not in ("", "runtime/default", "unconfined") and not value.startswith(_LOCALHOST):
                errors.invalid(f"{path}[{key}]", value, f'invalid AppArmor profile name: "{value}"')


def _is_int32(text: str) -> bool:
    return re.fullmatch(r"0|-[0-9]+|[1-9][0-9]*", text, re.ASCII) is not None and -(2**31) <= int(text) < 2**31


def check_profiles_agree(errors: FieldErrors, path: str, annotations: Mapping[str, str], spec: PodSpec) -> None:
    """Require deprecated profile annotations to match the fields that replaced them."""
    of_pod = _profile(spec.security_context, "seccompProfile")
    if _SECCOMP_OF_POD in annotations:
        _check_agrees(errors, f"{path}.securityContext.seccompProfile", annotations[_SECCOMP_OF_POD], of_pod, "seccomp")
    containers = dict(all_containers(path, spec))
    for at, container in containers.items():
        written = annotations.get(f"{_SECCOMP}{container.name}")
        profile = _profile(container.security_context, "seccompProfile")
        _check_agrees(errors, f"{at}.securityContext.seccompProfile", written, profile, "seccomp")
    if spec.os is not None and spec.os.name == "windows":
        return
    of_pod = _profile(spec.security_context, "appArmorProfile")
    for at, container in containers.items():
        written = annotations.get(f"{APP_ARMOR}{container.name}")
        profile = _profile(container.security_context, "appArmorProfile") or of_pod
        _check_agrees(errors, f"{at}.securityContext.appArmorProfile", written, profile, "apparmor")


def _profile(context: Any, field: str) -> dict[str, Any] | None:
    profile = context.get(field) if isinstance(context, dict) else None
    return profile if isinstance(profile, dict) else None


_SAME: Final = {"Unconfined": ("unconfined",), "RuntimeDefault": ("runtime/default", "docker/default")}


def _check_agrees(
    errors: FieldErrors, path: str, written: str | None, profile: dict[str, Any] | None, system: str
) -> None:
    if written is None or profile is None:
        return
    kind = profile.get("type")
    if kind == "Localhost" and written.startswith(_LOCALHOST):
        if written.removeprefix(_LOCALHOST) != profile.get("localhostProfile"):
            errors.forbidden(f"{path}.localhostProfile", f"{system} profile in annotation and field must match")
    elif kind == "Localhost" or (kind in _SAME and written not in _SAME[kind]):
        errors.forbidden(f"{path}.type", f"{system} type in annotation and field must match")
