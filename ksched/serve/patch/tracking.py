"""Field manager tracking for writes, and conversion to and from Scale."""

from __future__ import annotations

from functools import cache
from typing import Any

from ksched.cluster.apiserver.errors import internal
from ksched.objects.kinds import default
from ksched.objects.machinery.base import json_names
from ksched.serve.codecs.encoding import encode
from ksched.serve.patch import managed_fields
from ksched.serve.patch.apply import Application
from ksched.serve.patch.managed_fields import UPDATE, Author, Manager, Managers
from ksched.serve.patch.typed_values import Undivided, compare
from ksched.serve.registry.resources import Served
from ksched.serve.schema import Type, type_of
from ksched.serve.schema.shapes import shape_of_object
from ksched.serve.tables.printers import at, selector

SCALE = type_of("autoscaling/v1.Scale")
_METADATA = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
_PATHS = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
"""The scale paths of built-in kinds, in CustomResourceDefinition format."""


def scale_of(served: Served, obj: Any) -> dict[str, Any]:
    """Return the Scale of an object."""
    document = served.encode(obj)
    paths = served.resource.scale or _PATHS
    wanted, present = (at(document, paths[name][1:]) or 0 for name in ("specReplicasPath", "statusReplicasPath"))
    scale = {
        "metadata": {key: document["metadata"][key] for key in _METADATA if key in document["metadata"]},
        "spec": {"replicas": wanted},
        "status": {"replicas": present, "selector": _selector(document, paths)},
    }
    return {"kind": "Scale", "apiVersion": "autoscaling/v1"} | encode(scale, SCALE)


def with_replicas(served: Served, obj: Any, replicas: int) -> Any:
    """Return a copy with the desired replica count set."""
    if served.resource.scale is None:
        return obj.replaced(spec=obj.spec.replaced(replicas=replicas))
    first, *rest = served.resource.scale["specReplicasPath"][1:].split(".")
    return obj.replaced(**{first: _with(getattr(obj, first, None), rest, replicas)})


def _with(value: Any, path: list[str], new: Any) -> Any:
    """Return a copy of ``value`` with ``new`` at ``path``."""
    if not path:
        return new
    name, *rest = path
    return (value or {}) | {name: _with((value or {}).get(name), rest, new)}


def _selector(document: dict[str, Any], paths: dict[str, str]) -> str:
    """Format the replicas' pod selector."""
    if paths is not _PATHS:
        return at(document, paths.get("labelSelectorPath", ".")[1:]) or ""
    found = document["spec"].get("selector")
    # A ReplicationController selects by labels alone.
    is_plain = found is not None and not found.keys() & {"matchLabels", "matchExpressions"}
    return selector({"matchLabels": found} if is_plain else found)


Document = dict[str, Any]


def tracked(served: Served, current: Any, document: Document, author: Author) -> Any:
    """Build the object for ``document``. Its author owns all changes from ``current`` (None on creation)."""
    metadata = dict(document["metadata"])
    given = metadata.pop("managedFields", None)
    if author.subresource is not None:
        given = None
    wanted = default(served.model_of(document | {"metadata": metadata}))
    after = served.encode(wanted)
    if current is None:
        managers = managed_fields.known(None, given)
        return managed(wanted, _after_update(managers, _empty_object(served.go_type), after, served, author))
    before = served.encode(current)
    managers = managed_fields.known(current.metadata.managed_fields, given)
    if managers:
        managers = _after_update(managers, before, after, served, author)
    return managed(_with_unchanged(wanted, current, before, after), managers)


def _with_unchanged(wanted: Any, current: Any, before: Document, after: Document) -> Any:
    """Reuse the parts of ``current`` that encode identically, since empty values have several representations."""
    kept = {
        name: getattr(current, name)
        for name, shown in json_names(current.__class__)
        if name != "metadata" and shown in before and before[shown] == after.get(shown)
    }
    return wanted.replaced(**kept)


def _after_update(managers: Managers, before: Document, after: Document, served: Served, author: Author) -> Managers:
    version = served.resource.api_version
    try:
        changes = compare(before, after, shape_of_object(served.go_type))
    except Undivided:
        return {}
    changes = managed_fields.settable(changes, served, author.subresource)
    who = Manager(author.manager, UPDATE, version, author.subresource or "")
    return managed_fields.after_update(managers, who, version, author.now, changes)


def applied(served: Served, current: Any, application: Application) -> tuple[Document | None, Managers]:
    """Apply a configuration and return (the result or None if unchanged, the managers)."""
    nothing = _empty_object(served.go_type)
    if current is None:
        return application.apply(nothing, {}, None)
    try:
        managers = managed_fields.read(current.metadata.managed_fields or ())
    except ValueError as error:
        raise internal(f"failed to decode managed fields: {error}") from None
    return application.apply(served.encode(current), managers, nothing)


def scaled(served: Served, current: Any, replicas: int, manager: str) -> Any:
    """Set the replica count through the scale subresource, updating the managers."""
    before = scale_of(served, current)["spec"].get("replicas", 0)
    managers = managed_fields.known(current.metadata.managed_fields, None)
    managers = managed_fields.after_scaling(managers, manager, served.resource.api_version, before, replicas)
    return managed(with_replicas(served, current, replicas), managers)


@cache
def _empty_object(go_type: Type) -> Document:
    """Return the empty object that a new object is compared with."""
    return encode({}, go_type)


def managed(obj: Any, managers: Managers) -> Any:
    """Return ``obj`` with these managers."""
    return obj.replaced(metadata=obj.metadata.replaced(managed_fields=managed_fields.write(managers)))
