"""The objects with which the cluster model continues from the end of a history, for a rehearsal of patches.

A patched workload's pods are of an outdated revision from the start, and its controller is missing. Restoring the
controller, which has the new template, is therefore the same as applying the patch.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from ksched.cluster.controllers.apps.revisions import REVISION_LABEL
from ksched.features.right_sizing.strategies import rollout_strategy
from ksched.features.right_sizing.templates import ROLLING_KINDS, Template, current_templates, last_nodes
from ksched.framework.extensions.requests import Sizes, with_requests
from ksched.objects import (
    DaemonSet,
    Deployment,
    KubeObject,
    ObjectMeta,
    Pod,
    PodSpec,
    PriorityClass,
    StatefulSet,
    default,
)
from ksched.objects.apis.apps import ReplicaSet
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.wellknown import DEFAULT_NAMESPACE, RUNNING, TEMPLATE_HASH_LABEL
from ksched.runs.restored import as_running
from ksched.runs.restored_controllers import (
    member_of,
    priority_class_of,
    rebuilt_controller,
    replica_set_of,
    with_labels,
    with_uid,
)
from ksched.runs.rollouts import remaining_quota
from ksched.traces.kubernetes.controllers import recorded_controllers, unready_pods
from ksched.traces.kubernetes.daemon_sets import only_on
from ksched.traces.kubernetes.recorded import Daemon, daemon_pods, daemons, origins_of, recorded_nodes, recorded_objects
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.times import daemon_rows
from ksched.traces.trace import Trace, valid

_REBUILT_KINDS = (*ROLLING_KINDS, ReplicaSet.KIND, PriorityClass.KIND)
_OUTDATED = "outdated"


class PatchedWorkload(NamedTuple):
    """The ``pods`` that a patch has to replace, and the ``controllers`` that do so.

    ``unavailable`` is how many of them its strategy lets be missing at once.
    """

    service: ServiceId
    controllers: list[KubeObject]
    pods: list[Pod]
    unavailable: int


def last_daemons(trace: Trace) -> list[Daemon]:
    """List the DaemonSets at the end of a trace."""
    return [daemon for daemon in daemons(trace) if daemon.end_ns is None]


def model_objects(trace: Trace, patches: Mapping[ServiceId, Sizes]) -> tuple[list[KubeObject], list[PatchedWorkload]]:
    """Return the objects of the cluster before any patch, and the workloads of the ``patches`` by their numbers."""
    templates = current_templates(trace)
    service_of = {row: service for service in patches for row in templates[service].owner.pod_rows}
    pods: list[Pod] = []
    # A DaemonSet whose pods differ between nodes has a row for each variant.
    members: dict[ServiceId, defaultdict[int, list[Pod]]] = {service: defaultdict(list) for service in patches}
    for row, pod in _last_pods(trace):
        if row in service_of:
            variant = row if service_of[row].kind == DaemonSet.KIND else 0
            members[service_of[row]][variant].append(pod)
        elif pod.spec.node_name:  # a pending pod may wait for something that the model lacks
            pods.append(pod)

    workloads: list[PatchedWorkload] = []
    for service, variants in members.items():
        for own in variants.values():
            workloads.append(_patched_workload(templates[service], patches[service], own, len(workloads)))
            pods += workloads[-1].pods
    controllers = [controller for workload in workloads for controller in workload.controllers]
    quotas = [obj for obj in recorded_controllers(trace) if isinstance(obj, ResourceQuota)]
    quotas = [remaining_quota(quota, [*pods, *controllers]) for quota in quotas]
    others = [obj for obj in recorded_objects(trace) if obj.KIND not in _REBUILT_KINDS]
    specs_by_class = {pod.spec.priority_class_name: pod.spec for pod in pods if pod.spec.priority_class_name}
    objects = [*others, *map(priority_class_of, specs_by_class.values()), *last_nodes(trace), *quotas]
    return [*map(with_uid, objects), *pods], workloads


def _last_pods(trace: Trace) -> Iterator[tuple[int, Pod]]:
    """Yield the running and pending pods at the end of a trace, each with its row."""
    nodes = {node.name: node for node in last_nodes(trace)}
    shapes = shapes_of(trace)
    node_of = recorded_nodes(trace)
    is_pending = ~valid(trace.pods, "t_start")
    for row in np.flatnonzero(~valid(trace.pods, "t_end") & ~daemon_rows(trace)).tolist():
        origin = origins_of(trace).of(row)
        if origin is not None and (node_of[row] in nodes or is_pending[row]):
            name = trace.pods["name"][row].as_py() or f"pod-{row}"
            metadata = ObjectMeta(name=name, namespace=origin.namespace, uid=f"pod/{row}", labels=origin.labels)
            spec = shapes.spec(shapes.code.item(row)).replaced(node_name=node_of[row])
            yield row, as_running(default(Pod(metadata=metadata, spec=spec)))
    for daemon, _, pod in daemon_pods(last_daemons(trace), list(nodes.values())):
        if pod is not None:
            yield daemon.row, as_running(with_uid(default(pod)))


def _patched_workload(template: Template, sizes: Sizes, pods: list[Pod], number: int) -> PatchedWorkload:
    service = template.owner.identity
    spec = _new_spec(template, pods[-1])
    patched = PodTemplateSpec(metadata=ObjectMeta(labels=_shared_labels(pods)), spec=with_requests(spec, sizes))
    fields: dict[str, Any] = {}
    if service.kind != DaemonSet.KIND:
        fields["replicas"] = len(pods)
    if service.kind == StatefulSet.KIND:
        fields["ordinals"] = None

    kind = ROLLING_KINDS[service.kind]
    recorded = template.workload or kind.model_validate({"spec": template.owner.deployment_spec or {}})
    name = f"{service.name}-{number}" if service.kind == DaemonSet.KIND else service.name
    metadata = ObjectMeta(name=name, namespace=service.namespace or DEFAULT_NAMESPACE)
    controller = rebuilt_controller(kind(metadata=metadata, spec=recorded.spec), number, patched, **fields)
    controllers = [controller]
    outdated = {TEMPLATE_HASH_LABEL if service.kind == Deployment.KIND else REVISION_LABEL: _OUTDATED}
    if service.kind == Deployment.KIND:
        earlier = with_labels(controller.spec.template, outdated).replaced(spec=spec)
        controllers.insert(0, default(replica_set_of(controller, f"{name}-{_OUTDATED}", earlier, len(pods))))

    owned = []
    pods = _with_readiness(template, sorted(pods, key=lambda pod: (len(pod.name), pod.name)))
    for position, pod in enumerate(pods):
        # A quota may select it by the name of its priority class.
        pod = pod.replaced(spec=pod.spec.replaced(priority_class_name=spec.priority_class_name))
        if service.kind == StatefulSet.KIND:
            pod = pod.replaced(metadata=pod.metadata.replaced(name=f"{name}-{position}"))
        owned.append(member_of(controllers[0], with_labels(pod, outdated)))
    unavailable = rollout_strategy(template.owner, controller, len(pods)).unavailable
    return PatchedWorkload(service, controllers, owned, unavailable)


def _new_spec(template: Template, example: Pod) -> PodSpec:
    """Return the spec of a new pod before the patch."""
    spec = template.spec
    if template.owner.kind == DaemonSet.KIND:  # the example shows which nodes its variant selects
        spec = spec.replaced(affinity=example.spec.affinity, node_selector=example.spec.node_selector)
    elif template.written is not None:  # the api-server has merged the present revision into a pod's selectors
        rules = {name: getattr(template.written, name) for name in ("affinity", "topology_spread_constraints")}
        spec = spec.replaced(**rules)
        if node := template.written.node_name:  # the scheduler stands for the admission by that node's kubelet
            pin = {"key": "metadata.name", "operator": "In", "values": [node]}
            spec = PodSpec.model_validate(only_on(spec.to_dict(), pin, "matchFields"))
    return spec.replaced(restart_policy="Always")


def _shared_labels(pods: Sequence[Pod]) -> dict[str, str]:
    """Return the labels that a template gives its pods, without those that name a revision."""
    shared = set.intersection(*(set(pod.metadata.labels.items()) for pod in pods))
    return {key: value for key, value in sorted(shared) if key not in (TEMPLATE_HASH_LABEL, REVISION_LABEL)}


def _with_readiness(template: Template, pods: list[Pod]) -> list[Pod]:
    """Mark the pods that were not ready. If the snapshot gives only their number, they are the first."""
    if template.workload is None:
        return pods
    names = unready_pods(template.workload)
    if names:
        is_unready = [pod.name in names or pod.spec.node_name in names for pod in pods]
    else:
        status = template.workload.status
        count = (getattr(status, "replicas", None) or 0) - (getattr(status, "ready_replicas", None) or 0)
        running = [pod.name for pod in pods if pod.spec.node_name]
        count -= len(pods) - len(running)  # the status counts pending pods too
        is_unready = [pod.name in running[: max(count, 0)] for pod in pods]
    unready = Pod().status.replaced(phase=RUNNING)
    return [pod.replaced(status=unready) if marked else pod for pod, marked in zip(pods, is_unready, strict=True)]
