"""Reads Kueue's own objects (v1beta1 and v1beta2), and refuses the fields whose effect is not modelled."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, ClassVar, Literal, TypeVar

from pydantic import ConfigDict, Field

from ksched.common.documents import Document, KeyPath, each_document, validated
from ksched.errors import InputError, nearest
from ksched.objects import Taint, Toleration, find_untolerated
from ksched.objects.kueue_labels import ALWAYS_ADMITS, absences_of
from ksched.objects.manifests import each_object
from ksched.objects.unmodelled import KUEUE_GROUP, KUEUE_KINDS, group_of
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.shares.kueue_spec import (
    ClusterQueueSpec,
    KueueArgs,
    KueueSpec,
    QueueWeight,
    ResourceGroup,
    StopPolicy,
    with_nominal_quota,
)
from ksched_plugins.shares.quota import Flavor

_Spec = TypeVar("_Spec", bound=PluginArgs)


class LocalQueueSpec(KueueSpec):
    """The ``spec`` of a LocalQueue. Its weight counts only under ``admissionScope``, which is refused."""

    cluster_queue: str
    stop_policy: StopPolicy = "None"
    fair_sharing: QueueWeight | None = None


class FlavorSpec(KueueSpec):
    """The ``spec`` of a ResourceFlavor."""

    node_labels: dict[str, str] = Field(default_factory=dict)
    node_taints: tuple[Taint, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    topology_name: str | None = None


class CohortSpec(KueueSpec):
    """The ``spec`` of a Cohort: quota that belongs to none of its queues."""

    unsupported: ClassVar = dict.fromkeys(("parentName", "parent"), "put the ClusterQueues into one cohort")

    resource_groups: tuple[ResourceGroup, ...] = ()
    fair_sharing: QueueWeight | None = None


class _Metadata(PluginArgs):
    model_config = ConfigDict(extra="ignore")

    name: str = Field(min_length=1)
    namespace: str = DEFAULT_NAMESPACE
    annotations: dict[str, Any] = Field(default_factory=dict)


class _Manifest(PluginArgs):
    api_version: Literal["kueue.x-k8s.io/v1beta1", "kueue.x-k8s.io/v1beta2"]
    kind: str
    metadata: _Metadata
    spec: dict[str, Any] = Field(default_factory=dict)
    status: Any = None


class _PriorityClass(_Manifest):
    value: int
    description: str = ""


class KueueObjects:
    """The objects of the plugin's arguments, by name.

    Raises:
        InputError: An object is malformed, defined twice, or uses a field that is not modelled.
    """

    def __init__(self, args: KueueArgs) -> None:
        self.cluster_queues = dict(args.cluster_queues)
        self.local_queues: dict[tuple[str, str], LocalQueueSpec] = {}
        """By namespace and name."""
        self.cohorts: dict[str, CohortSpec] = {}
        self.priorities: dict[str, int] = {}
        self.absences: dict[tuple[str, str], list[float]] = {}
        """By kind and name."""
        self.always_admitting: set[tuple[str, str]] = set()
        self._flavors: dict[str, tuple[Document, KeyPath, Mapping[str, Any]]] = {}
        self._places: dict[tuple[str, str], str | None] = {("ClusterQueue", name): None for name in args.cluster_queues}
        for document in _documents(args):
            for data, path in each_object(document):
                if isinstance(data, Mapping) and group_of(data.get("apiVersion")) == KUEUE_GROUP:
                    self._add(document, path, data)
        if not self._places:
            hint = f"write ClusterQueue and LocalQueue manifests with apiVersion: {KUEUE_GROUP}/v1beta2"
            raise InputError("Kueue's manifests hold no queue", where=args.file or None, hint=hint)
        for local, name in args.local_queues.items():
            if name not in self.cluster_queues:
                problem = f"localQueues: {local!r} belongs to {name!r}, which is no ClusterQueue"
                raise InputError(problem, hint=f"known: {', '.join(self.cluster_queues)}")
        self._change_quotas(args)
        self.warnings: list[str] = []
        self.has_topology = False
        self.flavors: dict[str, Flavor] = {}
        """The ResourceFlavors that are defined and used."""
        for name, spec in self.cluster_queues.items():
            self._read_flavors(name, spec)
        self._check_cohorts()

    def _add(self, document: Document, path: KeyPath, data: Mapping[str, Any]) -> None:
        kind = str(data.get("kind"))
        if kind not in KUEUE_KINDS:
            if guess := nearest(kind, [known for known in KUEUE_KINDS if abs(len(known) - len(kind)) < 3]):
                raise InputError(f"unknown kind {kind!r}", where=document.place(path), hint=f"did you mean {guess}?")
            return  # the others act only through fields that are refused
        model = _PriorityClass if kind == "WorkloadPriorityClass" else _Manifest
        manifest = validated(model, document.part(data, path, kind), strict=True)
        name, namespace = manifest.metadata.name, manifest.metadata.namespace
        key = (kind, f"{namespace}/{name}" if kind == "LocalQueue" else name)
        if key in self._places:
            raise InputError(f"{kind} {key[1]} is defined twice", where=document.place(path))
        self._places[key] = document.place(path)
        self.absences[key] = absences_of(manifest.metadata.annotations)
        if ALWAYS_ADMITS in manifest.metadata.annotations:
            self.always_admitting.add(key)
        if isinstance(manifest, _PriorityClass):
            self.priorities[name] = manifest.value
        elif kind == "ClusterQueue":
            self.cluster_queues[name] = _spec(ClusterQueueSpec, document, path, data)
        elif kind == "LocalQueue":
            self.local_queues[namespace, name] = _spec(LocalQueueSpec, document, path, data)
        elif kind == "Cohort":
            self.cohorts[name] = _spec(CohortSpec, document, path, data)
        else:
            self._flavors[name] = (document, path, data)  # checked if a queue uses it

    def _change_quotas(self, args: KueueArgs) -> None:
        for target, amounts in args.nominal_quotas.items():
            name = target.partition("/")[0]
            if name not in self.cluster_queues:
                problem = f"there is no ClusterQueue {name!r} whose quota could change"
                raise InputError(problem, hint=f"known: {', '.join(self.cluster_queues)}")
            for resource, amount in amounts.items():
                self.cluster_queues[name] = with_nominal_quota(self.cluster_queues[name], target, resource, amount)

    def _read_flavors(self, queue: str, spec: ClusterQueueSpec) -> None:
        for name in (flavor.name for group in spec.resource_groups for flavor in group.flavors):
            if name in self._flavors:
                given = _spec(FlavorSpec, *self._flavors[name])
                tolerations, taints = given.tolerations, given.node_taints
                taints_left = [one for one in taints if find_untolerated([one], tolerations, (one.effect or "",))]
                self.flavors[name] = Flavor(
                    name, given.node_labels, taints_left, has_topology=bool(given.topology_name)
                )
                self.has_topology |= bool(given.topology_name)
                if tolerations:
                    self.warnings.append(
                        f"the tolerations of the ResourceFlavor {name} are not added to pods: if its nodes have such "
                        "taints, give the pods these tolerations"
                    )
            elif self._flavors:
                problem = f"ClusterQueue {queue} uses the ResourceFlavor {name!r}, which is not defined"
                where = self._places["ClusterQueue", queue]
                raise InputError(problem, where=where, hint=f"defined: {', '.join(self._flavors)}")

    def _check_cohorts(self) -> None:
        for name, spec in self.cohorts.items():
            quotas = (one for group in spec.resource_groups for flavor in group.flavors for one in flavor.resources)
            if any((quota.borrowing_limit, quota.lending_limit) != (None, None) for quota in quotas):
                problem = f"Cohort {name} has no parent, so it cannot have a borrowingLimit or lendingLimit"
                raise InputError(problem, where=self._places["Cohort", name], hint="remove it")


def _documents(args: KueueArgs) -> Iterator[Document]:
    for index, manifest in enumerate(args.manifests):
        document = Document(dict(manifest), f"Kueue's manifests[{index}]")
        if not {"apiVersion", "kind"} <= manifest.keys():
            raise InputError("every manifest begins with apiVersion and kind", where=document.place())
        if isinstance(manifest.get("items"), list):
            document.data["items"] = list(manifest["items"])  # reading empties the list
        yield document
    if args.file:
        yield from each_document(Path(args.file), "manifest", args.file, without=frozenset())


def _spec(model: type[_Spec], document: Document, path: KeyPath, data: Mapping[str, Any]) -> _Spec:
    title = f"{data['kind']} {data['metadata']['name']}"
    return validated(model, document.part(data.get("spec") or {}, (*path, "spec"), title), strict=True)
