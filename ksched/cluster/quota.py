"""What an object takes of its namespace's quotas (pkg/quota/v1/evaluator/core).

The api-server counts an object in when it is created, and the quota controller out once it is gone.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from ksched.cluster.apiserver.pod_resources import Amounts, pod_limits, pod_requests, qos_class
from ksched.cluster.apiserver.registry import resource_name
from ksched.objects.core.limits import ResourceQuota, ScopeRequirement
from ksched.objects.core.networking import Service
from ksched.objects.core.pod import Pod
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.core.volume_claims import class_of, requested
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import add
from ksched.objects.wellknown import FINISHED

_ONE: Final = Quantity.of(1)
_NONE: Final = Quantity.of(0)
_COUNTED_BY_NAME: Final = (
    "configmaps",
    "persistentvolumeclaims",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
)
"""Resources that can be limited as ``secrets`` as well as ``count/secrets``."""
_OF_COMPUTE: Final = ("cpu", "memory", "ephemeral-storage")


def usage(obj: KubeObject) -> Amounts:
    """How much the object takes of everything that a quota can limit."""
    name = resource_name(type(obj))
    taken = {f"count/{name}": _ONE}
    if name in _COUNTED_BY_NAME:
        taken[name] = _ONE
    if isinstance(obj, Pod):
        taken |= _of_pod(obj)
    elif isinstance(obj, Service):
        taken |= _of_service(obj)
    elif isinstance(obj, PersistentVolumeClaim):
        taken["requests.storage"] = requested(obj)
        storage_class = class_of(obj)
        if storage_class:
            of_class = f"{storage_class}.storageclass.storage.k8s.io"
            taken |= {f"{of_class}/persistentvolumeclaims": _ONE, f"{of_class}/requests.storage": requested(obj)}
    return taken


def total_usage(quota: ResourceQuota, objects: Iterable[KubeObject]) -> Amounts:
    """Sum the usage of the objects that a quota covers, for each of its limits."""
    used: Amounts = {}
    for obj in objects:
        if obj.namespace == quota.namespace and covers(quota, obj):
            add(used, usage(obj))
    return {name: used.get(name, _NONE) for name in quota.spec.hard}


def _of_pod(pod: Pod) -> Amounts:
    """Pods that have ended take nothing but their place in the count of objects."""
    if pod.status.phase in FINISHED:
        return {}
    taken = {"pods": _ONE}
    overhead = pod.spec.overhead
    for name, quantity in pod_requests(pod.spec).items():
        quantity += overhead.get(name, _NONE)
        taken[f"requests.{name}"] = quantity
        if name in _OF_COMPUTE or name.startswith("hugepages-"):
            taken[name] = quantity
    for name, quantity in pod_limits(pod.spec).items():
        if name in _OF_COMPUTE:
            taken[f"limits.{name}"] = quantity + overhead.get(name, _NONE)
    return taken


def _of_service(service: Service) -> Amounts:
    ports = Quantity.of(len(service.spec.ports))
    if service.spec.type == "NodePort":
        return {"services.nodeports": ports}
    if service.spec.type == "LoadBalancer":
        has_ports = service.spec.allocate_load_balancer_node_ports is not False
        return {"services.loadbalancers": _ONE, "services.nodeports": ports if has_ports else _NONE}
    return {}


def covers(quota: ResourceQuota, obj: KubeObject) -> bool:
    """Whether the object counts for a quota: those with scopes are about some pods only."""
    return all(_is_in_scope(requirement, obj) for requirement in _scopes(quota))


def _scopes(quota: ResourceQuota) -> Iterator[ScopeRequirement]:
    for name in quota.spec.scopes:
        yield ScopeRequirement(scope_name=name, operator="Exists")
    if quota.spec.scope_selector is not None:
        yield from quota.spec.scope_selector.match_expressions


def _is_in_scope(requirement: ScopeRequirement, obj: KubeObject) -> bool:
    if isinstance(obj, PersistentVolumeClaim) and requirement.scope_name == "VolumeAttributesClass":
        return _matches(requirement, obj.spec.volume_attributes_class_name)
    if not isinstance(obj, Pod):
        return False
    spec = obj.spec
    match requirement.scope_name:
        case "Terminating":
            return spec.active_deadline_seconds is not None
        case "NotTerminating":
            return spec.active_deadline_seconds is None
        case "BestEffort":
            return _is_best_effort(obj)
        case "NotBestEffort":
            return not _is_best_effort(obj)
        case "PriorityClass":
            return _matches(requirement, spec.priority_class_name)
        case "CrossNamespacePodAffinity":
            return _looks_into_other_namespaces(obj)
    return False


def _matches(requirement: ScopeRequirement, value: str | None) -> bool:
    match requirement.operator:
        case "Exists":
            return bool(value)
        case "DoesNotExist":
            return not value
        case "In":
            return value in requirement.values
    return value not in requirement.values


def _is_best_effort(pod: Pod) -> bool:
    return (pod.status.qos_class or qos_class(pod.spec)) == "BestEffort"


def _looks_into_other_namespaces(pod: Pod) -> bool:
    affinity = pod.spec.affinity
    for rules in (affinity.pod_affinity, affinity.pod_anti_affinity) if affinity is not None else ():
        if rules is None:
            continue
        preferred = (term.pod_affinity_term for term in rules.preferred_during_scheduling_ignored_during_execution)
        for term in (*rules.required_during_scheduling_ignored_during_execution, *preferred):
            if term is not None and (term.namespaces or term.namespace_selector is not None):
                return True
    return False
