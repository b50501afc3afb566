"""Find the public Python names of a source tree.

A name is public if the manual names it, or if it is a shipped plugin. So is a package's export of the same object, if a
release listed it. Imports by shipped plugins and experiments make nothing public.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from importlib import import_module
from importlib.metadata import entry_points
from itertools import groupby
from pathlib import Path
from types import ModuleType

Name = tuple[str, str]
"""A module and a name in it."""

_LISTS = ("public-api.md", "earlier-names.md")
_PACKAGE = r"ksched(?:_plugins)?"
_IMPORT = re.compile(rf"^\s*from ({_PACKAGE}[\w.]*) import (\([^)]*\)|[\w, ]+)", re.MULTILINE)
_DOTTED = re.compile(rf"(?<![\w./-]){_PACKAGE}(?:\.\w+)+(?::\w+)?")


def manual(root: Path) -> str:
    """Return the text of the manual and its notebooks."""
    patterns = ("README.md", "docs/**/*.md")
    paths = {path for pattern in patterns for path in root.glob(pattern) if path.name not in _LISTS}
    for outline in root.glob("docs/tools/api/*.md.in"):  # a name is not public because a docstring mentions it
        paths.discard(root / "docs" / "api" / outline.stem)
        paths.add(outline)
    pages = [path.read_text("utf-8") for path in sorted(paths)]
    notebooks = [json.loads(path.read_text("utf-8")) for path in root.glob("docs/notebooks/*.ipynb")]
    return "\n".join([*pages, *("".join(cell["source"]) for notebook in notebooks for cell in notebook["cells"])])


def shipped_code(root: Path) -> list[str]:
    """Return the source of each shipped plugin and experiment script."""
    patterns = ("plugins/ksched_plugins/**/*.py", "experiments/**/*.py")
    return [
        path.read_text("utf-8") for pattern in patterns for path in root.glob(pattern) if "compat" not in path.parts
    ]


def public_names(root: Path) -> set[Name]:
    """Collect the public names of the tree at ``root``, whose code has to be the one that is imported."""
    text = manual(root)
    named = {*_imported(text), *map(_resolve, set(_DOTTED.findall(text)))}
    packages = [found for module, name in named for found in _packages(module, name)]
    named = {(module, name) for module, name in named if name}
    described = [value for value in map(value_of, named) if callable(value)]
    exported = {(package.__name__, name) for package in packages for name in getattr(package, "__all__", ())}
    aliases = {name for name in exported & released_names(root) if value_of(name) in [*described, *packages]}
    return named | aliases | set(plugin_classes())


def plugin_classes() -> dict[Name, str]:
    """Map the class of each shipped plugin and descheduler strategy to its name in a profile."""
    points = [*entry_points(group="ksched.plugins"), *entry_points(group="ksched.strategies")]
    return {(point.module, point.attr): point.name for point in points if re.match(rf"{_PACKAGE}\b", point.module)}


def value_of(name: Name) -> object:
    """Import a name, which may be that of a submodule."""
    module, attribute = name
    return getattr(__import__(module, fromlist=[attribute]), attribute)


def by_module(names: Iterable[Name]) -> Iterator[tuple[str, list[str]]]:
    """Group names by module, in alphabetical order."""
    return ((module, [name for _, name in group]) for module, group in groupby(sorted(names), lambda pair: pair[0]))


def released_names(root: Path) -> set[Name]:
    """Read the names that the releases offered, from lines of the form ``module: name, name``."""
    files = root.glob("tests/released/*/imports.txt")
    lines = (line for path in files for line in path.read_text("utf-8").splitlines())
    return {
        (module, name) for module, _, names in (line.partition(": ") for line in lines) for name in names.split(", ")
    }


def _imported(text: str) -> Iterator[Name]:
    for module, names in _IMPORT.findall(text):
        yield from ((module, name) for name in re.findall(r"\w+", re.sub(r" as \w+", "", names)))


def _resolve(dotted: str) -> Name:
    """Split a dotted name after its module. The name is empty for a module, or for what is not Python: a label."""
    module, *rest = re.split("[.:]", dotted)
    for part in rest:
        if not isinstance(getattr(import_module(module), part, import_module(module)), ModuleType):
            return module, part
        try:
            module = import_module(f"{module}.{part}").__name__
        except ImportError:
            break
    return module, ""


def _packages(module: str, name: str) -> Iterator[ModuleType]:
    """Yield the module, and what the name stands for, as far as they are packages."""
    for path in (module, f"{module}.{name}") if name.islower() else (module,):
        with suppress(ImportError):
            if hasattr(found := import_module(path), "__path__"):
                yield found
