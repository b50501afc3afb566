"""Read from the runs what an answer takes for granted, and check the baseline's replay against the record."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from statistics import fmean
from typing import Any

import numpy as np

from ksched.common import features
from ksched.common.result_directory.layout import CELL
from ksched.question import OF_NODES_IN_USE, SNAPSHOT, TRAFFIC, autoscaling_of, goal_of, has_node_groups
from ksched.report.analysis.advantages import foresight
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.diagnosis import suspensions
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.inputs import account_for_inputs
from ksched.report.analysis.power_model import PowerModel, power_model
from ksched.report.analysis.recorded import MATCHING_SHARE, mismatches
from ksched.report.answer.record import Assumptions, Finding, GuessedBound, IdlePower, Mismatch, Rollout
from ksched.report.data.given_cluster import is_bought
from ksched.report.data.measured_time import MOSTLY_LATE, measured_time, timeline_of
from ksched.report.data.power import energy_options
from ksched.report.data.results import Run, RunTables
from ksched.report.data.weighed_nodes import described_nodes, recorded
from ksched.report.metrics.energy import WITH_IDLE_POWER
from ksched.report.metrics.placement import node_hours_in_use, nodes_in_use_mean
from ksched.units import SECOND, US_PER_HOUR

_REACTION_US = 60_000_000
"""An autoscaler takes a few scans to act, so a shorter wait shows no limit."""


def assumptions_of(
    comparison: Comparison, column: MetricColumn, findings: Sequence[Finding], rows: Sequence[MetricColumn]
) -> Assumptions:
    """Gather the assumptions of an answer in one metric, whose summary table has some ``rows``."""
    scaled = {run.run_id: run for run in _all_runs(comparison) if "recorded_groups" in run.counts}
    assumptions = Assumptions(
        foresight=foresight(comparison.results),
        suspension_costs_s=_suspension_costs_s(comparison),
        mismatches=tuple(_mismatches(comparison, findings)),
        guessed_bounds=binding_bounds(comparison.tables(run).replay for run in scaled.values()),
        rollout=_rollout(comparison, findings),
        cell_nodes=_cell_nodes(comparison),
        power=_power_model(comparison),
        idle_power=idle_power(comparison, rows),
        late_share=_late_share(comparison, column),
        deciding_input=_deciding_input(comparison, column),
        outranked=_outranked(comparison, findings),
        allows_cells=comparison.results.plan.get("traits", {}).get("allows_cells", False),
    )
    inputs = account_for_inputs(comparison, {row.metric for row in (column, *rows)}, assumptions.power)
    assumptions = replace(assumptions, inputs=inputs)
    assumptions = _about_traces(comparison, assumptions)
    assumptions = _about_node_pools(comparison, assumptions)
    assumptions = _about_purchases(comparison, assumptions)
    for module in features.modules("report"):
        if hasattr(module, "with_assumptions"):
            assumptions = module.with_assumptions(comparison, assumptions)
    topic = comparison.question.topic
    if topic is SNAPSHOT or (topic is TRAFFIC and not comparison.timed):
        assumptions = _about_snapshot(comparison, assumptions)
    runs = _first_runs(comparison)
    if not runs or comparison.metrics[column.metric].topic not in ("placement", "preferences", "cost"):
        return assumptions
    return _about_nodes(comparison, column, runs, assumptions)


def _deciding_input(comparison: Comparison, column: MetricColumn) -> str:
    goal = goal_of((), column.metric)
    plan = comparison.results.plan
    if goal is None or column.metric not in plan.get("asks", ()):  # a report may name another metric
        return ""
    is_chosen = any(choice["reason"] == goal.reason for choice in plan.get("choices", ()))
    return goal.noun if is_chosen else ""


def _outranked(comparison: Comparison, findings: Sequence[Finding]) -> tuple[str, ...]:
    policies = []
    for finding in findings:
        result = finding.result
        if any(run.facts.get("was_outranked") for run in comparison.runs[result.workload].get(result.policy, ())):
            policies.append(result.policy)
    return tuple(dict.fromkeys(policies))


def _power_model(comparison: Comparison) -> PowerModel | None:
    firsts = [runs[0] for by_policy in comparison.runs.values() for runs in by_policy.values() if runs]
    return power_model(comparison.tables(run) for run in firsts)


def idle_power(comparison: Comparison, rows: Sequence[MetricColumn]) -> IdlePower | None:
    """Say for which time some ``rows`` count the power of empty nodes; None if none of them has that power."""
    runs = _first_runs(comparison)
    if not runs or not any(row.metric in WITH_IDLE_POWER for row in rows):
        return None
    tables = comparison.tables(runs[0])
    options = energy_options(tables)
    if options is None or options.switch_off_empty:
        return IdlePower.NEVER
    return IdlePower.PLANNED if measured_time(tables).is_open else IdlePower.STATED


def _late_share(comparison: Comparison, column: MetricColumn) -> float:
    if comparison.metrics[column.metric].covers == "jobs" or comparison.question.topic is TRAFFIC:
        return 0.0
    tables = [comparison.tables(run) for run in _first_runs(comparison)]
    share = max((timeline_of(one).late_share for one in tables if measured_time(one).is_open), default=0.0)
    return share if share > MOSTLY_LATE else 0.0


def _first_runs(comparison: Comparison) -> list[Run]:
    """List the first run of each workload."""
    return [own[0] for by_policy in comparison.runs.values() for own in list(by_policy.values())[:1]]


def _rollout(comparison: Comparison, findings: Sequence[Finding]) -> Rollout | None:
    replicates = [run.replicate for run in _all_runs(comparison) if run.keeps_running]
    spans = {(one["measure_from_us"] / US_PER_HOUR, one["measure_to_us"] / US_PER_HOUR) for one in replicates}
    if len(spans) != 1:
        return None
    begin_h, end_h = spans.pop()
    replaced = {}
    if len(comparison.workloads) == 1:
        for result in (finding.result for finding in findings):
            replaced[result.policy] = comparison.mean(result.policy, result.workload, "resized_pods")
    return Rollout(begin_h + replicates[0].get("skipped_us", 0) / US_PER_HOUR, end_h - begin_h, replaced)


def _about_traces(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add what is invented in the traces, and how edits scaled their requests."""
    runs = list(_all_runs(comparison))
    named = [run for run in runs if "invented" in run.trace]
    warm_ups_us = {run.replicate.get("measure_from_us", 0) for run in named}
    edits = [run.trace["request_factors"] for run in runs if "request_factors" in run.trace]
    return replace(
        assumptions,
        invented={run.trace["name"]: run.trace["invented"] for run in named},
        unmeasured_s=warm_ups_us.pop() / 1e6 if len(warm_ups_us) == 1 else 0.0,
        redraws_rollouts=len({run.seed for run in runs if "redrawn" in run.replicate}) > 1,
        request_factors=tuple(sorted({(edit.get("cpu", 1), edit.get("memory", 1)) for edit in edits})),
    )


def _about_node_pools(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add what had to be guessed of Karpenter's NodePools and machines."""
    runs = [own[0] for by_policy in comparison.runs.values() for own in by_policy.values()]
    tables = [run.table("node_pools") for run in runs if "node_pools" in run.counts]
    pools = [row for table in tables for row in table.to_dict("records")]
    return replace(
        assumptions,
        guessed_pools=tuple(sorted({pool["pool"] for pool in pools if pool["source"] == "guessed"})),
        estimated_types=max((pool["estimated_types"] for pool in pools), default=0),
        lacking_labels=_listed_in(pools, "lacking_labels"),
        drifted_nodes=max((int(table["drifted_nodes"].sum()) for table in tables), default=0),
        unmodelled_fields=_listed_in(pools, "unmodelled"),
    )


def _about_purchases(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add what is uncertain about the machines that were bought."""
    bought = []
    for run in {run.run_id: run for run in _all_runs(comparison) if "node_pools" in run.counts}.values():
        tables = comparison.tables(run).replay
        offerings = tables.optional("offerings")
        costs = tables.optional("node_costs")
        if offerings is None or costs is None or offerings["assumed"].isna().any():
            return replace(assumptions, assumed_properties=("allocatable resources",))
        bought += offerings[offerings["group"].isin(costs["group"])].to_dict("records")
    untried = _listed_in(bought, "untried")
    if "architecture" in _listed_in(bought, "unknown"):
        untried += ("an unknown architecture",)
    estimated = {offering["instance_type"] for offering in bought if offering["assumed"]}
    return replace(
        assumptions,
        estimated_types=len(estimated),
        estimated_example=min(estimated, default=""),
        assumed_properties=_listed_in(bought, "assumed"),
        untried=untried,
    )


def _listed_in(rows: Sequence[Mapping[Any, Any]], column: str) -> tuple[str, ...]:
    return tuple(sorted({name for row in rows for name in row[column].split(", ") if name}))


def _about_snapshot(comparison: Comparison, assumptions: Assumptions) -> Assumptions:
    """Add the size of the cluster, and the pods that no policy placed, which no difference shows."""
    sizes = {own[0].nodes for own in comparison.profiles.values()}
    rows = comparison.per_run
    pending = rows.loc[rows["metric"] == "pending_replicas", "value"].dropna()
    return replace(
        assumptions,
        places_afresh=True,
        snapshot_nodes=sizes.pop() if len(sizes) == 1 else 0,
        least_pending=int(min(pending, default=0)),
    )


def _about_nodes(
    comparison: Comparison, column: MetricColumn, runs: Sequence[Run], assumptions: Assumptions
) -> Assumptions:
    """Add the start, and what a node counts for. ``runs`` has the first of each workload."""
    sizes = max((len(own[0].sizes) for own in comparison.profiles.values()), default=1)
    is_unequal = bool(comparison.results.plan.get("traits", {}).get("unequal_resources", sizes > 1))
    counts_nodes = column.metric in (nodes_in_use_mean.name, node_hours_in_use.name)
    assumptions = replace(
        assumptions,
        running_pods=max(run.facts.get("running_pods", 0) for run in runs),
        starts_as_recorded=all(map(_starts_as_recorded, runs)),
        counts_removable=column.metric in OF_NODES_IN_USE and not any(has_node_groups(run.config) for run in runs),
        can_autoscale=all(run.trace.get("mode") == "timestamp" and run.t_end_us > 0 for run in runs),
        counted_sizes=sizes if counts_nodes and is_unequal else 0,
    )
    time = measured_time(comparison.tables(runs[0]).replay)
    if time.is_instant or comparison.metrics[column.metric].topic != "cost":
        return assumptions
    assumptions = replace(assumptions, adds_autoscaler=all(_adds_autoscaler(comparison, run) for run in runs))
    if _removes_no_node(comparison):
        assumptions = replace(assumptions, unscaled_s=time.periods[-1][1] / 1e6)
    return assumptions


def _adds_autoscaler(comparison: Comparison, run: Run) -> bool:
    """Return whether a run has node groups, although the nodes of its record never changed."""
    if not has_node_groups(run.config) or "recorded_nodes" in run.counts:
        return False
    periods = recorded(comparison.tables(run).replay, is_in_use=False)
    if periods is None:
        return "recorded" in run.counts
    return periods["begin"].nunique() == 1 and periods["end"].nunique() == 1


def _removes_no_node(comparison: Comparison) -> bool:
    """Return whether every run has an autoscaler, which kept all nodes throughout the measured time."""
    for run in _all_runs(comparison):
        autoscaling = autoscaling_of(run.config)
        if not (autoscaling.get("recorded") or autoscaling.get("scaler")):
            return False
        replay = comparison.tables(run).replay
        costs = replay.optional("node_costs")
        if costs is None or (costs["t_to_us"] < min(measured_time(replay).periods[-1][1], run.t_end_us)).any():
            return False
    return True


def _all_runs(comparison: Comparison) -> Iterator[Run]:
    return (run for by_policy in comparison.runs.values() for runs in by_policy.values() for run in runs)


def _cell_nodes(comparison: Comparison) -> int:
    divided = [name for name, kind in comparison.replicate_kinds.items() if kind == CELL]
    runs = [run for name in divided for run in next(iter(comparison.runs[name].values()))]
    if any(autoscaling_of(run.config).get("groups") for run in runs):  # they replace the cell's nodes, or add to them
        return 0
    return round(fmean(run.replicate["nodes"] for run in runs)) if runs else 0


def _starts_as_recorded(run: Run) -> bool:
    return (run.config.get("replay") or {}).get("start") == "recorded"


def _suspension_costs_s(comparison: Comparison) -> tuple[float, ...]:
    costs_s = set()
    for run in _all_runs(comparison):
        cluster = run.config.get("cluster") or {}
        if cluster.get("on_preemption") != "restart" and len(suspensions(run)):
            costs_s.add((cluster.get("job_overheads") or {}).get("suspend", 0) / SECOND)
    return tuple(sorted(costs_s))


def _mismatches(comparison: Comparison, findings: Sequence[Finding]) -> Iterator[Mismatch]:
    """Set the baseline against the record, and against the policy of the answer. The worst would hide a poor replay."""
    firsts = {finding.result.workload: finding for finding in reversed(findings)}
    for workload in comparison.workloads:
        if any(run.counts.get("faults") for run in comparison.runs[workload].get(comparison.baseline, ())):
            continue  # the recorded cluster did not have them
        finding = firsts.get(workload)
        rival = finding.result.policy if finding else None
        if finding is not None and not math.isnan(finding.recorded):
            yield from _in_own_metric(comparison, finding)
            continue
        figures = comparison.against_record(comparison.baseline, workload)
        measures = mismatches(figures, comparison.against_record(rival, workload) if rival and figures else None)
        if measures:
            yield Mismatch(workload, tuple(measures), rival)


def _in_own_metric(comparison: Comparison, finding: Finding) -> list[Mismatch]:
    """Name the metric if the baseline is further from the record than from the policy, although it began alike."""
    result = finding.result
    run = comparison.runs[result.workload][comparison.baseline][0]
    if not _starts_as_recorded(run) or _adds_autoscaler(comparison, run):
        return []
    # Only the answer on a single workload states the record, and with it the policy that the cluster seems to run.
    if finding.matches_record and len(comparison.workloads) == 1:
        return []
    error = abs(result.other_value - finding.recorded)
    change = abs(result.value - result.other_value)
    if error > max(MATCHING_SHARE * finding.recorded, change):
        shares = (change / result.other_value, error / result.other_value) if result.other_value else None
        return [Mismatch(result.workload, (result.metric.noun(result.part),), result.policy, shares)]
    return []


def binding_bounds(replays: Iterable[RunTables]) -> tuple[GuessedBound, ...]:
    """List each guessed bound of a node group that kept a node or delayed a pod in some replay."""
    bounds: set[GuessedBound] = set()
    for replay in replays:
        groups = replay.optional("recorded_groups")
        if groups is None:
            continue
        for row in groups.to_dict("records"):
            if row["kept_nodes"]:
                bounds.add(GuessedBound(row["group"], "min", row["min"]))
            maximum = GuessedBound(row["group"], "max", row["max"])
            if row["is_max_guessed"] and maximum not in bounds and _delayed_a_pod(replay, row["group"], row["max"]):
                bounds.add(maximum)
    return tuple(sorted(bounds))


def _delayed_a_pod(replay: RunTables, group: str, most: int) -> bool:
    """Return whether a pod that suits a group waited while all of the group's nodes had joined."""
    nodes = described_nodes(replay)
    nodes = nodes[is_bought(replay) & (nodes["pool"] == group)]
    if len(nodes) < most:
        return False
    end_us = replay.run.t_end_us
    times = np.concatenate([nodes["t_add_us"].fillna(0), nodes["t_remove_us"].fillna(end_us)]).astype(np.int64)
    order = np.argsort(times, kind="stable")
    is_full = np.cumsum(np.repeat([1, -1], len(nodes))[order]) >= most
    times = times[order]
    full_us = np.concatenate([[0], np.cumsum(np.diff(times) * is_full[:-1])])

    pods = replay.pods
    # Of a pod that never got a node, only the requests tell whether it suits the group.
    is_small = (pods["cpu_milli"] <= nodes["cpu_milli"].max()) & (pods["memory_b"] <= nodes["memory_b"].max())
    is_small &= pods["gpu_milli"] <= 1000 * nodes["gpu_count"].max()
    pods = pods[pods["node"].isin(nodes["node"]) | (pods["node"].isna() & is_small)]
    begins = pods["t_create_us"].to_numpy(np.int64)
    ends = pods["t_scheduled_us"].fillna(pods["t_end_us"]).fillna(end_us).to_numpy(np.int64)
    return bool((np.interp(ends, times, full_us) - np.interp(begins, times, full_us) > _REACTION_US).any())
