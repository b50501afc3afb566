"""Run an experiment at the sizes or loads that the search asks for."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

import ksched
from ksched.common import limits
from ksched.errors import InputError
from ksched.experiments.executors import PROCESSES, Executor, default_jobs, make_executor
from ksched.experiments.file import SEED, plain_keys, rewritten
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.progress import show_import_notes
from ksched.experiments.sweep import run_on
from ksched.experiments.table_replicates import listed_tables
from ksched.question import has_node_groups
from ksched.report.metrics.registry import Metric
from ksched.sizing.replays.search import Probe, Scale, boundary, check_around
from ksched.sizing.result import Answer, Capacity
from ksched.sizing.targets import Point, Target, measure
from ksched.traces import Trace
from ksched.traces.edit.machines import ALL_NODES, nodes_of_kind, resized
from ksched.traces.edit.scaling import NodeCounts
from ksched.traces.recorded.recorded_schedule import never_ran_replicas, recorded_schedule
from ksched.traces.replicates import suggest_replicates
from ksched.traces.trace import column

_DRAWS = 5
"""The draws of a generated trace at each size, unless the experiment has replicates or seeds."""


def search_replays(
    plan: Plan,
    trace: Trace,
    targets: list[Target],
    known: Mapping[str, Metric],
    folder: Path,
    *,
    vary: str,
    kind: str | None,
    around: int,
    data: Path | None,
    jobs: int | None,
    progress: bool,
) -> Capacity:
    """Search for each policy's answer. The keyword arguments are those of :func:`ksched.capacity`."""
    study = _Study(plan, trace, vary, kind or ALL_NODES, folder, data, progress)
    with make_executor(PROCESSES, jobs or min(default_jobs(), study.replays)) as workers:
        probe = cache(partial(study.probe, workers, targets, known))
        baseline = plan.experiment.baseline.get("policy", study.policies[0])
        if study.has_record:
            probe(baseline, study.scale.start)  # its search may begin elsewhere
        answers, start = {}, None
        for policy in study.policies:
            answers[policy], start = _answer(partial(probe, policy), study, policy, start, around)
    curve = {policy: study.curve(policy) for policy in study.policies}
    given = study.scale.value(study.scale.start)
    result = Capacity(
        answers, curve, targets, vary, kind, given, folder, study.notes, baseline=baseline, _imported=study.imported
    )
    # What an autoscaler buys is not in the trace.
    if vary == "load" or trace.nodes["price"].null_count or has_node_groups(plan.selected[0].config):
        return result
    return _with_costs(result, trace)


def _with_costs(result: Capacity, trace: Trace) -> Capacity:
    answers = dict(result.answers)
    for policy, answer in answers.items():
        if answer.value is not None:
            nodes = resized(trace.tables(), result.kind or ALL_NODES, str(int(answer.value))).tables["nodes"]
            answers[policy] = replace(answer, cost=_hourly_cost(nodes, trace))
    return replace(result, answers=answers, cost_now=_hourly_cost(trace.nodes, trace))


def _hourly_cost(nodes: pa.Table, trace: Trace) -> float:
    """Return the price of the nodes that exist, as a mean over the time of a trace."""
    end = max(trace.manifest.t_end_us, 1)
    joins = np.minimum(column(nodes, "t_add"), end)
    leaves = np.minimum(nodes["t_remove"].fill_null(end).to_numpy(), end)
    return float(((leaves - joins) / end * column(nodes, "count") * column(nodes, "price")).sum())


def _answer(probe: Probe, study: _Study, policy: str, hint: int | None, around: int) -> tuple[Answer, int | None]:
    """Search for one policy, from the level ``hint`` of the one before. Return its answer and level."""
    scale = study.scale
    start = scale.start if hint is None else hint
    level = boundary(probe, scale, start, max(scale.stride(start) // (1 if hint is None else 8), 1))
    if level is None:
        return Answer(None), hint
    every = None
    if len(probe(level).replicates) > 1:
        step = max(scale.stride(level) // 4, 1)
        every = boundary(probe, scale, level, step, lambda point: point.met_by == len(point.replicates))
    points = study.points[policy]
    level = check_around(probe, points, scale, around)
    misses = tuple(scale.value(one) for one in sorted(points) if one > level and not points[one].meets)
    at_limit = scale.quantity == "load" and level == scale.lowest
    return Answer(scale.value(level), None if every is None else scale.value(every), misses, at_limit), level


class _Study:
    """An experiment with one workload, and the points that were measured of each policy."""

    def __init__(
        self, plan: Plan, trace: Trace, vary: str, kind: str, folder: Path, data: Path | None, progress: bool
    ) -> None:
        self._experiment = experiment = plan.experiment
        self._kind = kind
        self._folder = folder
        self._data = data
        self._progress = progress
        self._excused = never_ran_replicas(trace)
        written = experiment.document.data
        spec = plan.selected[0]
        if spec.trace["mode"] != "timestamp" and (vary == "load" or spec.trace["mode"] == "inflate"):
            hint = "set replay: {mode: timestamp}" + ", or snapshot" * (vary == "nodes")
            raise InputError(f"{vary} cannot be planned in replay mode {spec.trace['mode']}", hint=hint)
        if progress:
            show_import_notes(plan)
        self.imported = [record for one in plan.imports.values() for record in one.records]
        self.notes = [record.note for record in self.imported]
        self.notes += [choice.reason for choice in plan.choices]
        self._trace: dict[str, Any] = dict(experiment.axes["trace"].values[0].value)
        is_replicated = "replicates" in self._trace or SEED in written or SEED in written.get("axes", ())
        is_replicated |= bool(listed_tables(self._trace))
        if (self._trace.get("replicates") or {}).get("cells") and vary == "nodes":
            hint = (
                "plan for one cell with `edit: {cell: [1, 8]}` and `replicates: null`, or for all with the latter alone"
            )
            raise InputError("the number of nodes cannot be planned over cells", hint=hint)
        if not is_replicated and spec.trace["mode"] == "timestamp" and (suggested := suggest_replicates(trace, _DRAWS)):
            self._trace["replicates"] = suggested
        self.scale = Scale.of_load() if vary == "load" else _node_scale(trace, kind)
        self.has_record = spec.trace["mode"] == "timestamp" and recorded_schedule(trace) is not None
        self.policies = experiment.axis_values["policy"]
        self.replays = max(
            len(plan.selected) // len(self.policies), (self._trace.get("replicates") or {}).get("draws", 1)
        )
        self.points: dict[str, dict[int, Point]] = {policy: {} for policy in self.policies}

    def probe(
        self, workers: Executor, targets: Sequence[Target], known: Mapping[str, Metric], policy: str, level: int
    ) -> Point:
        """Run a policy at one level, unless its runs are stored, and measure it."""
        value, edit = self.scale.value(level), self._trace.get("edit", {})
        if self.scale.quantity == "load":
            edit = {**edit, "load": edit.get("load", 1) * value}
        elif level != self.scale.start or not self.has_record:  # any edit discards the record
            counts = {kind: count for kind, count in edit.get("node_counts", {}).items() if kind != self._kind}
            edit = {**edit, "node_counts": {**counts, self._kind: str(level)}}
        keys = plain_keys(self._experiment) | {"trace": {**self._trace, "edit": edit}}
        experiment = rewritten(self._experiment, keys, f"with {self.scale.quantity} {value:g}")
        plan = make_plan(experiment, only=[f"policy={policy}"], data=self._data)
        sweep = run_on(workers, plan, self._folder / f"{self.scale.quantity}-{value:g}")
        results = ksched.open_results(sweep.directory)
        point = self.points[policy][level] = measure(results, policy, targets, known, self._excused)
        if self._progress:
            sys.stderr.write(f"{policy}, {self.scale.quantity} {value:g}: {'met' if point.meets else 'missed'}\n")
        return point

    def curve(self, policy: str) -> dict[float, Point]:
        """Return a policy's points by ascending node count or load."""
        points = {self.scale.value(level): point for level, point in self.points[policy].items()}
        return dict(sorted(points.items()))


def _node_scale(trace: Trace, kind: str) -> Scale:
    """Return the counts of one kind of node, up to one for each pod."""
    count, selected = column(trace.nodes, "count"), nodes_of_kind(trace.tables(), kind)
    present, others = NodeCounts(trace.tables(), selected).total, int(count[~selected].sum())
    highest = min(max(trace.pods.num_rows * len(count), present), int(limits.NODES.maximum) - others)
    return Scale("nodes", present, int(not others), highest, int(column(trace.workloads, "gang_min").max()))
