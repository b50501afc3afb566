"""Decide whether a finished run still holds: the files that it used beyond its ID must be unchanged."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.common.result_directory.layout import ResultDirectory, State
from ksched.errors import InputError
from ksched.experiments.identity import run_id
from ksched.framework.configure.used_files import IN_MEMORY, UsedFiles, changed_files
from ksched.runs.run_spec import RunSpec, decisions_of

USED = "used"
"""The key in run.json."""


def used_facts(spec: RunSpec, used: UsedFiles) -> dict[str, Any]:
    """Return what run.json says about the used files; nothing if the run's ID covers them all."""
    entries = used.entries()
    return {USED: {"folders": _folders(spec), "files": entries}} if entries else {}


def require_current_files(used: UsedFiles) -> None:
    """Raise InputError if a run has used an earlier version of a file, which its process had read before an edit."""
    entries = [entry for entry in used.entries() if entry["sha256"] != IN_MEMORY]
    if changed := changed_files(entries):
        problem = "the file changed after this process read it, so the run used its earlier content"
        raise InputError(problem, where=changed[0], hint="repeat the run in a new process, or restart the notebook")


def is_outdated(spec: RunSpec, facts: Mapping[str, Any]) -> bool:
    """Return whether the run with this run.json might give another result now."""
    used = facts.get(USED)
    return used is not None and (used["folders"] != _folders(spec) or bool(changed_files(used["files"])))


def changed_used_files(spec: RunSpec, facts: Mapping[str, Any]) -> list[str]:
    """List the files that the run with this run.json used, and that ``spec`` would not find as they were.

    A project that was moved or copied has its files in the same places within its new folders.
    """
    used = facts.get(USED) or {"folders": [], "files": []}
    new_folders = dict(zip(used["folders"], _folders(spec), strict=False))
    entries = []
    for entry in used["files"]:
        path = entry["path"]
        if containing := [folder for folder in new_folders if Path(path).is_relative_to(folder)]:
            nearest = max(containing, key=len)
            path = new_folders[nearest] + path.removeprefix(nearest)
        entries.append(entry | {"path": path})
    return changed_files(entries)


def lacks_decisions(spec: RunSpec, facts: Mapping[str, Any]) -> bool:
    """Return whether the run with this run.json did not store the table of decisions that is now asked for."""
    return spec.decisions not in ("none", decisions_of(facts.get("config", {})))


def current_state(spec: RunSpec, directory: ResultDirectory) -> State:
    """Return the state of a run, which is missing if it is outdated or lacks a table."""
    state = directory.state(spec.run_id)
    if state != "done":
        return state
    facts = directory.facts(spec.run_id)
    return "missing" if is_outdated(spec, facts) or lacks_decisions(spec, facts) else state


def apart_from_copies(spec: RunSpec, planned: Mapping[str, RunSpec]) -> RunSpec:
    """Give a run another ID if a planned run has the same, but cannot stand for it."""
    while (other := planned.get(spec.run_id)) is not None and not _can_share(spec, other):
        spec = replace(spec, run_id=run_id({"copy of": spec.run_id}))
    return spec


def _can_share(spec: RunSpec, other: RunSpec) -> bool:
    if spec.config != other.config:  # it is measured in another way, or stores other tables
        return False
    # Equal plugin files in another folder may lie beside other data.
    return other.scheduler is spec.scheduler or _folders(other) == _folders(spec)


def _folders(spec: RunSpec) -> list[str]:
    """List where a run's code is named. A copy of a project has the same IDs, but uses other files."""
    base = spec.experiment_folder or Path()
    policy = spec.scheduler.data if spec.scheduler else {}
    folders = {base, *((base / file).parent for file in _plugin_files([policy, spec.strategies]))}
    return sorted({str(folder.resolve()) for folder in folders})


def _plugin_files(value: object) -> Iterator[str]:
    if isinstance(value, str) and ".py:" in value:
        yield value.rpartition(":")[0]
    elif isinstance(value, Mapping):
        yield from _plugin_files(list(value.values()))
    elif isinstance(value, list):
        for item in value:
            yield from _plugin_files(item)
