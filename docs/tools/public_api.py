"""Write the page of ``public_api.toml``."""

from __future__ import annotations

import pkgutil
from collections.abc import Iterable, Mapping

from markup import markdown_table
from public_names import Name, by_module, listed, plugin_classes, runnable_modules, value_of
from python_reference import page_by_name

_PUBLIC_API = """\
# Public API

A program that follows the manual of the last release keeps working, unless users gain from a break. Then the old form
gets an error unless only a default has changed, and the changelog has the upgrade step.
This page lists what such a program may use.
The results, traces and recordings of every release [keep opening](../releases.md#compatibility).

Everything else is internal, and may change or move without notice.

## Commands and files

- [Commands and their flags](commands.md), and the routes of [`ksched serve`](../guides/serve.md) and `ksched extender`
- The keys of [experiment files](experiment-file.md), [scenario files](play-file.md) and the pages that they link to
- The names and arguments of [plugins](plugins.md), and the [extension points](../api/plugin-contract.md)
- The columns of [job tables](job-tables.md), [traces](trace-format.md) and [results](result-tables.md), and the keys of
  [metrics](metrics.md)

## Python

Classes and functions link to their documentation. Their parameters are public too,
and so are the [members](#members) below.
Built-in plugins and example experiments may also import internal names, so check the imports of a file that you copy.
"""

_PLUGINS = """\
## Plugin classes

A policy refers to a built-in plugin by its name. Import the class to extend it, or to test it by itself.
"""

_MEMBERS = """\
## Members

A class keeps these members under each of its import paths, and so do its subclasses.
"""


def public_api() -> str:
    """Return the page of the public names."""
    plugins = {name: f"plugins.md#{plugin.lower()}" for name, plugin in plugin_classes().items()}
    names = listed().keys() - plugins.keys()
    parts = (
        _PUBLIC_API,
        _table(names, reference_links(names)) + "\n",
        _runnable(),
        _PLUGINS,
        _table(plugins, plugins) + "\n",
        _members(),
    )
    return "\n".join(parts)


def _runnable() -> str:
    modules = ", ".join(f"`{module}`" for module in runnable_modules())
    return f"These modules run with `python -m`: {modules}.\n"


def _members() -> str:
    rows = []
    for (module, name), members in sorted(listed().items()):
        if members:
            rows.append((f"`{module}.{name}`", ", ".join(f"`{member}`" for member in members)))
    return f"{_MEMBERS}\n{markdown_table(('class', 'members'), rows)}"


def reference_links(names: Iterable[Name]) -> dict[Name, str]:
    """Find the entry of each name in the Python reference, which may have it under another import path."""
    entries = {id(pkgutil.resolve_name(name)): f"../api/{page}#{name}" for name, page in page_by_name().items()}
    identities = {name: id(value_of(name)) for name in names}
    return {name: entries[identity] for name, identity in identities.items() if identity in entries}


def _table(names: Iterable[Name], links: Mapping[Name, str]) -> str:
    rows = []
    for module, members in by_module(names):
        cells = [_linked(member, links.get((module, member))) for member in members]
        rows.append((f"`{module}`", ", ".join(cells)))
    return markdown_table(("module", "names"), rows)


def _linked(name: str, target: str | None) -> str:
    return f"[`{name}`]({target})" if target else f"`{name}`"
