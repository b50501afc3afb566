"""YAML to plain data and back, as kubectl takes it, safe against hostile documents.

kubectl and kube-scheduler read YAML 1.1 through sigs.k8s.io/yaml: ``yes``, ``on`` and ``y`` are booleans and ``010`` is
octal, but ``2024-01-01`` and ``12:30`` are text. Here map keys are always text. A key given twice is an error, as is a
document that is nested too deep, contains itself, or whose aliases unfold to too many values.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

import yaml

MAX_DEPTH: Final = 200
# What aliases may unfold a document to: this many values, or this many times its own number.
MAX_UNFOLDED: Final = 100_000
MAX_UNFOLDING: Final = 20

TOO_DEEP: Final = f"the document is nested more than {MAX_DEPTH} levels deep"
# libyaml from 0.2.6 on has a limit of its own, which its look-ahead may meet before MAX_DEPTH is counted.
_TOO_DEEP_FOR_LIBYAML: Final = "exceeded maximum nesting depth"

_TAG: Final = "tag:yaml.org,2002:"
_MERGE, _STR, _INT, _FLOAT = f"{_TAG}merge", f"{_TAG}str", f"{_TAG}int", f"{_TAG}float"
_BOOL, _NULL, _TIMESTAMP = f"{_TAG}bool", f"{_TAG}null", f"{_TAG}timestamp"
_VALUE: Final = f"{_TAG}value"  # the plain scalar "="

_NUMBER_STARTS: Final = list("-+.0123456789")
_INTEGER: Final = re.compile(r"[-+]?(?:0b[01_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|0|[1-9][0-9_]*)\Z", re.ASCII)
_REAL: Final = re.compile(
    r"(?:[-+]?(?:\.[0-9][0-9_]*|[0-9][0-9_]*(?:\.[0-9_]*)?)(?:[eE][-+]?[0-9]+)?"
    r"|[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))\Z",
    re.ASCII,
)
_YES: Final = frozenset(("y", "yes", "true", "on"))

_BaseLoader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_BaseDumper: Any = getattr(yaml, "CSafeDumper", yaml.SafeDumper)


@dataclass(frozen=True)
class Verbatim:
    """The source text of a number, boolean or null, which :func:`dump` writes unchanged: ``yes``, ``1.10``."""

    text: str

    def __str__(self) -> str:
        return self.text


class _Loader(_BaseLoader):  # type: ignore[misc]
    """Resolves plain scalars as described above."""


class _Dumper(_BaseDumper):  # type: ignore[misc]
    """Quotes every text that this loader or another YAML reader might take for something else."""

    def ignore_aliases(self, data: Any) -> bool:
        return True

    def represent_verbatim(self, data: Verbatim) -> Any:
        return self.represent_scalar(self.resolve(yaml.ScalarNode, data.text, (True, False)), data.text)


_Dumper.add_representer(Verbatim, _Dumper.represent_verbatim)
_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in resolvers if tag not in (_TIMESTAMP, _INT, _FLOAT)]
    for first, resolvers in _BaseLoader.yaml_implicit_resolvers.items()
}
for _class in (_Loader, _Dumper):
    _class.add_implicit_resolver(_BOOL, re.compile(r"[yYnN]\Z"), list("yYnN"))
    _class.add_implicit_resolver(_INT, _INTEGER, _NUMBER_STARTS)
    _class.add_implicit_resolver(_FLOAT, _REAL, _NUMBER_STARTS)


def load(text: str) -> Iterator[tuple[Any, YamlPlaces]]:
    """Parse the data and positions of every document that is not empty. Raises yaml.YAMLError."""
    # The node graphs are several times as large as the data, so they are made only when a place is wanted.
    roots = cache(lambda: list(yaml.compose_all(text, Loader=_Loader)))
    try:
        _refuse_depth(text)
        for number, node in enumerate(yaml.compose_all(text, Loader=_Loader)):
            data = _Converter().convert(node)
            if data is not None:
                yield data, YamlPlaces(roots, number)
    except yaml.MarkedYAMLError as error:
        if error.problem == _TOO_DEEP_FOR_LIBYAML:
            error.problem = TOO_DEEP
        raise


def dump(documents: Sequence[Any], *, is_compact: bool = False) -> str:
    """Serialize plain data as YAML, one document each, keys in the order given.

    If ``is_compact``, a list or mapping of scalars takes one line.
    """
    style = None if is_compact else False
    return yaml.dump_all(
        documents, Dumper=_Dumper, sort_keys=False, default_flow_style=style, allow_unicode=True, width=2**30
    )


class YamlPlaces:
    """Source positions within one YAML document."""

    def __init__(self, roots: Callable[[], list[yaml.Node]], number: int) -> None:
        self._roots = roots
        self._number = number

    def line(self, path: Sequence[str | int]) -> int:
        """Return the zero-based line of the key at ``path``, or of its nearest parent."""
        return self._find(path)[1]

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the source text of the scalar at ``path``, without quotes."""
        node, _, exact = self._find(path)
        return node.value if exact and isinstance(node, yaml.ScalarNode) else None

    def block_line(self, path: Sequence[str | int]) -> int | None:
        """Return the zero-based line on which the text at ``path`` begins, if it is a literal block."""
        node, _, exact = self._find(path)
        if exact and isinstance(node, yaml.ScalarNode) and node.style == "|":
            return node.start_mark.line + 1
        return None

    def _find(self, path: Sequence[str | int]) -> tuple[yaml.Node, int, bool]:
        """Return the node at ``path`` or its nearest parent, its line, and whether it is the node itself."""
        node = self._roots()[self._number]
        line = node.start_mark.line
        for step in path:
            found = _child(node, step)
            if found is None:
                return node, line, False
            key, node = found
            line = key.start_mark.line
        return node, line, True


def _child(node: yaml.Node, step: str | int) -> tuple[yaml.Node, yaml.Node] | None:
    """Return (key, value) of a map's entry, own or merged; an item of a list is its own key."""
    if isinstance(node, yaml.SequenceNode) and isinstance(step, int):
        return (node.value[step], node.value[step]) if step < len(node.value) else None
    if not isinstance(node, yaml.MappingNode):
        return None
    merged = None
    for key, value in node.value:
        if key.tag == _MERGE:
            sources = value.value if isinstance(value, yaml.SequenceNode) else [value]
            merged = merged or next((found for source in sources if (found := _child(source, step))), None)
        elif key.value == step:
            return key, value
    return merged


def _refuse_depth(text: str) -> None:
    """Refuse deep nesting before libyaml recurses into it (it crashes the process some ten thousand levels down)."""
    # Flow collections cost a bracket a level, block collections a column or more for every two levels.
    if text.count("[") + text.count("{") <= MAX_DEPTH and max(map(len, text.splitlines()), default=0) <= 500:
        return
    depth = 0
    for event in yaml.parse(text, Loader=_Loader):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
            if depth > MAX_DEPTH:
                raise _error(event, TOO_DEEP)
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1


class _Converter:
    """Turns the node graph of one document into plain data; aliases become shared objects."""

    def __init__(self) -> None:
        self._known: dict[int, tuple[Any, int]] = {}
        self._open: set[int] = set()

    def convert(self, node: yaml.Node) -> Any:
        data, size = self._value(node, 0)
        if size > max(MAX_UNFOLDED, MAX_UNFOLDING * len(self._known)):
            raise _error(node, f"the aliases of this document expand to {size} values")
        return data

    def _value(self, node: yaml.Node, depth: int) -> tuple[Any, int]:
        """Return a node's data and its number of values after alias expansion."""
        key = id(node)
        known = self._known.get(key)
        if known is not None:
            return known
        if key in self._open:
            raise _error(node, "this value contains itself")
        if depth > MAX_DEPTH:
            raise _error(node, TOO_DEEP)
        if isinstance(node, yaml.ScalarNode):
            known = _scalar(node), 1
        else:
            self._open.add(key)
            known = self._list(node, depth) if isinstance(node, yaml.SequenceNode) else self._map(node, depth)
            self._open.discard(key)
        self._known[key] = known
        return known

    def _list(self, node: yaml.SequenceNode, depth: int) -> tuple[list[Any], int]:
        size = 1
        items = []
        for child in node.value:
            item, unfolded = self._value(child, depth + 1)
            items.append(item)
            size += unfolded
        return items, size

    def _map(self, node: yaml.Node, depth: int) -> tuple[dict[str, Any], int]:
        size = 1
        own: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key_node, value_node in node.value:
            value, unfolded = self._value(value_node, depth + 1)
            size += unfolded
            if key_node.tag == _MERGE:
                for source in value if isinstance(value, list) else [value]:
                    if not isinstance(source, dict):
                        raise _error(value_node, "<< merges maps only")
                    merged = {**source, **merged}
                continue
            if not isinstance(key_node, yaml.ScalarNode):
                raise _error(key_node, "a list or map cannot be a key")
            if key_node.value in own:
                raise _error(key_node, f"the key {key_node.value!r} is given twice in one map")
            own[key_node.value] = value
        # Own keys win over merged ones, and a map without merges keeps its order.
        return ({**merged, **own} if merged else own), size


def _scalar(node: yaml.ScalarNode) -> Any:
    tag, text = node.tag, node.value
    if tag in (_STR, _VALUE, _TIMESTAMP):
        return text
    if tag == _NULL:
        return None
    if tag == _BOOL:
        return text.lower() in _YES
    if tag == _INT and _INTEGER.match(text) and len(text) <= 400:
        return _integer(text.replace("_", "").lower())
    if tag == _FLOAT and (_REAL.match(text) or _INTEGER.match(text)):
        return float(text.replace("_", "").lower().replace(".inf", "inf").replace(".nan", "nan"))
    if tag in (_INT, _FLOAT):
        raise _error(node, f"{text[:40]!r} is not a number")
    raise _error(node, f"unsupported tag {tag!r}")


def _integer(text: str) -> int:
    sign, digits = (-1 if text.startswith("-") else 1), text.lstrip("+-")
    base = {"0b": 2, "0o": 8, "0x": 16}.get(digits[:2])
    if base is not None:
        return sign * int(digits[2:], base)
    return sign * int(digits, 8 if len(digits) > 1 and digits[0] == "0" else 10)


class DialectError(yaml.MarkedYAMLError):
    """Text that the parser accepts and ksched does not. Its problem needs no further advice."""


def _error(at: Any, problem: str) -> yaml.MarkedYAMLError:
    """Build the error for a node or an event."""
    return DialectError(problem=problem, problem_mark=at.start_mark)
