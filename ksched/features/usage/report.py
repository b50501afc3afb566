"""Report the resources that pods use and the risks of overload: unserved CPU, evictions and OOM kills."""

from __future__ import annotations

import math
from collections.abc import Mapping
from functools import partial

import numpy as np
import pandas as pd

from ksched.common.accounting.states import STILL_RUNNING
from ksched.features.usage.charts import usage_by_node
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.rules import USAGE_ADVICE
from ksched.report.charts.curves import time_figures
from ksched.report.charts.figure import Figure
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import Period, durations_us
from ksched.report.data.measured_time import measured_time, state_weights
from ksched.report.data.occupancy import exceeds_every_node, has_served_usage, measured_us, usage_states
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.data.services import measured_days, nonzero, sum_by_service
from ksched.report.metrics.needs import TIMED, feature_need
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.numbers import listed
from ksched.report.page.tables import Section, metric_table
from ksched.report.views.series import Floats, bin_means, over_time

_RESOURCES = ("cpu", "memory")
_NEED = feature_need("usage", "resource usage", USAGE_ADVICE)


@metric(
    "used", title="Really used", unit="%", better="none", parts=_RESOURCES, term="actual {part} usage", needs=(_NEED,)
)
def used(run: RunTables) -> Mapping[str, float]:
    """Time-averaged CPU and memory usage as a share of cluster capacity. Requires `usage`."""
    found = {part: _time_mean(run, f"used_{part}", run.periods_us) for part in _RESOURCES}
    return {part: value for part, value in found.items() if not math.isnan(value)}


@metric(
    "usage_imbalance",
    title="Imbalance of usage",
    unit="%",
    better="lower",
    parts=_RESOURCES,
    covers="run",
    term="{part} usage imbalance",
    needs=(_NEED, TIMED),
)
def usage_imbalance(run: RunTables) -> Mapping[str, float]:
    """Mean of the standard deviation over nodes of their used share, weighted by the served usage.
    Requires `usage` and a timed replay. Exact, unless the table `node_load` averages changes, which lowers it."""
    if not has_served_usage(run) or not run.run.pending_time_meaningful:
        return {}
    states = usage_states(run.replay)
    means = {}
    for part in _RESOURCES:
        weights = state_weights(run, states["t_us"], states["t_us"], states[f"load_{part}"].to_numpy())
        if weights.any():
            means[part] = float(np.average(states[f"imbalance_{part}"], weights=weights))
    # Equal integrals that were summed over different intervals must compare as equal.
    return {part: 100 * round(mean, 12) for part, mean in means.items() if part in run.resources}


@metric(
    "overloaded_time",
    title="Time that nodes are overloaded",
    unit="%",
    better="lower",
    covers="run",
    term="CPU overload time",
    needs=(_NEED,),
)
def overloaded_time(run: RunTables) -> float:
    """Share of node time in which CPU demand exceeded capacity, over the time of `nodes_in_use_mean`. Requires
    `usage`."""
    time = measured_time(run)
    share = _time_mean(run, "overloaded", time.periods)
    return share * sum(end - begin for begin, end in time.periods) / time.length_us if time.is_open else share


def _time_mean(run: RunTables, column: str, periods: list[Period]) -> float:
    """Average a column over time, in percent; each row covers the time since the previous one."""
    rows = run.optional("usage")
    if rows is None or len(rows) < 2 or rows["t_us"].iloc[-1] == rows["t_us"].iloc[0]:
        return math.nan
    values = rows[column].to_numpy()[1:]
    is_still_used = (run.replay.replicas["state"] == STILL_RUNNING).any()
    values = np.append(values, values[-1] if is_still_used else 0.0)
    weights = durations_us(periods, rows["t_us"])
    return 100 * float(np.average(values, weights=weights)) if weights.any() else math.nan


def _few_pods(run: RunTables) -> float:
    """Return a hundredth of the submitted pods, and at least one."""
    return max(len(columns_of(run.replay, "replicas")) // 100, 1)


def _unserved_by_service(run: RunTables) -> dict[str, float]:
    unserved = _core_seconds(run, "unserved")
    demand = _core_seconds(run, "service_demand")
    if unserved is None or demand is None:
        return {}
    shares = sum_by_service(run, unserved) / sum_by_service(run, demand[demand > 0])
    return nonzero(100 * shares.clip(upper=1))


def _kills_by_service(run: RunTables, causes: tuple[str, ...] = ("eviction", "oom_kill")) -> dict[str, float]:
    jobs = _killed_jobs(run, *causes)
    return {} if jobs is None else nonzero(sum_by_service(run, jobs.value_counts().astype(float)))


_risk = partial(metric, better="lower", topic="overload", needs=(_NEED, TIMED))


@_risk("unserved_cpu", title="Unserved CPU demand", unit="%", covers="run", allowance=lambda run: 1)
def unserved_cpu(run: RunTables) -> float:
    """Share of the CPU demand that no node served: what exceeded a node, and all that a service wanted while its pod
    was not running. Requires `usage`."""
    unserved = _core_seconds(run, "unserved")
    samples = run.optional("usage")
    if unserved is None or samples is None:
        return math.nan
    times = samples["t_us"].to_numpy(np.float64)
    demand = samples["demand_core_s"].to_numpy() @ _measured_share(run, np.append(0, times[:-1]), times)
    return min(100 * float(unserved.sum() / demand), 100) if demand else 0.0


@_risk(
    "unserved_cpu_worst",
    title="Unserved CPU of the worst service",
    unit="%",
    covers="run",
    allowance=lambda run: 25,
    by_service=_unserved_by_service,
)
def unserved_cpu_worst(run: RunTables) -> float:
    """The highest share of its own CPU demand that any service did not get. Requires `usage` and services."""
    if _core_seconds(run, "service_demand") is None or run.replay.replicas["nominal_s"].notna().all():
        return math.nan
    return max(_unserved_by_service(run).values(), default=0.0)


@_risk("memory_evictions", title="Memory evictions", unit="pods", covers="total", allowance=_few_pods)
def memory_evictions(run: RunTables) -> float:
    """Pods that a kubelet evicted because their node ran out of memory. Requires `usage`."""
    return _kills(run, "eviction")


@_risk("oom_kills", title="OOM kills", unit="pods", covers="total", allowance=_few_pods)
def oom_kills(run: RunTables) -> float:
    """Times that a container was killed for exceeding its memory limit. Requires `usage`."""
    return _kills(run, "oom_kill")


@_risk(
    "kills_worst",
    title="Kills of the worst service",
    unit="pods",
    covers="total",
    allowance=lambda run: max(measured_days(run), 1),
    by_service=_kills_by_service,
)
def kills_worst(run: RunTables) -> float:
    """The most memory evictions and OOM kills that any one service had. Requires `usage` and services."""
    if _killed_jobs(run) is None or run.replay.replicas["nominal_s"].notna().all():
        return math.nan
    return max(_kills_by_service(run).values(), default=0.0)


@once_a_run
def _core_seconds(run: RunTables, table: str) -> pd.Series[float] | None:
    """Sum a table by job, over the measured time. A service that no node can hold is left out, as if rejected."""
    rows = run.optional(table)
    if rows is None or not run.run.pending_time_meaningful:
        return None
    share = _measured_share(run, rows["t_from_us"].to_numpy(np.float64), rows["t_to_us"].to_numpy(np.float64))
    unfit = run.replay.replicas["job"][exceeds_every_node(run.replay)]
    return (rows["core_s"] * share).groupby(rows["job"]).sum().drop(unfit, errors="ignore")


def _measured_share(run: RunTables, begins: Floats, ends: Floats) -> Floats:
    return measured_us(run, begins, ends) / np.maximum(ends - begins, 1)


def _kills(run: RunTables, cause: str) -> float:
    jobs = _killed_jobs(run, cause)
    return math.nan if jobs is None else float(len(jobs))


def _killed_jobs(run: RunTables, *causes: str) -> pd.Series[str] | None:
    rows = run.optional("memory_kills")
    if rows is None or not run.run.pending_time_meaningful:
        return None
    # A kill at the very end of a run belongs to it.
    times = rows["t_us"].to_numpy(np.float64).clip(max=max(run.run.t_end_us - 1, 0))
    return rows["job"][(measured_us(run, times, times + 1) > 0) & rows["cause"].isin(causes).to_numpy(np.bool_)]


def risks_by_service(run: RunTables) -> dict[str, dict[str, float]]:
    """Return ``unserved_cpu``, ``memory_evictions`` and ``oom_kills`` of the services that had any."""
    return {
        "unserved_cpu": _unserved_by_service(run),
        "memory_evictions": _kills_by_service(run, ("eviction",)),
        "oom_kills": _kills_by_service(run, ("oom_kill",)),
    }


_RISKS = (unserved_cpu, unserved_cpu_worst, memory_evictions, oom_kills)
METRICS = (used, usage_imbalance, overloaded_time, *_RISKS, kills_worst)
GUARDRAILS = (Guardrail((unserved_cpu.name,)), Guardrail((memory_evictions.name,)), Guardrail((oom_kills.name,)))

USED = {"CPU usage": "%", "Memory usage": "%", "CPU overload time": "%"}
"""Panels of the chart of usage."""


def time_series(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Bin the usage over time."""
    return over_time(comparison, workload, "usage", USED, _used)


def _used(rows: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    times = rows["t_us"].to_numpy(dtype="float64") / 1e6
    columns = ("used_cpu", "used_memory", "overloaded")
    return tuple(100 * bin_means(times, rows[name].to_numpy(dtype="float64"), edges) for name in columns)


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the usage of each node."""
    return [figure for resource in _RESOURCES for figure in usage_by_node(comparison, workload, resource)]


def section(comparison: Comparison, workload: str) -> Section | None:
    """Compare requested and used resources; return None if usage was not recorded."""
    clauses = [
        f"{comparison.mean(policy, workload, 'allocation_mean', 'cpu'):.0f}% and {cpu:.0f}% under {policy}"
        for policy in comparison.policies
        if not math.isnan(cpu := comparison.mean(policy, workload, "used", "cpu"))
    ]
    if not clauses:
        return None
    shown = (
        "used",
        "allocation_mean.cpu",
        "allocation_mean.memory",
        "usage_imbalance",
        "overloaded_time",
        *(risk.name for risk in _RISKS),
    )
    return Section(
        "Resource usage",
        sentences=[f"Requested and actual CPU utilisation: {listed(clauses)}."],
        tables=metric_table(comparison, workload, shown),
        figures=time_figures(comparison, workload, time_series(comparison, workload), "usage", "Actual usage"),
    )
