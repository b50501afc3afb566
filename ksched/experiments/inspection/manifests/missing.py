"""Find objects that are absent from the manifests and may affect the answer."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ksched.cluster.apiserver.beginnings import SYSTEM_NAMESPACES
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.experiments.inspection.manifests.target import WORKLOADS
from ksched.framework.decisions import Decision
from ksched.framework.explain.explanation import Missing
from ksched.objects import KubeObject, Namespace, ObjectMeta, Pod
from ksched.objects.apis.apps import ReplicaSet, ReplicationController, StatefulSet
from ksched.objects.apis.devices import ResourceClaim
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.objects.apis.scheduling import PriorityClass, priority_class
from ksched.objects.core.label_keys import affinity_terms
from ksched.objects.core.limits import RuntimeClass
from ksched.objects.core.storage import CSINode, PersistentVolume, PersistentVolumeClaim, StorageClass
from ksched.objects.core.volume_claims import NO_PROVISIONER, class_of
from ksched.tables import PodView
from ksched.tables.volumes import claim_name

_REJECTED = "the api-server rejects the pod if the cluster lacks it too"
_SPREADING = {"ReplicaSet": ReplicaSet, "StatefulSet": StatefulSet, "ReplicationController": ReplicationController}


def command(missing: Iterable[Missing]) -> str:
    """Return the kubectl command that exports the missing objects."""
    resources = dict.fromkeys(name for one in missing for name in one.resources.split(","))
    return f"kubectl get {','.join(resources)} --all-namespaces -o json > more.json"


def find_missing(
    given: Manifests, pod: PodView, decision: Decision, workload: StatefulSet | None = None
) -> Iterator[Missing]:
    """Yield the missing objects for this pod, most relevant first."""
    spec = pod.pod.spec
    yield from _volumes(given, pod, placed=decision.node is not None)
    if workload is not None and workload.spec.volume_claim_templates and not given.every(StorageClass):
        why = f"they determine where volumes for the claims of StatefulSet {workload.name} can be provisioned"
        yield Missing("StorageClasses", why, "storageclasses,csidrivers,csistoragecapacities")
    if spec.resource_claims and not given.every(ResourceClaim):
        why = f"the pod uses {', '.join(claim.name or '' for claim in spec.resource_claims)}"
        yield Missing("ResourceClaims", why, "resourceclaims,resourceclaimtemplates,resourceslices,deviceclasses")
    yield from _namespaces(given, pod)
    yield from _others(given)
    named = spec.priority_class_name
    is_new = not pod.pod.metadata.uid
    if named and (is_new or spec.priority is None) and not given.every(PriorityClass) and not priority_class(named, ()):
        why = f"the pod's priority is that of {named}; it counts as {spec.priority or 0} here"
        why += f", and {_REJECTED}" if is_new else ""
        yield Missing(f"PriorityClass {spec.priority_class_name}", why, "priorityclasses")
    if spec.runtime_class_name and not spec.overhead and is_new and not given.every(RuntimeClass):
        why = f"{spec.runtime_class_name} may add an overhead to what the pod requests, and choose its nodes"
        yield Missing("RuntimeClasses", why, "runtimeclasses")
    if decision.victims and not given.every(PodDisruptionBudget):
        why = "they determine which pods preemption avoids"
        yield Missing("PodDisruptionBudgets", why, "poddisruptionbudgets")
    owner = pod.pod.metadata.controller
    kind = _SPREADING.get(owner.kind or "") if owner else None
    if kind is None or owner is None or decision.feasible < 2 or spec.topology_spread_constraints:
        return
    if given.get(kind, f"{pod.namespace}/{owner.name}") is None:
        why = f"by default the scheduler spreads the pods of {owner.kind} {owner.name} over nodes and zones"
        yield Missing(f"{owner.kind} {owner.name}", why, "replicasets,statefulsets,replicationcontrollers,services")


def _volumes(given: Manifests, pod: PodView, *, placed: bool) -> Iterator[Missing]:
    names = [name for volume in pod.info.volumes if (name := claim_name(volume, pod.name))]
    if names and not given.every(PersistentVolumeClaim):
        why = f"the pod uses {', '.join(names)}"
        everything = "persistentvolumeclaims,persistentvolumes,storageclasses,csinodes,csidrivers,csistoragecapacities"
        yield Missing("PersistentVolumeClaims", why, everything, decisive=True)
        return
    claims = [claim for name in names if (claim := given.get(PersistentVolumeClaim, f"{pod.namespace}/{name}"))]
    drivers = set()
    for claim in claims:
        bound, named = claim.spec.volume_name, class_of(claim)
        volume = given.get(PersistentVolume, bound) if bound else None
        storage_class = given.get(StorageClass, named) if named else None
        if bound and volume is None and not given.every(PersistentVolume):
            why = f"claim {claim.name} is bound to {bound}, which may be reachable from some nodes only"
            yield Missing("PersistentVolumes", why, "persistentvolumes")
        if not bound and named and storage_class is None and not given.every(StorageClass):
            why = f"claim {claim.name} waits for a volume of class {named}"
            yield Missing("StorageClasses", why, "storageclasses,csidrivers,csistoragecapacities")
        if volume is not None and volume.spec.csi is not None:
            drivers.add(volume.spec.csi.driver)
        elif storage_class is not None and storage_class.provisioner != NO_PROVISIONER:
            drivers.add(storage_class.provisioner)
    if drivers and placed and not given.every(CSINode):
        why = f"they limit how many volumes of {', '.join(sorted(map(str, drivers)))} a node can attach"
        yield Missing("CSINodes", why, "csinodes")


def _namespaces(given: Manifests, pod: PodView) -> Iterator[Missing]:
    if given.every(Namespace):
        return
    own = any(term.namespace_selector for term in affinity_terms(pod.spec))
    if own or any(term.namespace_selector for other in given.every(Pod) for term in affinity_terms(other.spec)):
        why = f"a namespaceSelector of {'the pod' if own else 'other pods'} chooses them by their labels"
        yield Missing("Namespaces", why, "namespaces")
    elif find_namespace(given, pod.namespace) is None:
        yield Missing(f"Namespace {pod.namespace}", _REJECTED, "namespaces")


def find_namespace(given: Manifests, name: str) -> Namespace | None:
    """Return a namespace that is listed, built in, or implied by a bound pod or an exported workload in it."""
    if (listed := given.get(Namespace, name)) is not None:
        return listed
    kinds: tuple[type[KubeObject], ...] = (Pod, *WORKLOADS)
    members = (obj for kind in kinds for obj in given.every(kind) if obj.namespace == name)
    is_implied = any(obj.metadata.is_exported or (isinstance(obj, Pod) and obj.spec.node_name) for obj in members)
    return Namespace(metadata=ObjectMeta(name=name)) if is_implied or name in SYSTEM_NAMESPACES else None


def _others(given: Manifests) -> Iterator[Missing]:
    """Detect a partial export: a real cluster has pods in several namespaces, including kube-system."""
    spaces = {other.namespace for other in given.every(Pod) if other.metadata.is_exported}
    if len(spaces) == 1:
        why = f"only namespace {spaces.pop()} is included, but other pods also use node capacity"
        yield Missing("pods of other namespaces", why, "pods")
