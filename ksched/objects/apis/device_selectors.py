"""Device selectors: CEL expressions over the properties that a driver publishes.

Upstream: staging/src/k8s.io/dynamic-resource-allocation/cel/compile.go. ``device`` has ``driver``,
``allowMultipleAllocations``, ``attributes`` and ``capacity``, the last two by domain and name. Capacities are
quantities and versions are semvers, with the functions Kubernetes gives them. An expression that is neither true nor
false of a device, such as one that reads an attribute the device lacks, raises :class:`SelectorError`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cache, lru_cache, partial
from operator import itemgetter
from typing import Any, NamedTuple

from ksched.errors import InputError
from ksched.objects.apis.devices import Device, DeviceAttribute, DeviceSelector
from ksched.objects.machinery.quantity import Quantity

_QUANTITY, _SEMVER = "quantity", "semver"
"""The CEL library has no custom types, so a quantity (nanos) or semver (text) is a map with this single key."""
_SEMVER_SHAPE = re.compile(r"(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-([0-9A-Za-z.-]+))?(?:\+[0-9A-Za-z.-]+)?", re.A)
_BIND = "cel.bind("


class SelectorError(ValueError):
    """An expression that fails to compile or to evaluate for a device."""


class CompilationError(SelectorError):
    """An expression that fails to compile."""


class DeviceShape(NamedTuple):
    """The properties of a device that selectors can read. Equivalent devices have equal shapes.

    ``attributes`` are (domain, name, type, value), ``capacity`` (domain, name, nanos).
    """

    driver: str
    shared: bool
    attributes: tuple[tuple[str, str, str, Any], ...]
    capacity: tuple[tuple[str, str, int], ...]


def shape_of(driver: str, device: Device) -> DeviceShape:
    """Return the shape of a device; names without a domain are in the driver's."""
    attributes = [(*_qualified(name, driver), *_typed(value)) for name, value in device.attributes.items()]
    capacity = [
        (*_qualified(name, driver), found.value.nano if found.value is not None else 0)
        for name, found in device.capacity.items()
    ]
    shared = bool(device.allow_multiple_allocations)
    return DeviceShape(driver, shared, tuple(sorted(attributes, key=itemgetter(0, 1))), tuple(sorted(capacity)))


def selects(selectors: Iterable[DeviceSelector], shape: DeviceShape) -> bool:
    """Return whether a device matches all selectors, stopping at the first mismatch."""
    return all(_is_true(selector.cel.expression or "" if selector.cel else "", shape) for selector in selectors)


def _qualified(name: str, driver: str) -> tuple[str, str]:
    domain, slash, identifier = name.rpartition("/")
    return (domain, identifier) if slash else (driver, name)


def _typed(value: DeviceAttribute) -> tuple[str, Any]:
    if value.int_value is not None:
        return "int", value.int_value
    if value.bool_value is not None:
        return "bool", value.bool_value
    if value.string is not None:
        return "string", value.string
    return "version", value.version


@lru_cache(maxsize=1 << 14)
def _is_true(expression: str, shape: DeviceShape) -> bool:
    program, attributes = _program(expression), _attributes(shape)
    capacity: dict[str, dict[str, Any]] = {}
    for domain, name, nano in shape.capacity:
        capacity.setdefault(domain, {})[name] = {_QUANTITY: str(nano)}
    device = {
        "driver": shape.driver,
        "allowMultipleAllocations": shape.shared,
        "attributes": attributes,
        "capacity": capacity,
    }
    while True:
        try:
            found = program.execute(_context(device))
        except KeyError as error:
            missing = str(error.args[0])
            if missing in attributes and missing in capacity:
                raise SelectorError(f"no such key: {missing}") from None
            # A missing domain is an empty map, not an error.
            attributes.setdefault(missing, {})
            capacity.setdefault(missing, {})
        except Exception as error:
            raise SelectorError(" ".join(str(error).split())) from None
        else:
            if not isinstance(found, bool):
                raise SelectorError(f"must evaluate to bool, not {type(found).__name__}")
            return found


def _attributes(shape: DeviceShape) -> dict[str, dict[str, Any]]:
    attributes: dict[str, dict[str, Any]] = {}
    for domain, name, kind, value in shape.attributes:
        if value is None:
            raise SelectorError(f"attribute {name}: unsupported attribute value")
        attributes.setdefault(domain, {})[name] = _semver(value) if kind == "version" else value
    return attributes


# -- the CEL library ---------------------------------------------------------------------------------------------------


def _cel() -> Any:
    try:
        import cel
    except ImportError:
        raise InputError(
            "the selectors of device claims are CEL expressions, which need a library",
            hint="pip install 'ksched[claims]'",
        ) from None
    return cel


@cache
def _program(expression: str) -> Any:
    try:
        return _cel().compile(without_bind(expression))
    except ValueError as error:
        raise CompilationError(f"compilation failed: {' '.join(str(error).split())}") from None


def _context(device: dict[str, Any]) -> Any:
    from cel.stdlib import add_stdlib_to_context

    context = _cel().Context(variables={"device": device})
    add_stdlib_to_context(context)
    for name, function in _FUNCTIONS.items():
        context.add_function(name, function)
    return context


def without_bind(expression: str) -> str:
    """Rewrite ``cel.bind(x, value, result)``, which the library lacks, as ``[value].map(x, result)[0]``."""
    start = expression.find(_BIND)
    if start < 0:
        return expression
    parts, end = _arguments(expression, start + len(_BIND))
    if len(parts) != 3:
        raise SelectorError("cel.bind takes a name, a value and an expression")
    name, value, result = (without_bind(part) for part in parts)
    return f"{expression[:start]}[{value}].map({name}, {result})[0]{without_bind(expression[end:])}"


def _arguments(expression: str, start: int) -> tuple[list[str], int]:
    """Return the call arguments that begin at ``start``, and the position after the call."""
    parts, depth, quote, begin = [], 0, "", start
    for position in range(start, len(expression)):
        character = expression[position]
        if quote:
            quote = "" if character == quote and expression[position - 1] != "\\" else quote
        elif character in "'\"":
            quote = character
        elif character in "([{":
            depth += 1
        elif character in ")]}" and depth:
            depth -= 1
        elif character == "," and not depth:
            parts.append(expression[begin:position])
            begin = position + 1
        elif character == ")":
            return [*parts, expression[begin:position]], position + 1
    raise SelectorError("cel.bind( is not closed")


# -- quantities and versions -------------------------------------------------------------------------------------------


def _quantity(text: str) -> dict[str, str]:
    return {_QUANTITY: str(Quantity.parse(text).nano)}


def _semver(text: str) -> dict[str, str]:
    if _SEMVER_SHAPE.fullmatch(text) is None:
        raise ValueError(f"{text!r} is no semantic version")
    return {_SEMVER: text.partition("+")[0]}


def _order(value: dict[str, str]) -> Any:
    """Return the sort key of a quantity or version."""
    if _QUANTITY in value:
        return int(value[_QUANTITY])
    match = _SEMVER_SHAPE.fullmatch(value[_SEMVER])
    assert match is not None
    major, minor, patch, pre = match.groups()
    parts = [(0, int(part), "") if part.isdigit() else (1, 0, part) for part in pre.split(".")] if pre else []
    return int(major), int(minor), int(patch), not parts, parts


def _compare(left: dict[str, str], right: dict[str, str]) -> int:
    a, b = _order(left), _order(right)
    return int(a > b) - int(a < b)


def _plus(sign: int, left: dict[str, str], right: dict[str, str] | int) -> dict[str, str]:
    added = right * 10**9 if isinstance(right, int) else int(right[_QUANTITY])
    return {_QUANTITY: str(int(left[_QUANTITY]) + sign * added)}


def _parses(parse: Any, text: str) -> bool:
    try:
        parse(text)
    except ValueError:
        return False
    return True


_FUNCTIONS: dict[str, Any] = {
    "quantity": _quantity,
    "isQuantity": partial(_parses, _quantity),
    "semver": _semver,
    "isSemver": partial(_parses, _semver),
    "compareTo": _compare,
    "isGreaterThan": lambda left, right: _compare(left, right) > 0,
    "isLessThan": lambda left, right: _compare(left, right) < 0,
    "add": partial(_plus, 1),
    "sub": partial(_plus, -1),
    "sign": lambda value: (int(value[_QUANTITY]) > 0) - (int(value[_QUANTITY]) < 0),
    "isInteger": lambda value: int(value[_QUANTITY]) % 10**9 == 0,
    "asInteger": lambda value: int(value[_QUANTITY]) // 10**9,
    "asApproximateFloat": lambda value: int(value[_QUANTITY]) / 10**9,
    "major": lambda value: _order(value)[0],
    "minor": lambda value: _order(value)[1],
    "patch": lambda value: _order(value)[2],
}
"""Kubernetes' CEL extensions (staging/src/k8s.io/apiserver/pkg/cel/library/quantity.go and semverlib.go)."""
