"""The code that a result directory names, and the user's consent to run it.

A directory that is still where it was written is the user's own. Any other may come from somebody else.
"""

from __future__ import annotations

import hashlib
import os
import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ksched.common.documents import read_documents
from ksched.common.entry_points import SHIPPED_PACKAGES
from ksched.common.files import read_json
from ksched.common.result_directory.layout import INPUTS, ORIGIN, ResultDirectory, possible_places
from ksched.common.warning_record import print_warning
from ksched.errors import InputError

VARIABLE = "KSCHED_RUN_CODE"
_FILE = re.compile(r"(.+\.(?:py|pkl))(?::.+)?")
_MODULE = re.compile(r"([^\W\d][\w.]*):[^\W\d][\w.]*")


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
    texts = [text for _, text in _texts(_content(directory / "experiment.yaml"), "")]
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


def metric_code(references: Iterable[object], folder: Path) -> Iterator[str]:
    """Name the file or module of each metric that is not ksched's own."""
    for reference in references:
        target = str(reference).rpartition(":")[0]
        if target.endswith(".py"):
            yield os.path.abspath(folder / target)
        elif target and target.partition(".")[0] not in SHIPPED_PACKAGES:
            yield f"the module {target}"


def simulation_code(directory: Path, folders: Iterable[Path]) -> Iterator[str]:
    """Name the files and modules that simulating its runs again may load, from an experiment in one of ``folders``."""
    stored = ResultDirectory(directory)
    settings = [stored.facts(run_id).get("config") for run_id in stored.run_ids()]
    settings.append(with_moved_files(_content(directory / "experiment.yaml"), directory))
    for folder in folders:
        yield from _code_in(settings, folder, set())


def _code_in(settings: object, folder: Path, followed: set[str]) -> Iterator[str]:
    for key, text in dict.fromkeys(_texts(settings, "")):
        # Names are joined with +, which may also be part of a path.
        for name in dict.fromkeys([text, *text.split("+")]):
            reference = name.strip().removeprefix("python:")
            if file := _FILE.fullmatch(reference):
                if "${" in reference or os.path.isfile(folder / file[1]):
                    yield os.path.abspath(folder / file[1])
            elif (module := _MODULE.fullmatch(reference)) and _is_users_module(module[1]):
                yield f"the module {module[1]}"
        is_profile = key == "profile" or text.endswith((".yaml", ".yml", ".json"))
        path = folder / text
        if is_profile and os.path.isfile(path) and os.path.realpath(path) not in followed:
            followed.add(os.path.realpath(path))
            yield from _code_in(_content(path), path.parent, followed)


def _content(path: Path) -> object:
    try:
        return [document.data for document in read_documents(path, "settings")]
    except InputError:
        return None


def _texts(value: object, key: object) -> Iterator[tuple[object, str]]:
    """Yield all keys and strings within a value, each with the key above it."""
    if isinstance(value, dict):
        for name, item in value.items():
            yield key, str(name)
            yield from _texts(item, name)
    elif isinstance(value, list):
        for item in value:
            yield from _texts(item, key)
    elif isinstance(value, str):
        # A text of several lines may be a profile within a ConfigMap.
        words = re.findall(r"[^\s\"',\[\]{}]+", value) if "\n" in value else [value]
        yield from ((key, word) for word in words)


def _is_users_module(name: str) -> bool:
    """Tell a module from an image or a taint, which have a colon too, without importing it."""
    top = name.partition(".")[0]
    if top in SHIPPED_PACKAGES:
        return False
    return top in sys.modules or os.path.isdir(top) or os.path.isfile(f"{top}.py") or find_spec(top) is not None


def may_run(directory: Path, code: Iterable[str], choice: bool | None) -> bool:
    """Decide whether to run the ``code`` that a directory names. The caller's ``choice`` holds, if there is one."""
    if choice is not None:
        return choice
    if preset := os.environ.get(VARIABLE):
        if preset not in ("0", "1"):
            raise InputError(f"expected 0 or 1, found {preset!r}", where=VARIABLE)
        return preset == "1"
    if not is_moved(directory):
        return True
    names = tuple(dict.fromkeys(code))
    if not names:
        return True
    place = read_json(directory / ORIGIN).get("place")
    reason = "has moved since it was written" if place else "does not record where it was written"
    return _consent(f"{directory.absolute()} {reason}", names)


@cache
def _consent(reason: str, names: tuple[str, ...]) -> bool:
    """Name the code, once in a process, and ask if somebody can answer."""
    listed = "".join(f"\n  {name if name.isprintable() else repr(name)}" for name in names)
    advice = "To read it without running any, use ksched report --no-run-code, or open_results(..., run_code=False)."
    print_warning("named-code", f"{reason}, and reading it runs this code:{listed}\n{advice}")
    if not _is_attended():
        return True
    sys.stderr.write("Run it? Otherwise what needs it is left out. [y/N] ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _is_attended() -> bool:
    if sys.stdin is None or sys.stdin.closed or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    if sys.platform != "win32":
        with suppress(OSError):  # it need not be the controlling terminal
            return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()  # reading would stop a job in the background
    return True
