"""Warnings about likely mistakes in a scenario."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ksched.cluster.controllers.apps.scaling import LOAD, load_limit
from ksched.cluster.kubelet.execution.behavior import CONTAINERS, behavior_of
from ksched.cluster.kubelet.node.volumes import unbound_claim
from ksched.framework.kubernetes.version import known_versions
from ksched.objects import Deployment, KubeObject, Node, Pod, ReplicaSet, StatefulSet
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler, without_tolerance
from ksched.objects.core.limits import LimitRange, ResourceQuota
from ksched.objects.ignored import ignored_fields
from ksched.objects.machinery.meta import condition_of
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, MEMORY, allocatable_amounts, pod_requests
from ksched.objects.wellknown import DEFAULT_SCHEDULER, PENDING, RUNNING
from ksched.play.picture import clock
from ksched.play.record import Record
from ksched.runs.builder import AssembledCluster
from ksched.runs.cluster_options import ClusterOptions

_NO_RESOURCE_METRIC = ("FailedGetResourceMetric", "FailedGetContainerResourceMetric")
_BEYOND_LIMIT = {
    CPU: "With fewer, the rest is throttled and not measured: raise the limit or the number of replicas",
    MEMORY: "With fewer, real containers would be OOM-killed, whereas a load only sets the metrics: raise the limit or "
    f"the number of replicas, or give the usage in {CONTAINERS} to model the kills",
}
_REFERENCES = dict.fromkeys(("configMap", "configMapRef", "configMapKeyRef"), "ConfigMap") | dict.fromkeys(
    ("secret", "secretRef", "secretKeyRef"), "Secret"
)


def without_effect(options: ClusterOptions, record: Record) -> Iterator[str]:
    """Warn of faults that found no target, most likely because a name is wrong."""
    met = {(fault.begin_ns, fault.target) for fault in record.faults}
    for entry in options.faults.schedule:
        if entry.at <= record.span_ns and (entry.at, entry.fault.target) not in met:
            yield f"faults: no matching target at {clock(entry.at)}: {entry.fault.target}"


def never_ending(cluster: AssembledCluster) -> Iterator[str]:
    """Warn of Jobs that never finish because their containers have no run time."""
    reported: set[str] = set()
    for key, pod in cluster.pods().items():
        job = pod.metadata.controller
        endless = [
            one for one in pod.spec.containers if (behavior := behavior_of(pod, one)) is None or behavior.run is None
        ]
        if job is None or job.kind != "Job" or pod.status.phase != RUNNING or not endless:
            continue
        name, container = f"{key.partition('/')[0]}/{job.name}", endless[0].name
        if container not in reported:
            reported.add(container or "")
            yield (
                f"Job {name} never finishes because {container} has no run time: give its pods the annotation "
                f'{CONTAINERS}: "{{{container}: {{run: 30s}}}}"'
            )


def unbound_pods(cluster: AssembledCluster) -> Iterator[str]:
    """Warn of the fields of pods that no kubelet has seen."""
    has_disk = any(EPHEMERAL_STORAGE in allocatable_amounts(node.status) for node in cluster.objects(Node).values())
    for pod in cluster.pods().values():
        if not pod.spec.node_name:
            yield from ignored_fields(pod.spec, labels=pod.metadata.labels)
            if not has_disk and pod_requests(pod.spec).get(EPHEMERAL_STORAGE):
                yield (
                    "pods with an ephemeral-storage request or limit stay Pending, as no node has that resource: give "
                    "a node 'resources: {ephemeral-storage: 100Gi}'"
                )


def unmounted_claims(cluster: AssembledCluster) -> Iterator[str]:
    """Warn of pods that have a node, but wait for a claim."""
    for key, pod in cluster.pods().items():
        if pod.spec.node_name and pod.status.phase == PENDING and (claim := unbound_claim(cluster.api, pod)):
            yield (
                f"pod {key} does not start, as its claim {claim} is missing or unbound; a claim with "
                "WaitForFirstConsumer needs the scheduler, so use a nodeSelector in place of nodeName"
            )


def late_rules(objects: Iterable[KubeObject]) -> Iterator[str]:
    """Warn of the rules that follow a bare Pod in one step. Under ``kubectl apply``, the Pod would escape them."""
    first_pods: dict[str | None, KubeObject] = {}
    for obj in objects:
        if isinstance(obj, Pod):
            first_pods.setdefault(obj.namespace, obj)
        elif isinstance(obj, LimitRange | ResourceQuota) and obj.namespace in first_pods:
            yield (
                f"{obj.KIND} {obj.key} is applied before Pod {first_pods[obj.namespace].key}, although it is written "
                "later; to keep the written order, give it a step of its own, as with `at: 0s`"
            )


def unknown_schedulers(cluster: AssembledCluster) -> Iterator[str]:
    """Warn of pods that name a scheduler which the scenario lacks. As in a real cluster, they get no event."""
    known = sorted({name for scheduler in cluster.schedulers for name in scheduler.frameworks})
    waiting: dict[str, list[str]] = {}
    for key, pod in cluster.pods().items():
        name = pod.spec.scheduler_name or DEFAULT_SCHEDULER
        if not pod.spec.node_name and name not in known:
            waiting.setdefault(name, []).append(key)
    for name, keys in waiting.items():
        subject = f"pod {keys[0]} stays" if len(keys) == 1 else f"pod {keys[0]} and {len(keys) - 1} more stay"
        yield (
            f"{subject} Pending, as no scheduler is called {name!r}: set schedulerName to {' or '.join(known)}, or "
            "give the policy a profile of that name"
        )


def missing_configuration(applied: list[KubeObject]) -> Iterator[str]:
    """Warn of required ConfigMaps and Secrets that the scenario lacks."""
    known = {(obj.KIND, obj.namespace or "default", obj.name) for obj in applied}
    for obj in applied:
        for kind, name in dict.fromkeys(_references(obj.to_dict().get("spec"))):
            if (kind, obj.namespace or "default", name) not in known and name != "kube-root-ca.crt":
                yield f"{obj.KIND} {obj.name}: {kind} {name} is missing: a real kubelet would wait for it"


def _references(value: Any) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each ConfigMap and Secret that a part of a spec requires."""
    for key, part in (
        value.items() if isinstance(value, Mapping) else enumerate(value if isinstance(value, list) else ())
    ):
        if key not in _REFERENCES or not isinstance(part, Mapping):
            yield from _references(part)
        elif not part.get("optional") and (name := part.get("name") or part.get("secretName")):
            yield _REFERENCES[str(key)], str(name)


def unavailable_metrics(applied: Iterable[KubeObject]) -> Iterator[str]:
    """Warn of HorizontalPodAutoscalers with metrics that need an adapter."""
    for obj in applied:
        for metric in obj.spec.metrics if isinstance(obj, HorizontalPodAutoscaler) else ():
            if metric.resource is None and metric.container_resource is None:
                yield (
                    f"HorizontalPodAutoscaler {obj.name} never scales down, because metrics of type {metric.type} are "
                    "not modelled: keep only Resource and ContainerResource metrics"
                )


def dropped_tolerances(cluster: AssembledCluster, applied: Iterable[KubeObject]) -> Iterator[str]:
    """Warn of HorizontalPodAutoscalers whose tolerance the api-server of this version drops."""
    for obj in () if cluster.api.features.hpa_configurable_tolerance else applied:
        if isinstance(obj, HorizontalPodAutoscaler) and without_tolerance(obj) is not obj:
            first = next(one.name for one in known_versions() if one.features.hpa_configurable_tolerance)
            yield (
                f"HorizontalPodAutoscaler {obj.name}: tolerance is dropped and the default of 10% applies, because "
                f'the feature gate HPAConfigurableTolerance is off: write kubernetes: "{first}" or later'
            )


def excess_loads(cluster: AssembledCluster, resource: str) -> Iterator[str]:
    """Warn of workloads whose load is at present more than the limits of their replicas allow."""
    kinds: tuple[Any, ...] = (Deployment, StatefulSet, ReplicaSet)
    for obj in (obj for kind in kinds for obj in cluster.objects(kind).values() if obj.metadata.controller is None):
        try:
            load = Quantity.parse(obj.metadata.annotations[LOAD + resource]).milli_value()
        except (KeyError, ValueError):
            continue
        limit = load_limit(obj.spec.template.spec, resource)
        if limit and obj.spec.replicas and load > limit * obj.spec.replicas:
            yield (
                f"{obj.KIND} {obj.name}: {LOAD}{resource} needs {-(-load // limit)} replicas to stay within their "
                f"{resource} limit. {_BEYOND_LIMIT[resource]}"
            )


def invalid_loads(applied: Iterable[KubeObject]) -> Iterator[str]:
    """Warn of load annotations that are ignored because they are not quantities."""
    for obj in applied:
        for key, value in obj.metadata.annotations.items():
            if key.startswith(LOAD):
                try:
                    Quantity.parse(value)
                except ValueError:
                    yield f"{obj.KIND} {obj.name}: {key} is ignored: {value!r} is not a quantity such as 2, 500m or 1Gi"


def inactive_autoscalers(cluster: AssembledCluster) -> Iterator[str]:
    """Warn of HorizontalPodAutoscalers that end the run without a target or a resource metric."""
    for obj in cluster.objects(HorizontalPodAutoscaler).values():
        able, active = (condition_of(obj.status.conditions, kind) for kind in ("AbleToScale", "ScalingActive"))
        subject, target = f"HorizontalPodAutoscaler {obj.name} cannot scale", obj.spec.scale_target_ref
        if able is not None and able.reason == "FailedGetScale":
            yield f"{subject}: {able.message}; check its scaleTargetRef"
        elif active is not None and active.reason in _NO_RESOURCE_METRIC:
            yield (
                f"{subject}: {active.message}; {target.kind} {target.name} needs ready pods, requests for a "
                f'utilization target, and a usage, such as the annotation {LOAD}cpu: "2"'
            )
        elif active is not None and active.reason == "AmbiguousSelector":
            yield f"{subject}: {active.message}; keep one of them"
