"""The admission chain: defaulting, mutation, validation and validating plugins.

Pods of a template share one spec object, so the chain runs once per spec. Only name and labels are checked per pod.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from ksched.cluster.apiserver.admission.defaults import (
    DefaultIngressClass,
    DefaultStorageClass,
    DefaultTolerationSeconds,
    StorageObjectInUseProtection,
    TaintNodesByCondition,
)
from ksched.cluster.apiserver.admission.limit_ranger import LimitRanger
from ksched.cluster.apiserver.admission.plugin import AdmissionContext, ObjectSource, Plugin
from ksched.cluster.apiserver.admission.pod_classes import Priority, RuntimeClasses
from ksched.cluster.apiserver.admission.refusals import NamespaceLifecycle, PersistentVolumeClaimResize, ReplicaLimit
from ksched.cluster.apiserver.admission.service_account import ServiceAccounts
from ksched.cluster.apiserver.pod_resources import gated_since, initial_status
from ksched.cluster.apiserver.registry import gated, resource_name
from ksched.cluster.apiserver.subresources import Assignment
from ksched.cluster.apiserver.updates import check
from ksched.framework.kubernetes.version import Features
from ksched.objects.core.label_keys import label_keys, merge_label_keys
from ksched.objects.core.pod import Pod, PodSpec, PodStatus
from ksched.objects.kinds import DECLARED, default
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.meta import KubeObject, ObjectMeta
from ksched.objects.spec_templates import template_of, with_amounts
from ksched.objects.wellknown import REGION_LABEL, ZONE_LABEL

# In upstream's order. PodTopologyLabels (which also handles bindings) and ResourceQuota (which writes) run separately.
PLUGINS: Final[tuple[type[Plugin], ...]] = (
    NamespaceLifecycle,
    LimitRanger,
    ServiceAccounts,
    TaintNodesByCondition,
    Priority,
    DefaultTolerationSeconds,
    DefaultStorageClass,
    StorageObjectInUseProtection,
    PersistentVolumeClaimResize,
    RuntimeClasses,
    DefaultIngressClass,
    ReplicaLimit,
)


def topology_labels(objects: ObjectSource, node_name: str) -> dict[str, str]:
    """Return the region and zone labels that a pod inherits from its node, if that exists (PodTopologyLabels)."""
    node = objects.find("nodes", None, node_name)
    labels = node.metadata.labels if node is not None else {}
    return {key: labels[key] for key in (REGION_LABEL, ZONE_LABEL) if key in labels}


_MAX_VARIANTS = 8

# Shared by all clusters of the process: results about a spec are cached by its identity, so runs with the same pods
# should get the same spec objects.
_COMPLETED: IdentityCache[PodSpec, deque[PodSpec]] = IdentityCache()


class _Admitted(NamedTuple):
    """The admission result that all pods of one spec share.

    It has the completed spec, the status of a new pod, the keys of the labels that are merged into the pod's selectors
    (``matchLabelKeys``), and annotations to add. It is valid in one ``namespace``, or in all if that is None.
    """

    spec: PodSpec
    status: PodStatus
    label_keys: tuple[str, ...]
    annotations: Mapping[str, str]
    namespace: str | None


class _Steps(dict[type[KubeObject], list[Callable[..., Any]]]):
    """For each kind, the ``method`` of every plugin that handles the kind and defines it."""

    def __init__(self, plugins: list[Plugin], method: str) -> None:
        self._plugins = [plugin for plugin in plugins if method in vars(type(plugin))]
        self._method = method

    def __missing__(self, model: type[KubeObject]) -> list[Callable[..., Any]]:
        asked = (plugin for plugin in self._plugins if not plugin.resources or resource_name(model) in plugin.resources)
        return self.setdefault(model, [getattr(plugin, self._method) for plugin in asked])


class Admission:
    """Admission of creations, updates and deletions."""

    def __init__(self, context: AdmissionContext, features: Features) -> None:
        self._around = context
        plugins = [plugin(context) for plugin in PLUGINS if context.is_strict or not plugin.only_strict]
        self._of_all = [plugin for plugin in plugins if not plugin.resources]
        self._create = _Steps([plugin for plugin in plugins if plugin.resources], "create")
        self._update, self._check, self._delete = (_Steps(plugins, method) for method in ("update", "check", "delete"))
        self.reads = frozenset(name for plugin in plugins for name in plugin.reads)
        """The resources whose changes call for :meth:`forget`."""
        self.assign_node: Callable[[Pod, ObjectMeta], str | None] | None = None
        """A mutating webhook that may give a new pod its node."""
        self.set_requests: Callable[[Pod], PodSpec] | None = None
        """A mutating webhook that may give an otherwise complete pod other requests."""
        self.submitted_specs: dict[str, PodSpec] = {}
        """The specs that it has replaced, by the pod's uid."""
        self._features = features
        self._merging = features.merged_label_keys
        self._merged: IdentityCache[PodSpec, dict[tuple[str | None, ...], PodSpec]] = IdentityCache()
        self._specs: IdentityCache[PodSpec, _Admitted] = IdentityCache()

    def forget(self) -> None:
        """Drop the cached specs, after a change to an object that plugins read."""
        self._specs = IdentityCache()

    # -- new objects ------------------------------------------------------------------------------------------

    def admit(self, obj: KubeObject, metadata: ObjectMeta) -> Any:
        """Return a copy of the object with this metadata, defaulted, completed and checked.

        Raises ApiError: 403 or 404 from a plugin, 422 if it is not valid.
        """
        if self._of_all:
            asked = _as_asked(obj, metadata)
            for plugin in self._of_all:
                plugin.create(asked)
        if isinstance(obj, Pod):
            if self.assign_node is not None and (node := self.assign_node(obj, metadata)):
                obj = obj.replaced(spec=obj.spec.replaced(node_name=node))
            if obj.spec.node_name and self._around.is_strict:
                labels = topology_labels(self._around.objects, obj.spec.node_name)
                metadata = metadata.replaced(labels={**metadata.labels, **labels})
            known = self._specs.entries.get(id(obj.spec))
            if known is None or known[1].namespace not in (None, metadata.namespace):
                admitted = self._admit_spec(obj, metadata)
            else:
                admitted = known[1]
            spec, status, keys, annotations, _ = admitted
            if annotations:
                metadata = metadata.replaced(annotations={**metadata.annotations, **annotations})
            if status.conditions:
                status = gated_since(status.qos_class, self._around.clock.timestamp())
            if keys:
                spec = self._with_own_labels(obj.replaced(metadata=metadata, spec=spec), keys)
            pod = obj.replaced(metadata=metadata, spec=spec, status=status)
            return pod if self.set_requests is None else self._resized(pod, self.set_requests(pod))
        return self._admit_one(obj, metadata)

    def _resized(self, pod: Pod, spec: PodSpec) -> Pod:
        if spec is pod.spec:
            return pod
        self.submitted_specs[pod.metadata.uid or ""] = pod.spec
        status = initial_status(spec)
        if status.conditions:
            status = gated_since(status.qos_class, self._around.clock.timestamp())
        pod = pod.replaced(spec=spec, status=status)
        for refuse in self._check[Pod]:
            refuse(pod, None)
        return pod

    def ignores_metadata(self, spec: PodSpec) -> bool:
        """Return whether all pods of a spec that has been admitted get the same spec and keep their metadata."""
        known = self._specs.get(spec)
        return known is not None and not (known.label_keys or known.annotations or known.status.conditions)

    def _admit_one(self, obj: KubeObject, metadata: ObjectMeta) -> Any:
        new: Any = default(_as_asked(obj, metadata))
        for create in self._create[type(obj)]:
            new = create(new)
        if new.metadata.name != metadata.name:
            new = default(new.replaced(metadata=new.metadata.replaced(name=metadata.name)))
        kind = gated(DECLARED[type(obj)], self._features)
        if kind.prepare is not None:
            new = kind.prepare(new)
        check(new, None, kind)
        for refuse in self._check[type(obj)]:
            refuse(new, None)
        return new

    def _admit_spec(self, pod: Pod, metadata: ObjectMeta) -> _Admitted:
        admitted = self._admit_as_template(pod, metadata) or self._admit_in_full(pod, metadata)
        self._specs.put(pod.spec, admitted)
        self._specs.put(admitted.spec, admitted)
        return admitted

    def _admit_as_template(self, pod: Pod, metadata: ObjectMeta) -> _Admitted | None:
        template = self.shared_template(pod.spec)
        if template is None:
            return None
        shared = self._specs.get(template) or self._admit_spec(pod.replaced(spec=template), metadata)
        return shared._replace(spec=with_amounts(shared.spec, pod.spec.containers[0].resources))

    def shared_template(self, spec: PodSpec) -> PodSpec | None:
        """Return the template whose admission also holds for a spec; None if the spec's own amounts may matter."""
        template = template_of(spec)
        if template is None or self._depends_on_namespace():  # a LimitRange checks the amounts
            return None
        resources = spec.containers[0].resources
        if not resources.limits.keys() <= resources.requests.keys():  # a limit becomes a request
            return None
        return template

    def _depends_on_namespace(self) -> bool:
        return self._around.is_strict or bool(self._around.objects.every("limitranges"))

    def _admit_in_full(self, pod: Pod, metadata: ObjectMeta) -> _Admitted:
        completed = self._admit_one(pod, metadata)
        spec = _shared(pod.spec, completed.spec)
        added = {key: text for key, text in completed.metadata.annotations.items() if key not in metadata.annotations}
        namespace = metadata.namespace if self._depends_on_namespace() else None
        return _Admitted(spec, initial_status(spec), label_keys(spec, **self._merging), added, namespace)

    def _with_own_labels(self, pod: Pod, keys: tuple[str, ...]) -> PodSpec:
        """Merge the pod's labels into its selectors. Pods with equal values share the resulting spec."""
        variants = self._merged.get(pod.spec)
        if variants is None:
            variants = self._merged.put(pod.spec, {})
        values = tuple(map(pod.metadata.labels.get, keys))
        found = variants.get(values)
        if found is None:
            found = variants[values] = merge_label_keys(pod, **self._merging).spec
        return found

    def admit_to_pod(self, namespace: str, name: str) -> None:
        """Admit a binding or eviction as a creation in the pod's namespace."""
        for plugin in self._of_all:
            plugin.create(Pod(metadata=ObjectMeta(name=name, namespace=namespace)))

    def admit_binding(self, namespace: str, name: str, wanted: Assignment) -> Assignment:
        """Admit a binding and add the topology labels."""
        self.admit_to_pod(namespace, name)
        labels = topology_labels(self._around.objects, wanted.node)
        return wanted._replace(labels={**(wanted.labels or {}), **labels}) if labels else wanted

    # -- changes and deletions --------------------------------------------------------------------------------

    def complete(self, obj: Any, old: Any) -> Any:
        """Run the mutating plugins on an update. Raise ApiError 403 or 404."""
        for update in self._update[type(obj)]:
            obj = update(obj, old)
        return obj

    def validate_update(self, obj: Any, old: Any) -> None:
        """Run the validating plugins on an update. Raise ApiError 403."""
        for refuse in self._check[type(obj)]:
            refuse(obj, old)

    def judge_deletion(self, obj: Any) -> None:
        """Run the validating plugins on a deletion. Raise ApiError 403."""
        for refuse in self._delete[type(obj)]:
            refuse(obj)


def _as_asked(obj: KubeObject, metadata: ObjectMeta) -> KubeObject:
    """Return the object as plugins see it: its name is generated after them."""
    name = obj.metadata.name
    return obj.replaced(metadata=metadata if metadata.name == name else metadata.replaced(name=name))


def _shared(given: PodSpec, completed: PodSpec) -> PodSpec:
    """Intern an admitted spec across clusters."""
    variants = _COMPLETED.get(given)
    if variants is None:
        variants = _COMPLETED.put(given, deque(maxlen=_MAX_VARIANTS))
    for known in variants:
        if known == completed:
            return known
    variants.append(completed)
    return completed
