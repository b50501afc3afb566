"""Removal of stale runs, failure records and partial files from a result directory."""

from __future__ import annotations

import time
from collections.abc import Iterable
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from ksched.common.result_directory.layout import is_run, planned_ids
from ksched.errors import InputError
from ksched.experiments.store import Claimed, ResultStore, update_dataset

Kind = Literal["stale", "failed", "partial"]
KINDS: tuple[Kind, ...] = ("stale", "failed", "partial")
_OLD_S = 60.0
"""A temporary file younger than this may still be in use."""


def known_kinds(names: Iterable[str]) -> tuple[Kind, ...]:
    """Validate the selected kinds; none selects all."""
    chosen = set(names)
    for name in sorted(chosen.difference(KINDS)):
        raise InputError(f"unknown prune category {name!r}", where="--what", hint=f"one of: {', '.join(KINDS)}")
    return tuple(kind for kind in KINDS if not chosen or kind in chosen)


@dataclass(frozen=True)
class Prunable:
    """A removable path: a stale or failed run with its ``run_id``, or a temporary file of a process that died."""

    kind: Kind
    path: Path
    run_id: str
    bytes: int


def find_prunable(store: ResultStore, kinds: tuple[Kind, ...] = KINDS) -> list[Prunable]:
    """List what :func:`prune` would remove.

    Raises InputError if the plan does not cover the whole grid, since it is then unknown which runs are needed.
    """
    plan = store.plan()
    if "schema_version" not in plan:
        raise InputError("this is not a result directory: it has no plan.json of ksched", where=str(store.root))
    planned = planned_ids(plan)
    if "stale" in kinds and plan.get("unresolved"):
        raise InputError(
            f"{plan['unresolved']} cells could not be planned, so their finished runs would be removed as stale",
            where=str(store.root),
            hint="run the experiment where all its traces are, or prune only failed runs and leftovers",
        )
    found = []
    for run_id in store.run_ids():
        if is_run(store.run_folder(run_id)) and run_id not in planned and "stale" in kinds:
            found.append(_prunable("stale", store.run_folder(run_id), run_id))
        if is_run(store.failed_folder(run_id)) and "failed" in kinds:
            found.append(_prunable("failed", store.failed_folder(run_id), run_id))
    if "partial" in kinds:
        old = (path for path in store.partial_paths() if time.time() - path.stat().st_mtime > _OLD_S)
        found += [_prunable("partial", path, "") for path in old]
    return found


def prune(store: ResultStore, found: list[Prunable]) -> list[Prunable]:
    """Remove these paths, except runs that another process is computing, and return the removed ones."""
    removed = []
    for item in found:
        with suppress(Claimed), store.claim(item.run_id) if item.run_id else nullcontext():
            store.remove(item.path)
            if item.kind == "stale":
                store.timing_file(item.run_id).unlink(missing_ok=True)
            removed.append(item)
    update_dataset(store)
    return removed


def _prunable(kind: Kind, path: Path, run_id: str) -> Prunable:
    files = [path] if path.is_file() else [p for p in path.rglob("*") if p.is_file()]
    return Prunable(kind, path, run_id, sum(file.stat().st_size for file in files))
