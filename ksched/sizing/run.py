"""``ksched.capacity``: check the arguments, and choose between the search over replays and the sizing of pools."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from ksched.common.documents import merge
from ksched.common.files import scratch_folder
from ksched.common.result_directory.layout import INPUTS
from ksched.errors import InputError
from ksched.experiments.evaluation.run import check_jobs, inline_experiment
from ksched.experiments.file import SEED, Experiment, plain_keys, rewritten
from ksched.experiments.identity import ID_LENGTH, sha256
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import Plan, make_plan
from ksched.experiments.study.facts import Purpose
from ksched.experiments.study.loading import given_experiment, is_experiment_file, load_experiment
from ksched.experiments.study.metrics import experiment_metrics
from ksched.experiments.study.planner import StudyPlanner
from ksched.experiments.table_replicates import SIZE_AXIS
from ksched.report.metrics.registry import Function, Metric
from ksched.sizing.pools.completeness import require_whole_cluster
from ksched.sizing.pools.snapshots import ALL_PLACED, size_pools, why_not_pools
from ksched.sizing.replays.probes import search_replays
from ksched.sizing.result import Capacity
from ksched.sizing.targets import Target
from ksched.traces.replicates import build_trace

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
    no_budgets: bool = False,
    whole_cluster: bool = False,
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
        around: How many steps on each side of the result are checked, since metrics need not be monotonic.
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
        no_budgets: For a drain, states that the cluster has no disruption budgets beyond those in the snapshot.
        whole_cluster: States that a snapshot is the whole cluster, although it looks like a part.
        **keys: Keys of an experiment file, as for :func:`ksched.evaluate`. With ``prices``, each size has a cost.

    Returns:
        Each policy's result, and the curve that the search measured.

    Raises:
        InputError: An argument is invalid, a snapshot is incomplete, or a run failed.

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
    if no_budgets and not drain:
        raise InputError("applies only to a drain", where="no_budgets", hint="add --drain")
    check_jobs(jobs, _CALLER)
    metrics = list(metrics)
    functions = [metric for metric in metrics if not isinstance(metric, str)]
    if workload is None and isinstance(policies, str | Path) and "trace" not in keys:
        if keys or nodes is not None:
            raise InputError(f"set {next(iter(keys), 'nodes')} in the experiment file", where=str(policies))
        path = Path(policies)
        experiment = given_experiment(path, data=data) if is_experiment_file(path) else load_experiment(path)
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
    if not whole_cluster:
        require_whole_cluster(trace)
    obstacle = why_not_pools(plan, trace, targets, vary, kind)
    of_pools: dict[str, Any] = {"drain": drain, "survive": survive, "keep": _names(keep), "release": _names(release)}
    if obstacle is None:
        return size_pools(plan, trace, targets[0], folder, progress=progress, no_budgets=no_budgets, **of_pools)
    if target is None or any(of_pools.values()):
        where = next((option for option, value in of_pools.items() if value), "target")
        hint = 'give a target such as "job_wait_p95<=10m"' + (f", without {where}" if where != "target" else "")
        raise InputError(
            f"{'is needed' if where == 'target' else 'cannot be used'}: {obstacle}", where=where, hint=hint
        )
    if experiment.defaults is None:
        # The search changes the nodes, so the recorded ones may be gone.
        experiment = _starting_empty(experiment) if plan.selected[0].trace["mode"] == "timestamp" else experiment
        plan = _plan(StudyPlanner(experiment, data=data, purpose=Purpose.SIZING, metrics=functions).experiment, data)
    return search_replays(
        plan,
        trace,
        targets,
        known,
        folder,
        vary=vary,
        kind=kind,
        around=around,
        data=data,
        jobs=jobs,
        progress=progress,
    )


def _starting_empty(experiment: Experiment) -> Experiment:
    """Set ``replay.start``, unless the user did."""
    keys = plain_keys(experiment)
    keys["trace"] = merge({"replay": {"start": "empty"}}, experiment.axes["trace"].values[0].value)
    return rewritten(experiment, keys, "from an empty cluster")


def _names(given: str | Sequence[str]) -> list[str]:
    return [given] if isinstance(given, str) else list(given)


def _plan(experiment: Experiment, data: Path | None) -> Plan:
    if others := [name for name in experiment.document.data.get("axes", ()) if name not in ("policy", SEED)]:
        hint = "give one trace and cluster as top-level keys"
        raise InputError(f"only policies and seeds can be axes here, not {others[0]!r}", hint=hint)
    plan = make_plan(experiment, data=data)
    if SIZE_AXIS in plan.experiment.axes:
        raise InputError("only policies and seeds can be axes here, not the tables' size", hint="leave out by_size")
    return plan
