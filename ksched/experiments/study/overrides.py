"""``--set KEY=VALUE``: keys of an experiment file that are given on the command line."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.documents import Document, KeyPath, dotted, dump, load_documents
from ksched.errors import InputError
from ksched.experiments.file import is_trace_name

OPTION = "--set"
_EXAMPLE = "write, for example, run_time.label=kind or 'run_time.factors={fast: 2, slow: 0.5}'"
_VALUE = "value"


class Override(NamedTuple):
    """The path of a key, and a document that has its value under the key ``value``."""

    path: tuple[str, ...]
    document: Document

    @property
    def value(self) -> Any:
        """The value, with absolute paths."""
        return with_absolute_paths(self.document.data[_VALUE])


def parse_overrides(texts: Iterable[str]) -> tuple[Override, ...]:
    """Read each ``--set``. The key is dotted, and the value is YAML."""
    overrides: list[Override] = []
    for text in texts:
        key, equals, written = text.partition("=")
        path = tuple(key.strip().split("."))
        if not (equals and all(path)):
            raise InputError(f"{text!r} is not KEY=VALUE", where=OPTION, hint=_EXAMPLE)
        try:
            documents = load_documents(f"{_VALUE}: {written}")
        except InputError:
            documents = []
        if len(documents) != 1 or list(documents[0].data) != [_VALUE]:
            raise InputError(f"the value in {text!r} is not valid YAML", where=OPTION, hint=_EXAMPLE)
        if any(_is_within(earlier.path, path) for earlier in overrides):
            raise InputError(f"{dotted(path)} is set twice", where=OPTION, hint="keep one of them")
        overrides.append(Override(path, documents[0]))
    return tuple(overrides)


class Overridden(Document):
    """A document with some keys replaced. An error in one of these names ``--set``.

    Args:
        base: The keys of a file or of flags.
        overrides: The keys to add or replace.
        reserved: The flag or argument that has set each path. Its value cannot be replaced.
    """

    def __init__(self, base: Document, overrides: Sequence[Override], reserved: Mapping[KeyPath, str]) -> None:
        super().__init__(deepcopy(base.data), base.file)
        self.base = base
        self._overrides = overrides
        for override in overrides:
            _check_conflict(base, override.path, reserved)
            _set(self.data, override)
        self.text = dump([self.as_typed(self.data)], is_compact=True)

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        """Return ``--set``, or the place in the base."""
        return OPTION if self._is_set(path) else self.base.place(path)

    def name(self, path: Sequence[str | int]) -> str:
        """Return the name of a value in messages."""
        return dotted(path) if self._is_set(path) else self.base.name(path)

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the text of a scalar as it was typed."""
        for override in reversed(self._overrides):
            if _is_within(path, override.path):
                return override.document.written((_VALUE, *path[len(override.path) :]))
        return self.base.written(path)

    def _is_set(self, path: Sequence[str | int]) -> bool:
        """Return whether a value is in an override, or is a mapping that only overrides have made."""
        if any(_is_within(path, override.path) for override in self._overrides):
            return True
        return not self.base.has(path) and any(_is_within(override.path, path) for override in self._overrides)


def _is_within(path: Sequence[str | int], parent: Sequence[str | int]) -> bool:
    return tuple(path[: len(parent)]) == tuple(parent)


def _check_conflict(base: Document, path: KeyPath, reserved: Mapping[KeyPath, str]) -> None:
    if not base.has(path):
        return
    for taken, option in reserved.items():
        if _is_within(path, taken) or _is_within(taken, path):
            raise InputError(f"{dotted(path)} conflicts with {option}", where=OPTION, hint="keep one of them")


def _set(keys: dict[str, Any], override: Override) -> None:
    *parents, last = override.path
    for depth, step in enumerate(parents, 1):
        path = override.path[:depth]
        keys[step] = _as_mapping(keys.get(step), path)
        keys = keys[step]
    keys[last] = override.value


def _as_mapping(value: Any, path: KeyPath) -> dict[str, Any]:
    """Spell out the short form of a mapping, so that a key can be added to it."""
    if isinstance(value, dict):
        return dict(value)  # a YAML alias may share it with another key
    if value is None or value is True:
        return {}
    kind = path[1] if len(path) == 3 and path[0] == "axes" else dotted(path)
    if isinstance(value, str) and kind == "trace":
        return {"name" if is_trace_name(value) else "path": value}
    if isinstance(value, str) and kind == "policy":
        return {"profile": value}
    raise InputError(f"{dotted(path)} has no keys", where=OPTION, hint=f"set all of it: {dotted(path)}=VALUE")


def with_absolute_paths(value: Any) -> Any:
    """Resolve the strings that name a file from the working directory, such as ``model.py:Speed``.

    A word without a dot or a slash stays as it is, even if a file has that name.
    """
    if isinstance(value, dict):
        return {_absolute_key(key): with_absolute_paths(item) for key, item in value.items()}
    if isinstance(value, list):
        return [with_absolute_paths(item) for item in value]
    if not isinstance(value, str):
        return value
    file, separator, member = value.partition(".py:")
    if separator:
        file += ".py"
    is_path = bool(Path(file).suffix) or "/" in file or os.sep in file
    if not (is_path and os.path.exists(file)):
        return value
    return f"{os.path.abspath(file)}:{member}" if separator else os.path.abspath(file)


def _absolute_key(key: Any) -> Any:
    """Resolve a key that names a metric by its file, as a limit may."""
    return with_absolute_paths(key) if ".py:" in str(key) else key
