"""Build the manifest of a pod in the series. Its requests are its own, and the rest comes from a snapshot.

The example in the snapshot is the pod itself, or else one of the same controller, or else one of the same Deployment
or CronJob. A pod is a better example than a template, since it has what admission added. Without an example, a pod
gets the little that the series have.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple
from zlib import crc32

from ksched.objects import Quantity
from ksched.objects.resources import is_native
from ksched.objects.wellknown import COMPLETION_INDEX, JOB_ANNOTATION, TEMPLATE_HASH_LABEL, WORKLOAD_ANNOTATION
from ksched.traces.kubernetes.cluster_record import NODE_BOUND
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.kubernetes.measurements import SIZED
from ksched.traces.kubernetes.reduction import CLAIM, Json, at, controller_of, namespace_of, picked
from ksched.traces.kubernetes.submissions import LATE_LINKS
from ksched.traces.prometheus.names import Names
from ksched.traces.prometheus.pod_series import (
    INIT_LIMITS,
    INIT_REQUESTS,
    LIMITS,
    REQUESTS,
    PodSeries,
    SeenPod,
    SeriesOwner,
)

OWNER_LABEL = "ksched.dev/owner"
"""Replaces the unknown labels by which a controller selects its pods, so that they are spread by default."""
_API_VERSIONS = {**SERVICE_OWNERS, "DaemonSet": "apps/v1", "Deployment": "apps/v1", "Node": "v1", "Pod": "v1"}
_API_VERSIONS |= {"Job": "batch/v1", "CronJob": "batch/v1"}
_CUSTOM = "custom.ksched.dev/v1"
_GENERATED_NAMES = {"ReplicaSet": ("Deployment", r"(.+)-[0-9a-z]{5,10}"), "Job": ("CronJob", r"(.+)-[0-9]+")}
"""How a controller names what it creates."""
_OF_ONE_POD = (COMPLETION_INDEX, "apps.kubernetes.io/pod-index")
_OF_ONE_OWNER = (
    *LATE_LINKS,
    JOB_ANNOTATION,
    WORKLOAD_ANNOTATION,
    "controller-uid",
    "batch.kubernetes.io/controller-uid",
)


class _Example(NamedTuple):
    """A pod or a template in the snapshot. A template has no name."""

    manifest: Json
    owner: SeriesOwner | None
    name: str = ""


class PodManifests:
    """Joins the pods of ``series`` with a snapshot."""

    def __init__(self, series: PodSeries, snapshot: Sequence[Json], names: Names) -> None:
        self._series = series
        self._names = names
        self._api_versions = dict(_API_VERSIONS)
        self._parents: dict[SeriesOwner, SeriesOwner | None] = {}
        self._examples: dict[Hashable, _Example] = {}
        """By the keys of :meth:`_keys`, with and without the requests."""
        for manifest in snapshot:
            if manifest["kind"] in _GENERATED_NAMES:
                self._parents[_identity(manifest)] = self._controller(manifest)
        self._parents |= {owned: parent for owned, parent in series.parents.items() if parent}
        for example in self._examples_in(snapshot):
            uid = at(example.manifest, "metadata.uid") if example.name else None
            requests = _requested_cpu(example.manifest["spec"].get("containers") or ())
            for key in self._keys(uid, example.name, example.owner):
                self._examples.setdefault((key, requests), example)
                self._examples.setdefault((key, None), example)

    def _controller(self, manifest: Json) -> SeriesOwner | None:
        reference = controller_of(manifest)
        if reference is None:
            return None
        self._api_versions.setdefault(reference["kind"], reference.get("apiVersion", _CUSTOM))
        return SeriesOwner(reference["kind"], namespace_of(manifest), reference.get("name", ""))

    def _examples_in(self, snapshot: Sequence[Json]) -> Iterator[_Example]:
        """Yield the pods and then the templates, in an order that does not depend on the file's."""
        ordered = sorted(snapshot, key=_identity)
        for manifest in ordered:
            if manifest["kind"] == "Pod":
                yield _Example(manifest, self._controller(manifest), manifest["metadata"]["name"])
        for manifest in ordered:
            template = at(manifest, "spec.template") or at(manifest, "spec.jobTemplate.spec.template")
            if at(template, "spec.containers"):
                yield _Example(template, _identity(manifest))

    def parent(self, owner: SeriesOwner) -> SeriesOwner | None:
        """Return the controller of a controller. If neither source has it, its name may tell."""
        if owner in self._parents or owner in self._series.parents:
            return self._parents.get(owner)
        kind, pattern = _GENERATED_NAMES.get(owner.kind, ("", ""))
        match = re.fullmatch(pattern, owner.name) if kind else None
        return match and SeriesOwner(kind, owner.namespace, match[1])

    def reference(self, owner: SeriesOwner) -> Json:
        """Write an entry of ``ownerReferences``."""
        api_version = self._api_versions.get(owner.kind, _CUSTOM)
        return {"apiVersion": api_version, "kind": owner.kind, "name": owner.name, "controller": True}

    def _keys(self, uid: str | None, name: str, owner: SeriesOwner | None) -> Iterator[Hashable]:
        """Yield what a pod shares with its examples, the best first."""
        if uid:
            yield uid
        if owner is None:
            return
        if name:
            yield owner, name
        if owner.kind != "Node":  # the static pods of a node have nothing in common
            yield owner
        if parent := self.parent(owner):
            yield parent

    def _example(self, pod: SeenPod) -> _Example | None:
        """Find the best example. Requests tell apart the roles and revisions of one owner."""
        requests = tuple(
            (request.container, round(request.amount * 1000))
            for request in pod.requests
            if request.field == "containers" and request.resource == "cpu"
        )
        for key in self._keys(pod.uid, pod.name, pod.owner):
            if example := self._examples.get((key, requests)) or self._examples.get((key, None)):
                return example
        return None

    def example_field(self, pod: SeenPod, field: str) -> Any:
        """Return a field of the spec of a pod's example, or None."""
        example = self._example(pod)
        return None if example is None else example.manifest["spec"].get(field)

    def restart_policy(self, pod: SeenPod) -> str:
        """Return a pod's restart policy. If neither source has it, its owner tells."""
        if policy := pod.restart_policy or self.example_field(pod, "restartPolicy"):
            return policy
        is_service = pod.owner is not None and pod.owner.kind in (*SERVICE_OWNERS, *NODE_BOUND)
        return "Always" if is_service else "Never"

    def manifest(self, pod: SeenPod) -> tuple[Json, bool]:
        """Return a pod as it was created, and whether the snapshot had an example."""
        example = self._example(pod)
        manifest = self._from_series(pod) if example is None else _from_example(pod, example)
        metadata = manifest["metadata"]
        metadata |= {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid}
        if pod.owner is not None:
            metadata["ownerReferences"] = [self.reference(pod.owner)]
        spec = manifest["spec"]
        self._set_requests(spec, pod)
        self._set_limits(spec, pod)
        if pod.priority_class and pod.priority_class != spec.get("priorityClassName"):
            spec["priorityClassName"] = pod.priority_class
            spec.pop("priority", None)
        spec["restartPolicy"] = self.restart_policy(pod)
        return {"apiVersion": "v1", "kind": "Pod", **manifest}, example is not None

    def _from_series(self, pod: SeenPod) -> Json:
        labels = self._names.labels(pod.labels)
        if pod.owner is not None and pod.owner.kind in SERVICE_OWNERS:
            labels[OWNER_LABEL] = f"{crc32(f'{pod.owner.kind}/{pod.owner.name}'.encode()):08x}"
        tolerations: list[Json] = [dict(pairs) for pairs in pod.tolerations]
        for toleration in tolerations:
            if seconds := toleration.pop("toleration_seconds", None):
                toleration["tolerationSeconds"] = int(float(seconds))
        spec = {
            "tolerations": tolerations,
            "nodeSelector": self._names.labels(pod.node_selector),
            "schedulerName": pod.scheduler,
        }
        return {"metadata": {"labels": labels}, "spec": picked(spec, spec)}

    def _set_requests(self, spec: Json, pod: SeenPod) -> None:
        """Replace the requests of the example, where the server has the metric."""
        amounts: defaultdict[str, defaultdict[str, dict[str, float]]] = defaultdict(lambda: defaultdict(dict))
        for request in pod.requests:
            amounts[request.field][request.container][request.resource] = request.amount
        for field, metric in (("containers", REQUESTS), ("initContainers", INIT_REQUESTS)):
            if metric in self._series.metrics:
                requests = {name: self._names.quantities(own) for name, own in amounts[field].items()}
                spec[field] = _with_requests(spec.get(field) or (), requests)
        _add_containers(spec, "initContainers", pod.init_containers)
        _add_containers(spec, "containers", pod.containers)
        spec["containers"] = spec.get("containers") or [{"name": "main"}]
        for container in spec.get("initContainers") or ():
            if container.get("name") in pod.sidecars:
                container["restartPolicy"] = "Always"
        if overhead := amounts["overhead"][""]:
            spec["overhead"] = self._names.quantities(overhead)

    def _set_limits(self, spec: Json, pod: SeenPod) -> None:
        """Replace the example's limits of CPU and memory, where the server has the metric."""
        requests = {request[:3]: request.amount for request in pod.requests}
        amounts: defaultdict[str, dict[str, float]] = defaultdict(dict)
        for limit in pod.limits:
            if limit[:3] in requests:  # or the limit would become the request
                amounts[limit.container][limit.resource] = max(limit.amount, requests[limit[:3]])
        for field, metrics in (("containers", {REQUESTS, LIMITS}), ("initContainers", {INIT_REQUESTS, INIT_LIMITS})):
            if not metrics <= self._series.metrics:
                continue
            for container in spec.get(field) or ():
                resources = container.get("resources") or {}
                limits = {name: text for name, text in (resources.get("limits") or {}).items() if name not in SIZED}
                limits |= self._names.quantities(amounts[container.get("name", "")])
                container["resources"] = {**resources, "limits": limits}


def _add_containers(spec: Json, field: str, names: Sequence[str]) -> None:
    """Add the containers that a spec lacks, since they request nothing."""
    known = {container.get("name") for own in ("containers", "initContainers") for container in spec.get(own) or ()}
    if added := [{"name": name} for name in names if name not in known]:
        spec[field] = [*(spec.get(field) or ()), *added]


def _identity(manifest: Json) -> SeriesOwner:
    return SeriesOwner(manifest["kind"], namespace_of(manifest), at(manifest, "metadata.name") or "")


def _requested_cpu(containers: Sequence[Json]) -> tuple[tuple[str, int], ...]:
    requests = ((container.get("name", ""), at(container, "resources.requests.cpu")) for container in containers)
    return tuple(sorted((name, Quantity.parse(cpu).milli_value()) for name, cpu in requests if cpu is not None))


def _from_example(pod: SeenPod, example: _Example) -> Json:
    """Copy an example, without what was true of it alone."""
    substitutes = {}
    dropped: tuple[str, ...] = ()
    if example.name != pod.name:
        substitutes[example.name] = pod.name
        dropped += _OF_ONE_POD
    own_hash = None
    if pod.owner is not None and example.owner is not None and example.owner != pod.owner:
        dropped += _OF_ONE_OWNER
        if example.owner.kind == "Job":
            substitutes[example.owner.name] = pod.owner.name
        if pod.owner.kind == "ReplicaSet":
            own_hash = pod.owner.name.rpartition("-")[2]
            substitutes[_hash_of(example)] = own_hash
    substitutes = {old: new for old, new in substitutes.items() if old}
    metadata = {}
    for field in ("labels", "annotations"):
        texts = at(example.manifest, f"metadata.{field}") or {}
        metadata[field] = {key: substitutes.get(text, text) for key, text in texts.items() if key not in dropped}
    if own_hash is not None:
        metadata["labels"][TEMPLATE_HASH_LABEL] = own_hash
    # The api-server merges a pod's own labels into the selectors that have matchLabelKeys.
    spec = _substituted(example.manifest["spec"], substitutes)
    if example.name:
        spec.pop("nodeName", None)
        spec.pop("schedulingGates", None)
        _rename_claims(spec, example.name, pod.name)
    return {"metadata": metadata, "spec": spec}


def _hash_of(example: _Example) -> str:
    return str((at(example.manifest, "metadata.labels") or {}).get(TEMPLATE_HASH_LABEL, ""))


def _substituted(value: Any, substitutes: Mapping[str, str]) -> Any:
    """Copy JSON data, and replace some of its strings."""
    if isinstance(value, dict):
        return {key: _substituted(item, substitutes) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_substituted(item, substitutes) for item in value]
    if isinstance(value, str):
        return substitutes.get(value, value)
    return value


def _rename_claims(spec: Json, example: str, pod: str) -> None:
    """Give a pod of a StatefulSet its own claims, whose names end with its name."""
    for volume in spec.get("volumes") or ():
        claim = at(volume, f"{CLAIM}.claimName") or ""
        if claim.endswith(f"-{example}"):
            volume[CLAIM]["claimName"] = claim.removesuffix(example) + pod


def _with_requests(containers: Sequence[Json], requests: Mapping[str, Mapping[str, str]]) -> list[Json]:
    """Give containers these requests, by name. A container that has no series requests nothing."""
    by_name = {container.get("name", ""): container for container in containers}
    changed = []
    for name in dict.fromkeys([*by_name, *requests]):
        container = by_name.get(name, {"name": name})
        own = requests.get(name, {})
        if _parsed(own) != _parsed(at(container, "resources.requests") or {}):
            # The example's limits may be below these requests. An extended resource must have its request as its limit.
            limits = {resource: amount for resource, amount in own.items() if not is_native(resource)}
            container = {**container, "resources": {"requests": own, "limits": limits}}
        changed.append(container)
    return changed


def _parsed(quantities: Mapping[str, Any]) -> dict[str, int]:
    return {resource: Quantity.parse(text).milli_value() for resource, text in quantities.items()}
