"""The object that a request wants to be stored, with the managers of its fields brought up to date."""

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

# The replicas of an object in the form that all kinds with replicas share: a Scale.
SCALE = type_of("autoscaling/v1.Scale")
_METADATA = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
_PATHS = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
"""Where built-in kinds have what the definition of a custom resource gives the paths of."""


def scale_of(served: Served, obj: Any) -> dict[str, Any]:
    """The Scale of an object."""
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
    """The object with so many replicas wanted."""
    if served.resource.scale is None:
        return obj.replaced(spec=obj.spec.replaced(replicas=replicas))
    first, *rest = served.resource.scale["specReplicasPath"][1:].split(".")
    return obj.replaced(**{first: _with(getattr(obj, first, None), rest, replicas)})


def _with(value: Any, path: list[str], new: Any) -> Any:
    """``value`` with ``new`` at this path in it."""
    if not path:
        return new
    name, *rest = path
    return (value or {}) | {name: _with((value or {}).get(name), rest, new)}


def _selector(document: dict[str, Any], paths: dict[str, str]) -> str:
    """Which pods the replicas are, as text."""
    if paths is not _PATHS:
        return at(document, paths.get("labelSelectorPath", ".")[1:]) or ""
    found = document["spec"].get("selector")
    # A ReplicationController selects by labels alone.
    is_plain = found is not None and not found.keys() & {"matchLabels", "matchExpressions"}
    return selector({"matchLabels": found} if is_plain else found)


Document = dict[str, Any]


def tracked(served: Served, current: Any, document: Document, author: Author) -> Any:
    """The object for ``document``, whose author owns what is not as in ``current``; that is None for a new object."""
    metadata = dict(document["metadata"])
    given = metadata.pop("managedFields", None)
    if author.subresource is not None:
        given = None
    wanted = default(served.model_of(document | {"metadata": metadata}))
    after = served.encode(wanted)
    if current is None:
        managers = _after_update(managed_fields.known(None, given), _nothing(served.go_type), after, served, author)
        return managed(wanted, managers)
    before = served.encode(current)
    managers = managed_fields.known(current.metadata.managed_fields, given)
    if managers:
        managers = _after_update(managers, before, after, served, author)
    return managed(_with_unchanged(wanted, current, before, after), managers)


def _with_unchanged(wanted: Any, current: Any, before: Document, after: Document) -> Any:
    """``wanted`` with the parts of ``current`` that a client sees alike: they may differ in how nothing is said."""
    kept = {
        name: getattr(current, name)
        for name, shown in json_names(type(current))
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
    """(what comes of applying a configuration to ``current``, None if it stays as it is; the managers)."""
    nothing = _nothing(served.go_type)
    if current is None:
        return application.apply(nothing, {}, None)
    try:
        managers = managed_fields.read(current.metadata.managed_fields or ())
    except ValueError as error:
        raise internal(f"failed to decode managed fields: {error}") from None
    return application.apply(served.encode(current), managers, nothing)


def scaled(served: Served, current: Any, replicas: int, manager: str) -> Any:
    """``current`` with so many replicas; its scale has managers of its own."""
    before = scale_of(served, current)["spec"].get("replicas", 0)
    managers = managed_fields.known(current.metadata.managed_fields, None)
    managers = managed_fields.after_scaling(managers, manager, served.resource.api_version, before, replicas)
    return managed(with_replicas(served, current, replicas), managers)


@cache
def _nothing(go_type: Type) -> Document:
    """What the first version of an object is compared with."""
    return encode({}, go_type)


def managed(obj: Any, managers: Managers) -> Any:
    """``obj`` with these managers."""
    return obj.replaced(metadata=obj.metadata.replaced(managed_fields=managed_fields.write(managers)))
