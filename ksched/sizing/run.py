"""``ksched.capacity``: run an experiment at the sizes or loads that the search asks for."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from typing import Any

import ksched
from ksched.common import limits
from ksched.common.files import scratch_folder
from ksched.errors import InputError
from ksched.evaluation.run import check_jobs, inline_experiment
from ksched.experiments.executors import PROCESSES, Executor, default_jobs, make_executor
from ksched.experiments.expand import merge
from ksched.experiments.file import SEED, Experiment, plain_keys, rewritten
from ksched.experiments.identity import ID_LENGTH, sha256
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.progress import show_import_notes
from ksched.experiments.store import INPUTS
from ksched.experiments.sweep import run_on
from ksched.report.metrics.registry import Function, Metric
from ksched.sizing.result import Answer, Capacity
from ksched.sizing.search import Probe, Scale, boundary, check_around
from ksched.sizing.snapshots import ALL_PLACED, size_pools, why_not_pools
from ksched.sizing.targets import Point, Target, measure
from ksched.study.loading import given_experiment, is_experiment_file, load_experiment
from ksched.study.metrics import experiment_metrics
from ksched.traces import Trace
from ksched.traces.edit.machines import ALL_NODES, nodes_of_kind
from ksched.traces.edit.scaling import NodeCounts
from ksched.traces.recorded_schedule import never_ran_replicas, recorded_schedule
from ksched.traces.replicates import build_trace, suggest_replicates
from ksched.traces.trace import column

_DRAWS = 5
"""The draws of a generated trace at each size, unless the experiment has replicates or seeds."""
_CALLER = "ksched.capacity"


def capacity(
    policies: Any,
    workload: Any = None,
    *,
    target: str | Sequence[str] | None = None,
    vary: str = "nodes",
    kind: str | None = None,
    around: int = 3,
    nodes: Any = None,
    metrics: Iterable[str | Metric | Function] = (),
    output: Path | str | None = None,
    data: Path | str | None = None,
    jobs: int | None = None,
    progress: bool = True,
    drain: bool = False,
    survive: str | None = None,
    keep: str | Sequence[str] = (),
    release: str | Sequence[str] = (),
    **keys: Any,
) -> Capacity:
    """Find the fewest nodes, or the highest load, at which each policy meets a target.

    A job that never starts or is lost misses the target, as does a replica of a service that is left pending. Unless
    ``replicates`` or ``seed`` is given, the spread is over windows of the trace, or draws of a generated one.

    A snapshot of a Kubernetes cluster needs no target: every replica must have a node. Each pool is sized, and the
    result is a :class:`~ksched.sizing.PoolCapacity`.

    Args:
        policies: Policies as for :func:`ksched.evaluate`; or, without a workload, the path of an experiment file.
        workload: A workload as for :func:`ksched.evaluate`, such as the file from ``ksched snapshot``.
        target: A metric and its bound, such as "job_wait_p95<=10m", or several that must all hold.
        vary: "nodes", or "load" for the arrival rate as a multiple of the workload's, in steps of 1%.
        kind: The nodes whose count varies: a name, pool, GPU model, partition or filter. By default all.
        around: How many steps on each side of the answer are checked, since results need not be monotonic.
        nodes: The node table, as for :func:`ksched.evaluate`.
        metrics: Further metrics that a target may name.
        output: The folder for a result directory per size or load. By default results are deleted when Python exits.
        data: The folder of public traces (default: $KSCHED_DATA).
        jobs: The number of worker processes, which share the seeds or draws of one size.
        progress: Whether to print the notes of the import and a line for each size or load.
        drain: For a snapshot, whether pods stay where they are unless their node is removed.
        survive: For a snapshot, "node" or "zone" to require room for the worst such loss.
        keep: For a snapshot, nodes and pools that must stay.
        release: For a snapshot, nodes and pools that may go despite a reason to stay, or such rules by name.
        **keys: Keys of an experiment file, as for :func:`ksched.evaluate`.

    Returns:
        Each policy's answer, and the curve that the search measured.

    Raises:
        InputError: An argument is invalid, or a run failed.

    Examples:
        >>> jobs = [{"submit": 0, "run": 100, "cpu": 4, "mem_gb": 1}] * 3
        >>> nodes = [{"name": "n", "cpu": 4, "mem_gb": 16}]
        >>> found = ksched.capacity({"default": {}}, jobs, nodes=nodes, target="job_wait_p95<=10s", progress=False)
        >>> found.answers["default"].value
        3
    """
    if vary not in ("nodes", "load"):
        raise InputError(f"cannot vary {vary!r}", where="vary", hint="write nodes or load")
    if kind is not None and vary != "nodes":
        raise InputError("applies only if nodes vary", where="kind")
    if around < 0:
        raise InputError("must not be negative", where="around")
    if target is not None and not target:
        raise InputError("is empty", where="target")
    if survive not in (None, "node", "zone"):
        raise InputError(f"cannot survive {survive!r}", where="survive", hint="write node or zone")
    check_jobs(jobs, _CALLER)
    metrics = list(metrics)
    functions = [metric for metric in metrics if not isinstance(metric, str)]
    if workload is None and isinstance(policies, str | Path) and "trace" not in keys:
        if keys or nodes is not None:
            raise InputError(f"set {next(iter(keys), 'nodes')} in the experiment file", where=str(policies))
        path = Path(policies)
        experiment = given_experiment(path) if is_experiment_file(path) else load_experiment(path)
    else:
        keys, inputs = {"name": "capacity", **keys}, Inputs(None if output is None else Path(output) / INPUTS)
        experiment = inline_experiment(policies, workload, nodes, metrics, inputs, keys, _CALLER)
        jobs = inputs.usable_jobs(jobs)
    known = experiment_metrics(experiment, functions).known
    texts = [target] if isinstance(target, str) else target or [ALL_PLACED]
    targets = [Target.parse(text, known) for text in texts]
    folder = Path(output) if output is not None else scratch_folder() / sha256(experiment.document.text)[:ID_LENGTH]
    data = None if data is None else Path(data)
    plan = _plan(experiment, data)
    trace = build_trace(plan.selected[0].trace_source, plan.selected[0].trace_edits, data)
    obstacle = why_not_pools(plan, trace, targets, vary, kind)
    of_pools: dict[str, Any] = {"drain": drain, "survive": survive, "keep": _names(keep), "release": _names(release)}
    if obstacle is None:
        return size_pools(plan, trace, targets[0], folder, progress=progress, **of_pools)
    if target is None or any(of_pools.values()):
        where = next((option for option, value in of_pools.items() if value), "target")
        hint = 'give a target such as "job_wait_p95<=10m"' + (f", without {where}" if where != "target" else "")
        raise InputError(
            f"{'is needed' if where == 'target' else 'cannot be used'}: {obstacle}", where=where, hint=hint
        )
    study = _Study(plan, trace, vary, kind or ALL_NODES, folder, data, progress)
    with make_executor(PROCESSES, jobs or min(default_jobs(), study.replays)) as workers:
        probe = cache(partial(study.probe, workers, targets, known))
        baseline = experiment.baseline.get("policy", study.policies[0])
        if study.has_record:
            probe(baseline, study.scale.start)  # its search may begin elsewhere
        answers, start = {}, None
        for policy in study.policies:
            answers[policy], start = _answer(partial(probe, policy), study, policy, start, around)
    curve = {policy: study.curve(policy) for policy in study.policies}
    given = study.scale.value(study.scale.start)
    return Capacity(answers, curve, targets, vary, kind, given, folder, study.notes, baseline=baseline)


def _names(given: str | Sequence[str]) -> list[str]:
    return [given] if isinstance(given, str) else list(given)


def _plan(experiment: Experiment, data: Path | None) -> Plan:
    if others := [name for name in experiment.document.data.get("axes", ()) if name not in ("policy", SEED)]:
        hint = "give one trace and cluster as top-level keys"
        raise InputError(f"only policies and seeds can be axes here, not {others[0]!r}", hint=hint)
    return make_plan(experiment, data=data)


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
        self._kind, self._folder, self._data, self._progress = kind, folder, data, progress
        self._excused = never_ran_replicas(trace)
        written = experiment.document.data
        spec = plan.selected[0]
        if spec.trace["mode"] != "timestamp" and (vary == "load" or spec.trace["mode"] == "inflate"):
            hint = "set replay: {mode: timestamp}" + ", or snapshot" * (vary == "nodes")
            raise InputError(f"{vary} cannot be planned in replay mode {spec.trace['mode']}", hint=hint)
        if progress:
            show_import_notes(plan)
        self.notes = [note for one in plan.imports.values() for note in one.notes]
        self.notes += [choice.reason for choice in plan.choices]
        self._trace: dict[str, Any] = dict(experiment.axes["trace"].values[0].value)
        is_replicated = "replicates" in self._trace or SEED in written or SEED in written.get("axes", ())
        if (self._trace.get("replicates") or {}).get("cells") and vary == "nodes":
            hint = (
                "plan for one cell with `edit: {cell: [1, 8]}` and `replicates: null`, or for all with the latter alone"
            )
            raise InputError("the number of nodes cannot be planned over cells", hint=hint)
        if not is_replicated and spec.trace["mode"] == "timestamp" and (suggested := suggest_replicates(trace, _DRAWS)):
            self._trace["replicates"] = suggested
        if "replay" not in written:  # equal results, and much faster under the overloads that a search meets
            self._trace = merge({"replay": {"decisions": "counted"}}, self._trace)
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
