"""Warnings about ineffective, deprecated or probably mistaken fields of accepted objects.

Upstream: the strategies' WarningsOnCreate and WarningsOnUpdate, pkg/api/{pod,node,service,persistentvolume}.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

from ksched.objects.apis.batch import CronJob
from ksched.objects.core.networking import Service
from ksched.objects.core.pod import Container, Pod, PodSpec
from ksched.objects.core.storage import PersistentVolume
from ksched.objects.kinds import CUSTOM_KINDS
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.unmodelled import advice_for, group_of
from ksched.objects.validation.containers import all_containers

DEPRECATED_RESOURCES: Final = {
    ("", "v1", "endpoints"): "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice",
}
"""Resources whose responses always carry a warning, by group, version and plural."""

_NODE_LABELS: Final = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
    "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
    "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
}
_ANNOTATIONS: Final = {
    "scheduler.alpha.kubernetes.io/critical-pod": 'non-functional in v1.16+; use the "priorityClassName" field instead',
    "security.alpha.kubernetes.io/sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
    "security.alpha.kubernetes.io/unsafe-sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
}
_VOLUMES: Final = {
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "gitRepo": "deprecated in v1.11",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_IN_BYTES: Final = ("memory", "ephemeral-storage")
_NO_SELECTOR: Final = "a null labelSelector results in matching no pod"


def warnings_of(obj: KubeObject) -> list[str]:
    """Return all warnings about an object that was just created or updated."""
    if isinstance(obj, Pod):
        return list(_of_pod(obj.spec, obj.metadata.annotations, ""))
    if isinstance(obj, Service):
        return list(_of_service(obj))
    if isinstance(obj, PersistentVolume):
        return list(_of_volume(obj))
    advice = advice_for(group_of(obj.API_VERSION), obj.KIND)
    if advice is not None and (obj.API_VERSION, obj.KIND) not in CUSTOM_KINDS:
        return [f"unless you run its controller, {obj.KIND} {advice}"]
    spec, path = getattr(obj, "spec", None), "spec.template."
    if isinstance(obj, CronJob):
        spec, path = obj.spec.job_template.spec, "spec.jobTemplate.spec.template."
    template = getattr(spec, "template", None)
    if template is None or not isinstance(getattr(template, "spec", None), PodSpec):
        return []
    return list(_of_pod(template.spec, template.metadata.annotations, path))


def _of_pod(spec: PodSpec, annotations: dict[str, str], at: str) -> Iterator[str]:
    for key in spec.node_selector:
        if key in _NODE_LABELS:
            yield f"{at}spec.nodeSelector[{key}]: {_NODE_LABELS[key]}"
    yield from _of_node_affinity(spec, f"{at}spec.affinity.nodeAffinity")
    for index, constraint in enumerate(spec.topology_spread_constraints):
        path = f"{at}spec.topologySpreadConstraints[{index}]"
        if constraint.topology_key in _NODE_LABELS:
            yield f"{path}.topologyKey: {constraint.topology_key} is {_NODE_LABELS[constraint.topology_key]}"
        if constraint.label_selector is None:
            yield f"{path}.labelSelector: {_NO_SELECTOR}"
    for key, message in _ANNOTATIONS.items():
        if key in annotations:
            yield f"{at}metadata.annotations[{key}]: {message}"
    for index, volume in enumerate(spec.volumes):
        for source in volume.to_dict():
            if source in _VOLUMES:
                yield f"{at}spec.volumes[{index}].{source}: {_VOLUMES[source]}"
    yield from _repeated(f"{at}spec.hostAliases", "ip", (alias.ip for alias in spec.host_aliases))
    secrets = [secret.name or "" for secret in spec.image_pull_secrets]
    yield from _repeated(f"{at}spec.imagePullSecrets", "name", secrets)
    for index, name in enumerate(secrets):
        if not name:
            yield f'{at}spec.imagePullSecrets[{index}].name: invalid empty name ""'
    yield from _fractional(f"{at}spec.overhead", spec.overhead)
    for path, container in all_containers(f"{at}spec", spec):
        yield from _of_container(container, path)
    if (spec.termination_grace_period_seconds or 0) < 0:
        rule = "must be >= 0; negative values are invalid and will be treated as 1"
        yield f"{at}spec.terminationGracePeriodSeconds: {rule}"
    yield from _of_pod_affinity(spec, f"{at}spec.affinity")


def _of_node_affinity(spec: PodSpec, path: str) -> Iterator[str]:
    affinity = spec.affinity.node_affinity if spec.affinity is not None else None
    if affinity is None:
        return
    required = affinity.required_during_scheduling_ignored_during_execution
    terms = [
        (f"{path}.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[{index}]", term)
        for index, term in enumerate(required.node_selector_terms if required is not None else ())
    ]
    terms += [
        (f"{path}.preferredDuringSchedulingIgnoredDuringExecution[{index}].preference", preferred.preference)
        for index, preferred in enumerate(affinity.preferred_during_scheduling_ignored_during_execution)
        if preferred.preference is not None
    ]
    for place, term in terms:
        for index, rule in enumerate(term.match_expressions):
            if rule.key in _NODE_LABELS:
                yield f"{place}.matchExpressions[{index}].key: {rule.key} is {_NODE_LABELS[rule.key]}"


def _of_pod_affinity(spec: PodSpec, path: str) -> Iterator[str]:
    if spec.affinity is None:
        return
    kinds: tuple[tuple[str, Any], ...] = (
        ("podAffinity", spec.affinity.pod_affinity),
        ("podAntiAffinity", spec.affinity.pod_anti_affinity),
    )
    for name, affinity in kinds:
        if affinity is None:
            continue
        for index, term in enumerate(affinity.required_during_scheduling_ignored_during_execution):
            if term.label_selector is None:
                place = f"{path}.{name}.requiredDuringSchedulingIgnoredDuringExecution[{index}]"
                yield f"{place}.labelSelector: {_NO_SELECTOR}"
        for index, weighted in enumerate(affinity.preferred_during_scheduling_ignored_during_execution):
            term = weighted.pod_affinity_term
            if term is None or term.label_selector is None:
                place = f"{path}.{name}.preferredDuringSchedulingIgnoredDuringExecution[{index}].podAffinityTerm"
                yield f"{place}.labelSelector: {_NO_SELECTOR}"


def _of_container(container: Container, path: str) -> Iterator[str]:
    resources = container.resources
    yield from _fractional(f"{path}.resources.limits", resources.limits)
    yield from _fractional(f"{path}.resources.requests", resources.requests)
    seen = set()
    for index, variable in enumerate(container.env):
        extends = variable.value_from is None and f"$({variable.name})" in (variable.value or "")
        if variable.name in seen and (not extends or variable.value == f"$({variable.name})"):
            yield f'{path}.env[{index}]: hides previous definition of "{variable.name}"'
        seen.add(variable.name)


def _fractional(path: str, amounts: dict[str, Quantity]) -> Iterator[str]:
    for name in _IN_BYTES:
        amount = amounts.get(name)
        if amount is not None and amount.milli_value() % 1000:
            yield f'{path}[{name}]: fractional byte value "{amount.canonical()}" is invalid, must be an integer'


def _repeated(path: str, field: str, values: Iterable[str | None]) -> Iterator[str]:
    seen = set()
    for index, value in enumerate(values):
        if value in seen:
            yield f'{path}[{index}].{field}: duplicate {field} "{value}"'
        seen.add(value)


def _of_service(service: Service) -> Iterator[str]:
    spec = service.spec
    if "service.kubernetes.io/topology-aware-hints" in service.metadata.annotations:
        yield (
            "annotation service.kubernetes.io/topology-aware-hints is deprecated, please use "
            "service.kubernetes.io/topology-mode instead"
        )
    if spec.type == "ClusterIP" and spec.cluster_ip == "None":
        if spec.load_balancer_ip:
            yield "spec.loadBalancerIP is ignored for headless services"
        if spec.external_ips:
            yield "spec.externalIPs is ignored for headless services"
        if spec.session_affinity not in (None, "", "None"):
            yield "spec.SessionAffinity is ignored for headless services"
    if spec.type == "ExternalName" and spec.external_ips:
        yield 'spec.externalIPs is ignored when spec.type is "ExternalName"'
    if spec.type != "ExternalName" and spec.external_name:
        yield 'spec.externalName is ignored when spec.type is not "ExternalName"'
    if spec.traffic_distribution == "PreferClose":
        yield 'spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"'


def _of_volume(volume: PersistentVolume) -> Iterator[str]:
    if volume.spec.persistent_volume_reclaim_policy == "Recycle":
        yield (
            "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the recommended "
            "approach is to use dynamic provisioning."
        )
