"""Report the outages of services: in total, for each service, and over time."""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools
from ksched.features.faults.report import marks_of
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import time_figures
from ksched.report.charts.figure import Figure
from ksched.report.data.nodes_in_use import sum_steps
from ksched.report.data.occupancy import measured_us
from ksched.report.data.results import Run, RunTables, once_a_run
from ksched.report.data.services import measured_days, nonzero, stuck_pods, sum_by_service
from ksched.report.metrics.needs import TIMED, feature_need
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.tables import Section, means_table, metric_table
from ksched.report.views.series import Floats, bin_means, binned

_NEED = feature_need("outages", "services", "replay a cluster's history, or a table with a column that names services")
_MIN_ALLOWANCE_S = 60
_OUTAGE_SHARE = 0.001
_DAY_S = 86_400
_MAX_SERVICES = 10
_PANELS = {"Services without a replica": "", "Services short of replicas": ""}


@once_a_run
def seconds_by_service(run: RunTables) -> pd.DataFrame | None:
    """Sum the measured time in which each service wanted replicas, had none, and had too few."""
    rows = run.optional("availability")
    if rows is None or run.run._missed_faults:
        return None
    seconds = measured_us(run, rows["t_from_us"].to_numpy(np.int64), rows["t_to_us"].to_numpy(np.int64)) / 1e6
    is_down, is_short = _states(rows)
    times = pd.DataFrame({"wanted_s": seconds, "outage_s": seconds * is_down, "degraded_s": seconds * is_short})
    return times.groupby(rows["job"].to_numpy(str)).sum()


def _states(rows: pd.DataFrame) -> tuple[Bools, Bools]:
    ready = rows["ready"].to_numpy(np.int64)
    return ready == 0, ready < rows["wanted"].to_numpy(np.int64)


def _total(run: RunTables, column: str) -> float:
    times = seconds_by_service(run)
    return math.nan if times is None else round(float(times[column].sum()), 6)


def _share_of_time(run: RunTables, share: float) -> float:
    return max(share * _total(run, "wanted_s"), _MIN_ALLOWANCE_S)


_outage = partial(metric, unit="s", better="lower", covers="total", topic="outages", needs=(_NEED, TIMED))


@_outage("service_outage", title="Outage time", allowance=partial(_share_of_time, share=_OUTAGE_SHARE))
def service_outage(run: RunTables) -> float:
    """Time in which a service had no ready replica, summed over services. The wait for its first one does not count."""
    return _total(run, "outage_s")


@_outage(
    "service_degraded",
    title="Time short of replicas",
    term="time with missing replicas",
    allowance=partial(_share_of_time, share=0.1),
)
def service_degraded(run: RunTables) -> float:
    """Time in which a service had fewer ready replicas than it wanted, summed over services. It includes outages."""
    return _total(run, "degraded_s")


def _time_by_service(run: RunTables, column: str) -> dict[str, float]:
    times = seconds_by_service(run)
    return {} if times is None else nonzero(sum_by_service(run, times[column]))


def _worst_time(run: RunTables, column: str) -> float:
    if seconds_by_service(run) is None:
        return math.nan
    return round(max(_time_by_service(run, column).values(), default=0.0), 6)


def _own_allowance(run: RunTables) -> float:
    """Return the allowance of ``service_outage`` in a cluster that has only one service."""
    return max(_OUTAGE_SHARE * measured_days(run) * _DAY_S, _MIN_ALLOWANCE_S)


@_outage(
    "service_outage_worst",
    title="Outage time of the worst service",
    allowance=_own_allowance,
    by_service=partial(_time_by_service, column="outage_s"),
)
def service_outage_worst(run: RunTables) -> float:
    """The most time that any one service was without a ready replica."""
    return _worst_time(run, "outage_s")


@_outage(
    "service_degraded_worst",
    title="Missing replicas of the worst service",
    allowance=lambda run: math.inf,
    by_service=partial(_time_by_service, column="degraded_s"),
)
def service_degraded_worst(run: RunTables) -> float:
    """The most time that any one service had fewer ready replicas than it wanted."""
    return _worst_time(run, "degraded_s")


@once_a_run
def _restarts_by_service(run: RunTables) -> dict[str, float]:
    rows = run.optional("availability")
    if rows is None:
        return {}
    pods = run.replay.pods
    stopped = pods[run.replay.held_node & pods["reason"].isin([*states.MOVES, states.PREEMPTED])]
    if stopped.empty:
        return {}
    times_us = stopped["t_end_us"].to_numpy(np.int64, na_value=run.run.t_end_us)
    restarts = stopped["job"][measured_us(run, times_us, times_us + 1) > 0].astype(str).value_counts()

    jobs = rows["job"].to_numpy(str)
    days = measured_us(run, rows["t_from_us"].to_numpy(np.int64), rows["t_to_us"].to_numpy(np.int64)) / 1e6 / _DAY_S
    replica_days = (rows["wanted"] * days).groupby(jobs).sum()
    # One rollout in a short life is no high rate.
    replica_days = replica_days.clip(lower=rows["wanted"].groupby(jobs).max())
    return nonzero(sum_by_service(run, (restarts / replica_days).dropna()))


@_outage(
    "restarts_worst",
    title="Daily restarts per replica of the worst service",
    unit="",
    allowance=lambda run: 10,
    by_service=_restarts_by_service,
)
def restarts_worst(run: RunTables) -> float:
    """The most restarts for each replica and day that any one service had through new requests, an autoscaler, the
    descheduler or preemption. A shorter time counts as a day."""
    return math.nan if run.optional("availability") is None else max(_restarts_by_service(run).values(), default=0.0)


def _stuck_by_service(run: RunTables) -> dict[str, float]:
    rows = run.optional("availability")
    if rows is None:
        return {}
    stuck = stuck_pods(run)
    return nonzero(sum_by_service(run, stuck[~stuck.index.isin(rows["job"])]))


@_outage(
    "stuck_pods_worst",
    title="Stuck pods of the worst service",
    unit="pods",
    allowance=lambda run: 0,
    by_service=_stuck_by_service,
)
def stuck_pods_worst(run: RunTables) -> float:
    """The most pods of any one DaemonSet, CronJob or unstarted service that were rejected, or waited over 15 minutes
    and never got a node. These have no outage time."""
    return math.nan if run.optional("availability") is None else max(_stuck_by_service(run).values(), default=0.0)


METRICS = (
    service_outage,
    service_degraded,
    service_outage_worst,
    service_degraded_worst,
    restarts_worst,
    stuck_pods_worst,
)
GUARDRAILS = (Guardrail((service_outage.name,)), Guardrail((service_degraded.name,)))


def _has_any(comparison: Comparison, workload: str) -> bool:
    return any(comparison.mean(policy, workload, service_degraded.name) > 0 for policy in comparison.policies)


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """Draw the affected services over time, for one seed, since each has other failures."""
    if not _has_any(comparison, workload):
        return []
    every = [replay for runs in comparison.runs[workload].values() for replay in _replays(comparison, runs)]
    worst = max(every, key=lambda run: (_total(run, "outage_s"), _total(run, "degraded_s")))
    frame = binned(comparison, workload, "availability", _PANELS, _affected, until=max, seed=worst.run.seed)
    note = f"Of the replay with the most outages ({worst.run.replicate_label or f'seed {worst.run.seed}'})."
    return time_figures(comparison, workload, frame, "outages", "Outages over time", note, _marks(worst))


def _replays(comparison: Comparison, runs: Sequence[Run]) -> list[RunTables]:
    return [comparison.tables(run).replay for run in runs if "availability" in run.counts]


def _marks(run: RunTables) -> pd.DataFrame:
    return pd.DataFrame(marks_of([run], "seed"), columns=["begin_s", "end_s", "fault"])


def _affected(run: RunTables, edges: Floats) -> tuple[Floats, ...]:
    rows = run.run.table("availability")
    begins, ends = (rows[name].to_numpy(np.int64) for name in ("t_from_us", "t_to_us"))
    steps = [sum_steps(begins, ends, is_affected.astype(np.int64)) for is_affected in _states(rows)]
    return tuple(bin_means(times / 1e6, counts.astype(np.float64), edges) for times, counts in steps)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Compare the outages in total and by service; return None if no service lacked a replica."""
    if not _has_any(comparison, workload):
        return None
    means = {}
    for policy, runs in comparison.runs[workload].items():
        times = [own for run in runs if (own := seconds_by_service(comparison.tables(run))) is not None]
        if times:
            means[policy] = pd.concat(times).groupby(level=0).sum() / len(times)
    services = pd.concat(means, names=["policy", "job"]).reset_index()
    names = next(iter(comparison.runs[workload].values()))[0].facts.get("service_names", {})
    tables = list(metric_table(comparison, workload, [one.name for one in METRICS]))
    for column, shown in (("outage_s", service_outage), ("degraded_s", service_degraded)):
        by_policy = pd.DataFrame({policy: own[column] for policy, own in means.items()})
        longest = by_policy.max(axis=1).nlargest(_MAX_SERVICES)
        if longest.any():
            worst = by_policy.loc[longest[longest > 0].index].rename(index=names)
            tables.append(means_table(f"{shown.title}: the most affected services", worst, "service", "s"))
    return Section("Outages", tables=tables, data={"service_outages": services})
