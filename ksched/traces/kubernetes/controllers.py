"""The table ``controllers`` of a dump or a history's snapshot: the objects that decide what a new pod is like."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence

from ksched.errors import InputError
from ksched.objects import Deployment, KubeObject, Pod, PodSpec, ReplicaSet
from ksched.objects.core.limits import LIMIT_RANGE, RESOURCE_QUOTA, RUNTIME_CLASS
from ksched.objects.kinds import DECLARED, KINDS, default_as
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import DEFAULT_NAMESPACE, FINISHED, TEMPLATE_HASH_LABEL
from ksched.traces.kubernetes.allowed_fields import REQUEST_USES, allowed
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.kubernetes.reduction import Json, at, namespace_of, picked
from ksched.traces.trace import Trace, per_trace

CONTROLLERS_VERSION = "2"
"""The ``importer_version`` from which the trace of a dump has this table."""
TEMPLATES_VERSION = "3"
"""The one from which it has all Deployments and CronJobs, and the nodes have their UIDs."""
_POD_OWNERS = (*SERVICE_OWNERS, "Job")
_ONLY_OF_HISTORIES = ("DaemonSet", "PersistentVolumeClaim")
_ALWAYS = ("Deployment", "CronJob", "PriorityClass")
_KINDS = {name: DECLARED[KINDS[name]] for name in (*_POD_OWNERS, *_ONLY_OF_HISTORIES, *_ALWAYS)}
_KINDS |= {"LimitRange": LIMIT_RANGE, "ResourceQuota": RESOURCE_QUOTA, "RuntimeClass": RUNTIME_CLASS}
_UNREADY_PODS = "ksched.dev/unready-pods"
_METADATA = ("name", "namespace", "uid", "labels", "annotations", "ownerReferences", "deletionTimestamp")


def deployment_name(pod: Pod) -> str | None:
    """Derive the name of a pod's Deployment from that of its ReplicaSet, which a dump may lack."""
    owner = pod.metadata.controller
    suffix = f"-{pod.metadata.labels.get(TEMPLATE_HASH_LABEL)}"
    if owner is None or owner.kind != "ReplicaSet" or not str(owner.name).endswith(suffix):
        return None
    return str(owner.name).removesuffix(suffix)


def controller_manifests(objects: Sequence[KubeObject], pods: Sequence[Pod]) -> Iterator[Json]:
    """Yield the allowed fields of these pods' controllers, all Deployments and CronJobs, and what admission reads."""
    owners = set()
    for pod in pods:
        if owner := pod.metadata.controller:
            namespace = pod.namespace or DEFAULT_NAMESPACE
            owners.add((owner.kind, namespace, owner.name))
    for obj in _sorted(objects):
        if obj.KIND in _ONLY_OF_HISTORIES:
            continue
        if obj.KIND not in _POD_OWNERS or (obj.KIND, obj.namespace or DEFAULT_NAMESPACE, obj.name) in owners:
            # A dump is read without environments, and must give the same trace as its snapshot.
            annotations = {key: value for key, value in obj.metadata.annotations.items() if key != REQUEST_USES}
            yield _manifest(obj.replaced(metadata=obj.metadata.replaced(annotations=annotations)))


def template_manifests(objects: Sequence[KubeObject]) -> Iterator[Json]:
    """Yield the current templates of services and CronJobs, and the objects that bound their requests or rollouts."""
    claims: set[tuple[str | None, str]] = set()
    for obj in objects:
        if isinstance(obj, Deployment):
            claims |= {(obj.namespace, name) for name in claim_names(obj.spec.template.spec)}
    unready = _unready_by_workload(objects)
    for obj in _sorted(objects):
        if obj.KIND == "PersistentVolumeClaim" and (obj.namespace, obj.name) not in claims:
            continue
        is_former_release = isinstance(obj, ReplicaSet) and obj.spec.replicas == 0
        if not is_former_release and obj.KIND not in ("Job", "PriorityClass", "RuntimeClass"):
            manifest = _manifest(obj)
            if names := unready.get((obj.KIND, obj.namespace, obj.name)):
                manifest["metadata"].setdefault("annotations", {})[_UNREADY_PODS] = ",".join(sorted(names))
            yield manifest


def _unready_by_workload(objects: Sequence[KubeObject]) -> dict[tuple[str | None, ...], list[str]]:
    """Name each workload's running pods that are not ready. That of a DaemonSet goes by the name of its node."""
    unready: defaultdict[tuple[str | None, ...], list[str]] = defaultdict(list)
    for pod in objects:
        if not isinstance(pod, Pod) or not pod.spec.node_name or (owner := pod.metadata.controller) is None:
            continue
        condition = condition_of(pod.status.conditions, "Ready")
        if condition is None or condition.status == "True" or pod.status.phase in FINISHED:
            continue
        name = pod.spec.node_name if owner.kind == "DaemonSet" else pod.name
        deployment = deployment_name(pod)
        kind = owner.kind if deployment is None else Deployment.KIND
        unready[kind, pod.namespace, deployment or owner.name].append(name)
    return dict(unready)


def unready_pods(workload: KubeObject) -> list[str]:
    """Return the pods that were not ready in the snapshot of a history, as :func:`template_manifests` names them."""
    text = workload.metadata.annotations.get(_UNREADY_PODS)
    return text.split(",") if text else []


def claim_names(spec: PodSpec) -> Iterator[str]:
    """Yield the PersistentVolumeClaims that all pods of a template share."""
    for volume in spec.volumes:
        if volume.persistent_volume_claim is not None:
            yield volume.persistent_volume_claim.claim_name or ""


def _sorted(objects: Sequence[KubeObject]) -> list[KubeObject]:
    return sorted((obj for obj in objects if obj.KIND in _KINDS), key=lambda obj: (obj.KIND, obj.key))


def _manifest(obj: KubeObject) -> Json:
    manifest = allowed({**obj.to_dict(), "apiVersion": obj.API_VERSION, "kind": obj.KIND})
    return {**manifest, "metadata": picked(manifest.get("metadata"), _METADATA)}


@per_trace
def recorded_controllers(trace: Trace) -> tuple[KubeObject, ...]:
    """Parse the table, and apply the api-server's defaults."""
    table = trace.table("controllers")
    if table is None:
        return ()
    objects = []
    for number, row in enumerate(table.to_pylist(), 1):
        try:
            kind = _KINDS[row["kind"]]
            parsed = kind.model.model_validate(json.loads(row["manifest"]))
        except (KeyError, ValueError):
            where = f"{trace.where}: controllers, row {number}"
            message = f"expected the JSON of one of: {', '.join(_KINDS)}"
            raise InputError(message, where=where, hint="import the dump again") from None
        objects.append(default_as(kind, parsed))
    return tuple(objects)


def jobs_without_failure_policies(trace: Trace) -> list[str]:
    """Name the Jobs whose failure policies may have been removed, as snapshots of ksched 0.6.0 did."""
    table = trace.table("controllers")
    if table is None:
        return []
    jobs = (json.loads(row["manifest"]) for row in table.to_pylist() if row["kind"] == "Job")
    # The api-server always sets completionMode and podReplacementPolicy, and those snapshots kept only the first.
    removed = ("podReplacementPolicy", "podFailurePolicy", "backoffLimitPerIndex")
    reduced = (job for job in jobs if at(job, "spec.completionMode") and job["spec"].keys().isdisjoint(removed))
    return [f"{namespace_of(job)}/{at(job, 'metadata.name')}" for job in reduced]
