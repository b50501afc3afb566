"""Collect the objects that the scheduler reads beside nodes and pods, and choose those that a trace needs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce
from typing import Any

from ksched.errors import InputError
from ksched.objects import PriorityClass
from ksched.objects.kueue_labels import QUEUE_NAME
from ksched.objects.wellknown import RECORDED, STATEFUL_POD_NAME_LABEL, TEMPLATE_HASH_LABEL
from ksched.traces.kubernetes.queue_configuration import QueueConfiguration
from ksched.traces.kubernetes.queue_structure import check_structure
from ksched.traces.kubernetes.queueing_kinds import KUEUE_CONFIGURATION, NODE_POOL, GroupKind
from ksched.traces.kubernetes.reduction import KINDS, Json, at, controller_of, namespace_of, picked, reduced_object

SERVICE_OWNERS = {"ReplicaSet": "apps/v1", "StatefulSet": "apps/v1", "ReplicationController": "v1"}
"""The controllers whose pods run until they are deleted and are spread by default, with their API versions."""
_CLUSTER_SCOPED = ("Namespace", "PriorityClass", "PersistentVolume", "StorageClass", "CSINode", "CSIDriver")
_PER_POD_LABELS = ("controller-revision-hash", STATEFUL_POD_NAME_LABEL, "apps.kubernetes.io/pod-index")
EXPORT = (
    "use `ksched snapshot`, or: kubectl get nodes,pods,namespaces,services,replicasets,statefulsets,daemonsets,"
    "poddisruptionbudgets,priorityclasses,persistentvolumeclaims,persistentvolumes,storageclasses,csinodes,"
    "horizontalpodautoscalers,deployments,cronjobs,jobs,limitranges,resourcequotas,runtimeclasses "
    "-A -o json > cluster.json"
)
"""How to get a whole dump. It names every kind, since the new file replaces the old one."""
_SPEC = {
    "limits": dict,
    "disruption": {"budgets": [dict]},
    "template": {
        "metadata": {"labels": dict},
        "spec": {"requirements": [{"key": str, "values": list}], "taints": [dict], "startupTaints": [dict]},
    },
}


def recorded_uid(kind: str, namespace: str, name: str) -> str:
    """Return the uid that an owner has in a replay."""
    return f"recorded/{kind}/{namespace}/{name}"


def recorded_owner(kind: str, namespace: str, name: str, selector: Json, labels: Mapping[str, str]) -> Json:
    """Build a workload that only gives its pods an owner: see :data:`ksched.objects.wellknown.RECORDED`."""
    meta = {"name": name, "namespace": namespace, "uid": recorded_uid(kind, namespace, name)}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "workload"}]}}
    return {
        "apiVersion": SERVICE_OWNERS.get(kind, "apps/v1"),
        "kind": kind,
        "metadata": {**meta, "annotations": {RECORDED: "true"}},
        "spec": {"selector": selector, "template": template},
    }


def _has_queue(manifest: Mapping[str, Any]) -> bool:
    return QUEUE_NAME in (at(manifest, "metadata.labels") or ())


def is_needed(manifest: Mapping[str, Any]) -> bool:
    """Return whether an import reads this object. Jobs and Deployments matter only to Kueue."""
    kind = manifest.get("kind")
    return kind in KINDS and (kind not in ("Job", "Deployment") or _has_queue(manifest))


def _key(manifest: Mapping[str, Any]) -> tuple[str, str]:
    namespace = "" if manifest["kind"] in _CLUSTER_SCOPED else namespace_of(manifest)
    return namespace, at(manifest, "metadata.name") or ""


class NodePoolHistory:
    """Collects the last state of each of Karpenter's NodePools, and which of them changed. Times are Unix seconds."""

    def __init__(self) -> None:
        self._pools: dict[str, Json] = {}
        self._created: dict[str, float] = {}
        self._changed: set[str] = set()

    def add(self, manifest: Mapping[str, Any]) -> None:
        """Add or replace a NodePool. Raise InputError if it is malformed."""
        name = at(manifest, "metadata.name")
        if not name or not isinstance(name, str):
            raise InputError("a NodePool has no metadata.name", hint="correct this object, or remove it from the input")
        check_structure(manifest, f"NodePool {name}", _SPEC)
        if at(manifest, "metadata.deletionTimestamp"):  # Karpenter launches no more nodes for it
            self.delete(manifest)
            return
        pool = picked(reduced_object(manifest), ("apiVersion", "kind", "spec")) | {"metadata": {"name": name}}
        if self._pools.get(name, pool).get("spec") != pool.get("spec"):
            self._changed.add(name)
        self._pools[name] = pool

    def create(self, time: float, manifest: Mapping[str, Any]) -> None:
        """Note when a NodePool that was added came to exist; NaN if that is unknown."""
        name = str(at(manifest, "metadata.name"))
        if name in self._pools:
            self._created.setdefault(name, time)

    def delete(self, manifest: Mapping[str, Any]) -> None:
        """Remove a NodePool. Only its name is read."""
        name = at(manifest, "metadata.name")
        if self._pools.pop(name, None):
            self._changed.add(name)
            self._created.pop(name, None)

    def changed_since(self, begin: float) -> set[str]:
        """Name the NodePools that got another spec, were deleted, or were created after ``begin``."""
        return self._changed | {name for name, time in self._created.items() if time > begin}

    def existing(self, end: float | None) -> list[Json]:
        """List the NodePools at the ``end`` of a history, whose snapshot may have newer ones. A dump has no end."""
        newer = {name for name, time in self._created.items() if end is not None and time > end}
        return [self._pools[name] for name in sorted(self._pools.keys() - newer)]

    def label_keys(self) -> Iterator[str]:
        """Yield the node labels that the NodePools set or require."""
        for pool in self._pools.values():
            yield from at(pool, "spec.template.metadata.labels") or ()
            for requirement in at(pool, "spec.template.spec.requirements") or ():
                if "key" in requirement:
                    yield requirement["key"]


class Inventory:
    """The latest state of each object, reduced."""

    def __init__(self) -> None:
        self._objects: defaultdict[str, dict[tuple[str, str], Json]] = defaultdict(dict)
        self.kueue = QueueConfiguration()
        self.node_pools = NodePoolHistory()
        self.has_queues = False
        """Whether a workload names a queue of Kueue."""

    def add(self, manifest: Mapping[str, Any]) -> None:
        """Add or replace an object. Kinds that no import reads are ignored."""
        if GroupKind.of(manifest) in KUEUE_CONFIGURATION:
            self.kueue.add(manifest)
            return
        if GroupKind.of(manifest) == NODE_POOL:
            self.node_pools.add(manifest)
            return
        if not is_needed(manifest) and manifest.get("kind") != "HorizontalPodAutoscaler":
            return
        kind = manifest["kind"]
        self.has_queues |= _has_queue(manifest)
        key = _key(manifest)
        if at(manifest, "status.phase") not in ("Released", "Lost") or key not in self._objects[kind]:
            self._objects[kind][key] = reduced_object(manifest)

    def get(self, kind: str, namespace: str, name: str) -> Json | None:
        """Return an object; ``namespace`` is "" for a cluster-scoped kind."""
        return self._objects[kind].get((namespace, name))

    def find(self, manifest: Mapping[str, Any]) -> Json | None:
        """Return the stored state of the object with this kind and name."""
        return self.get(manifest["kind"], *_key(manifest))

    def every(self, *kinds: str) -> list[Json]:
        """List the objects of these kinds."""
        return [obj for kind in kinds for obj in (*self._objects[kind].values(), *self.kueue.every(kind))]

    def priority_classes(self) -> list[PriorityClass]:
        """Parse the PriorityClasses."""
        return [PriorityClass.model_validate(obj) for obj in self.every("PriorityClass")]

    def workload_of(self, metadata: Mapping[str, Any], pod: str) -> tuple[str, str]:
        """Return the kind and name of what a user created to get this pod: a Deployment, not its ReplicaSet."""
        owner = metadata.get("owner")
        if owner is None:
            return "Pod", pod
        kind, name = owner.get("kind", ""), owner.get("name", "")
        if kind == "ReplicaSet":
            above = controller_of(self.get(kind, metadata["namespace"], name) or {})
            suffix = f"-{metadata.get('labels', {}).get(TEMPLATE_HASH_LABEL)}"
            if above is not None:
                return above["kind"], above["name"]
            if name.endswith(suffix):
                return "Deployment", name.removesuffix(suffix)
        return kind, name

    def owner(
        self, kind: str, namespace: str, name: str, labels: Sequence[Mapping[str, str]], size: int
    ) -> Json | None:
        """Build the owner of pods with these labels. If it is not known, it selects the labels that they share."""
        shared = dict(reduce(lambda left, more: left & more.items(), labels[1:], {*labels[0].items()}))
        shared = {key: shared[key] for key in sorted(shared) if key not in _PER_POD_LABELS}
        inferred = shared if kind == "ReplicationController" else {"matchLabels": shared}
        selector: Json | None = at(self.get(kind, namespace, name), "spec.selector") or (inferred if shared else None)
        if selector is None:
            return None
        required: Any = selector if kind == "ReplicationController" else selector.get("matchLabels") or {}
        owner = recorded_owner(kind, namespace, name, selector, {**labels[0], **required})
        owner["spec"]["replicas"] = size
        return owner

    def missing_storage(self, namespace: str, claim: str, *, is_pending: bool) -> str | None:
        """Name the kind that is absent and decides where a claim can be used, if there is one.

        The claim of a pod that ``is_pending`` may not exist in the cluster either.
        """
        found = self.get("PersistentVolumeClaim", namespace, claim)
        if found is None:
            return None if is_pending and self._objects["PersistentVolumeClaim"] else "PersistentVolumeClaims"
        if volume := at(found, "spec.volumeName"):
            return None if self.get("PersistentVolume", "", volume) else "PersistentVolumes"
        return None if self._objects["StorageClass"] else "StorageClasses"

    def needed(self, namespaces: Iterable[str], claims: Iterable[tuple[str, str]]) -> Iterator[Json]:
        """Yield the objects, other than owners, that affect the pods of these namespaces, which use these claims.

        A bound volume with node affinity counts even if no pod mounts it, since its data may be on a node.
        """
        located = {
            volume["metadata"]["name"]
            for volume in self.every("PersistentVolume")
            if at(volume, "spec.nodeAffinity") and _is_bound(volume)
        }
        holders = [
            key
            for key, claim in self._objects["PersistentVolumeClaim"].items()
            if at(claim, "spec.volumeName") in located
        ]
        claims = [*claims, *holders]
        used = dict.fromkeys([*namespaces, *(namespace for namespace, _ in holders)])
        for name in used:
            yield self.get("Namespace", "", name) or {
                "apiVersion": "v1",
                "kind": "Namespace",
                "metadata": {"name": name},
            }
        for service in self.every("Service"):
            if namespace_of(service) in used and at(service, "spec.selector"):
                yield {**_unowned(service), "spec": {**service["spec"], "clusterIP": "None"}}
        yield from (
            _unowned(obj)
            for obj in self.every("PodDisruptionBudget", "HorizontalPodAutoscaler")
            if namespace_of(obj) in used
        )
        found = [claim for key in dict.fromkeys(claims) if (claim := self.get("PersistentVolumeClaim", *key))]
        bound = located | {at(claim, "spec.volumeName") for claim in found}
        if found:
            yield from map(_unowned, self.every("StorageClass", "CSIDriver"))
        if None in bound:
            yield from ({**_unowned(one), "metadata": _in_default(one)} for one in self.every("CSIStorageCapacity"))
        for volume in self.every("PersistentVolume"):
            if volume["metadata"]["name"] in bound:
                yield _unowned(volume)
            elif None in bound and at(volume, "status.phase") in (None, "Pending", "Available"):
                yield {**_unowned(volume), "status": {"phase": "Available"}}
        yield from map(_unowned, found)


def _is_bound(volume: Json) -> bool:
    if phase := at(volume, "status.phase"):
        return bool(phase == "Bound")
    return bool(at(volume, "spec.claimRef"))


def _unowned(obj: Json) -> Json:
    """Drop the owner, which a replay lacks: the garbage collector would delete the object."""
    return {**obj, "metadata": {key: value for key, value in obj["metadata"].items() if key != "ownerReferences"}}


def _in_default(obj: Json) -> Json:
    """Return metadata that puts an object into the namespace default, as its own may have no pod."""
    return {"name": f"{namespace_of(obj)}.{obj['metadata']['name']}", "namespace": "default"}
