"""Find the files that a result directory names, after they have moved together with it."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ksched.common.documents import read_documents
from ksched.common.files import read_json
from ksched.common.result_directory.layout import INPUTS, ORIGIN, possible_places
from ksched.errors import InputError

_FILE = re.compile(r"(.+\.(?:py|pkl))(?::.+)?")


def place_of(directory: Path) -> str:
    """Identify where a directory is. The inode tells it from a copy under the same path, as in another container."""
    place = f"{directory.resolve()} {directory.stat().st_ino}"
    return hashlib.sha256(os.fsencode(place)).hexdigest()[:16]


def is_moved(directory: Path) -> bool:
    """Return whether a result directory is no longer where it was written."""
    return read_json(directory / ORIGIN).get("place") != place_of(directory)


def moved_file(file: Path, directory: Path) -> Path | None:
    """Return the new place of a file that was moved together with a result directory, or else None."""
    if not is_moved(directory):  # its code runs unannounced, so no namesake may stand in for a deleted file
        return None
    former = Path(os.path.abspath(file))
    root = _former_root(directory)
    is_inside = root is not None and former.is_relative_to(root)
    if os.path.exists(file) and not is_inside:
        return None
    places = possible_places(former, directory)
    if root is not None and root.anchor == former.anchor:
        places.insert(0, Path(os.path.normpath(directory.resolve() / os.path.relpath(former, root))))
    return next((place for place in places if place != former and os.path.exists(place)), None)


def _former_root(directory: Path) -> Path | None:
    """Return where a result directory was written. Earlier releases show that only if it holds its inputs."""
    origin = read_json(directory / ORIGIN)
    if "root" in origin:
        return Path(origin["root"])
    texts = _texts(_content(directory / "experiment.yaml"))
    for path in map(Path, [origin.get("experiment") or "", *texts]):
        for held in (path, *path.parents):
            if held.is_absolute() and held.parent.name == INPUTS and os.path.exists(directory / INPUTS / held.name):
                return held.parents[1]
    return None


def with_moved_files(settings: Any, directory: Path) -> Any:
    """Replace the absolute paths in a stored experiment by those to which their files have moved."""
    if isinstance(settings, dict):
        return {with_moved_files(key, directory): with_moved_files(item, directory) for key, item in settings.items()}
    if isinstance(settings, list):
        return [with_moved_files(item, directory) for item in settings]
    if not isinstance(settings, str):
        return settings
    file = found[1] if (found := _FILE.fullmatch(settings)) else settings
    moved = moved_file(Path(file), directory) if os.path.isabs(file) else None
    return settings if moved is None else str(moved) + settings.removeprefix(file)


def _content(path: Path) -> object:
    try:
        return [document.data for document in read_documents(path, "settings")]
    except InputError:
        return None


def _texts(value: object) -> Iterator[str]:
    """Yield all keys and strings within a value."""
    if isinstance(value, dict):
        yield from _texts([*value, *value.values()])
    elif isinstance(value, list):
        for item in value:
            yield from _texts(item)
    elif isinstance(value, str):
        yield value
