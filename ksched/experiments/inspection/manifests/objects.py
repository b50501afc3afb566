"""Index manifests and build their node table. Exported objects and bound pods are not validated."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, TypeVar, cast

from ksched.cluster.apiserver.registry import resource_name
from ksched.common.nouns import count
from ksched.errors import InputError
from ksched.framework.cache import node_table
from ksched.framework.configure.profile import Profile
from ksched.framework.explain.obstacles import first
from ksched.framework.framework import Framework
from ksched.framework.kubernetes.version import Features
from ksched.framework.listers import Listers
from ksched.objects import Deployment, KubeObject, Namespace, Node, Pod, PriorityClass, StatefulSet, default, validate
from ksched.objects import unsimulated as unsimulated  # declares the kinds that admission reads
from ksched.objects.apis.scheduling import with_priority
from ksched.objects.core.label_keys import merge_label_keys
from ksched.objects.core.limits import OF_ADMISSION
from ksched.objects.core.storage import PersistentVolumeClaim
from ksched.objects.kinds import violations
from ksched.objects.validation.quantities import LIMIT_WANTED, MAX_AMOUNT
from ksched.objects.wellknown import FINISHED
from ksched.tables import NodeTable, PodView

K = TypeVar("K", bound=KubeObject)

_PENDING, _NO_NODE, _OUT_OF_RANGE = "pending", "the node is not in the manifests", "their requests are out of range"


class Manifests:
    """Manifest objects by kind and key. ``notes`` lists overridden and omitted objects."""

    def __init__(self, objects: Iterable[KubeObject]) -> None:
        self._objects: dict[type[KubeObject], dict[str, KubeObject]] = {}
        self.notes: list[str] = []
        self.without_phase: set[str] = set()
        """Keys of the claims without a stated phase."""
        self.out_of_range: set[str] = set()
        """Keys of the pods that the node table omits because of their requests."""
        self._overridden: dict[tuple[str, str], KubeObject] = {}
        self._without_replicas: set[tuple[str, str]] = set()
        for obj in objects:
            self._add(obj)

    def _add(self, obj: KubeObject) -> None:
        if isinstance(obj, OF_ADMISSION):
            obj = default(obj)
        elif not obj.metadata.uid:
            phase = obj.status.phase if isinstance(obj, PersistentVolumeClaim) else ""
            if isinstance(obj, Deployment | StatefulSet) and obj.spec.replicas is None:
                self._without_replicas.add((obj.KIND, obj.key))
            obj = default(obj)
            if phase is None:
                self.without_phase.add(obj.key)
            if not (isinstance(obj, Pod) and obj.spec.node_name):
                _check(obj)
        others = self._objects.setdefault(type(obj), {})
        other = others.get(obj.key)
        if other is not None and other.metadata.uid != obj.metadata.uid:
            # A manifest overrides the exported object of the same name, as if it were applied.
            self.notes.append(f"{obj.KIND} {obj.key} is taken from the manifest, not from the cluster")
            obj = self._applied(obj, other) if other.metadata.uid else self._applied(other, obj)
        elif other is not None and not obj.metadata.uid:
            raise InputError(f"{obj.KIND} {obj.key} is given twice", hint="define each object only once")
        others[obj.key] = obj

    def _applied(self, manifest: Any, exported: Any) -> Any:
        """Override an exported object. As in ``kubectl apply``, its replicas stay if the manifest omits them."""
        self._overridden[manifest.KIND, manifest.key] = exported
        if (manifest.KIND, manifest.key) in self._without_replicas:
            return manifest.replaced(spec=manifest.spec.replaced(replicas=exported.spec.replicas))
        return manifest

    def __iter__(self) -> Iterator[KubeObject]:
        return (obj for objects in self._objects.values() for obj in objects.values())

    def previous(self, obj: K) -> K:
        """Return the exported object that a manifest overrides, or else the object itself."""
        return cast(K, self._overridden.get((obj.KIND, obj.key), obj))

    def every(self, kind: type[K]) -> list[K]:
        """Return the objects of a kind, in input order."""
        return [obj for obj in self._objects.get(kind, {}).values() if isinstance(obj, kind)]

    def get(self, kind: type[K], key: str) -> K | None:
        """Return the object of this kind and key ("namespace/name", or the name of a cluster-scoped one)."""
        found = self._objects.get(kind, {}).get(key)
        return found if isinstance(found, kind) else None

    def of_resource(self, resource: str) -> list[KubeObject]:
        """Return the objects of an API resource, such as ``pods``."""
        return [obj for kind in self._objects if resource_name(kind) == resource for obj in self.every(kind)]

    def put(self, created: Iterable[KubeObject]) -> None:
        """Add or replace objects on behalf of controllers."""
        for obj in created:
            self._objects.setdefault(type(obj), {})[obj.key] = obj

    def remove(self, obj: KubeObject) -> None:
        """Remove an object that the api-server would refuse."""
        del self._objects[type(obj)][obj.key]

    def listers(self) -> Listers:
        """Return plugin listers for everything except nodes, pods and namespaces."""
        kinds = self._objects.keys() - {Node, Pod, Namespace, *OF_ADMISSION}
        return Listers(obj for kind, objects in self._objects.items() if kind in kinds for obj in objects.values())

    def admitted(self, pod: Pod, features: Features) -> Pod:
        """Resolve the pod's priority and merge its label keys, as this API server version would."""
        pod = with_priority(pod, self.every(PriorityClass))
        return merge_label_keys(pod, **features.merged_label_keys)

    def framework(self, profile: Profile, without: frozenset[str], seed: int = 0) -> Framework:
        """Build a framework, with nominations, that excludes the pod keys in ``without``."""
        framework = Framework(profile, self.table(profile.features, without), seed=seed, objects=self.listers())
        groups = framework.objects.pod_groups
        if groups is not None:
            for pod in self.every(Pod):
                groups.put(pod)
        for pod in self.every(Pod):
            if pod.status.nominated_node_name and not pod.spec.node_name and pod.key not in without:
                framework.nominator.add(PodView(self.admitted(pod, profile.features)))
        return framework

    def table(self, features: Features, without: frozenset[str]) -> NodeTable:
        """Build the node table, excluding the pod keys in ``without``."""
        table = node_table(features)
        for node in self.every(Node):
            table.add_node(node)
        for namespace in self.every(Namespace):
            table.namespaces.put(namespace.name, namespace.metadata.labels)
        if not table.n:
            raise InputError("there is no Node in the manifests", hint="add them: kubectl get nodes -o yaml")
        self._fill(table, features, without)
        return table

    def _fill(self, table: NodeTable, features: Features, without: frozenset[str]) -> None:
        left_out: dict[str, list[str]] = {_PENDING: [], _NO_NODE: [], _OUT_OF_RANGE: []}
        seen: dict[str, str] = {}
        for pod in self.every(Pod):
            if pod.key in without or pod.status.phase in FINISHED:
                continue
            uid = pod.metadata.uid or pod.key
            if seen.setdefault(uid, pod.key) != pod.key:
                raise InputError(f"pods {seen[uid]} and {pod.key} have the same metadata.uid {uid!r}")
            if not pod.spec.node_name:
                left_out[_PENDING].append(pod.key)
            elif pod.spec.node_name not in table.index:
                left_out[_NO_NODE].append(pod.key)
            else:
                try:
                    view = PodView(self.admitted(pod, features))
                    if any(not 0 <= value <= MAX_AMOUNT for value in view.requests.values()):
                        raise InputError("requests out of range")
                    table.add_pod(view, pod.spec.node_name)
                except InputError:
                    left_out[_OUT_OF_RANGE].append(pod.key)
        self.out_of_range = set(left_out[_OUT_OF_RANGE])
        for why, keys in left_out.items():
            if keys:
                self.notes.append(f"{count(len(keys), 'pod')} left out because {why}: {first(sorted(keys))}")


def _check(obj: KubeObject) -> None:
    """Raise InputError for an invalid object. A missing device limit only causes a warning."""
    if any(not error.body.endswith(LIMIT_WANTED) for error in violations(obj).found):
        validate(obj)
