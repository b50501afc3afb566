"""Run no code that a result directory from elsewhere names, unless the user consents.

A directory that is still where it was written is the user's own. Any other may come from somebody else.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ksched.common.cache_files import cache_directory, read_cached, write_cached
from ksched.common.files import file_sha256, read_json
from ksched.common.foreign_code import refusing_code_of
from ksched.common.result_directory.layout import ORIGIN, ResultDirectory, planned_ids
from ksched.common.result_directory.moved_files import is_moved, place_of
from ksched.errors import InputError

VARIABLE = "KSCHED_RUN_CODE"
_FOREIGN_RUNS = "foreign_runs"
"""The key of origin.json for the runs that a directory from elsewhere held when the user took it over."""


def may_run(directory: Path, choice: bool | None = None, run_id: str | None = None) -> bool:
    """Decide whether the code that a directory names may run. The caller's ``choice`` holds, if there is one."""
    if choice is not None:
        return choice
    if preset := os.environ.get(VARIABLE):
        if preset not in ("0", "1"):
            raise InputError(f"expected 0 or 1, found {preset!r}", where=VARIABLE)
        return preset == "1"
    if not directory.is_dir():
        return False
    is_own = not is_moved(directory) and run_id not in read_json(directory / ORIGIN).get(_FOREIGN_RUNS, ())
    return is_own or _has_consent(directory)


def remember_consent(directory: Path) -> None:
    """Let a directory's code run from now on, until the directory moves or gets other results."""
    write_cached(_consent_file(directory), _version(directory), b"")


def _has_consent(directory: Path) -> bool:
    return read_cached(_consent_file(directory), _version(directory)) is not None


def _consent_file(directory: Path) -> Path:
    # It is outside the directory, so that nobody can send it along.
    return cache_directory() / "consent" / place_of(directory)


def _version(directory: Path) -> str:
    files = [directory / name for name in (ORIGIN, "plan.json", "experiment.yaml")]
    return " ".join(file_sha256(file) for file in files if file.is_file())


def own_origin(directory: ResultDirectory) -> dict[str, Any]:
    """Return the keys of origin.json that make a directory the user's own, once it has the user's plan."""
    root = directory.root
    origin: dict[str, Any] = {"root": str(root.resolve()), "place": place_of(root)}
    earlier = directory.run_ids() if is_moved(root) else read_json(root / ORIGIN).get(_FOREIGN_RUNS, ())
    if foreign := set(earlier) - planned_ids(directory.plan()):
        origin[_FOREIGN_RUNS] = sorted(foreign)
    return origin


@contextmanager
def code_named_by(directory: Path, choice: bool | None = None, run_id: str | None = None) -> Iterator[bool]:
    """Take all code that the block loads as named by a directory. Yield whether it may run."""
    is_allowed = may_run(directory, choice, run_id)
    with refusing_code_of(None if is_allowed else directory):
        yield is_allowed
