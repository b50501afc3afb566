"""Every key of a file as Markdown, from the pydantic model that reads it."""

from __future__ import annotations

import enum
import inspect
import re
import types
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

import yaml
from markup import anchor, find_repeated, join_equal_rows, markdown_table, plain_docstring
from pydantic import BaseModel, BeforeValidator, Field, create_model
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined, to_jsonable_python

from ksched.common.warning_record import WarningRecord
from ksched.objects.machinery.base import KubeModel
from ksched.runs.cluster_options import ClusterOptions
from ksched.sim.delays import Constant, typed_duration
from ksched_plugins.descheduler.selection import Names

_DELAY = "[delay](delays.md)"
_DURATION = "duration"
_AXIS_TYPES = {"policy": "string or mapping", "trace": "string or mapping", "cluster": "mapping", "seed": "integer"}
_UNITS = {"h": 3600 * 10**9, "m": 60 * 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
_WORDS: dict[Any, str] = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    Any: "anything",
    type(None): "null",
    re.Pattern[str]: "regular expression",
    Names: "`{include: [...]}` or `{exclude: [...]}`",
}
"""The types that a cell describes in full, so that they need no table of their own."""


@dataclass(frozen=True)
class Section:
    """One model, and the dotted path at which a file has it."""

    path: str
    model: type[BaseModel]

    def undocumented(self) -> list[str]:
        """Keys that have neither a description nor a mention in the docstring."""
        named = set(re.findall(r"``(\w+)``", self.model.__doc__ or ""))
        keys = {name: _key(name, field) for name, field in self.model.model_fields.items()}
        silent = [n for n, f in self.model.model_fields.items() if not f.description and not any(_models(f.annotation))]
        return [f"{self.path}.{keys[name]}" for name in silent if not named & {name, keys[name]}]


_NAMES = r"``\w+``(?:(?:, | and )``\w+``)*"
_SAID = re.compile(rf"(?:(?<=[.] )|^)({_NAMES}): (.*?)(?=(?<=[.]) {_NAMES}: |$)")


def said(model: type[BaseModel]) -> tuple[str, dict[str, str]]:
    """A model's docstring, and what it says of single keys ("``key``: ..."), which is taken out of it."""
    meanings: dict[str, str] = {}
    rest = []
    for paragraph in inspect.cleandoc(model.__doc__ or "").split("\n\n"):
        line = " ".join(paragraph.split())
        for names, meaning in _SAID.findall(line):
            meanings |= dict.fromkeys(re.findall(r"``(\w+)``", names), meaning.strip())
        rest.append(_SAID.sub("", line).strip())
    return "\n\n".join(filter(None, rest)), meanings


def _inherited_meanings(model: type[BaseModel]) -> dict[str, str]:
    """Return the descriptions of keys in the docstrings of a model's base classes."""
    meanings: dict[str, str] = {}
    for base in reversed(model.__mro__[1:]):
        if issubclass(base, BaseModel):
            meanings |= said(base)[1]
    return meanings


def sections(model: type[BaseModel], path: str = "") -> list[Section]:
    """The model and every model in it, each once, where it stands first."""
    found: dict[type[BaseModel], Section] = {}

    def visit(one: type[BaseModel], at: str) -> None:
        if one in found:
            return
        found[one] = Section(at, one)
        for name, field in one.model_fields.items():
            for inner, suffix in _models(field.annotation):
                visit(inner, f"{at}.{_key(name, field)}{suffix}".lstrip("."))

    visit(model, path)
    return list(found.values())


def keys_page(title: str, introduction: str, model: type[BaseModel]) -> str:
    """A page with a table of keys for the model and for each model in it."""
    return f"# {title}\n\n{introduction}\n\n{key_tables(model)}\n"


def key_tables(
    model: type[BaseModel],
    *,
    level: int = 2,
    owner: str = "",
    links: Mapping[type[BaseModel], str] | None = None,
    printed: dict[str, list[list[str]]] | None = None,
) -> str:
    """Render the tables alone, with headings of ``level`` that begin with ``owner``.

    The models in ``links`` are documented elsewhere, and get no table here. ``printed`` has the page's earlier
    tables by their links, and receives the new ones.
    """
    elsewhere = dict(links or {})
    targets = section_links(model, owner) | elsewhere
    headings = _headings(model, owner)
    if printed is None:
        printed = {}
    parts = []
    for section in sections(model):
        if section.model in elsewhere:
            continue
        text, meanings = said(section.model)
        rows = _rows(section, _inherited_meanings(section.model) | meanings, targets)
        if section.path:
            parts.append(f"{'#' * level} {headings[section.model]}")
        parts += [plain_docstring(text), _table(rows, printed)]
        if section.path:
            printed[targets[section.model]] = rows
        elif owner:
            printed[f"[{owner}](#{anchor(owner)})"] = rows
    return "\n\n".join(filter(None, parts))


def section_links(model: type[BaseModel], owner: str = "", page: str = "") -> dict[type[BaseModel], str]:
    """Return a link to the table of each model within ``model``."""
    return {inner: f"[{heading}]({page}#{anchor(heading)})" for inner, heading in _headings(model, owner).items()}


def _headings(model: type[BaseModel], owner: str) -> dict[type[BaseModel], str]:
    nested = sections(model)[1:]
    paths = [section.path for section in nested]
    headings = {}
    for section in nested:
        headings[section.model] = f"{owner} `{section.path}`".strip()
        if paths.count(section.path) > 1:
            headings[section.model] += _of_kind(section)
    return headings


def _of_kind(section: Section) -> str:
    """Tells models apart of which one key may have any."""
    return f" of kind `{section.model.model_fields['kind'].default}`"


def _table(rows: list[list[str]], printed: Mapping[str, list[list[str]]]) -> str:
    """Render the keys of a section. Those that an earlier one in ``printed`` describes alike are only named."""
    if not rows:
        return ""
    link, shared = find_repeated(rows, printed)
    if shared and rows == printed[link]:
        return f"It has the keys of {link}."
    if not shared:
        return _own_keys(rows)
    reference = f"It shares {', '.join(row[0] for row in shared)} with {link}"
    own = [row for row in rows if row not in shared]
    if not own:
        return f"{reference}."
    return f"{reference}, and adds:\n\n{_own_keys(own)}"


def _own_keys(rows: list[list[str]]) -> str:
    """Render a table of keys. Those whose rows would only link to their own sections follow it as a list."""
    described = []
    sections_below = []
    for row in rows:
        key, kind, default, meaning = row
        if kind.startswith("[mapping](#") and "," not in key and not default and not meaning:
            sections_below.append(kind.replace("mapping", key, 1))
        else:
            described.append(row)
    parts = []
    if described:
        parts.append(markdown_table(["key", "type", "default", "meaning"], described))
    if sections_below:
        parts.append(f"Further keys: {', '.join(sections_below)}.")
    return "\n\n".join(parts)


def _rows(section: Section, meanings: dict[str, str], links: Mapping[type[BaseModel], str]) -> list[list[str]]:
    rows: list[list[str]] = []
    for name, field in section.model.model_fields.items():
        key = _key(name, field)
        meaning = plain_docstring(field.description or meanings.get(key) or meanings.get(name, ""))
        kind = _axis_type(key) if field.annotation is Any else _type(field)
        nested = [links[inner] for inner, _ in _models(field.annotation)]
        if len(nested) == 1:
            _, _, target = nested[0].rpartition("]")
            kind = f"[{kind}]{target}"
        elif nested:
            meaning = "; ".join(filter(None, [meaning.removesuffix("."), f"see {', '.join(nested)}"]))
        rows.append([f"`{key}`", kind, _default(field), meaning])
    return join_equal_rows(rows)


def _key(name: str, field: FieldInfo) -> str:
    return field.validation_alias if isinstance(field.validation_alias, str) else field.alias or name


@cache
def _as_model(record: type) -> type[BaseModel]:
    """A dataclass as a model, with the descriptions under "Attributes:" in its docstring."""
    summary, _, attributes = inspect.cleandoc(record.__doc__ or "").partition("Attributes:")
    meanings = dict(re.findall(r"(\w+): (.*)", attributes))
    keys: dict[str, Any] = {}
    for name, annotation in get_type_hints(record).items():
        keys[name] = (annotation, Field(getattr(record, name, ...), description=meanings[name]))
    return create_model(record.__name__, __doc__=summary, **keys)


def _models(annotation: Any) -> Iterator[tuple[type[BaseModel], str]]:
    """Models within an annotation, each with what a path to it needs: [] for a list, .<name> for a mapping."""
    if annotation is Names or _is_delay(annotation) or _is_kubernetes(annotation):
        return
    if annotation is WarningRecord:
        annotation = _as_model(annotation)
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation, ""
        return
    origin, arguments = get_origin(annotation), get_args(annotation)
    suffix = "[]" if origin in (tuple, list) else ".<name>" if origin is dict else ""
    for argument in arguments[-1:] if origin is dict else arguments:
        for model, deeper in _models(argument):
            yield model, suffix + deeper


def _is_kubernetes(annotation: Any) -> bool:
    """Objects of the Kubernetes API are documented there."""
    return isinstance(annotation, type) and issubclass(annotation, KubeModel)


def _is_delay(annotation: Any) -> bool:
    return Constant in _flat(annotation)


def _flat(annotation: Any) -> Iterator[Any]:
    yield annotation
    for argument in get_args(annotation):
        yield from _flat(argument)


def _type(field: FieldInfo) -> str:
    if any(_is_duration(mark) for mark in field.metadata):
        return _DURATION
    return _DELAY if _is_delay(field.annotation) else _words(field.annotation)


def _axis_type(key: str) -> str:
    """Describe a key that may also be an axis. Its field accepts anything, since the axis validates it."""
    if key in ClusterOptions.model_fields:
        return _type(ClusterOptions.model_fields[key])
    return _AXIS_TYPES.get(key, _WORDS[Any])


def _is_duration(mark: Any) -> bool:
    return isinstance(mark, BeforeValidator) and mark.func is typed_duration


def _words(annotation: Any) -> str:
    origin, arguments = get_origin(annotation), get_args(annotation)
    if annotation in _WORDS:
        return _WORDS[annotation]
    if annotation is WarningRecord:
        return "mapping"
    if origin is Annotated:
        return _DURATION if any(_is_duration(mark) for mark in arguments[1:]) else _words(arguments[0])
    if origin is Literal:
        return _one_of([value for value in arguments if value != ""])
    if origin in (Union, types.UnionType):
        return " or ".join(dict.fromkeys(_words(a) for a in arguments if a is not type(None)))
    if origin in (tuple, list):
        return f"list of {_words(arguments[0])}"
    if origin is dict:
        return "mapping" if arguments[1] is Any else f"mapping to {_words(arguments[1])}"
    if isinstance(annotation, type) and issubclass(annotation, enum.Enum):
        return _one_of([member.value for member in annotation])
    if _is_kubernetes(annotation):
        return f"{annotation.__name__} of Kubernetes"
    return "mapping" if isinstance(annotation, type) and issubclass(annotation, BaseModel) else str(annotation)


def _one_of(values: list[Any]) -> str:
    *others, last = (f"`{value}`" for value in values)
    if not others:
        return last
    return f"{', '.join(others)} or {last}"


def _default(field: FieldInfo) -> str:
    if field.is_required():
        return "required"
    value = field.default if field.default_factory is None else field.default_factory()  # type: ignore[call-arg]
    if _type(field) == _DURATION and isinstance(value, int):
        return f"`{_duration(value)}`"
    if isinstance(value, Constant):
        return f"`{_duration(value.value)}`"
    if isinstance(value, enum.Enum):
        return f"`{value.value}`"
    empty = value is None or value is PydanticUndefined or value in ("", {}, (), [])
    nested = isinstance(value, BaseModel) or (isinstance(value, tuple) and any(isinstance(v, BaseModel) for v in value))
    if empty or nested:
        return ""
    if isinstance(value, str) and Path(value).is_absolute() and Path(value).exists():
        return f"`{Path(value).name}` of the package"
    if isinstance(value, tuple | list | dict):
        # As it would be written in the file.
        written = yaml.safe_dump(to_jsonable_python(value), default_flow_style=True, sort_keys=False, width=1000)
        return f"`{written.strip()}`"
    return f"`{str(value).lower() if isinstance(value, bool) else value}`"


def _duration(value: int) -> str:
    unit = next((unit for unit, size in _UNITS.items() if value and value % size == 0), None)
    return "0" if unit is None else f"{value // _UNITS[unit]}{unit}"
