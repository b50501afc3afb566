"""Parsing of the objects of a real cluster, including those that its api-server accepts and ksched's model does not.

Such an object is replaced by the closest one that is usable. The replacement never has more free capacity than the
original: a bound pod keeps its requests or else fills its node, and an allocated claim keeps its devices.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any, TypeVar

from pydantic import ValidationError

from ksched.errors import InputError
from ksched.live.connection import MAX_DEPTH
from ksched.live.diagnostics import describe
from ksched.objects import CPU, PODS, KubeObject, Node, Pod, Quantity, allocatable_amounts, amount
from ksched.objects.apis.devices import ResourceClaim
from ksched.objects.gpu import GPU_INDEX_ANNOTATION, GPU_MILLI, MILLI_PER_GPU, WHOLE_GPU_RESOURCES
from ksched.objects.gpu_annotations import with_annotated_gpus
from ksched.objects.machinery.base import KubeModel
from ksched.objects.manifests import unknown_fields
from ksched.objects.wellknown import COMPLETION_INDEX, GANG_MIN
from ksched.tables import PodView

K = TypeVar("K", bound=KubeObject)
M = TypeVar("M", bound=KubeModel)
Document = dict[str, Any]

UNUSABLE = "ksched.dev/unusable"
"""An annotation, never stored, with the reason why a pending pod cannot be scheduled."""

_MAX_REQUEST = 1 << 52
"""The requests of two thousand pods still sum to an int64."""
_MAX_ALLOCATABLE = _MAX_REQUEST // 2
_MAX_DEVICES = 1024
_MAX_OF_NODE = {GPU_MILLI: _MAX_DEVICES * MILLI_PER_GPU} | dict.fromkeys(WHOLE_GPU_RESOURCES, _MAX_DEVICES)
_MAX_COUNT = 1 << 31
_RESOURCE_LISTS = frozenset(
    ("requests", "limits", "overhead", "allocatedResources", "allocatable", "capacity", "consumedCapacity")
)
_IDENTITY = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "labels")
_STATUS = ("phase", "conditions", "nominatedNodeName", "startTime")
_PLACEMENT = ("nodeName", "schedulerName", "priority", "schedulingGates")


class Parser:
    """Parses API documents. ``warn`` is called with a line about each object that is replaced or left out."""

    def __init__(self, warn: Callable[[str], object]) -> None:
        self._warn = warn
        self._rejected: dict[str, tuple[object, str]] = {}
        """By uid: the content with which an object made the scheduler fail, and the error."""
        self._warned: set[str] = set()

    def reject(self, obj: KubeObject, problem: str) -> None:
        """Treat an object as unusable until its content changes."""
        self._rejected[obj.metadata.uid or ""] = (_content(obj), problem)

    def forget(self, uid: str) -> None:
        """Forget an object that was deleted."""
        self._rejected.pop(uid, None)

    def parse(self, cls: type[K], document: Document, last: KubeObject | None = None) -> K | None:
        """Return the object or its replacement; None if it is left out.

        Parts that equal those of its ``last`` version are the same Python objects: the scheduler compares by identity.
        """
        meta = document["metadata"]
        meta.pop("managedFields", None)
        content, rejected = self._rejected.get(meta.get("uid"), (None, ""))
        try:
            obj = self._checked(cls, document, last)
        except Exception as error:
            problem = _problem(error)
        else:
            if not rejected or _content(obj) != content:
                return obj
            problem = rejected
        name = "/".join(filter(None, (meta.get("namespace"), meta.get("name"))))
        for replacement, outcome in _replacements(cls, _copy(document), problem, is_rejected=bool(rejected)):
            with suppress(Exception):
                obj = self._checked(cls, replacement, last)
                self._warn(f"{cls.KIND} {name} {outcome}: {problem}")
                return obj
        self._warn(f"{cls.KIND} {name} is ignored: {problem}")
        return None

    def _checked(self, cls: type[K], document: Document, last: KubeObject | None) -> K:
        """Parse and convert a document as in a file, and raise what the scheduler would when it counts the object."""
        parsed = cls.model_validate(document, by_alias=True, by_name=False)
        obj: K
        obj, unread_gpus = with_annotated_gpus(parsed)
        if isinstance(last, cls) and last.metadata.uid == obj.metadata.uid:
            obj = _with_parts_of(last, obj)
        _check(obj)
        if unread_gpus is not None:
            self._warn_once(unread_gpus, obj)
        if last is None:
            for field in unknown_fields(parsed):
                self._warn_once(f"passed over, as ksched has no such field: {field}", obj)
        return obj

    def _warn_once(self, text: str, obj: KubeObject) -> None:
        """Warn of what many objects have in common, and name the first."""
        if text not in self._warned:
            self._warned.add(text)
            self._warn(f"{text} (first: {obj.KIND} {obj.key})")


def _content(obj: KubeObject) -> object:
    allocatable = obj.status.allocatable if isinstance(obj, Node) else None
    return getattr(obj, "spec", obj), obj.metadata.labels, obj.metadata.annotations, allocatable


def _check(obj: KubeObject) -> None:
    if isinstance(obj, Pod):
        _check_pod(PodView(obj))
    elif isinstance(obj, Node):
        for resource, value in allocatable_amounts(obj.status).items():
            if value > _MAX_OF_NODE.get(resource, _MAX_ALLOCATABLE):
                raise InputError(f"its allocatable {resource} is too large")


def _with_parts_of(old: M, new: M) -> M:
    """Return ``new`` sharing its unchanged parts, including those of the status, with ``old``."""
    same: dict[str, Any] = {}
    for name in new.__pydantic_fields_set__ & type(new).model_fields.keys():
        before, now = getattr(old, name), getattr(new, name)
        if now == before:
            same[name] = before
        elif name == "status" and isinstance(before, KubeModel):
            same[name] = _with_parts_of(before, now)
    return new.replaced(**same)


def _check_pod(pod: PodView) -> None:
    pod.count_as_reported()
    for resource, value in pod.requests.items():
        if value > _MAX_REQUEST:
            raise InputError(f"its request of {resource} is too large")
    if max(pod.gang_min, pod.index) > _MAX_COUNT:
        raise InputError(f"its annotation {GANG_MIN} or {COMPLETION_INDEX} is too large")
    if pod.gpu is not None and (named := pod.device_indices) and pod.spec.node_name and len(named) < pod.gpu.count:
        raise InputError(f"its annotation {GPU_INDEX_ANNOTATION} names fewer devices than it requests")


def _problem(error: Exception) -> str:
    if not isinstance(error, ValidationError):
        return describe(error)
    first = error.errors(include_url=False)[0]
    return f"{'.'.join(map(str, first['loc']))}: {first['msg']}"


# -- replacements ------------------------------------------------------------------------------------------------------


def _replacements(
    cls: type[KubeObject], document: Document, problem: str, *, is_rejected: bool
) -> Iterator[tuple[Document, str]]:
    """Yield ever simpler forms of a document, each with its consequence in words."""
    _cap_amounts(document, *((_MAX_ALLOCATABLE, _MAX_OF_NODE) if cls is Node else (_MAX_REQUEST, {})))
    if not is_rejected:
        yield document, "is counted with capped amounts"
    identity = _only(document["metadata"], _IDENTITY)
    if cls is Pod:
        yield from _pod_replacements(document, identity, problem, is_rejected=is_rejected)
    elif cls is Node:
        yield {"metadata": identity, "spec": {"unschedulable": True}}, "gets no pods"
    elif cls is ResourceClaim and (document.get("status") or {}).get("allocation"):
        yield {"metadata": identity, "status": document["status"]}, "is counted by its devices alone"


def _pod_replacements(
    document: Document, identity: Document, problem: str, *, is_rejected: bool
) -> Iterator[tuple[Document, str]]:
    spec, status = document["spec"], _only(document.get("status") or {}, _STATUS)
    placement = _only(spec, _PLACEMENT)
    if not spec.get("nodeName"):
        metadata = {**identity, "annotations": {UNUSABLE: problem}}
        yield {"metadata": metadata, "spec": placement, "status": status}, "cannot be scheduled"
        return
    annotations = document["metadata"].get("annotations") or {}
    if not is_rejected:
        for key in (GPU_INDEX_ANNOTATION, GANG_MIN, COMPLETION_INDEX):
            if annotations.pop(key, None) is not None:
                yield document, f"is counted without its annotation {key}"
    _round_up_gpus(document)
    if not is_rejected:
        yield document, "is counted with whole GPUs"
    requests = placement | _only(spec, ("overhead", "resources"))
    for key in ("containers", "initContainers"):
        requests[key] = [_only(one, ("name", "resources", "ports", "restartPolicy")) for one in spec.get(key) or ()]
    yield {"metadata": identity, "spec": requests, "status": status}, "is counted by its requests alone"
    all_slots = placement | {"overhead": {PODS: str(_MAX_REQUEST)}}
    yield {"metadata": identity, "spec": all_slots, "status": status}, f"is taken to fill node {spec['nodeName']}"


def _copy(value: Any, depth: int = 0) -> Any:
    """Copy a document without what is nested too deeply to be processed."""
    if isinstance(value, dict):
        return {key: _copy(item, depth + 1) for key, item in value.items()} if depth < MAX_DEPTH else None
    if isinstance(value, list):
        return [_copy(item, depth + 1) for item in value] if depth < MAX_DEPTH else None
    return value


def _only(document: Mapping[str, Any], keys: tuple[str, ...]) -> Document:
    return {key: document[key] for key in keys if key in document}


def _resource_lists(value: Any) -> Iterator[dict[str, str]]:
    """Yield every mapping from resource names to quantities in a document."""
    if isinstance(value, list):
        for item in value:
            yield from _resource_lists(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in _RESOURCE_LISTS and isinstance(item, dict) and all(isinstance(q, str) for q in item.values()):
                yield item
            else:
                yield from _resource_lists(item)


def _cap_amounts(document: Document, limit: int, limits: Mapping[str, int]) -> None:
    for amounts in _resource_lists(document):
        for resource, text in amounts.items():
            most = limits.get(resource, limit)
            with suppress(ValueError):
                if amount(resource, Quantity.parse(text)) <= most:
                    continue
            amounts[resource] = f"{most}m" if resource == CPU else str(most)


def _round_up_gpus(document: Document) -> None:
    for amounts in _resource_lists(document):
        if GPU_MILLI in amounts:
            milli = amount(GPU_MILLI, Quantity.parse(amounts[GPU_MILLI]))
            amounts[GPU_MILLI] = str(-(-milli // MILLI_PER_GPU) * MILLI_PER_GPU)
