"""Find the public Python names of a source tree.

A name is public if the manual names it, a documented package exports it, a shipped experiment imports it, or
``public_names.txt`` lists it.
"""

from __future__ import annotations

import ast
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

PAGE = "public-api.md"
LIST = "docs/tools/public_names.txt"
_PACKAGE = r"ksched(?:_plugins)?"
_IMPORT = re.compile(rf"^\s*from ({_PACKAGE}[\w.]*) import (\([^)]*\)|[\w, ]+)", re.MULTILINE)
_DOTTED = re.compile(rf"(?<![\w./-]){_PACKAGE}(?:\.\w+)+(?::\w+)?")


def manual(root: Path) -> str:
    """Return the text of the manual, its notebooks and the experiments' descriptions."""
    patterns = ("README.md", "docs/**/*.md", "experiments/**/*.md", "experiments/**/*.yaml")
    paths = {path for pattern in patterns for path in root.glob(pattern) if path.name != PAGE}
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
    exported = {(package.__name__, name) for package in packages for name in getattr(package, "__all__", ())}
    imported = {name for path in root.glob("experiments/**/*.py") for name in _imports(path.read_text("utf-8"))}
    installed = {
        (point.module, point.attr)
        for group in ("plugins", "strategies")
        for point in entry_points(group=f"ksched.{group}")
    }
    found = named | exported | imported | installed | _read_names(root.glob(LIST))
    return {(module, name) for module, name in found if name and re.match(rf"{_PACKAGE}\b", module)}


def by_module(names: Iterable[Name]) -> Iterator[tuple[str, list[str]]]:
    """Group names by module, in alphabetical order."""
    return ((module, [name for _, name in group]) for module, group in groupby(sorted(names), lambda pair: pair[0]))


def released_names(root: Path) -> set[Name]:
    """Read the names that the releases offered."""
    return _read_names(root.glob("tests/released/*/imports.txt"))


def _read_names(files: Iterable[Path]) -> set[Name]:
    """Read lines of the form ``module: name, name``."""
    lines = (line for path in files for line in path.read_text("utf-8").splitlines() if not line.startswith("#"))
    return {
        (module, name) for module, _, names in (line.partition(": ") for line in lines) for name in names.split(", ")
    }


def _imported(text: str) -> Iterator[Name]:
    for module, names in _IMPORT.findall(text):
        yield from ((module, name) for name in re.findall(r"\w+", re.sub(r" as \w+", "", names)))


def _imports(source: str) -> Iterator[Name]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom) and node.module:
            yield from ((node.module, alias.name) for alias in node.names)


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
