"""Report pod start-up time by phase and the load of the control plane."""

from __future__ import annotations

import math
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.features.control_plane.phases import (
    AFTER_CREATION,
    NEEDS_LATENCIES,
    PHASE_METRICS,
    PHASE_NAMES,
    phases_of_any_run,
    rejected_pods,
)
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import time_figures
from ksched.report.charts.figure import CATEGORY_COLOURS, Figure
from ksched.report.charts.spec import (
    Quantity,
    category,
    chart,
    mapped,
    mark,
    number,
    ordered,
    time_axis,
    tooltip,
)
from ksched.report.data.columns import read_tables
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.numbers import listed, scale
from ksched.report.page.tables import Section, metric_table
from ksched.report.views.series import Floats, bin_means, over_time, ratio

STARTUP, CONTROL_PLANE = read_tables(Path(__file__).parent, "recorded")
_NEEDS_COUNTS = NEEDS_LATENCIES._replace(table="control_plane")


REQUESTS = tuple(name for name in CONTROL_PLANE.names if name.endswith("_requests"))
"""Columns of ``control_plane``: requests by client."""
QUEUES = tuple(name for name in CONTROL_PLANE.names if name.endswith("_pods"))
"""Columns of ``control_plane``: pending pods by scheduler queue."""


@metric(
    "api_requests",
    title="Requests to the api-server",
    unit="requests",
    better="lower",
    term="API requests",
    needs=(_NEEDS_COUNTS,),
)
def api_requests(run: RunTables) -> float:
    """Requests of all components and users together, over the run; renewals of leases are not counted."""
    load = run.in_window("control_plane")
    return math.nan if load is None else float(load[list(REQUESTS)].to_numpy(dtype="float64", na_value=math.nan).sum())


@metric(
    "etcd_write_mean",
    title="Write to etcd, mean",
    unit="s",
    better="lower",
    term="mean etcd write latency",
    needs=(_NEEDS_COUNTS,),
)
def etcd_write_mean(run: RunTables) -> float:
    """Mean latency of the api-server's writes to etcd, in seconds."""
    load = run.in_window("control_plane")
    if load is None or not load["etcd_writes"].any():
        return math.nan
    written = load[load["etcd_writes"] > 0]
    return float(np.average(written["etcd_write_mean_us"], weights=written["etcd_writes"])) / 1e6


METRICS = (*PHASE_METRICS, api_requests, etcd_write_mean)
GUARDRAILS = (Guardrail(("startup_mean",), needs_baseline=True), Guardrail((rejected_pods.name,)))

SLOWEST = 0.01
"""The share of pods whose start is shown beside that of all."""
STARTS = ("From submission", "After queueing", "After queueing, slowest 1%")
"""Panels of the chart of start-up times: a long queue would hide all else on one axis."""
LOADS = {"API requests per second": "", "etcd write latency": "ms", "Queue length": "pods"}
"""Panels of the chart of load."""


_COLOURS = dict(zip(PHASE_NAMES, CATEGORY_COLOURS, strict=False))


_NOTABLE = 0.1
"""Minimum share of the total time for a phase to be named."""


def section(comparison: Comparison, workload: str) -> Section:
    """Compare start-up times and draw the load of the control plane."""
    starts = start_up(comparison, workload)
    figures = [_start_up_figure(comparison, starts)] if len(starts) and starts["seconds"].any() else []
    needs_replay = any(run.deferred_tables for runs in comparison.runs[workload].values() for run in runs)
    if not needs_replay or api_requests.name in comparison.metrics:  # that metric has paid for the replay
        load = time_series(comparison, workload)
        note = "Lease renewals are not counted."
        figures += time_figures(comparison, workload, load, "control-plane", "Control-plane load", note)
    shown = ("startup_mean", "startup_p99", "scheduling_throughput", "conflict_rate")
    tables = metric_table(comparison, workload, shown if len(starts) else ())
    return Section("Start-up and control plane", _sentences(starts), tables, figures)


def time_series(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Bin the load over time."""
    series = over_time(comparison, workload, "control_plane", LOADS, _load)
    return series if series["value"].notna().any() else series[:0]


def _load(load: pd.DataFrame, edges: Floats) -> tuple[Floats, ...]:
    if load["etcd_writes"].isna().all():
        return (np.full(len(edges) - 1, math.nan),) * len(LOADS)
    times = load["t_us"].to_numpy(dtype="float64") / 1e6
    writes = load["etcd_writes"].to_numpy(dtype="float64")
    waited = load["etcd_write_mean_us"].to_numpy(dtype="float64", na_value=0) * writes

    def within(counts: Floats) -> Floats:
        """Distribute counts, each covering the time since the previous row, over the bins."""
        total: Floats = np.diff(np.interp(edges, times, np.cumsum(counts)))
        return total

    requests = load[list(REQUESTS)].sum(axis=1).to_numpy(dtype="float64")
    waiting = bin_means(times, load[list(QUEUES)].sum(axis=1).to_numpy(dtype="float64"), edges)
    return within(requests) / np.diff(edges), ratio(within(waited), within(writes)) / 1e3, waiting


def start_up(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Average start-up times over pods, then seeds: columns policy, panel (of STARTS), phase, seconds."""
    rows = []
    by_policy = comparison.runs[workload]
    has_latencies = any("startup" in run.counts for runs in by_policy.values() for run in runs)
    for policy, runs in by_policy.items():
        for run in runs:
            found = phases_of_any_run(comparison.tables(run).measured) if has_latencies else None
            if found is None:
                continue
            then = found[AFTER_CREATION].drop(columns="queue")
            slowest = then.loc[then.sum(axis=1).nlargest(max(1, round(SLOWEST * len(then)))).index]
            for panel, some in zip(STARTS, (found, then, slowest), strict=True):
                rows += [(policy, panel, str(phase), seconds) for phase, seconds in some.mean().items()]
    frame = pd.DataFrame(rows, columns=["policy", "panel", "phase", "seconds"])
    return frame.groupby(["policy", "panel", "phase"], sort=False)["seconds"].mean().reset_index()


def _start_up_figure(comparison: Comparison, frame: pd.DataFrame) -> Figure:
    """Draw :func:`start_up` as one bar per policy, stacked by phase."""
    drawn = []
    for panel, part in frame.groupby("panel", sort=False):
        longest = float(part.groupby("policy")["seconds"].sum().max())
        time = time_axis(longest) if longest >= 1 else Quantity("time", "Time", "s", 0.001, "ms")
        drawn.append(part.assign(time=part["seconds"] / time.factor, panel=f"{panel} ({time.axis_unit})"))
    bars = pd.concat(drawn)
    shown = [phase for phase in PHASE_NAMES if bars.loc[bars["phase"] == phase, "time"].any()]
    bars["order"] = [list(PHASE_NAMES).index(phase) for phase in bars["phase"]]
    bars["phase"] = [PHASE_NAMES[phase] for phase in bars["phase"]]
    present = ordered(list(frame["policy"]), comparison.policies)
    stacked = mark(
        "bar",
        {"stroke": "white", "strokeWidth": 0.5},
        x=number("time", axis={"tickCount": 5}),
        y=category("policy", present),
        color=mapped("phase", {PHASE_NAMES[phase]: _COLOURS[phase] for phase in shown}, "square"),
        order=number("order"),
        tooltip=tooltip("policy", "phase", Quantity("seconds", "Mean time", "s")),
    )
    spec = chart(bars, [stacked], max(40, 24 * len(present)), panels="panel", independent="x")
    return Figure("startup", "Start-up latency by phase", "Mean time from submission until a pod runs.", spec)


def _sentences(starts: pd.DataFrame) -> list[str]:
    """Give each policy's time from submission to start, with its main phases."""
    sentences = []
    for policy, rows in starts[starts["panel"] == STARTS[0]].groupby("policy", sort=False):
        by_phase = dict(zip(rows["phase"], rows["seconds"], strict=True))
        whole = sum(by_phase.values())
        after = "as soon as it is submitted"
        if whole:
            after = f"{scale('s', whole).value(whole)} after its submission: {_main_phases(by_phase, whole)}"
        sentences.append(f"Under {policy} a pod runs {after}.")
    return sentences


def _main_phases(seconds: dict[str, float], whole: float) -> str:
    """Name the phases that make up most of a time: "9 s of it is pulling images"."""
    shares = {phase: value / whole for phase, value in seconds.items() if value / whole >= _NOTABLE}
    most = sorted(shares, key=lambda phase: -shares[phase])
    named = [f"{scale('s', seconds[phase]).value(seconds[phase])} of it is {PHASE_NAMES[phase]}" for phase in most]
    return listed([named[0], *(text.replace(" of it is", "") for text in named[1:])]) if named else "no phase dominates"
