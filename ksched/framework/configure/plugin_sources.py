"""Hashes of the code that a run executes: ksched's source and that of each plugin.

Editing a policy or one of its helpers changes its identity. Modules imported from ksched count towards the plugin
unless every run executes them. Other distributions are treated as fixed, like the interpreter.

Sources are found without running anything: a module's files, its imports and the package data it names. Imports inside
functions count; those for type checkers only do not. A package that imports its public names when they are first used
(``__getattr__``) lists them for type checkers: of these the ones that are used count.
"""

from __future__ import annotations

import ast
import hashlib
import os
import re
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import cache, lru_cache
from importlib.util import find_spec
from pathlib import Path
from typing import NamedTuple
from zlib import crc32

from ksched.common.cache_files import cached_text
from ksched.common.entry_points import SHIPPED_PACKAGES
from ksched.framework.configure.loaded_modules import changed_variables, loaded_digest
from ksched.framework.configure.used_files import note_identified
from ksched.framework.configure.user_code import FILE_MODULE, UserCode, file_of

_FOLDERS = tuple(f"{name}/" for name in SHIPPED_PACKAGES)
_OF_KSCHED = "+ksched:"
_BEFORE_RUNS = (
    "ksched/experiments/__init__.py",
    "ksched/experiments/inspection/__init__.py",
    "ksched/experiments/inspection/manifests/__init__.py",
    "ksched/experiments/inspection/manifests/first_pods.py",
)
"""Only the import of manifests needs these. A run's identity has the hash of the trace that it produces."""
Read = Callable[[Path], bytes | None]
Name = tuple[str, ...]
"""A dotted name: ("ksched", "tables")."""

_IMPORT = re.compile(rb"import[ \t]*(?:\([^)]*\)|.*)")
_DATA_FILE = re.compile(rb"""["']([\w./{}-]+\.(?:csv|json|npz?|parquet|toml|txt|ya?ml))["']""")


def read_source(path: Path) -> bytes | None:
    """Read a file; return None if it does not exist."""
    return path.read_bytes() if path.is_file() else None


@cache
def run_digest() -> str:
    """Compute sha256 over the source of ksched that every run executes."""
    return hashlib.sha256(_listing(run_sources())).hexdigest()


@cache
def run_sources(read: Read = read_source) -> dict[str, bytes]:
    """Return the files of ksched that every run executes, by path: ``ksched.runs``, the features and their imports."""
    root = _folder_of_ours("ksched")
    assert root is not None
    patterns = ("runs/*.py", "features/*/__init__.py", "features/*/feature.py")
    entries = [file for pattern in patterns for file in (root / "ksched").glob(pattern)]

    def discover() -> str:
        return "\n".join(imported_sources(entries, root, {"ksched": root}.get, read, without=_BEFORE_RUNS))

    # Following the imports is slow, so the list of files is cached per installation.
    name = f"run-sources-{crc32(os.fsencode(root)):08x}.txt"
    listed = cached_text(name, _file_states(root / "ksched"), discover) if read is read_source else discover()
    return {path: read(root / path) or b"" for path in listed.splitlines()}


@cache
def _file_states(package: Path) -> str:
    """List the name, size and change times of every file in a package."""
    states = []
    for folder, folders, files in os.walk(package):
        folders[:] = [name for name in folders if name != "__pycache__"]
        for name in files:
            status = os.lstat(path := os.path.join(folder, name))
            states.append((path, status.st_size, status.st_mtime_ns, status.st_ctime_ns))
    return ascii(sorted(states))


def source_digest(module: str, file: Path, read: Read = read_source) -> str:
    """Hash the source of ``module`` in ``file`` and of all it imports from its own project and from ksched.

    The project is the top-level package, or the folder of a module that is in no package. When several plugins are
    hashed at once, ``read`` may cache: their imports overlap. Constants that this process has set to other values
    count too. Raises InputError if it has imported an earlier version of the code.

    The user's files and ksched's each have their own hash, so that a stored run can tell an edit from an upgrade.
    """
    root, top = _project(module, file)

    def folder_of(name: str) -> Path | None:
        if name == top:
            return root
        return _folder_of_ours(name) if name in SHIPPED_PACKAGES else root if top is None else None

    sources = imported_sources([file], root, folder_of, read, without=run_sources())
    users = {path: data for path, data in sources.items() if not path.startswith(_FOLDERS)}
    note_identified(root / path for path in users)
    # A plugin file imports its modules anew, whatever the caller has imported.
    variables = b"" if module.startswith(FILE_MODULE) else changed_variables(root, users)
    ours = {path: data for path, data in sources.items() if path not in users}
    of_ksched = _OF_KSCHED + hashlib.sha256(_listing(ours)).hexdigest() if ours else ""
    if not users:
        return of_ksched
    own = users.pop(file.relative_to(root).as_posix(), b"")
    return hashlib.sha256(own + _listing(users) + variables).hexdigest() + of_ksched


def users_part(digest: str) -> str:
    """Return the part of a :func:`source_digest` that an upgrade of ksched leaves alone; "" for a built-in plugin."""
    return digest.partition(_OF_KSCHED)[0]


def combined_digest(content_digest: str, sources: Sequence[str]) -> str:
    """Hash some content of the user's together with the :func:`source_digest` of each module that it needs."""
    of_user = hashlib.sha256("".join([content_digest, *map(users_part, sources)]).encode()).hexdigest()
    return of_user + "".join(digest.removeprefix(users_part(digest)) for digest in sources)


def imported_files(names: Iterable[str]) -> dict[str, str]:
    """Hash the files of imported modules, and of the user's imported modules that their import statements lead to.

    This serves modules that the caller has imported, so that ksched could not watch what they used.

    Raises:
        InputError: One of them was edited after it was imported.
    """
    unvisited = UserCode().imported()
    pending = list(names)
    digests = {}
    while pending:
        name = pending.pop()
        module = unvisited.pop(name, None)
        if module is None or (file := file_of(module)) is None:
            continue
        digests[file] = loaded_digest(module)
        package = tuple(filter(None, (module.__package__ or "").split(".")))
        pending.append(name.rpartition(".")[0])
        pending += map(".".join, _imports(read_source(Path(file)) or b"", package).names)
    return digests


@cache
def shipped_digest(module: str, file: str) -> str:
    """Hash a shipped plugin once per process, since it is never reloaded, and keep the result per installation."""
    name = f"plugin-digest-{crc32(os.fsencode(file)):08x}.txt"
    return cached_text(name, file + _installation_state(), lambda: source_digest(module, Path(file), _read_shipped))


_read_shipped = cache(read_source)


@cache
def _installation_state() -> str:
    """Return a hash that changes with any file of ksched or its plugins."""
    states = "".join(_file_states(root / name) for name in SHIPPED_PACKAGES if (root := _folder_of_ours(name)))
    return hashlib.sha256((states + run_digest()).encode()).hexdigest()


def _listing(sources: Mapping[str, bytes]) -> bytes:
    """Serialize names and hashes of files."""
    return "".join(f"\n{name}\0{hashlib.sha256(data).hexdigest()}" for name, data in sorted(sources.items())).encode()


@cache
def _folder_of_ours(name: str) -> Path | None:
    spec = find_spec(name)
    return Path(spec.origin).parents[1] if spec is not None and spec.origin is not None else None


def _project(module: str, file: Path) -> tuple[Path, str | None]:
    """Return the import root and the top-level name to include (None: any in that folder)."""
    parts = module.split(".")
    folder = file.parent if file.name != "__init__.py" else file.parent.parent
    if len(parts) == 1:
        # The siblings of an installed module belong to other distributions.
        return folder, parts[0] if "site-packages" in folder.parts or file.name == "__init__.py" else None
    return folder.parents[len(parts) - 2], parts[0]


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
