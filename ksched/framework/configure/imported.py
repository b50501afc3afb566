"""Static discovery of a module's sources: its files, its imports and the package data it names.

Found without running anything. Imports inside functions count; those for type checkers only do not. A package that
imports its public names when they are first used (``__getattr__``) lists them for type checkers: of these the ones that
are used count.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Container, Iterable
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

Read = Callable[[Path], bytes | None]
Name = tuple[str, ...]
"""A dotted name: ("ksched", "tables")."""

_IMPORT = re.compile(rb"import[ \t]*(?:\([^)]*\)|.*)")
_DATA_FILE = re.compile(rb"""["']([\w./{}-]+\.(?:csv|json|npz?|parquet|toml|txt|ya?ml))["']""")


def read_source(path: Path) -> bytes | None:
    """Read a file; return None if it does not exist."""
    return path.read_bytes() if path.is_file() else None


def imported_sources(
    files: Iterable[Path],
    root: Path,
    folder_of: Callable[[str], Path | None],
    read: Read = read_source,
    *,
    without: Container[str] = (),
) -> dict[str, bytes]:
    """Collect sources by path relative to the import root, such as ``ksched/tables/devices.py``.

    ``root`` is that folder for ``files``. ``folder_of`` returns it for a top-level name, None if it belongs to another
    distribution. Files in ``without`` are excluded, as are modules only they import.
    """
    found: dict[str, bytes] = {}
    lazy: dict[Name, Name] = {}
    visited: set[Path] = set()
    pending: list[Name] = []

    def visit(path: Path, root: Path) -> None:
        source = None if path in visited else read(path)
        visited.add(path)
        if source is None:
            return
        key = path.relative_to(root)
        is_needed = key.as_posix() not in without or b"__getattr__" in source
        imports = _imports(source, key.parts[:-1]) if path.suffix == ".py" and is_needed else _NO_IMPORTS
        lazy.update(imports.late)
        if key.as_posix() not in without:
            found[key.as_posix()] = source
            pending.extend(imports.names)
            # Files next to a standalone module may be its own output.
            if imports.data and (path.parent / "__init__.py").is_file():
                for pattern in imports.data:
                    for data in path.parent.glob(pattern):
                        visit(data, root)

    for file in files:
        visit(file, root)
    used: set[Name] = set()
    while pending:
        name = pending.pop()
        start = folder_of(name[0])
        if start is None or name in used:
            continue
        used.add(name)
        for place in _candidate_files(start, name):
            visit(place, start)
        if name in lazy:
            pending.append(lazy[name])
    return found


@lru_cache(maxsize=1 << 14)
def _candidate_files(root: Path, name: Name) -> tuple[Path, ...]:
    """List the files that importing ``name`` runs, where they exist: the packages on the way, and the module itself."""
    before = _candidate_files(root, name[:-1]) if len(name) > 1 else ()
    place = root.joinpath(*name)
    return (*before, place / "__init__.py", place.with_name(f"{name[-1]}.py"))


class _Imports(NamedTuple):
    names: tuple[Name, ...]
    """Imported modules and module attributes."""
    late: dict[Name, Name]
    """Imports for type checkers: local name -> origin."""
    data: tuple[str, ...]
    """Data files that are named, as patterns: ``{...}`` of an f-string may be anything."""


_NO_IMPORTS = _Imports((), {}, ())


@lru_cache(maxsize=2048)
def _imports(source: bytes, package: Name) -> _Imports:
    """Find the imports and data files of a module in ``package``."""
    names: list[Name] = []
    lazy: dict[Name, Name] = {}
    pending: list[tuple[ast.AST, bool]] = [(_parse_imports(source), False)]
    while pending:
        node, for_types = pending.pop()
        if isinstance(node, ast.ImportFrom):
            base = package[: len(package) - node.level + 1] if node.level else ()
            module = (*base, *(node.module.split(".") if node.module else ()))
            if for_types:
                lazy |= {(*package, alias.asname or alias.name): (*module, alias.name) for alias in node.names}
            else:
                names += [module, *((*module, alias.name) for alias in node.names)]
        elif isinstance(node, ast.Import) and not for_types:
            for alias in node.names:
                module = tuple(alias.name.split("."))
                names += [module, *((*module, used) for used in _attributes(source, alias.asname or alias.name))]
        elif isinstance(node, ast.If) and ast.unparse(node.test) in ("TYPE_CHECKING", "typing.TYPE_CHECKING"):
            pending += [(child, True) for child in node.body] + [(child, for_types) for child in node.orelse]
        elif not isinstance(node, ast.expr):
            pending += [(child, for_types) for child in ast.iter_child_nodes(node)]
    data = [re.sub(r"(\{.*?\})+", "*", name.decode()) for name in _DATA_FILE.findall(source)]
    return _Imports(tuple(names), lazy, tuple(name for name in data if not name.startswith("/")))


def _parse_imports(source: bytes) -> ast.AST:
    """Parse up to the last import, typically a tenth of the source: parsing dominates the cost."""
    last = _IMPORT.match(source, max(source.rfind(b"import"), 0))
    for end in (last.end() if last else 0, len(source)):
        try:
            return ast.parse(source[:end])
        except (SyntaxError, ValueError):
            continue
    return ast.Module([], [])  # it cannot be imported either


def _attributes(source: bytes, module: str) -> set[str]:
    """Find the attributes used on an imported module."""
    return {name.decode() for name in re.findall(rb"\b" + re.escape(module.encode()) + rb"\.(\w+)", source)}
