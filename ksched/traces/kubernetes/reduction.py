"""Reduce the manifests of Kubernetes objects to what a trace holds.

That is a part of what :mod:`ksched.traces.kubernetes.allowed_fields` lets through: a snapshot also serves ``explain``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ksched.objects.core.volume_claims import BIND_COMPLETED
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.kueue_labels import POD_GROUP_NAME
from ksched.objects.wellknown import (
    DEFAULT_NAMESPACE,
    DEFAULT_SCHEDULER,
    MIRROR_POD,
    ROUTING_FIELDS,
    TOPOLOGY_ANNOTATIONS,
)
from ksched.traces.kubernetes.allowed_fields import DISRUPTION_ANNOTATIONS, allowed
from ksched.traces.kubernetes.chosen_annotations import chosen_annotations
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION

Json = dict[str, Any]
CLAIM = "persistentVolumeClaim"
SCHEDULER = "scheduler"
"""The key in the column ``metadata`` of a schedulerName other than the default."""
CONTAINER_FIELDS = ("containers", "initContainers", "overhead", "resources")
"""The fields of a spec that go into the column ``containers``. The others go into a template."""
_SPEC_FIELDS = (
    *("nodeSelector", "tolerations", "affinity", "topologySpreadConstraints", "overhead", "resources"),
    *("priority", "priorityClassName", "preemptionPolicy", "hostNetwork"),
)
_VOLUME_SOURCES = (
    *(CLAIM, "awsElasticBlockStore", "azureDisk", "cinder", "gcePersistentDisk", "image", "iscsi"),
    *("portworxVolume", "rbd", "vsphereVolume"),
)
_OBJECT_FIELDS: dict[str, tuple[str, ...]] = {
    "Namespace": (),
    "PriorityClass": ("value", "globalDefault", "preemptionPolicy"),
    "Service": ("spec.selector", *(f"spec.{name}" for name in ROUTING_FIELDS)),
    "ReplicaSet": ("spec.selector",),
    "StatefulSet": ("spec.selector",),
    "ReplicationController": ("spec.selector",),
    "DaemonSet": ("spec.selector", "spec.template.spec.affinity"),
    "Deployment": (),
    "Job": (),
    "PodDisruptionBudget": (
        "spec",
        "status.disruptionsAllowed",
        "status.currentHealthy",
        "status.desiredHealthy",
        "status.expectedPods",
    ),
    "PersistentVolumeClaim": (
        *("spec.accessModes", "spec.resources", "spec.selector", "spec.storageClassName", "spec.volumeMode"),
        "spec.volumeName",
    ),
    "PersistentVolume": ("spec", "status.phase"),
    "StorageClass": ("provisioner", "volumeBindingMode", "allowedTopologies"),
    "CSINode": ("spec.drivers",),
    "CSIDriver": ("spec.attachRequired", "spec.storageCapacity", "spec.preventPodSchedulingIfMissing"),
    "CSIStorageCapacity": ("storageClassName", "nodeTopology", "capacity", "maximumVolumeSize"),
}
KINDS = frozenset(_OBJECT_FIELDS)
"""The kinds beside nodes and pods that every import reads."""
_OBJECT_FIELDS["HorizontalPodAutoscaler"] = ("spec",)  # only of a dump: a history has the pods that it added
_OBJECT_FIELDS |= {kind: ("spec", "value", "status.fairSharing") for _, kind in CONFIGURATION}
_OBJECT_ANNOTATIONS = (
    "storageclass.kubernetes.io/is-default-class",
    "volume.beta.kubernetes.io/storage-class",
    *TOPOLOGY_ANNOTATIONS,
)


def canonical(value: Any) -> str:
    """Serialize to JSON that is equal for equal values."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"))


def picked(source: Mapping[str, Any] | None, names: Iterable[str]) -> Json:
    """Return the fields with these names that are set and not empty."""
    return {name: source[name] for name in names if source and source.get(name) not in (None, "", [], (), {})}


def at(source: Any, path: str) -> Any:
    """Look up a dotted path; return None if a step is missing."""
    for step in path.split("."):
        source = source.get(step) if isinstance(source, Mapping) else None
    return source


def namespace_of(manifest: Mapping[str, Any]) -> str:
    """Return the namespace of an object of a namespaced kind."""
    return str(at(manifest, "metadata.namespace") or DEFAULT_NAMESPACE)


def controller_of(manifest: Mapping[str, Any]) -> Json | None:
    """Return the apiVersion, kind and name of an object's controller. That of a static pod is its node."""
    for reference in at(manifest, "metadata.ownerReferences") or ():
        if reference.get("controller"):
            return picked(reference, ("apiVersion", "kind", "name"))
    if MIRROR_POD in (at(manifest, "metadata.annotations") or ()):
        return {"apiVersion": "v1", "kind": "Node", "name": at(manifest, "spec.nodeName") or ""}
    return None


def reduced_annotations(annotations: Mapping[str, Any] | None) -> Json:
    """Return the annotations of a pod or node that a trace keeps."""
    return picked(annotations, (*DISRUPTION_ANNOTATIONS, POD_GROUP_NAME)) | chosen_annotations(annotations)


def reduced_metadata(pod: Mapping[str, Any]) -> Json:
    """Return the value of the column ``metadata`` for a pod."""
    meta = pod.get("metadata") or {}
    labels = {key: value for key, value in (meta.get("labels") or {}).items() if key != POD_GROUP_LABEL}
    annotations = reduced_annotations(meta.get("annotations"))
    found = {"namespace": namespace_of(pod), "labels": labels, "annotations": annotations, "owner": controller_of(pod)}
    return picked(found, found)


def reduced_spec(spec: Mapping[str, Any]) -> Json:
    """Keep a pod's placement constraints, its requests, and the volumes that restrict it or hold local data."""
    kept = picked(spec, _SPEC_FIELDS)
    for field in ("containers", "initContainers"):
        kept[field] = [_container(one, spec, f"{field[0]}{i}") for i, one in enumerate(spec.get(field) or ())]
    kept["volumes"] = [
        {"name": volume.get("name") or f"v{number}", **source}
        for number, volume in enumerate(spec.get("volumes") or ())
        if (source := _volume_source(volume))
    ]
    return picked(kept, kept)


def _container(container: Mapping[str, Any], spec: Mapping[str, Any], name: str) -> Json:
    ports = [port for port in container.get("ports") or () if port.get("hostPort") or spec.get("hostNetwork")]
    more = {
        "resources": picked(container.get("resources"), ("requests", "limits")),
        "ports": [picked(port, ("containerPort", "hostIP", "hostPort", "protocol")) for port in ports],
    }
    own = picked(container, ("name", "image", "restartPolicy", "restartPolicyRules"))
    return {"name": name, "image": "unknown", **own, **picked(more, more)}


def _volume_source(volume: Mapping[str, Any]) -> Json:
    if volume.get("emptyDir") is not None:
        return {"emptyDir": picked(volume["emptyDir"], ["medium"])}
    return picked(volume, (*_VOLUME_SOURCES, "hostPath"))


def has_restricting_volumes(spec: Mapping[str, Any]) -> bool:
    """Return whether a pod has a volume that some nodes may be unable to provide."""
    return any(picked(volume, _VOLUME_SOURCES) for volume in spec.get("volumes", ()))


def dropped_fields(pod: Mapping[str, Any]) -> Iterator[tuple[str, str | None]]:
    """Yield a warning for each field of a pod that kube-scheduler acts on and a replay may not.

    It comes with a name for the field if that may restrict the pod's nodes, and not only the time of its start.
    """
    spec = pod.get("spec") or {}
    if spec.get("resourceClaims"):
        yield "resource claims are left out: pods are placed without their devices", "the device claims"
    if any(volume.get("ephemeral") is not None for volume in spec.get("volumes") or ()):
        yield "ephemeral volumes are left out: they count against no limit of a node", "the ephemeral volumes"
    if spec.get("schedulingGates"):
        yield "scheduling gates are left out: gated pods ask for a node at once", None
    if (name := spec.get("schedulerName") or DEFAULT_SCHEDULER) != DEFAULT_SCHEDULER:
        effect = "it places these pods like any other"
        yield f"schedulerName {name} is left out under a policy that has no profile of that name: {effect}", None
    if in_pod_group(pod):
        yield "pod groups are left out: their members are scheduled one by one", None


def in_pod_group(pod: Mapping[str, Any]) -> bool:
    """Return whether a pod is scheduled together with others."""
    spec = pod.get("spec") or {}
    labels = at(pod, "metadata.labels") or ()
    return bool(spec.get("schedulingGroup") or spec.get("workloadRef") or POD_GROUP_LABEL in labels)


def reduced_object(manifest: Mapping[str, Any]) -> Json:
    """Reduce an object of one of :data:`KINDS` or ``CONFIGURATION``, or a HorizontalPodAutoscaler."""
    is_headless = at(manifest, "spec.clusterIP") == "None"  # then kube-proxy reads no hints
    manifest = allowed(manifest)
    meta, kind = manifest.get("metadata") or {}, manifest["kind"]
    more = {"annotations": picked(meta.get("annotations"), () if is_headless else _OBJECT_ANNOTATIONS)}
    kept = {**picked(manifest, ("apiVersion", "kind")), "metadata": picked(meta, ("name", "namespace", "labels"))}
    if owner := controller_of(manifest):
        kept["metadata"]["ownerReferences"] = [{**owner, "controller": True}]
    for path in _OBJECT_FIELDS[kind]:
        if (value := at(manifest, path)) is not None:
            *parents, last = path.split(".")
            target = kept
            for parent in parents:
                target = target.setdefault(parent, {})
            target[last] = value
    if kind == "PersistentVolumeClaim" and at(kept, "spec.volumeName"):
        more["annotations"][BIND_COMPLETED] = "yes"
        kept["status"] = {"phase": "Bound"}
    if claim := at(kept, "spec.claimRef"):  # a replay gives the claim another uid
        kept["spec"]["claimRef"] = picked(claim, ("kind", "namespace", "name"))
    kept["metadata"] |= picked(more, more)
    return kept


def selected_labels(value: Any) -> Iterator[tuple[str, str | None]]:
    """Yield the node labels that a spec or a volume selects or avoids, as key and value; None stands for any value."""
    if isinstance(value, list):
        for item in value:
            yield from selected_labels(item)
    elif isinstance(value, Mapping):
        yield from (value.get("nodeSelector") or {}).items()
        for need in (*value.get("matchExpressions", ()), *value.get("matchFields", ())):
            yield from ((need["key"], one) for one in need.get("values") or [None])
        for key in ("spec", "affinity", "nodeAffinity", "required", "nodeSelectorTerms"):
            yield from selected_labels(value.get(key))
        yield from selected_labels(value.get("requiredDuringSchedulingIgnoredDuringExecution"))
