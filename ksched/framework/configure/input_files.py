"""Arguments of plugins that name a file, such as the weights of a trained policy."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Annotated, Any

from ksched.common.documents import Document
from ksched.errors import InputError, nearest
from ksched.framework.configure.used_files import note_identified


class _Marker:
    """Distinguishes :data:`InputFile` from other strings."""


InputFile = Annotated[str, _Marker()]
"""The type of an argument in a plugin's ``Args`` that names a file.

The path is relative to the file that the argument is written in, and the plugin receives it as an absolute path. The
file's content, not its location, is part of a run's identity.
"""


def file_arguments(plugin: type) -> Iterator[tuple[str, str]]:
    """Yield (attribute, configuration key) for each file argument of a plugin class."""
    for name, field in getattr(getattr(plugin, "Args", None), "model_fields", {}).items():
        if any(isinstance(one, _Marker) for one in field.metadata):
            yield name, field.alias or name


def located(plugin: type, args: Mapping[str, Any], base: Path | None) -> dict[str, Any]:
    """Resolve the paths in ``args`` against ``base`` (default: the working directory)."""
    files = {name for names in file_arguments(plugin) for name in names}
    folder = (base or Path()).resolve()
    return {
        key: str(folder / value) if key in files and isinstance(value, str) else value for key, value in args.items()
    }


def check_files(plugin: type, written: Document, base: Path | None) -> None:
    """Raise InputError, with the line, for a missing file."""
    for key, value in located(plugin, written.data, base).items():
        if any(key in names for names in file_arguments(plugin)) and not Path(value).is_file():
            path = Path(value)
            guess = nearest(path.name, [one.name for one in path.parent.glob("*")]) if path.parent.is_dir() else None
            raise InputError(
                f"there is no file {written.data[key]!r}",
                where=written.where((key,)),
                hint=f"did you mean {guess!r}?" if guess else f"looked for {path}",
            )


def file_hashes(plugin: type, args: Mapping[str, Any] | None) -> dict[str, str]:
    """Map each file argument, including defaults, to the sha256 of its file."""
    names = [*file_arguments(plugin)]
    if not names:
        return {}
    parsed = plugin.Args.model_validate(dict(args or {}))  # type: ignore[attr-defined]
    files = {written: Path(getattr(parsed, name)) for name, written in names if getattr(parsed, name)}
    note_identified(files.values())
    return {written: hashlib.sha256(file.read_bytes()).hexdigest() for written, file in files.items()}
