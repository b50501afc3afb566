"""Write the page that says what is public. It lists only those names of ``public_api.toml`` that no API page shows."""

from __future__ import annotations

import pkgutil
import re
from collections import defaultdict
from collections.abc import Iterable

from markup import markdown_table
from public_names import Name, by_module, listed, plugin_classes, runnable_modules, value_of
from python_reference import api_pages, documented_names

_PUBLIC_API = """\
# Public API

A program that follows the manual of the last release keeps working, unless users gain from a break. Then the old form
gets an error unless only a default has changed, and the changelog has the upgrade step.
This page says what such a program may use.
The results, traces and recordings of every release [keep opening](../releases.md#compatibility).

Everything else is internal, and may change or move without notice.

## Commands and files

- [Commands and their flags](commands.md), and the routes of [`ksched serve`](../guides/serve.md) and `ksched extender`
- The keys of [experiment files](experiment-file.md), [scenario files](play-file.md) and the pages that they link to
- The names and arguments of [plugins](plugins.md), and the [extension points](../api/plugin-contract.md)
- The columns of [job tables](job-tables.md), [traces](trace-format.md) and [results](result-tables.md), and the keys of
  [metrics](metrics.md)

## Python

The classes and functions on these pages are public, with the parameters and members that their entries list:
[experiments](../api/experiments.md), [traces](../api/traces.md), [reports](../api/reports.md),
[testing](../api/testing.md), the [plugin contract](../api/plugin-contract.md) and [components](../api/components.md).
A type that appears only in a signature has no public import path.
Built-in plugins and example experiments may also import internal names, so check the imports of a file that you copy.

These names and further import paths are public too:
"""

_PLUGINS = """\
## Plugin classes

A policy refers to a built-in plugin by its name. Import the class to extend it, or to test it by itself, as in
`from ksched_plugins.packing.best_fit import BestFit`.
Its `Args`, and its methods and attributes of the plugin contract, are public. So are the members in brackets.
"""


def public_api() -> str:
    """Return the page of the public names."""
    parts = (_PUBLIC_API, _other_names() + "\n", _runnable(), _PLUGINS, _plugin_table())
    return "\n".join(parts)


def without_entry(names: Iterable[Name]) -> list[Name]:
    """Return the names that have no entry in the Python reference, under any import path."""
    documented = {id(pkgutil.resolve_name(name)) for name in documented_names()}
    return [name for name in names if id(value_of(name)) not in documented]


def _other_names() -> str:
    text = "\n".join(api_pages().values())
    names = listed().keys() - plugin_classes().keys()
    not_shown = [(module, name) for module, name in names if f"`{module}.{name}`" not in text]
    rows = [(f"`{module}`", _as_code(group)) for module, group in by_module(not_shown)]
    return markdown_table(("module", "names"), rows)


def _runnable() -> str:
    return f"These modules run with `python -m`: {_as_code(runnable_modules())}.\n"


def _plugin_table() -> str:
    members = listed()
    in_contract = _contract_members()
    cells = defaultdict(list)
    for path, name in sorted(plugin_classes()):
        package, _, module = path.rpartition(".")
        cell = f"`{module}.{name}`"
        others = [member for member in members[path, name] if member not in in_contract]
        if others:
            cell += f" ({_as_code(others)})"
        cells[package].append(cell)
    rows = [(f"`{package}`", ", ".join(classes)) for package, classes in cells.items()]
    return markdown_table(("package", "classes"), rows)


def _contract_members() -> set[str]:
    """Return the hooks, and the declarations that the docstrings of the plugin contract name."""
    protocols = value_of(("ksched.framework", "protocols"))
    found = set()
    texts = [protocols.__doc__]
    for (module, name), members in listed().items():
        if module == protocols.__name__ and name.endswith(("Plugin", "Policy", "Extensions")):
            found.update(members)
            texts.append(value_of((module, name)).__doc__)
    return found | set(re.findall(r"``(\w+)", "\n".join(texts)))


def _as_code(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
