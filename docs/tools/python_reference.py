"""Render docs/api/ as plain Markdown, so that it reads the same in a clone and on the site.

Each page has an outline in ``api/``, where a line ``::: NAME`` stands for the documentation of that object.
"""

from __future__ import annotations

import inspect
import pkgutil
import re
import textwrap
from collections.abc import Iterator, Sequence
from enum import Enum
from functools import cache
from pathlib import Path
from typing import Any

import griffe
from markup import Row, find_repeated, markdown_table, plain_docstring
from model_keys import said
from public_names import public_members

OUTLINES = sorted(Path(__file__).with_name("api").glob("*.md.in"))
_ENTRY = re.compile(r"^::: (\S+)\n+", re.MULTILINE)
_SECTION = re.compile(r"^(Args|Attributes|Returns|Yields|Raises|Warns|Examples?):\n((?:(?:    .*)?\n)+)", re.MULTILINE)
_ARGUMENTS = re.compile(r"^\*\*Args:\*\*\n\n((?:.+\n)+)", re.MULTILINE)
_ARGUMENT = re.compile(r"^- (`\S+`): (.*(?:\n .*)*)", re.MULTILINE)
_WIDTH = 100
_KEY_PAGES = {
    "EtcdConfig": "cluster-options.md#etcd",
    "GeneratorConfig": "trace-generator.md",
    "TraceEdits": "trace-edits.md",
}
"""The models whose fields the reference of files describes."""


def documented_names() -> list[str]:
    """List the objects of all pages."""
    return list(page_by_name())


def page_by_name() -> dict[str, str]:
    """Map each documented object to the file name of its page."""
    return {name: path.stem for path in OUTLINES for name in _ENTRY.findall(path.read_text("utf-8"))}


def api_pages() -> dict[str, str]:
    """Return the text of every page by file name."""
    outlines = {path.stem: _with_contents(path.read_text("utf-8")) for path in OUTLINES}
    return {page: _page(outline) for page, outline in outlines.items()}


def _page(outline: str) -> str:
    printed: dict[str, Sequence[Row]] = {}
    return _ENTRY.sub(lambda match: _link_repeated_arguments(match[1], _entry(match[1]), printed), outline)


def _link_repeated_arguments(name: str, entry: str, printed: dict[str, Sequence[Row]]) -> str:
    """Replace the arguments that an earlier entry describes in the same words by a link, and add the rest to
    ``printed``."""
    section = _ARGUMENTS.search(entry)
    if section is None:
        return entry
    arguments = _ARGUMENT.findall(section[1])
    link, repeated = find_repeated(arguments, printed)
    own = [argument for argument in arguments if argument not in repeated]
    printed[_link(name)] = own
    if not repeated:
        return entry
    items = [f"- {argument}: {meaning}\n" for argument, meaning in own]
    items.append(f"- {', '.join(row[0] for row in repeated)}: As in {link}.\n")
    return entry.replace(section[1], "".join(items), 1)


def _with_contents(outline: str) -> str:
    """Add a table of contents after the introduction, since a clone has no sidebar."""
    introduction, *sections = outline.split("\n## ")
    rows = []
    for section in sections:
        names = [name for name in _ENTRY.findall(section) if not inspect.ismodule(pkgutil.resolve_name(name))]
        links = [f"[`{name.rpartition('.')[2]}`](#{name})" for name in names]
        if links:
            rows.append((section.partition("\n")[0], ", ".join(links)))
    contents = markdown_table(("section", "names"), rows)
    return "\n## ".join([f"{introduction}\n{contents}\n", *sections])


@cache
def _parsed_module(name: str) -> griffe.Module:
    path = Path(inspect.getfile(pkgutil.resolve_name(f"{name}:")))
    return griffe.visit(name, path, path.read_text("utf-8"))


def _parsed(value: Any) -> Any:
    """Find the source of a class or function, which has the annotations as written and the attributes' docstrings."""
    return _parsed_module(value.__module__).members[value.__name__]


def _entry(name: str) -> str:
    value = pkgutil.resolve_name(name)
    if inspect.ismodule(value):
        return f"{_markdown(value.__doc__)}\n\n"
    source = _parsed(value)
    parts = [f'<a id="{name}"></a>', f"### `{name}`"]
    if inspect.isclass(value):
        constructor = source.members.get("__init__")
        if constructor is not None:
            parts.append(_code_block(source.name, constructor))
        parts += [_class_description(value), _markdown(_docstring(constructor))]
        members = list(_members(value))
        # Without a heading, they would seem to continue the arguments or attributes.
        if members and ":**" in "".join(parts):
            parts.append("**Members:**")
        parts += members
        parts.append(_other_attributes(value, "\n".join(parts)))
    else:
        parts += [_code_block(name.rpartition(".")[2], source), _markdown(_docstring(source))]
    return "\n\n".join(filter(None, parts)) + "\n\n"


def _class_description(cls: Any) -> str:
    if cls.__name__ not in _KEY_PAGES:
        return _markdown(_docstring(_parsed(cls)))
    summary, _ = said(cls)
    sentences = [_markdown(summary), f"Its fields are [these keys](../reference/{_KEY_PAGES[cls.__name__]})."]
    for name, field in cls.model_fields.items():
        if field.alias:
            sentences.append(f"The key `{field.alias}` is the field `{name}`.")
    return " ".join(sentences)


def _is_described(cls: Any, field: str) -> bool:
    """Return whether the description of a class covers a field."""
    if cls.__name__ in _KEY_PAGES:
        return field in cls.model_fields
    text = cls.__doc__ or ""
    return f"    {field}: " in text or f"``{field}``" in text


def _members(cls: type) -> Iterator[str]:
    """Describe the members in ``public_api.toml``, with those of the base classes that no other entry has described."""
    entries = {pkgutil.resolve_name(name): name for name in documented_names()}
    remaining = public_members(cls)
    for base in cls.__mro__:
        if not base.__module__.startswith(("ksched.", "ksched_plugins.")):
            continue
        if base is not cls and base in entries:
            yield f"It also has the members of {_link(entries[base])}."
            return
        members = [member for name, member in _parsed(base).members.items() if name in remaining]
        remaining -= {member.name for member in members}
        texts = {member.name: text for member in members if (text := _member(base, member))}
        sibling = next(entry for entry in entries if inspect.isclass(entry) and base in entry.__mro__)
        if base is cls or sibling is cls:
            yield from texts.values()
        elif texts:
            names = ", ".join(f"`{name}`" for name in texts)
            yield f"- {names}: inherited, see {_link(entries[sibling])}."


def _other_attributes(cls: Any, entry: str) -> str:
    """Name the public members that an entry does not mention, such as attributes that the constructor sets."""
    members = public_members(cls)
    documented = [pkgutil.resolve_name(name) for name in documented_names()]
    for base in cls.__mro__[1:]:
        if base in documented:
            members -= public_members(base)
    if cls.__name__ in _KEY_PAGES:
        members -= cls.model_fields.keys()
    members -= set(re.findall(r"`(\w+)[`:(]", entry))
    if not members:
        return ""
    names = ", ".join(f"`{member}`" for member in sorted(members))
    return f"**Other attributes:** {names}."


def _link(name: str) -> str:
    return f"[`{name.rpartition('.')[2]}`]({page_by_name()[name]}#{name})"


def _member(cls: type, member: Any) -> str:
    text = _docstring(member)
    value = vars(cls).get(member.name)
    is_column = type(value).__module__.startswith("ksched.") and hasattr(value, "__get__")
    if is_column:
        heading = member.name
        text = value.__doc__
    elif member.is_function:
        heading = f"{member.name}({', '.join(_parameters(member))}){_result(member)}"
    else:
        annotation = getattr(member, "annotation", None)
        is_declared = annotation is not None or issubclass(cls, Enum)
        if not text and (_is_described(cls, member.name) or not is_declared):
            return ""
        heading = member.name if annotation is None else f"{member.name}: {annotation}"
    if not text:
        return f"- `{heading}`"
    return f"- `{heading}`<br>\n{textwrap.indent(_markdown(text), '    ')}"


def _code_block(name: str, function: griffe.Function) -> str:
    parameters = list(_parameters(function))
    signature = f"{name}({', '.join(parameters)}){_result(function)}"
    if len(signature) > _WIDTH:
        lines = "".join(f"    {parameter},\n" for parameter in parameters)
        signature = f"{name}(\n{lines}){_result(function)}"
    return f"```python\n{signature}\n```"


def _parameters(function: griffe.Function) -> Iterator[str]:
    stars = {griffe.ParameterKind.var_positional: "*", griffe.ParameterKind.var_keyword: "**"}
    has_star = False
    for parameter in function.parameters:
        if parameter.name in ("self", "cls"):
            continue
        if parameter.kind is griffe.ParameterKind.keyword_only and not has_star:
            has_star = True
            yield "*"
        text = parameter.name if parameter.annotation is None else f"{parameter.name}: {parameter.annotation}"
        if parameter.kind in stars:
            has_star = True
            yield stars[parameter.kind] + text
        else:
            yield text if parameter.default is None else f"{text} = {parameter.default}"


def _result(function: griffe.Function) -> str:
    return "" if function.returns is None or function.name == "__init__" else f" -> {function.returns}"


def _docstring(source: griffe.Object | None) -> str:
    return source.docstring.value if source is not None and source.docstring else ""


def _markdown(docstring: str | None) -> str:
    text = plain_docstring("\n" + (docstring or ""))
    return _SECTION.sub(_section, text + "\n").strip()


def _section(match: re.Match[str]) -> str:
    title = match[1]
    body = textwrap.dedent(match[2]).strip()
    if title.startswith("Example"):
        return re.sub(r"^>>> .*(?:\n.+)*", r"```pycon\n\g<0>\n```", body, flags=re.MULTILINE) + "\n\n"
    if title in ("Returns", "Yields"):
        return f"**{title}:** {body}\n\n"
    items = re.sub(r"^(\S+): ", r"- `\1`: ", body, flags=re.MULTILINE)
    return f"**{title}:**\n\n{items}\n\n"
