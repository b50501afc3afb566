"""Reading of YAML and JSON manifests.

Reading loses nothing: unknown fields are kept (with a warning that names them), quantities and numbers stay as written,
null lists stay null. Lists (``kind: List``, ``PodList``, ...) come apart into their items.
GPUs that a pod asks for in annotations are added to its requests.
"""

from __future__ import annotations

import gc
import os
import warnings
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from pydantic import ValidationError

from ksched.common import limits
from ksched.common.documents import (
    Document,
    KeyPath,
    described,
    dotted,
    each_document,
    replaced_at,
    wrong_value,
)
from ksched.errors import InputError, nearest
from ksched.objects.apis.autoscaling_v1 import to_v2
from ksched.objects.gpu_annotations import with_annotated_gpus
from ksched.objects.kinds import CUSTOM_KINDS, KINDS
from ksched.objects.machinery.base import KubeModel, camel, json_names, share_fields_set
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.unmodelled import advice_for, group_of

_SUFFIXES: Final = (".yaml", ".yml", ".json")


class Skipped(NamedTuple):
    """Objects that were not read. ``names`` are their kinds, or for unreadable ones their places and errors."""

    reason: Literal["unmodelled-kind", "irrelevant-kind", "unreadable-object"]
    number: int
    names: tuple[str, ...]


class ManifestWarning(UserWarning):
    """A probable mistake in a manifest."""

    skipped: Skipped | None = None


class UnknownFieldWarning(ManifestWarning):
    """A manifest has a field Kubernetes v1.30 does not know: kept and written back, but nothing reads it."""


def read_manifests(
    source: str | os.PathLike[str],
    *,
    where: str | None = None,
    brief: bool = False,
    also: Iterable[type[KubeObject]] = (),
) -> list[KubeObject]:
    """Read Kubernetes objects from YAML or JSON, without defaulting or validating them.

    Live objects (those with a UID) are read leniently: an unreadable one is skipped with a warning, and the later of
    two duplicates wins.

    Args:
        source: A file, a directory of manifests (read in name order) or a text. A str is a text if it has a line break,
            starts with a brace or is a ``key: value`` line.
        where: The name of a text in messages.
        brief: Whether to drop fields that scheduling ignores (environment, probes, container statuses, managed fields),
            which are most of a large export.
        also: Models of unsimulated kinds to read as well.

    Returns:
        The objects, in order.

    Raises:
        InputError: The text is unreadable or malformed, or has a misspelt kind, a wrong type or a duplicate object.

    Warns:
        ManifestWarning: An unsimulated kind, such as ConfigMap, was skipped, or a number of bytes is fractional.
        UnknownFieldWarning: A field is unknown.

    Examples:
        >>> ksched.read_manifests("{apiVersion: v1, kind: Node, metadata: {name: a}}")[0].metadata.name
        'a'
    """
    place = where or (None if _is_text(source) else os.fspath(source))
    with no_collections():
        return objects_in(_documents(source, where, WITHOUT_EFFECT if brief else frozenset()), place, also, level=3)


def read_brief(
    source: str | os.PathLike[str],
    where: str | None,
    also: Iterable[type[KubeObject]],
    raw_kinds: Collection[tuple[str, str]],
) -> tuple[list[KubeObject], list[Any]]:
    """Read like :func:`read_manifests` with ``brief``. Also return the unparsed objects of some groups and kinds."""
    place = where or (None if _is_text(source) else os.fspath(source))
    raw: list[Any] = []
    with no_collections():
        documents = _documents(source, where, WITHOUT_EFFECT)
        return objects_in(documents, place, also, ignored=raw_kinds, on_ignored=raw.append), raw


def objects_in(
    documents: Iterable[Document],
    place: str | None,
    also: Iterable[type[KubeObject]] = (),
    *,
    level: int = 2,
    ignored: Collection[tuple[str, str]] = (),
    on_ignored: Callable[[Any], object] = lambda data: None,
) -> list[KubeObject]:
    """Read the documents from ``place`` like :func:`read_manifests`. ``level`` is the stack level of warnings.

    ``ignored`` holds the API groups and kinds that the caller reads in another way. ``on_ignored`` gets each.
    """
    reading = _Reading(KINDS | {model.KIND: model for model in also}, ignored, on_ignored)
    for document in documents:
        reading.add(document)
    reading.pending_warnings.warn(level + 1)
    for category, message, skipped in reading.summary():
        warning = category(f"{place}: {message}" if place else message)
        warning.skipped = skipped
        warnings.warn(warning, stacklevel=level)
    return reading.objects


def check_replicas(objects: Iterable[KubeObject], place: str | None) -> None:
    """Raise InputError for a workload that would create more pods than the replica limit allows."""
    for obj in objects:
        spec = getattr(obj, "spec", None)
        spec = getattr(getattr(spec, "job_template", None), "spec", spec)
        pods = getattr(spec, "completions", None) or getattr(spec, "parallelism", None)
        replicas = getattr(spec, "replicas", None) or getattr(spec, "min_replicas", None)
        limits.REPLICAS.check(pods or replicas or 0, f"{place}: {obj.KIND} {obj.name}")


def parse(data: Mapping[str, Any], *, where: str | None = None, lenient: bool = False) -> KubeObject:
    """Parse a mapping, such as an item of ``kubectl get -o json``, into the model of its ``kind``.

    Raises InputError with ``where`` and the dotted path. Unknown fields cause an :class:`UnknownFieldWarning`,
    unless ``lenient``.
    """
    document = Document(data, where)
    cls = _class_of(data, document, (), live=False)
    if cls is None:
        raise _unknown_kind(str(data["kind"]), document.place())
    obj = _parse(cls, data, document, ())
    if not lenient:
        pending_warnings = _PendingWarnings()
        pending_warnings.collect(obj, document, (), UnknownFieldWarning)
        pending_warnings.warn()
    return obj


# --- reading --------------------------------------------------------------------------------------------------------


@contextmanager
def no_collections() -> Iterator[None]:
    """Pause garbage collection, which takes half the time of reading a large file and frees nothing."""
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.enable()


class _Reading:
    """Reader state: the ``objects`` so far, the counts of kinds ``left_out``, and ``pending_warnings``."""

    def __init__(
        self,
        kinds: Mapping[str, type[KubeObject]],
        ignored: Collection[tuple[str, str]],
        on_ignored: Callable[[Any], object],
    ) -> None:
        self._on_ignored = on_ignored
        self._kinds = kinds
        self._ignored = ignored
        self._unmodelled: Counter[tuple[str, str]] = Counter()
        self.objects: list[KubeObject] = []
        self.left_out: Counter[str] = Counter()
        self.pending_warnings = _PendingWarnings()
        self._unreadable: list[InputError] = []
        self._unread_gpus: dict[str, str] = {}
        """The first object with each warning."""
        self._unknown: dict[str, None] = {}
        self._first: dict[tuple[type[KubeObject], str, str], tuple[Document, KeyPath, int]] = {}

    def add(self, document: Document) -> None:
        """Add a document's objects. Raise InputError for a malformed or duplicate one."""
        for data, path in each_object(document):
            live = _is_live(data)
            cls = _class_of(data, document, path, live=live, kinds=self._kinds)
            if cls is None:
                self._leave_out(data)
                continue
            try:
                obj = _parse(cls, data, document, path)
            except InputError as error:
                if not live:
                    raise
                self._unreadable.append(error)
                continue
            if live:
                self._unknown |= dict.fromkeys(unknown_fields(obj))
            else:
                self.pending_warnings.collect(obj, document, path)
            obj, warning = with_annotated_gpus(obj)
            if warning and warning not in self._unread_gpus:
                self._unread_gpus[warning] = f"{obj.KIND} {obj.key}"
            if self._is_new(obj, document, path):
                self.objects.append(obj)
        document.data = None  # messages about later objects only need the places of these

    def _leave_out(self, data: Mapping[str, Any]) -> None:
        group = group_of(data.get("apiVersion"))
        kind = data["kind"]
        if (group, kind) in self._ignored:
            self._on_ignored(data)
            return
        if advice_for(group, kind) is None:
            self.left_out[kind] += 1
        else:
            self._unmodelled[group, kind] += 1

    def summary(self) -> Iterator[tuple[type[ManifestWarning], str, Skipped | None]]:
        """Yield one warning per reason for which objects were skipped."""
        for (group, kind), count in self._unmodelled.items():
            text = f"{kind} of {group} ({count} left out) {advice_for(group, kind)}"
            yield ManifestWarning, text, Skipped("unmodelled-kind", count, (f"{kind}.{group}",))
        if self.left_out:
            kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self.left_out.items()))
            skipped = Skipped("irrelevant-kind", self.left_out.total(), tuple(sorted(self.left_out)))
            yield ManifestWarning, f"left out, as they have no part in scheduling here: {kinds}", skipped
        for warning, first in self._unread_gpus.items():
            yield ManifestWarning, f"{warning} (first: {first})", None
        if self._unknown:
            names = ", ".join(sorted(self._unknown))
            yield UnknownFieldWarning, f"passed over, as ksched has no such fields: {names}", None
        if self._unreadable:
            causes = tuple(f"{error.where}: {error.message}" for error in self._unreadable)
            more = f"; and {len(causes) - 1} more" if len(causes) > 1 else ""
            skipped = Skipped("unreadable-object", len(causes), causes)
            yield ManifestWarning, f"left out, as it cannot be read: {causes[0]}{more}", skipped

    def _is_new(self, obj: KubeObject, document: Document, path: KeyPath) -> bool:
        """Return False if the object replaced an earlier state of itself. Raise InputError for a name clash."""
        if not obj.name:
            return True  # named by the api-server from generateName, or refused by validation
        key = (type(obj), (obj.namespace or "default") if obj.NAMESPACED else "", obj.name)
        other, other_path, index = self._first.setdefault(key, (document, path, len(self.objects)))
        if index == len(self.objects):
            return True
        if obj.metadata.uid and obj.metadata.uid == self.objects[index].metadata.uid:
            self.objects[index] = obj
            return False
        raise InputError(
            f"{obj.KIND} {obj.key} is defined twice",
            where=document.place(path),
            hint=f"it was already at {other.place(other_path)}",
        )


def _is_live(data: Any) -> bool:
    """Return whether the object comes from an API server, and so is valid even if newer than ksched."""
    meta = data.get("metadata") if isinstance(data, Mapping) else None
    return isinstance(meta, Mapping) and bool(meta.get("uid"))


def _is_text(source: str | os.PathLike[str]) -> bool:
    return isinstance(source, str) and ("\n" in source or source.lstrip()[:1] in ("{", "[") or ": " in source)


def _documents(source: str | os.PathLike[str], where: str | None, without: frozenset[str]) -> Iterator[Document]:
    if _is_text(source):
        yield from each_document(str(source), "manifest", where, without=without)
        return
    path = Path(source)
    files = [path]
    if path.is_dir():
        files = sorted(p for p in path.iterdir() if p.suffix.lower() in _SUFFIXES and p.is_file())
        if not files:
            raise InputError("the directory holds no manifests", where=str(path), hint="expected *.yaml, *.yml, *.json")
    for file in files:
        yield from each_document(file, "manifest", str(file), without=without)


def each_object(document: Document) -> Iterator[tuple[Any, KeyPath]]:
    """Yield the objects of a document with their paths. The items of a list can be read only once."""
    data = document.data
    if isinstance(data, Mapping):
        yield from _items(data, document, ())
    elif isinstance(data, list) and data and all(isinstance(item, Mapping) for item in data):
        for index, item in enumerate(data):  # what `jq .items` prints of a List
            yield from _items(item, document, (index,))
            data[index] = None
    else:
        raise InputError(f"a manifest is a map with apiVersion and kind, not {described(data)}", where=document.place())


def _items(data: Any, document: Document, path: KeyPath) -> Iterator[tuple[Any, KeyPath]]:
    """Yield ``data``, or recursively the items of a list."""
    kind = data.get("kind") if isinstance(data, Mapping) else None
    if not isinstance(kind, str) or kind in KINDS or not kind.endswith("List"):
        yield data, path
        return
    items = data.get("items")
    if not isinstance(items, list) and not (items is None and kind != "List"):
        place = document.place((*path, "items"))
        raise InputError(f"items of a {kind} must be a list, not {described(items)}", where=place)
    items = items or []
    for index, item in enumerate(items):
        if isinstance(item, Mapping) and kind != "List":  # the api-server leaves them out in typed lists
            item = {"apiVersion": data.get("apiVersion"), "kind": kind.removesuffix("List"), **item}
        yield from _items(item, document, (*path, "items", index))
        items[index] = None  # avoid holding a large list in memory twice


def _parse(cls: type[KubeObject], data: Any, document: Document, path: KeyPath) -> KubeObject:
    if data.get("apiVersion") in cls.OLDER_VERSIONS:
        if data["apiVersion"] == "autoscaling/v1":
            with suppress(AttributeError, LookupError, TypeError, ValueError):  # validation names what is malformed
                data = to_v2(data)
        data = {**data, "apiVersion": cls.API_VERSION}
    try:
        return cls.model_validate(data, by_alias=True, by_name=False)
    except ValidationError as error:
        try:
            return cls.model_validate(_as_decoded(data, error), by_alias=True, by_name=False)
        except ValidationError:
            raise _wrong_type(error, _title(cls, data), document, path) from None
    except RecursionError:
        raise InputError("the object is nested too deep", where=document.place(path)) from None


def _as_decoded(data: Any, error: ValidationError) -> Any:
    """Coerce ``data`` like the API server: 3.0 is 3, and a null map value is "", or 0 for a quantity."""
    for fault in error.errors(include_url=False):
        value = fault["input"]
        if value is None:
            data = replaced_at(data, fault["loc"], "0" if fault["type"] == "value_error" else "")
        elif isinstance(value, float) and value.is_integer() and fault["type"].startswith("int_"):
            data = replaced_at(data, fault["loc"], int(value))
    return data


# Kinds that ksched does not simulate, and whose names are like those of kinds it does.
_WITHOUT_PART: Final = frozenset({"Endpoints", "ResourceQuota", "Secret", "ServiceAccount"})
WITHOUT_EFFECT: Final = frozenset(
    {
        "args",
        "command",
        "managedFields",
        "env",
        "envFrom",
        "lifecycle",
        "livenessProbe",
        "readinessProbe",
        "startupProbe",
        "lastState",
        "projected",
    }
)
"""Maps and lists inside objects that no decision depends on."""
_GROUPS: Final = frozenset(cls.API_VERSION.rpartition("/")[0] for cls in KINDS.values())


def _class_of(
    data: Any, document: Document, path: KeyPath, *, live: bool, kinds: Mapping[str, type[KubeObject]] = KINDS
) -> type[KubeObject] | None:
    """Return an object's model, or None for an unsimulated kind. Raise InputError for a misspelt kind.

    The kind of a ``live`` object is never misspelt.
    """
    if not isinstance(data, Mapping):
        problem = f"an object is a map with apiVersion and kind, not {described(data)}"
        raise InputError(problem, where=document.where(path))
    kind, version = data.get("kind"), data.get("apiVersion")
    if not isinstance(kind, str) or not kind:
        hint = "every manifest begins with apiVersion and kind"
        raise InputError("the object has no kind", where=document.where(path), hint=hint)
    cls = kinds.get(kind)
    if cls is not None and (version in (None, cls.API_VERSION) or version in cls.OLDER_VERSIONS):
        return cls
    if isinstance(version, str) and (version, kind) in CUSTOM_KINDS:
        return CUSTOM_KINDS[version, kind]
    group = group_of(version)
    # Groups of custom resources have a domain, and may have kinds with the names of others (Knative's Service).
    if live or kind in _WITHOUT_PART or ("." in group and group not in _GROUPS):
        return None
    if cls is None:
        if version and nearest(kind, KINDS) is None:
            return None  # a kind of a newer Kubernetes
        raise _unknown_kind(kind, document.place(path))
    place = document.place(path)
    raise InputError(f"{kind} of apiVersion {version!r} is unknown", where=place, hint=f"use {cls.API_VERSION}")


def _unknown_kind(kind: str, place: str | None) -> InputError:
    close = nearest(kind, KINDS)
    hint = f"did you mean {close}? " if close else ""
    return InputError(f"unknown kind {kind[:60]!r}", where=place, hint=f"{hint}known kinds: {', '.join(sorted(KINDS))}")


def _title(cls: type[KubeObject], data: Mapping[str, Any]) -> str:
    meta = data.get("metadata")
    name = meta.get("name") if isinstance(meta, Mapping) else None
    return f"{cls.KIND} {name}" if isinstance(name, str) else cls.KIND


# --- messages -------------------------------------------------------------------------------------------------------


def _wrong_type(error: ValidationError, title: str, document: Document, path: KeyPath) -> InputError:
    """Convert pydantic's first error to a user-facing one."""
    first = error.errors(include_url=False)[0]
    location = tuple(first["loc"])
    message, hint = wrong_value(first, document.written((*path, *location)))
    return InputError(f"{title}: {dotted(location)}: {message}", where=document.place((*path, *location)), hint=hint)


class _PendingWarnings:
    """Warnings about readable objects. Identical warnings about many objects are combined."""

    def __init__(self) -> None:
        self._found: dict[tuple[type[Warning], str, KeyPath], tuple[str, int]] = {}

    def collect(
        self, obj: KubeObject, document: Document, path: KeyPath, wanted: type[Warning] = ManifestWarning
    ) -> None:
        for category, field, text in _find_warnings(obj, ()):
            if not issubclass(category, wanted):
                continue
            key = (category, obj.KIND, tuple(step for step in field if isinstance(step, str)))
            message, count = self._found.get(key, ("", 0))
            if not count:
                place = document.place((*path, *field))
                message = f"{place}: " if place else ""
                message += f"{obj.KIND} {obj.key}: {text()}"
            self._found[key] = (message, count + 1)

    def warn(self, level: int = 3) -> None:
        """Emit the warnings at stack level ``level``, by default the caller's caller."""
        for (category, _, _), (message, count) in self._found.items():
            more = f"; and {count - 1} more like it" if count > 1 else ""
            warnings.warn(message + more, category, stacklevel=level)


def unknown_fields(obj: KubeObject) -> Iterator[str]:
    """Yield the unknown fields of a cluster's object, ``Pod spec.containers.new``, and reduce its memory use."""
    inside: list[tuple[KubeModel, tuple[str, ...]]] = [(obj, ())]
    while inside:
        model, path = inside.pop()
        names = share_fields_set(model)
        for name in model.__pydantic_extra__ or ():
            yield f"{obj.KIND} {'.'.join((*map(camel, path), name))}"
        values = model.__dict__
        for name in names:
            value = values.get(name)
            if isinstance(value, KubeModel):
                inside.append((value, (*path, name)))
            elif value.__class__ is tuple and value and isinstance(value[0], KubeModel):
                below = (*path, name)
                inside += [(item, below) for item in value]


_FieldWarning = tuple[type[Warning], KeyPath, Callable[[], str]]


def _find_warnings(model: KubeModel, path: KeyPath) -> Iterator[_FieldWarning]:
    """Yield the category, path and message of each warning about ``model`` and its descendants."""
    if model.__pydantic_extra__:
        for name in model.__pydantic_extra__:
            yield UnknownFieldWarning, (*path, name), partial(_unknown_field, type(model), (*path, name))
    values = model.__dict__
    fields_set = model.__pydantic_fields_set__
    for name, alias in json_names(type(model)):
        if name not in fields_set:
            continue
        value = values[name]
        if isinstance(value, KubeModel):
            yield from _find_warnings(value, (*path, alias))
        elif isinstance(value, tuple) and value and isinstance(value[0], KubeModel):
            for index, item in enumerate(value):
                yield from _find_warnings(item, (*path, alias, index))
        elif value and name in _AMOUNTS:
            for resource in _IN_BYTES:
                if resource in value and value[resource].nano % 10**9:
                    at = (*path, alias, resource)
                    yield ManifestWarning, at, partial(_fraction_of_a_byte, at, str(value[resource].source))


def _unknown_field(model: type[KubeModel], path: KeyPath) -> str:
    close = nearest(str(path[-1]), [alias for _, alias in json_names(model)])
    return f"unknown field {dotted(path)}" + (f" (did you mean {close}?)" if close else "")


# Where the api-server warns too (upstream: pkg/api/pod/warnings.go, pkg/api/persistentvolumeclaim/util.go).
_AMOUNTS: Final = frozenset({"requests", "limits", "overhead"})
_IN_BYTES: Final = ("memory", "ephemeral-storage", "storage")


def _fraction_of_a_byte(path: KeyPath, amount: str) -> str:
    meant = f"; did you mean {amount[:-1]}Mi?" if amount.endswith("m") else ""
    return f'{dotted(path)}: fractional byte value "{amount}" is invalid, must be an integer{meant}'
