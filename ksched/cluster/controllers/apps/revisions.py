"""ControllerRevisions (pkg/controller/history), and name hashes identical to upstream's.

A pod template is hashed as a printed Go struct (ComputeHash, dump.ForHash), revision data as JSON
(HashControllerRevision). Both need the struct's ordered fields from ``template_fields.json``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from importlib.resources import files
from typing import Any, Final, NamedTuple

from ksched.cluster.apiserver.registry import ALPHABET
from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.common.owned import Owned
from ksched.cluster.controllers.common.pods import controller_reference
from ksched.cluster.controllers.common.workqueue import call, checked, if_found
from ksched.objects.apis.apps import ControllerRevision
from ksched.objects.core.pod import PodTemplateSpec
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.machinery.meta import KubeObject, ObjectMeta

TEMPLATE = "core/v1.PodTemplateSpec"
_OFFSET, _PRIME, _MASK = 2166136261, 16777619, 0xFFFFFFFF
_NIL = "<nil>"
_UNSET_TIME = "{Time:(time.Time){wall:(uint64)0 ext:(int64)0 loc:(*time.Location)<nil>}}"
_QUANTITY = re.compile(r"([+-]?)(\d*)\.?(\d*)([eE][+-]?\d+|[a-zA-Z]*)")
_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {suffix: 10 * power for power, suffix in enumerate(("Ki", "Mi", "Gi", "Ti", "Pi", "Ei"), start=1)}


def template_hash(template: PodTemplateSpec, collisions: int | None) -> str:
    """Return the hash of a pod template; ``collisions`` makes it differ for the same one."""
    printed = _printed(TEMPLATE, template.to_dict())
    digest = _OFFSET
    for byte in f"({_short(TEMPLATE)}){printed}".encode():  # FNV-1a
        digest = (digest ^ byte) * _PRIME & _MASK
    if collisions is not None:
        for byte in collisions.to_bytes(8, "little"):
            digest = (digest ^ byte) * _PRIME & _MASK
    return _encoded_safely(digest)


def data_hash(data: str, collisions: int | None) -> str:
    """Return the hash of a ControllerRevision's data, which is JSON."""
    digest = _OFFSET
    for byte in (data + ("" if collisions is None else str(collisions))).encode():  # FNV-1: the other way round
        digest = digest * _PRIME & _MASK ^ byte
    return _encoded_safely(digest)


def template_json(template: PodTemplateSpec) -> dict[str, Any]:
    """Convert a pod template to Go's JSON form, which includes empty non-pointer structs."""
    written: dict[str, Any] = _written(TEMPLATE, template.to_dict())
    return written


def compact_json(document: Mapping[str, Any]) -> str:
    """Serialize as Go does: sorted keys, no spaces, HTML-safe."""
    text = json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    for character in "<>&\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text


def _encoded_safely(digest: int) -> str:
    """Encode a number without vowels (rand.SafeEncodeString)."""
    return "".join(ALPHABET[ord(digit) % len(ALPHABET)] for digit in str(digest))


class _Field(NamedTuple):
    json: str
    go: str
    kind: str
    flags: str


@cache
def _fields() -> tuple[dict[str, str], dict[str, list[_Field]]]:
    """Load the named types and struct fields."""
    found = json.loads(files(__package__).joinpath("template_fields.json").read_text("utf-8"))
    return found["named"], {name: [_Field(*entry) for entry in fields] for name, fields in found["structs"].items()}


@cache
def _plain(kind: str) -> str:
    named, _ = _fields()
    while kind in named:
        kind = named[kind]
    return kind


@cache
def _short(kind: str) -> str:
    """Return a type's name as Go prints it: ``v1.PodSpec``."""
    return re.sub(r"\w+/(?=v\w+\.)", "", kind)


# -- as Go prints a value (spew's %#v) --------------------------------------------------------------------------------


def _printed(kind: str, value: Any) -> str:
    """Format a value without its type name."""
    if value is None:
        return _printed_zero(kind)
    plain = _plain(kind)
    if plain.startswith("*"):
        return _printed(plain[1:], value)
    if plain.startswith("[]"):
        return f"[{' '.join(_printed(plain[2:], item) for item in value)}]"
    if plain.startswith("map["):
        item = plain.partition("]")[2]
        return f"map[{' '.join(f'{key}:{_printed(item, value[key])}' for key in sorted(value))}]"
    if plain in _fields()[1]:
        return f"{{{' '.join(_printed_field(field, value) for field in _fields()[1][plain])}}}"
    if plain == "resource.Quantity":
        return _printed_quantity(str(value))
    if plain == "intstr.IntOrString":
        number, text = (value, "") if isinstance(value, int) else (0, value)
        return f"{{Type:(intstr.Type){int(not isinstance(value, int))} IntVal:(int32){number} StrVal:(string){text}}}"
    return str(value).lower() if isinstance(value, bool) else str(value)


def _printed_field(field: _Field, struct: Mapping[str, Any]) -> str:
    value = struct.get(field.json) if field.json else struct
    return f"{field.go}:({_short(field.kind)}){_printed(field.kind, value)}"


@cache
def _printed_zero(kind: str) -> str:
    """Format a type's zero value."""
    plain = _plain(kind)
    if plain.startswith(("*", "[]", "map[")):
        return _NIL
    if plain in _fields()[1]:
        return _printed(kind, {})
    zeros = {"bool": "false", "int32": "0", "int64": "0", "meta/v1.Time": _UNSET_TIME}
    return _printed(kind, "0") if plain == "resource.Quantity" else zeros.get(plain, "")


def _printed_quantity(text: str) -> str:
    """Format the resource.Quantity parsed from ``text``."""
    sign, whole, fraction, suffix = _QUANTITY.fullmatch(text).groups()  # type: ignore[union-attr]
    whole = whole.lstrip("0")
    number, notation = int(f"{sign}{whole}{fraction}" or 0) if whole or fraction else 0, "DecimalSI"
    if suffix in _BINARY:
        number, scale, notation = number << _BINARY[suffix], 0, "BinarySI"
    elif suffix in _DECIMAL:
        scale = _DECIMAL[suffix]
    else:
        scale, notation = int(suffix[1:]), "DecimalExponent"
    amount = f"{{value:(int64){number} scale:(resource.Scale){scale - len(fraction)}}}"
    decimal = "{Dec:(*inf.Dec)<nil>}"
    return (
        f"{{i:(resource.int64Amount){amount} d:(resource.infDecAmount){decimal} s:(string){text} "
        f"Format:(resource.Format){notation}}}"
    )


# -- as Go writes a value in JSON -------------------------------------------------------------------------------------


def _written(kind: str, value: Any) -> Any:
    plain = _plain(kind).lstrip("*")
    if value is None:
        return None
    if plain.startswith("[]"):
        return [_written(plain[2:], item) for item in value]
    if plain.startswith("map["):
        return dict(value)
    if plain not in _fields()[1]:
        return value
    out: dict[str, Any] = {}
    for field in _fields()[1][plain]:
        if not field.json:
            out |= _written(field.kind, value)
            continue
        known = value.get(field.json)
        if known is None and _plain(field.kind) in _fields()[1]:
            known = {}  # a non-pointer struct is never empty
        known = _written(field.kind, known)
        if known or known == {} or "o" not in field.flags or (known is not None and field.kind.startswith("*")):
            out[field.json] = known
    return out


REVISION_LABEL: Final = "controller-revision-hash"
"""Pod label naming its revision: by hash in a DaemonSet, by name in a StatefulSet."""

_data: IdentityCache[PodTemplateSpec, dict[str, Any]] = IdentityCache()
_templates: IdentityCache[ControllerRevision, PodTemplateSpec] = IdentityCache()


def data_of(template: PodTemplateSpec) -> dict[str, Any]:
    """Return the patch that gives an object this template."""
    data = _data.get(template)
    if data is None:
        data = _data.put(template, {"spec": {"template": template_json(template) | {"$patch": "replace"}}})
    return data


def template_of(revision: ControllerRevision) -> PodTemplateSpec:
    """Return the template that the patch gives."""
    template = _templates.get(revision)
    if template is None:
        fields = {name: value for name, value in revision.data["spec"]["template"].items() if name != "$patch"}
        template = _templates.put(revision, PodTemplateSpec.model_validate(fields))
    return template


class Revisions:
    """The revisions of the objects of one kind. Methods that give ``Any`` are steps of a sync."""

    def __init__(
        self, context: Context, owner: type[KubeObject], changed: Callable[[str], object] = lambda key: None
    ) -> None:
        self._client = context.client
        self._owned = Owned(context, ControllerRevision, owner, changed)

    def of(self, owner: KubeObject) -> Any:
        """Return the owner's revisions, the oldest first."""
        found: list[ControllerRevision] = yield from self._owned.claim(owner)
        return sorted(found, key=lambda r: (r.revision or 0, r.metadata.creation_timestamp or "", r.name))

    def create(self, owner: Any, name: str, labels: dict[str, str], number: int) -> Any:
        """Create a revision of the owner's current template; return it and the error."""
        meta = ObjectMeta(
            name=name,
            namespace=owner.namespace,
            labels=owner.spec.template.metadata.labels | labels,
            annotations=owner.metadata.annotations,
            owner_references=(controller_reference(owner),),
        )
        revision = ControllerRevision(metadata=meta, data=data_of(owner.spec.template), revision=number)
        return (yield call(self._client.create, revision))

    def renumber(self, revision: ControllerRevision, number: int) -> Any:
        """Renumber a revision whose template is current again."""
        return (yield from checked(self._client.update, revision.replaced(revision=number)))

    def delete(self, revisions: Sequence[ControllerRevision]) -> Any:
        """Delete these one after the other."""
        for revision in revisions:
            yield from if_found(self._client.delete, ControllerRevision, revision.namespace, revision.name)
