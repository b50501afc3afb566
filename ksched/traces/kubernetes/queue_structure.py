"""Check the structure of custom resources, before the allow-list silently drops values of the wrong type."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ksched.errors import InputError
from ksched.objects import Quantity
from ksched.traces.kubernetes.reduction import picked

_QUOTA = {"name": str, "nominalQuota": Quantity, "borrowingLimit": Quantity, "lendingLimit": Quantity}
_SPEC = {
    "resourceGroups": [{"flavors": [{"name": str, "resources": [_QUOTA]}]}],
    **dict.fromkeys(("clusterQueue", "cohort", "cohortName", "parent", "parentName"), str),
    **dict.fromkeys(("queueingStrategy", "stopPolicy"), str),
    **dict.fromkeys(("fairSharing", "flavorFungibility", "nodeLabels", "preemption"), dict),
}
"""The fields of Kueue's kinds, as no two give one name different types. The plugin Kueue checks the values."""
_REQUIRED = ("flavors", "resources", "name", "nominalQuota")
_TYPE_NAMES: dict[type, str] = {dict: "a map", list: "a list", str: "a string"}


def check_structure(manifest: Mapping[str, Any], title: str, spec: Mapping[str, Any] = _SPEC) -> None:
    """Raise InputError if a field of an object's spec is missing or invalid. ``title`` names the object."""
    if problem := next(_problems(manifest.get("spec"), spec, "spec"), None):
        raise InputError(f"{title} is malformed: {problem}", hint="correct this object, or remove it from the input")


def _problems(value: Any, expected: Any, path: str) -> Iterator[str]:
    """Compare a value with a type, a dict of fields, or a list of one such item."""
    if value is None and not path.endswith("]"):
        return
    if expected is Quantity:
        try:
            if Quantity.parse(str(value)).milli_value() < 0:
                yield f"{path} must not be negative"
        except ValueError:
            yield f"{path} must be a quantity such as 8 or 16Gi"
        return
    expected_type = expected if isinstance(expected, type) else type(expected)
    if not issubclass(type(value), expected_type):
        yield f"{path} must be {_TYPE_NAMES[expected_type]}"
    elif isinstance(expected, dict):
        for name, field in expected.items():
            if name in _REQUIRED and value.get(name) in (None, []):
                yield f"{path} needs {name}; it has {', '.join(map(str, picked(value, value))) or 'no fields'}"
            yield from _problems(value.get(name), field, f"{path}.{name}")
    elif isinstance(expected, list):
        for index, item in enumerate(value):
            yield from _problems(item, expected[0], f"{path}[{index}]")
