"""Decide whether a replay stands for a stored run: it has the same user code, the same files and the same schedule.

``spec_of`` gives out no inputs that fail :func:`require_same_inputs`, so every replay of a stored run has passed it.
Its schedule is then compared, as a whole or while it advances. ksched itself may have changed, and so may the tables
from which the stored trace was imported.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import first_of
from ksched.errors import InputError, NoReplay
from ksched.experiments.inspection.reopen import RecordedRun, read_table
from ksched.experiments.reuse import changed_used_files
from ksched.framework.configure.plugin_sources import users_part
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation

NOT_REPRODUCED = "ksched changed, or a plugin depends on the wall clock, a global random generator or a set's order"
_SCHEDULE = pa.schema({"t_scheduled_us": pa.int64(), "pod": pa.string(), "node": pa.string()})
BINDING = _SCHEDULE.names
"""The columns of the table ``pods`` that make up a schedule."""
_MAX_NAMED = 4


def require_same_inputs(spec: RunSpec, facts: Mapping[str, Any]) -> None:
    """Raise NoReplay unless a rebuilt run has the user's code and files of the one with this run.json."""
    changed = []
    doubt = ""
    for name, digest in spec.plugin_hashes.items():
        stored = facts["plugins"].get(name, "")
        if users_part(digest) in ("", users_part(stored)):
            continue
        changed.append(name)
        if users_part(digest) != digest and users_part(stored) == stored:
            doubt = ", or ksched did: the run has one hash for this code and the parts of ksched that it imports"
    changed += changed_used_files(spec, facts)
    if changed:
        hint = "restore it, or run the experiment again; `replay: {decisions: counted}` then stores the decisions"
        raise NoReplay(f"{first_of(changed, _MAX_NAMED)} changed after the run{doubt}", hint=hint)


def has_same_schedule(stored: pa.Table, made: pa.Table, until_us: float = inf) -> bool:
    """Return whether two tables with the columns :data:`BINDING` have the same bindings up to a time."""

    def bound(table: pa.Table) -> pa.Table:
        table = table.select(BINDING).cast(_SCHEDULE)
        is_due = pc.less_equal(table["t_scheduled_us"], min(until_us, 2**62))
        table = table.filter(pc.and_(table["node"].is_valid(), is_due))
        return table.sort_by([(name, "ascending") for name in BINDING])

    return bool(bound(stored).equals(bound(made)))


def bindings(run: RecordedRun) -> pa.Table:
    """Read the bound pods of a run in order of binding, with their ``row`` in the table ``pods``."""
    pods = read_table(run.folder, "pods", ["pod", "t_scheduled_us", "node", "attempts"])
    pods = pods.append_column("row", pa.array(range(len(pods)), pa.int64()))
    return pods.filter(pods["t_scheduled_us"].is_valid()).sort_by("t_scheduled_us")


class ScheduleCheck:
    """Compares the bindings of one simulation, as it advances, with those of a stored run up to ``until_us``."""

    def __init__(self, run: RecordedRun, simulation: Simulation, until_us: float = inf) -> None:
        self._stored = bindings(run)
        self._times = self._stored["t_scheduled_us"].to_numpy()
        self._rows = self._stored["row"].to_numpy()
        self._recorder = simulation.recorder
        self._until_us = until_us
        self._checked = 0

    def __call__(self, *, is_over: bool = False) -> None:
        """Raise InputError if the bindings so far differ from the stored ones."""
        pods, now = self._recorder.pods, inf if is_over else self._recorder.now_us
        while self._checked < len(self._times) and (due := self._times.item(self._checked)) <= min(now, self._until_us):
            made = pods.binding(self._rows.item(self._checked))
            if made is None and due == now:
                break
            stored = due, self._stored["node"][self._checked].as_py()
            if made != stored:
                pod = self._stored["pod"][self._checked].as_py()
                raise _mismatch(f"{pod} is {_described(made)}, but was {_described(stored)}")
            self._checked += 1
        is_due = pods.scheduled > self._checked and self._recorder.now_us <= self._until_us
        if is_due and pods.scheduled > (expected := self._times.searchsorted(now, side="right")):
            raise _mismatch(f"{pods.scheduled} pods are bound by {self._recorder.now_us / 1e6:g} s, not {expected}")


def _described(binding: tuple[int, str | None] | None) -> str:
    return "not bound" if binding is None else f"bound to {binding[1]} at {binding[0] / 1e6:g} s"


def _mismatch(difference: str) -> InputError:
    return InputError(f"the schedule differs from the recording: {difference}", hint=NOT_REPRODUCED)
