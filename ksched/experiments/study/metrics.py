"""Resolve the metrics that an experiment names, and refuse those that it cannot have, before its first run."""

from __future__ import annotations

import warnings
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

from ksched.common.signals import CARBON, PRICE
from ksched.errors import InputError
from ksched.experiments.file import Experiment
from ksched.experiments.plan import Plan
from ksched.experiments.study.policy_traits import preference_scores
from ksched.objects import allocatable_amounts, node_devices
from ksched.objects.resources import EPHEMERAL_STORAGE
from ksched.report.analysis.limits import TOLERANCES, TRAINING_BOUNDS, Limits, limit_table
from ksched.report.analysis.primary import NamedMetrics, limited_references, own_metrics, references_in, resolve_metrics
from ksched.report.metrics.needs import Content, Need, Setting, needs_of_part
from ksched.report.metrics.registry import Function, Metric, is_shipped
from ksched.runs.run_spec import RunSpec
from ksched.runs.source import trace_of
from ksched.traces import Trace
from ksched.traces.analysis.traits import has_power_data, is_packing, signal_names
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.recorded.scaled_pools import recorded_nodes
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.replaying.pod_metadata import gang_count
from ksched.traces.times import services
from ksched.traces.trace import per_trace


def experiment_metrics(
    experiment: Experiment, more: Iterable[Metric | Function] = (), named: Iterable[str] | None = None, where: str = ""
) -> NamedMetrics:
    """Load an experiment's metrics and ``more``. Resolve its primary ones, or those ``named`` at ``where``."""
    written = experiment.document
    listed = [*written.data.get("metrics", ()), *limited_references(written.data)]
    primary = written.data.get("primary", ())

    def locate(key: str) -> str:
        return where if where and key == "primary" else written.where((key,))

    if named is None:
        return resolve_metrics(listed, primary, more, folder=experiment.folder, where=locate)
    # A primary metric from a file is known by its name too.
    known, _ = resolve_metrics(listed, references_in(primary), more, folder=experiment.folder, where=locate)
    return resolve_metrics((), named, own_metrics(known), folder=experiment.folder, where=locate)


def goal_of(experiment: Experiment, text: str, more: Iterable[Metric | Function], where: str) -> Metric:
    """Resolve a metric to optimize; raise InputError unless it has a direction."""
    known, (name,) = experiment_metrics(experiment, more, [text], where)
    goal = known[name.partition(".")[0]]
    if goal.better == "none":
        raise InputError(
            f"the metric {goal.name!r} does not declare whether lower or higher is better",
            where=where,
            hint='define it with @ksched.report.metric(..., better="lower") or "higher"',
        )
    return goal


def limits_of_plan(
    plan: Plan, more: Iterable[Metric | Function] = (), *, training_bounds: Mapping[str, Any] | None = None
) -> Limits:
    """Build the table of limits, without the rows that no run of a plan can have a value in.

    Raises:
        InputError: The metric of a stated limit is unknown, has no direction, or cannot have a value.
    """
    experiment = plan.experiment
    more = list(more)
    keys = {**experiment.document.data, TRAINING_BOUNDS: training_bounds}

    def resolve(text: str, key: str) -> tuple[Metric, str]:
        where = experiment.document.where((*key.split("."), text))
        metric = goal_of(experiment, text, more, where)
        named = experiment_metrics(experiment, more, [text], where)
        # One file of tolerances may serve workloads with different risks.
        if key != TOLERANCES or (metric.allowance is None and keys[key][text] is not None):
            require_values(plan, named, where)
        return metric, named.names[0].partition(".")[2]

    limits = limit_table(keys, experiment_metrics(experiment, more, ()).known, resolve)
    return limits._replace(rows=tuple(row for row in limits.rows if not _unmet_need(plan, row.metric, row.part)))


def require_values(plan: Plan, metrics: NamedMetrics, where: str) -> None:
    """Raise InputError if no run of a plan can have the first of some metrics, and warn of such a later one.

    A later one takes nothing from the answer, so an experiment that lists one still runs.
    """
    known, names = metrics
    if any(choice.key == "primary" for choice in plan.experiment.choices) and plan.experiment.tune is None:
        names = names[:1]  # ksched chose the others, so the user has nothing to correct
    for name in names:
        metric, _, part = name.partition(".")
        if need := _unmet_need(plan, known[metric], part):
            problem = f"the metric {name} needs {need.what}, which this experiment lacks"
            if name == names[0]:
                raise InputError(problem, where=where, hint=f"{need.remedy}; or choose another metric")
            warnings.warn(f"{where}: {problem}: {need.remedy}", stacklevel=2)


def _unmet_need(plan: Plan, metric: Metric, part: str) -> Need | None:
    needs = list(metric.needs)
    if is_shipped(metric):  # a user's metric may mean something else by a part called gpu
        needs += needs_of_part(part)
    unmet = None
    for spec in plan.selected:
        setting = Setting(spec.config, plan.experiment.document.data, plan.features, partial(_trace_has, spec))
        unmet = next((need for need in needs if not need.is_met(setting)), None)
        if unmet is None:
            break
    return unmet


def _trace_has(spec: RunSpec, content: Content) -> bool:
    return content in _contents(trace_of(spec))


@per_trace
def _contents(trace: Trace) -> set[Content]:
    nodes = [*cluster_nodes(trace), *later_nodes(trace)]
    scores = preference_scores(trace)
    present: dict[Content, object] = {
        "gpu": any(node_devices(node).count for node in nodes),
        "disk": any(allocatable_amounts(node.status).get(EPHEMERAL_STORAGE) for node in nodes),
        "soft taints": "TaintToleration" in scores or trace.table("node_events") is not None,
        "preferred affinity": "NodeAffinity" in scores,
        "prices": not trace.nodes["price"].null_count,
        "power": has_power_data(trace),
        "packing": is_packing(trace),
        "signal carbon": CARBON in signal_names(trace),
        "signal price": PRICE in signal_names(trace),
        "services": services(trace).any(),
        "gangs": gang_count(trace) or is_cluster(trace),  # a cluster's pods may name a group in a label
        "recorded nodes": recorded_nodes(trace) is not None,
    }
    columns: tuple[Content, ...] = ("deadline", "user", "tenant", "queue")
    present |= {name: trace.workloads[name].null_count < trace.workloads.num_rows for name in columns}
    return {content for content, is_present in present.items() if is_present}
