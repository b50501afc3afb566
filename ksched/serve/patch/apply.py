"""Server-side apply: merging a configuration into an object according to field ownership."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError, bad_request, internal
from ksched.common.documents import load_documents
from ksched.errors import InputError
from ksched.serve.codecs.bodies import read_object
from ksched.serve.codecs.decoding import GoError, conversion_error, parse_json
from ksched.serve.codecs.go_text import go_json
from ksched.serve.patch.field_sets import FieldSet, difference, intersection, ordered, paths, shown, union
from ksched.serve.patch.managed_fields import (
    APPLY,
    UPDATE,
    Author,
    Manager,
    Managers,
    Owned,
    after_update,
    fields_set_by,
    settable,
    without_system_fields,
)
from ksched.serve.patch.typed_values import compare, fields_of, merged, mistakes, with_structs, without
from ksched.serve.registry.resources import Served
from ksched.serve.schema.shapes import Shape, shape_of_object

_KUBECTL = "kubectl"
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"

Document = dict[str, Any]


class Applied(NamedTuple):
    """The resulting object (None if unchanged) and its managers."""

    document: Document | None
    managers: Managers


class Conflict(NamedTuple):
    """A field that another manager owns with a different value."""

    manager: Manager
    path: tuple[str, ...]


def read_configuration(body: bytes) -> Document:
    """Parse an apply configuration from YAML or JSON."""
    try:
        found = parse_json(body)
    except ValueError:
        try:
            found = load_documents(body.decode())[0].data
        except (InputError, ValueError, IndexError) as error:
            raise bad_request(f"error decoding YAML: error converting YAML to JSON: {error}") from None
    if not isinstance(found, dict):
        kind = {list: "array", str: "string", bool: "bool"}.get(type(found), "number")
        why = f"json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}"
        raise bad_request(f"error decoding YAML: error unmarshaling JSON: while decoding JSON: {why}")
    return found


class Application:
    """One configuration, ready to be applied to any revision of an object."""

    def __init__(self, config: Document, served: Served, author: Author, *, force: bool) -> None:
        """Raise ApiError if the configuration does not match the resource."""
        self._config = config
        self._served = served
        self._shape: Shape = shape_of_object(served.go_type)
        self._who = Manager(author.manager, APPLY, "", author.subresource or "")
        self._subresource = author.subresource
        self._now = author.now
        self._force = force
        self._check()

    def _check(self) -> None:
        resource = self._served.resource
        version = str(self._config.get("apiVersion") or "")
        given = f"{version if '/' in version else f'/{version}'}, Kind={self._config.get('kind') or ''}"
        if (version, self._config.get("kind")) != (resource.api_version, resource.kind):
            raise bad_request(f"invalid object type: {given}")
        metadata = self._config.get("metadata")
        if isinstance(metadata, dict) and metadata.get("managedFields") is not None:
            raise bad_request("metadata.managedFields must be nil")
        metadata = metadata if isinstance(metadata, dict) else {}
        # The name used in errors.
        self._described = f"{metadata.get('namespace') or ''}/{metadata.get('name') or ''}; {given}"
        wrong = mistakes(self._config, self._shape)
        if wrong:
            raise internal(f"failed to create typed patch object ({self._described}): {wrong}")

    def apply(self, live: Document, managers: Managers, nothing: Document | None) -> Applied:
        """Apply the configuration to ``live``.

        An object without managers is compared with the empty object ``nothing`` to infer earlier ownership. Pass None
        if the object does not exist yet.
        """
        version = self._served.resource.api_version
        if not managers and nothing is not None:
            before = Manager("before-first-apply", UPDATE, version, self._subresource or "")
            changes = settable(compare(nothing, live, self._shape), self._served, self._subresource)
            managers = after_update({}, before, version, self._now, changes)
        applied, conflicts = self._merge(live, managers)
        if conflicts and self._who.name == _KUBECTL:
            allowed = self._last_applied_fields(live)
            conflicts = [conflict for conflict in conflicts if conflict.path not in allowed]
        if conflicts and not self._force:
            raise _refused(conflicts)
        if self._who.name == _KUBECTL:
            found = self._with_last_applied(applied.document or live)
            return applied if found is live else applied._replace(document=found)
        return applied

    def decoded(self, document: Document) -> Document:
        """Decode the result to its stored form."""
        try:
            found: Document = read_object(document, self._served).value
        except GoError as error:
            why = conversion_error(document, self._served.go_type) or error
            kind = self._described.partition("; ")[2]
            raise internal(
                f"failed to convert new object ({self._described}) to proper version: "
                f"unable to convert unstructured object to {kind}: {why}"
            ) from None
        return found

    def _merge(self, live: Document, managers: Managers) -> tuple[Applied, list[Conflict]]:
        """Return the result of a forced apply, and the conflicts that it overrides."""
        version = self._served.resource.api_version
        last = managers.get(self._who)
        mine = fields_set_by(fields_of(self._config, self._shape), self._served, self._subresource)
        found = dict(managers)
        found[self._who] = Owned(mine, version, last.time if last else None)
        document = merged(live, self._config, self._shape)
        if last is not None:
            document = _pruned(document, last.fields, found, self._shape)
        changed, removed = settable(compare(live, document, self._shape), self._served, self._subresource)
        conflicts = []
        for other, owned in managers.items():
            if other == self._who:
                continue
            conflicts += [Conflict(other, path) for path in paths(intersection(owned.fields, changed))]
            found[other] = owned._replace(fields=difference(difference(owned.fields, changed), removed))
        is_same = document == live
        time = found[self._who].time if is_same else self._now
        found[self._who] = Owned(ordered(without_system_fields(mine)), version, time)
        left = {who: owned for who, owned in found.items() if owned.fields}
        return Applied(None if is_same else document, left), conflicts

    # -- migration from client-side apply --

    def _last_applied_fields(self, live: Document) -> set[tuple[str, ...]]:
        """Return the fields unchanged since kubectl's last client-side apply, which it may take over."""
        text = (live["metadata"].get("annotations") or {}).get(_LAST_APPLIED)
        try:
            last = json.loads(text or "null")
        except ValueError:
            return set()
        if not isinstance(last, dict) or last.get("apiVersion") != self._served.resource.api_version:
            return set()
        if mistakes(last, self._shape):
            return set()
        changed, removed = compare(last, live, self._shape)
        return set(paths(difference(difference(fields_of(last, self._shape), changed), removed)))

    def _with_last_applied(self, document: Document) -> Document:
        """Update an existing last-applied annotation, so that client-side apply still works."""
        metadata = document["metadata"]
        annotations = metadata.get("annotations") or {}
        if not annotations.get(_LAST_APPLIED):
            return document
        config = dict(self._config)
        given = config.get("metadata") or {}
        if given.get("annotations"):
            kept = {key: value for key, value in given["annotations"].items() if key != _LAST_APPLIED}
            config["metadata"] = {**given, "annotations": kept}
        text = go_json(config) + "\n"
        return document | {"metadata": metadata | {"annotations": annotations | {_LAST_APPLIED: text}}}


def _pruned(document: Document, last: FieldSet, managers: Managers, shape: Shape) -> Document:
    """Remove fields that the manager no longer applies and no other manager owns."""
    last = with_structs(last, shape)
    there = with_structs(fields_of(document, shape), shape)
    owned: FieldSet = {}
    for manager in managers.values():
        owned = union(owned, manager.fields)
    kept = with_structs(fields_of(without(document, last, shape), shape), shape)
    without_owned: Document = without(document, difference(there, union(kept, with_structs(owned, shape))), shape)
    # Restore fields that were removed with their parent but never belonged to this manager.
    kept = with_structs(fields_of(without_owned, shape), shape)
    found: Document = without(document, intersection(difference(there, kept), last), shape)
    return found


def _refused(conflicts: list[Conflict]) -> ApiError:
    conflicts = sorted(conflicts, key=lambda conflict: conflict.manager)
    causes = [
        {"reason": "FieldManagerConflict", "message": f"conflict with {_named(manager)}", "field": shown(path)}
        for manager, path in conflicts
    ]
    if len(conflicts) == 1:
        message = f"Apply failed with 1 conflict: {causes[0]['message']}: {causes[0]['field']}"
        return ApiError(409, "Conflict", message, {"causes": causes})
    lines = []
    for manager in dict.fromkeys(conflict.manager for conflict in conflicts):
        lines.append(f"conflicts with {_named(manager)}:")
        lines += [f"- {shown(path)}" for other, path in conflicts if other == manager]
    text = "\n".join(lines)
    return ApiError(409, "Conflict", f"Apply failed with {len(conflicts)} conflicts: {text}", {"causes": causes})


def _named(manager: Manager) -> str:
    subresource = f' with subresource "{manager.subresource}"' if manager.subresource else ""
    version = f" using {manager.api_version}" if manager.operation == UPDATE else ""
    return f'"{manager.name}"{subresource}{version}'
