"""Write the pages of ``public_api.toml``: the names to import today, and those kept for earlier programs."""

from __future__ import annotations

import pkgutil
from collections.abc import Iterable, Mapping

from markup import markdown_table
from public_names import Name, Section, by_module, listed, plugin_classes, runnable_modules, value_of
from python_reference import page_by_name

_PUBLIC_API = """\
# Public API

A program written against a release keeps working in every later one, as far as it uses what this page or the
[list of earlier names](earlier-names.md) has.
Results and traces that a release stored keep opening. Correcting a wrong result is not a break; the changelog says
what to run again.

Everything else is internal, and may change or move without notice.

## Commands and files

- [Commands and their flags](commands.md), and the routes of [`ksched serve`](../guides/serve.md) and `ksched extender`
- The keys of [experiment files](experiment-file.md), [scenario files](play-file.md) and the pages that they link to
- The names and arguments of [plugins](plugins.md), and the [extension points](../api/plugin-contract.md)
- The columns of [job tables](job-tables.md), [traces](trace-format.md) and [results](result-tables.md), and the keys of
  [metrics](metrics.md)

## Python

Import these names in new code. Classes and functions link to their documentation. Their parameters are public too,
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

_EARLIER_NAMES = """\
# Names kept for earlier programs

A release listed these names as public, so they keep working, under the same promise as the
[public API](public-api.md). Most are helpers of built-in plugins, or former paths. Prefer the public API in new code.
A name that has been replaced [gives a warning](../releases.md#upgrading) with its replacement.
"""


def public_api() -> str:
    """Return the page of the names to import today."""
    plugins = {name: f"plugins.md#{plugin.lower()}" for name, plugin in plugin_classes().items()}
    names = listed().keys() - plugins.keys()
    parts = (
        _PUBLIC_API,
        _table(names, reference_links(names)) + "\n",
        _runnable("current"),
        _PLUGINS,
        _table(plugins, plugins) + "\n",
        _members("current"),
    )
    return "\n".join(parts)


def earlier_names() -> str:
    """Return the page of the names that only a release's promise keeps."""
    names = listed("earlier").keys() - listed().keys()
    return "\n".join((_EARLIER_NAMES, _table(names, {}) + "\n", _runnable("earlier"), _members("earlier")))


def _runnable(section: Section) -> str:
    modules = ", ".join(f"`{module}`" for module in runnable_modules(section))
    return f"These modules run with `python -m`: {modules}.\n"


def _members(section: Section) -> str:
    rows = []
    for (module, name), members in sorted(listed(section).items()):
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
