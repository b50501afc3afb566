"""Say why the runs that a result directory had finished are made again."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ksched.common.nouns import first_of
from ksched.common.result_directory.layout import ResultDirectory
from ksched.experiments.file import SEED
from ksched.experiments.plan import Plan
from ksched.experiments.reuse import current_state, is_outdated, lacks_decisions
from ksched.runs.run_spec import RunSpec

_MAX_NAMED = 4
_AXES_OF_EVERY_CELL = frozenset({"policy", "trace", SEED})
"""Another value of one of these makes another run, and not a repetition."""

Cell = Mapping[str, str]


class EarlierRuns:
    """The runs of the plan that a directory had before a study began."""

    def __init__(self, directory: Path) -> None:
        self._directory = ResultDirectory(directory)
        runs = self._directory.plan().get("runs", ())
        self._cells = [(cell, run["run_id"]) for run in runs for cell in run.get("cells", ())]
        self._named: set[str] = set()

    def changes(self, plan: Plan) -> list[str]:
        """Return one line on the runs that a plan is about to repeat, unless it would name nothing new."""
        selected = {spec.run_id for spec in plan.selected}
        # A key with one value, such as on_preemption, is an axis too. Setting it must not hide the earlier run.
        earlier_axes = _varied_axes([cell for cell, _ in self._cells])
        new_axes = _varied_axes([cell for run in plan.runs for cell in run.cells])
        axes = _AXES_OF_EVERY_CELL | earlier_axes | new_axes
        earlier_ids = {_position(cell, axes): run_id for cell, run_id in self._cells}
        changes: dict[str, None] = {}
        for run in plan.runs:
            earlier_id = earlier_ids.get(_position(run.cells[0], axes))
            if run.spec.run_id not in selected or earlier_id is None:
                continue
            if self._directory.state(earlier_id) == "done" and current_state(run.spec, self._directory) != "done":
                changes |= dict.fromkeys(_changes(run.spec, self._directory.facts(earlier_id)))
        new = [change for change in changes if change not in self._named]
        self._named.update(new)
        return [f"repeating finished runs, since this changed: {first_of(new, _MAX_NAMED)}"] if new else []


def _varied_axes(cells: Sequence[Cell]) -> set[str]:
    """Return the axes that have several values."""
    return {axis for cell in cells for axis, value in cell.items() if value != cells[0].get(axis)}


def _position(cell: Cell, axes: Collection[str]) -> frozenset[tuple[str, str]]:
    return frozenset((axis, value) for axis, value in cell.items() if axis in axes)


def _changes(spec: RunSpec, facts: Mapping[str, Any]) -> Iterator[str]:
    """Name what differs between a run and the earlier one of its cell."""
    config = json.loads(json.dumps(spec.config))  # as it is stored
    earlier = facts["config"]
    if config.get("replicate", {}).get("kind") != earlier.get("replicate", {}).get("kind"):
        return  # the seed now selects another workload, which was never replayed
    if spec.ksched.get("source") != facts["ksched"].get("source"):
        yield "ksched itself"
        return  # another version may spell the same settings differently
    if spec.trace["content_hash"] != facts["trace"]["content_hash"]:
        yield "the trace"
    for name, digest in spec.plugin_hashes.items():
        if facts["plugins"].get(name, digest) != digest:
            yield f"the code of {name}"
    if config["policy"] != earlier["policy"]:
        yield f"the policy {spec.axes.get('policy', '')}".rstrip()
    for key in sorted((config.keys() | earlier.keys()) - {"policy", "replicate"}):
        for path in _differing_keys(config.get(key), earlier.get(key), key):
            if path != "replay.decisions" or lacks_decisions(spec, facts):
                yield path
    if is_outdated(spec, facts):
        yield "a file that they read"


def _differing_keys(new: Any, old: Any, path: str) -> Iterator[str]:
    if isinstance(new, dict) and isinstance(old, dict):
        for key in sorted(new.keys() | old.keys()):
            yield from _differing_keys(new.get(key), old.get(key), f"{path}.{key}")
    elif new != old:
        yield path
