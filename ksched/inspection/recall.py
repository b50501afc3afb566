"""Recover the decisions of a run that stored none (``decisions: none``) by simulating it again.

The table ``pods`` is the record of such a run: the simulation must bind the same pods to the same nodes at the same
times.
"""

from __future__ import annotations

from contextlib import closing, suppress
from dataclasses import replace
from math import inf
from pathlib import Path

import pyarrow as pa

from ksched.errors import InputError
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.inspection.recorded_choices import NOT_REPRODUCED
from ksched.inspection.reopen import RecordedRun, read_table
from ksched.inspection.specs import spec_of
from ksched.runs.direct.cluster import full_model_reasons
from ksched.runs.direct.omitted import NeedsFullModel, watching_for_handovers
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation, rare_collections, setup_of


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


def with_decisions(spec: RunSpec) -> RunSpec:
    """Return a run that records its decisions: ``counted`` replaces ``none``, which has the same schedule."""
    replay = spec.config["replay"]
    if replay.get("decisions") != "none":
        return spec
    return replace(spec, config={**spec.config, "replay": {**replay, "decisions": "counted"}})


def recall(
    run: RecordedRun, until_us: float = inf, experiment: Path | str | None = None, data: Path | str | None = None
) -> RecordedRun:
    """Return the run with its decisions, at least up to the first one after ``until_us``.

    A run that stored its decisions is returned as it is. ``experiment`` and ``data`` are as in :func:`spec_of`.

    Raises:
        InputError: An input is missing or has changed, or the stored schedule is not reproduced up to that time.
    """
    if not run.omits_decisions:
        return run
    spec = with_decisions(spec_of(run, experiment=experiment, data=data))
    if next(full_model_reasons(setup_of(spec)), None) is None:
        with suppress(NeedsFullModel), watching_for_handovers():
            return replace(run, recalled=_decisions(run, spec, until_us, direct=True))
    return replace(run, recalled=_decisions(run, spec, until_us, direct=False))


def _decisions(run: RecordedRun, spec: RunSpec, until_us: float, *, direct: bool) -> pa.Table:
    with rare_collections(), ignoring_division_by_zero:
        simulation = Simulation(spec, lambda done, total: None, direct=direct)
        with closing(simulation.cluster):
            simulation.retry_in_bulk()
            recorder, check = simulation.recorder, ScheduleCheck(run, simulation, until_us)
            rows, is_over = 0, False
            while not is_over and recorder.decisions.rows == rows:
                is_over = not simulation.step()
                check(is_over=is_over)
                if recorder.now_us <= until_us:
                    rows = recorder.decisions.rows
            recorder.failures.finish()  # adds the last repeats to the counts
            return recorder.decisions.finished()
