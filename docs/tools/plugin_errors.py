"""Document the messages of ``ksched plugins check`` by running it on faulty plugins."""

from __future__ import annotations

import ast
import inspect
import re
import textwrap
from collections.abc import Iterator
from typing import Any

from markup import plain_docstring
from plugin_mistakes import MISTAKES

from ksched.errors import InputError
from ksched.testing import plugin_checks
from ksched.testing.contract.check import plugin_warnings

_INTRODUCTION = """# Plugin errors

`ksched plugins check` and `check_plugin` run a plugin on small synthetic clusters and report each violated rule by
name, with the first counterexample.
This page shows a faulty plugin for each message, and the fix if the message lacks it.
`ksched run` and `ksched compare` also check your plugin files first, but continue after a violation."""

_WITHOUT_CLAUSE = {
    "named": (
        "Load errors",
        "Every command reports these when it loads the plugin.",
    ),
    "warning": (
        "Warnings",
        "Likely mistakes that violate no rule. The check also warns about resources and labels that no node has, "
        "and about plugins that print.",
    ),
}
"""Headings and descriptions of the findings that are not contract clauses."""


def plugin_errors() -> str:
    """Render the page."""
    return "\n\n".join([_INTRODUCTION, *_entries()])


def _entries() -> Iterator[str]:
    begun = set()
    for plugin in MISTAKES:
        first, _, advice = plain_docstring(plugin.__doc__ or "").partition("\n\n")
        rule, _, words = first.partition(": ")
        heading, meaning, message = _found(plugin, rule)
        if rule not in begun:
            yield f"## {heading}\n\n{meaning}"
            begun.add(rule)
        if words not in message:
            raise ValueError(f"plugin_mistakes.py: {plugin.__name__}: {words!r} expected, but {rule} says: {message}")
        # What cannot be pickled is worded differently by every version of Python, and lines move with this file.
        message = re.sub(
            "(cannot be pickled): .*", r"\1: ...", re.sub(r"plugin_mistakes\.py:\d+", "my_policy.py:9", message)
        )
        said = message if rule == "named" else f"{rule}: {message}"
        shown = "\n".join(textwrap.fill(line, 110, subsequent_indent="    ") for line in said.splitlines())
        yield f"### {words}\n\n```python\n{_source(plugin)}\n```\n\n```text\n{shown}\n```\n\n{advice}".rstrip()


def _found(plugin: type[Any], rule: str) -> tuple[str, str, str]:
    """Return a rule's heading, its description and its message for the plugin."""
    try:
        checks = plugin_checks(plugin)
    except InputError as error:
        return *_WITHOUT_CLAUSE["named"], str(error)
    if rule == "warning":
        return *_WITHOUT_CLAUSE[rule], "\n".join(plugin_warnings(checks))
    check = next(check for check in checks if check.name == rule)
    return f"`{rule}`", check.rule, check.violation() or "nothing"


def _source(plugin: type[Any]) -> str:
    """The class as written, without its docstring."""
    lines = inspect.getsource(plugin).splitlines()
    docstring = ast.parse("\n".join(lines)).body[0].body[0]  # type: ignore[attr-defined]
    return "\n".join([*lines[: docstring.lineno - 1], *lines[docstring.end_lineno + 1 :]])
