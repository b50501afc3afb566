"""Compare the modules that this process has imported with their files, by which a named plugin is identified.

A module stays as it was imported when its file is edited, and its variables can be set without touching the file.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

from ksched.errors import InputError
from ksched.framework.configure.import_state import SourceLoader
from ksched.framework.configure.used_files import IN_MEMORY, file_digest

_verified: dict[str, tuple[object, bytes]] = {}
"""By module name, its spec and the source that it agreed with. Reloading gives a module a new spec."""


def changed_variables(root: Path, sources: Mapping[str, bytes]) -> bytes:
    """List the constants of imported modules that differ from their files; empty if none does.

    Args:
        root: The import root.
        sources: A plugin's files, by their path below ``root``.

    Raises:
        InputError: The code of one of these modules was edited after it was imported.
    """
    loaded = [(module, source) for path, source in sorted(sources.items()) if (module := _imported(root, path))]
    return _changed_variables(loaded)


def loaded_digest(module: ModuleType) -> str:
    """Hash the source of a module as it was imported; IN_MEMORY if one of its constants was set since.

    Raises:
        InputError: Its code was edited after it was imported.
    """
    file = Path(str(module.__file__))
    loader = vars(module).get("__loader__")
    if isinstance(loader, SourceLoader):
        return loader.digest
    if type(loader) is SourceFileLoader and file.is_file() and _changed_variables([(module, file.read_bytes())]):
        return IN_MEMORY
    return file_digest(str(file))


def is_as_written(module: ModuleType) -> bool:
    """Return whether the code and constants of an imported module are those in its file."""
    try:
        return loaded_digest(module) == file_digest(str(module.__file__))
    except InputError:
        return False


def _changed_variables(loaded: list[tuple[ModuleType, bytes]]) -> bytes:
    changed = []
    for module, source in loaded:
        _check_code(module, source)
        changed += [
            (module.__name__, path, value)
            for path, written in _constants(source)
            if _is_plain(value := _attribute(module, path, written)) and ascii(value) != ascii(written)
            # What the plugin assigns itself is state, which differs from one run to the next.
            if sum(_assignments(other)[path[-1]] for _, other in loaded) == 1
        ]
    return ascii(changed).encode() if changed else b""


def _imported(root: Path, path: str) -> ModuleType | None:
    """Find the module of a file. Those of other loaders are left out: they may rewrite the code."""
    module = sys.modules.get(path.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
    loader = getattr(module, "__loader__", None)
    is_plain = type(loader) in (SourceFileLoader, SourceLoader)
    return module if is_plain and Path(vars(loader)["path"]) == root / path else None


def _check_code(module: ModuleType, source: bytes) -> None:
    spec, before = _verified.get(module.__name__, (None, b""))
    if spec is module.__spec__:
        agrees = before == source or ast.dump(_parsed(before)) == ast.dump(_parsed(source))
    else:
        agrees = _has_code_of(module, source)
    if not agrees:
        raise InputError(
            f"the module {module.__name__} was edited after this process imported it, so the old code would run",
            where=module.__file__,
            hint="reload it with importlib.reload or start Python again; or name the plugin by its file, FILE.py:Class",
        )
    _verified[module.__name__] = (module.__spec__, source)


def _has_code_of(module: ModuleType, source: bytes) -> bool:
    """Test whether a source defines every function of a module, and no method that its classes lack."""
    tree = _parsed(source)
    written = set(map(_content, nested_code(compile(tree, "", "exec", dont_inherit=True))))
    classes = [value for value in vars(module).values() if isinstance(value, type)]
    members = [member for owner in (module, *classes) for member in vars(owner).values()]
    loaded = [code for member in members if (code := _code_of(member)) and code.co_filename == module.__file__]
    definitions = {node.name: node for node in tree.body if isinstance(node, ast.ClassDef) and not node.decorator_list}
    return all(_content(code) in written for code in loaded) and all(
        hasattr(cls, method.name) or method.name.startswith("_")
        for cls in classes
        if cls.__module__ == module.__name__ and cls.__qualname__ in definitions
        for method in definitions[cls.__qualname__].body
        if isinstance(method, ast.FunctionDef) and not method.decorator_list
    )


def _code_of(member: object) -> CodeType | None:
    """Return the code of a function, looking through properties and decorators."""
    for wrapped in ("fget", "func", "__func__", "__wrapped__"):
        with suppress(AttributeError):
            found = inspect.getattr_static(member, wrapped)
            member = getattr(member, wrapped) if inspect.ismemberdescriptor(found) else found
    return member.__code__ if inspect.isfunction(member) else None


def nested_code(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object, and those of the functions and classes in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from nested_code(constant)


def _content(value: Any) -> Any:
    """Return what code does, without its place in the file."""
    if isinstance(value, CodeType):
        return (
            value.co_qualname,
            value.co_code,
            value.co_names,
            value.co_varnames,
            tuple(map(_content, value.co_consts)),
        )
    return value if isinstance(value, frozenset) else ascii(value)


@lru_cache(maxsize=256)
def _parsed(source: bytes) -> ast.Module:
    try:
        return ast.parse(source)
    except (SyntaxError, ValueError):
        return ast.Module([], [])


@lru_cache(maxsize=256)
def _constants(source: bytes) -> list[tuple[tuple[str, ...], object]]:
    """List the attribute paths and values of the literals that a module and its classes assign."""
    found: list[tuple[tuple[str, ...], object]] = []
    scopes: list[tuple[tuple[str, ...], list[ast.stmt]]] = [((), _parsed(source).body)]
    for path, body in scopes:
        for node in body:
            match node:
                case ast.ClassDef():
                    scopes.append(((*path, node.name), node.body))
                case (
                    ast.Assign(targets=[ast.Name(id=name)], value=value)
                    | ast.AnnAssign(target=ast.Name(id=name), value=ast.expr() as value)
                ):
                    with suppress(ValueError, TypeError):
                        found.append(((*path, name), ast.literal_eval(value)))
    return [(path, value) for path, value in found if _is_plain(value)]


@lru_cache(maxsize=256)
def _assignments(source: bytes) -> Counter[str]:
    """Count the assignments to each name of a variable or attribute."""
    nodes = (node for node in ast.walk(_parsed(source)) if isinstance(getattr(node, "ctx", None), ast.Store))
    return Counter(getattr(node, "id", None) or getattr(node, "attr", "") for node in nodes)


def _attribute(owner: object, path: tuple[str, ...], default: object) -> object:
    for name in path:
        owner = inspect.getattr_static(owner, name, default)
    return owner


def _is_plain(value: object) -> bool:
    """Test for an immutable value whose text is the same in every process."""
    return (
        all(map(_is_plain, value)) if type(value) is tuple else value is None or type(value) in (bool, int, float, str)
    )
