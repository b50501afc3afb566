"""Field ownership: ``metadata.managedFields`` (apimachinery pkg/util/managedfields)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from ksched.serve.patch.field_sets import FieldSet, check, difference, matching, ordered, union, without_trees
from ksched.serve.patch.typed_values import FieldChanges
from ksched.serve.registry.resources import Served

APPLY = "Apply"
UPDATE = "Update"

_MAX_UPDATERS = 10
_OLD_UPDATERS = "ancient-changes"


class Author(NamedTuple):
    """The manager, subresource and time of a request."""

    manager: str
    subresource: str | None
    now: str


class Manager(NamedTuple):
    """The identity of a manager. Appliers have no version, because they are the same in all versions."""

    name: str
    operation: str
    api_version: str
    subresource: str


class Owned(NamedTuple):
    """The fields that a manager owns in ``api_version``, and the time it last acquired any."""

    fields: FieldSet
    api_version: str
    time: str | None


Managers = dict[Manager, Owned]


class Entries(list[dict[str, Any]]):
    """``managedFields`` as it is stored. Two are equal when only their times differ: such an update writes nothing."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, list) and [_timeless(entry) for entry in self] == [_timeless(entry) for entry in other]

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = None


def _timeless(entry: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in entry.items() if key != "time"}


def read(entries: Iterable[dict[str, Any]]) -> Managers:
    """Parse ``managedFields``. Raise ValueError for a malformed entry."""
    found = {}
    for index, entry in enumerate(entries):
        operation, version = entry.get("operation"), entry.get("apiVersion")
        if operation not in (APPLY, UPDATE):
            raise ValueError("operation must be `Apply` or `Update`")
        if not version:
            raise ValueError("apiVersion must not be empty")
        if not entry.get("fieldsType"):
            raise ValueError(f"missing fieldsType in managed fields entry {index}")
        if entry["fieldsType"] != "FieldsV1":
            raise ValueError(f'invalid fieldsType "{entry["fieldsType"]}" in managed fields entry {index}')
        who = Manager(
            entry.get("manager") or "", operation, "" if operation == APPLY else version, entry.get("subresource") or ""
        )
        fields = entry.get("fieldsV1") or {}
        if not isinstance(entries, Entries):  # a client wrote them
            check(fields)
        found[who] = Owned(fields, version, entry.get("time"))
    return found


def write(managers: Managers) -> Entries | None:
    """Serialize managers as ``managedFields``, or return None if there are none."""
    return (
        Entries(_entry(who, managers[who]) for who in sorted(managers, key=lambda who: _order(who, managers[who])))
        or None
    )


def _order(who: Manager, owned: Owned) -> tuple[str, ...]:
    return who.operation, owned.time or "", who.name, owned.api_version, who.subresource


def _entry(who: Manager, owned: Owned) -> dict[str, Any]:
    entry = {
        "manager": who.name,
        "operation": who.operation,
        "apiVersion": owned.api_version,
        "time": owned.time,
        "fieldsType": "FieldsV1",
        "fieldsV1": owned.fields,
        "subresource": who.subresource,
    }
    return {key: value for key, value in entry.items() if value is not None and value != ""}


def known(live: list[dict[str, Any]] | None, given: list[dict[str, Any]] | None) -> Managers:
    """Return the managers that an update starts from: the client's if valid, otherwise the stored ones."""
    if given is not None and (not given or given == [{}]):
        return {}
    for entries in (given, live):
        try:
            if entries:
                return read(entries)
        except ValueError:
            continue
    return {}


def after_update(managers: Managers, who: Manager, version: str, now: str, changes: FieldChanges) -> Managers:
    """Return the managers after an update: ``who`` owns the changed fields, and removed fields have no owner."""
    found = {}
    for other, owned in managers.items():
        left = difference(difference(owned.fields, changes.changed), changes.removed)
        if left:
            found[other] = owned._replace(fields=left)
    mine = difference(changes.changed, _NEVER_OWNED)
    if mine:
        before = found.get(who)
        found[who] = Owned(ordered(union(mine, before.fields) if before else mine), version, now)
    return _without_old_updaters(found)


_NEVER_OWNED: FieldSet = {
    "f:apiVersion": {},
    "f:kind": {},
    "f:metadata": {
        ".": {},
        **{
            f"f:{name}": {}
            for name in (
                "name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation",
                "managedFields", "resourceVersion",
            )
        },
    },
}  # fmt: skip


def without_system_fields(fields: FieldSet) -> FieldSet:
    """Remove the fields that no manager can own."""
    return difference(fields, _NEVER_OWNED)


def after_scaling(managers: Managers, name: str, version: str, before: int, after: int) -> Managers:
    """Return the managers after a write to the scale subresource, which has its own managers and version.

    Upstream's round trip loses times and the updaters in the object's version. A Scale omits 0 replicas, so no manager
    owns that value or the one that follows it.
    """
    owners = [who for who, owned in managers.items() if "f:replicas" in owned.fields.get("f:spec", {})]
    if not owners:
        return managers
    found = {}
    for who, owned in managers.items():
        if who not in owners or (who.operation == APPLY and before == after):
            found[who] = owned
            continue
        left = difference(owned.fields, _REPLICAS)
        if left:
            found[who] = owned._replace(fields=left)
        if before == after:
            found[who._replace(api_version=_SCALE_VERSION)] = Owned(_REPLICAS, version, None)
    if after and before != after:
        found[Manager(name, UPDATE, _SCALE_VERSION, "scale")] = Owned(_REPLICAS, version, None)
    return found


_REPLICAS: FieldSet = {"f:spec": {"f:replicas": {}}}
_SCALE_VERSION = "autoscaling/v1"


def _without_old_updaters(managers: Managers) -> Managers:
    """Merge the oldest update managers, per version, until their number is within the limit."""
    updaters = [who for who in managers if who.operation == UPDATE]
    excess = len(updaters) - _MAX_UPDATERS
    if excess <= 0:
        return managers
    managers = dict(managers)
    updaters.sort(key=lambda who: (managers[who].time or "", who))
    firsts: dict[str, Manager] = {}
    for who in updaters:
        if excess <= 0:
            break
        owned = managers[who]
        first = firsts.setdefault(owned.api_version, who)
        if first is who:
            continue
        joined = Manager(_OLD_UPDATERS, UPDATE, owned.api_version, "")
        if joined not in managers:
            managers[joined] = managers.pop(first)
        managers[joined] = Owned(union(owned.fields, managers[joined].fields), owned.api_version, owned.time)
        del managers[who]
        excess -= 1
    return managers


def settable(changes: FieldChanges, served: Served, subresource: str | None) -> FieldChanges:
    """Keep the changes that this subresource permits; the rest will be reset."""
    return FieldChanges(*(fields_set_by(fields, served, subresource) for fields in changes))


def fields_set_by(fields: FieldSet, served: Served, subresource: str | None) -> FieldSet:
    """Keep the fields that this subresource can set (the strategies' GetResetFields)."""
    if subresource in _SET_ONLY:
        return matching(fields, _SET_ONLY[subresource])
    if subresource == "status":
        reset = _METADATA if served.resource.is_custom else _KEPT_BY_STATUS.get(served.resource.plural, {})
        return without_trees(fields, {"f:spec": {}, **reset})
    return without_trees(fields, {"f:status": {}}) if "status" in served.resource.subresources else fields


_METADATA: FieldSet = {"f:metadata": {}}
_KEPT_BY_STATUS: dict[str, FieldSet] = {
    "pods": {"f:metadata": {"f:deletionTimestamp": {}, "f:ownerReferences": {}}},
    "deployments": {"f:metadata": {"f:labels": {}}},
    "certificatesigningrequests": {"f:status": {"f:conditions": {}}},
    "volumeattachments": _METADATA,
    "resourceclaims": _METADATA,
}
"""Fields besides the spec that a status update preserves."""

_RESIZED: FieldSet = {"*": {"f:resources": {}, "f:resizePolicy": {}}}
_SET_ONLY: dict[str | None, FieldSet] = {
    "ephemeralcontainers": {"f:spec": {"f:ephemeralContainers": {}}},
    "resize": {"f:spec": {"f:containers": _RESIZED, "f:initContainers": _RESIZED}},
}
