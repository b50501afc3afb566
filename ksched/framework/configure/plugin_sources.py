"""Hashes of the code that a run executes: ksched's source and that of each plugin.

Editing a policy or one of its helpers changes its identity. Modules imported from ksched count towards the plugin
unless every run executes them. Other distributions are treated as fixed, like the interpreter.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from zlib import crc32

from ksched.common.user_cache import cached_text
from ksched.framework.configure.imported import Read, imported_sources, read_source
from ksched.framework.configure.loaded_modules import changed_variables

_OURS = ("ksched", "ksched_plugins")
_FOLDERS = tuple(f"{name}/" for name in _OURS)


@cache
def run_digest() -> str:
    """Compute sha256 over the source of ksched that every run executes."""
    return hashlib.sha256(_listing(run_sources())).hexdigest()


@cache
def run_sources(read: Read = read_source) -> dict[str, bytes]:
    """Return the files of ksched that every run executes, by path: ``ksched.runs``, the features and their imports."""
    root = _folder_of_ours("ksched")
    assert root is not None
    patterns = ("runs/*.py", "features/*/__init__.py", "features/*/feature.py", "_compat/framework.py")
    entries = [file for pattern in patterns for file in (root / "ksched").glob(pattern)]

    def discover() -> str:
        return "\n".join(imported_sources(entries, root, {"ksched": root}.get, read))

    # Following the imports is slow, so the list of files is cached per installation.
    name = f"run-sources-{crc32(os.fsencode(root)):08x}.txt"
    listed = cached_text(name, _file_states(root / "ksched"), discover) if read is read_source else discover()
    return {path: read(root / path) or b"" for path in listed.splitlines()}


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
    """
    root, top = _project(module, file)

    def folder_of(name: str) -> Path | None:
        if name == top:
            return root
        return _folder_of_ours(name) if name in _OURS else root if top is None else None

    sources = imported_sources([file], root, folder_of, read, without=run_sources())
    variables = changed_variables(root, {path: data for path, data in sources.items() if not path.startswith(_FOLDERS)})
    own = sources.pop(file.relative_to(root).as_posix(), b"")
    return hashlib.sha256(own + _listing(sources) + variables).hexdigest()


@cache
def shipped_digest(module: str, file: str) -> str:
    """Hash a shipped plugin once per process, since it is never reloaded, and keep the result per installation."""
    name = f"plugin-digest-{crc32(os.fsencode(file)):08x}.txt"
    return cached_text(name, file + _installation_state(), lambda: source_digest(module, Path(file), _read_shipped))


_read_shipped = cache(read_source)


@cache
def _installation_state() -> str:
    """Return a hash that changes with any file of ksched or its plugins."""
    states = "".join(_file_states(root / name) for name in _OURS if (root := _folder_of_ours(name)))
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
