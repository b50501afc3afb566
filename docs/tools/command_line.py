"""Every command of ``ksched`` as Markdown, from what typer reads too: the functions' annotations and docstrings."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, get_args, get_type_hints

import typer
from markup import Row, find_repeated, markdown_table, plain_docstring
from typer.models import ArgumentInfo, OptionInfo

from ksched.cli.app import COMMANDS_BY_TASK, app

_VALUES = {Path: "PATH", int: "N", float: "NUMBER", str: "TEXT", bool: ""}
_MIN_COMMANDS = 3
"""An option that is the same in so many commands is described once."""
_BORROWS_FROM = {"ksched compare": "ksched traces import", "ksched extender": "ksched scheduler"}
"""Commands that take many options of another one, where these are described."""


def command_line() -> str:
    """The page."""
    parts = ["# Command line", app.info.help, "Every command has `--help`; `ksched --version` names the version."]
    tasks = [(task, ", ".join(f"`{name}`" for name in names)) for task, names in COMMANDS_BY_TASK.items()]
    parts.append(markdown_table(["task", "commands"], tasks))
    common = _common_options()
    parts += ["## Common options", "Each command below lists those that it takes."]
    parts.append(markdown_table(["option", "default", "meaning"], common))
    commands = dict(_commands(app, "ksched"))
    printed: dict[str, Sequence[Row]] = {}
    for name, function in commands.items():
        parts += [f"## `{name}`", f"```text\n{_usage(name, function)}\n```", plain_docstring(function.__doc__ or "")]
        rows = [row for _, row in _parameters(function)]
        sources = {"[Common options](#common-options)": common}
        if other := _BORROWS_FROM.get(name):
            sources[f"Options of {_link(other)}"] = [row for _, row in _parameters(commands[other])]
        references = []
        for link, described in sources.items():
            if shared := [row for row in rows if row in described]:
                references.append(f"{link}: {_option_names(shared, described)}.")
            rows = [row for row in rows if row not in described]
        link, repeated = find_repeated(rows, printed)
        if repeated:
            references.append(f"As in {link}: {_option_names(repeated, printed[link])}.")
        rows = [row for row in rows if row not in repeated]
        # A command's arguments always stay in its own table.
        printed[_link(name)] = [row for row in rows if row[0].startswith("`-")]
        if rows:
            parts.append(markdown_table(["argument or option", "default", "meaning"], rows))
        parts += references
    return "\n\n".join(filter(None, parts))


def _option_names(options: Sequence[Row], described: Sequence[Row]) -> str:
    """List options by their flags. The value follows only if several options in ``described`` have those flags."""
    counts = Counter(_flags(row) for row in described)
    names = []
    for row in options:
        if counts[_flags(row)] == 1:
            names.append(f"`{_flags(row)}`")
        else:
            names.append(row[0])
    return "; ".join(names)


def _flags(option: Row) -> str:
    """Return how an option is written, without its value."""
    return " ".join(word for word in option[0].strip("`").split() if word.startswith("-"))


def _link(command: str) -> str:
    return f"[`{command}`](#{command.replace(' ', '-')})"


def _common_options() -> list[tuple[str, str, str]]:
    counts: Counter[tuple[str, str, str]] = Counter()
    for _, function in _commands(app, "ksched"):
        counts.update(row for is_argument, row in _parameters(function) if not is_argument)
    return sorted(row for row, count in counts.items() if count >= _MIN_COMMANDS)


def _commands(group: typer.Typer, name: str) -> Iterator[tuple[str, Callable[..., Any]]]:
    """Full name and function of every command."""
    for command in group.registered_commands:
        assert command.callback is not None
        yield f"{name} {command.name or command.callback.__name__.replace('_', '-')}", command.callback
    for inner in group.registered_groups:
        assert inner.typer_instance is not None
        yield from _commands(inner.typer_instance, f"{name} {inner.name}")


def _usage(name: str, function: Callable[..., Any]) -> str:
    arguments, options = [], False
    for is_argument, (written, default, _) in _parameters(function):
        if is_argument:
            arguments.append(written.strip("`") if default == "required" else f"[{written.strip('`')}]")
        options |= not is_argument
    return " ".join([name, *arguments, *(["[OPTIONS]"] if options else [])])


def _parameters(function: Callable[..., Any]) -> Iterator[tuple[bool, tuple[str, str, str]]]:
    """Whether it is an argument, and how it is written, its default and its meaning."""
    hints = get_type_hints(function, include_extras=True)
    for name, parameter in inspect.signature(function).parameters.items():
        if not get_args(hints[name]):  # the context, which is no option
            continue
        kind, info = get_args(hints[name])
        default = info.show_default if isinstance(info.show_default, str) else _default(parameter.default)
        written = info.metavar or name.upper() if isinstance(info, ArgumentInfo) else _option(name, kind, info)
        meaning = (info.help or "") + (f" Environment: `{info.envvar}`." if info.envvar else "")
        yield isinstance(info, ArgumentInfo), (f"`{written}`", default, meaning)


def _option(name: str, kind: Any, info: OptionInfo) -> str:
    """Its flags as typer makes them, and what follows them; typer takes the first one declared for a default."""
    flag = f"--{name.replace('_', '-')}"
    declared = [text for text in (info.default, *(info.param_decls or ())) if isinstance(text, str)]
    flags = declared or ([flag, f"--no-{flag[2:]}"] if kind is bool else [flag])
    return " ".join([", ".join(flags), info.metavar or _value(kind)]).rstrip()


def _value(kind: Any) -> str:
    kinds = [one for one in (kind, *get_args(kind)) if one in _VALUES]
    return _VALUES[kinds[0]] if kinds else "VALUE"


def _default(value: Any) -> str:
    if value is inspect.Parameter.empty:
        return "required"
    if value is True:
        return "yes"
    return "" if value is None or value is False or value in ("", ()) else f"`{value}`"
