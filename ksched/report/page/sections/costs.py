"""What placements cost beside the wait for a node, in plain sentences."""

from __future__ import annotations

import math

from ksched.features.control_plane.report import PHASE_NAMES
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts import control_plane
from ksched.report.charts.figure import Figure
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import listed, scale
from ksched.report.page.section import Section
from ksched.report.page.tables import metric_table
from ksched.report.views import control_plane_series as series

COSTS = (
    "startup_mean", "startup_p99", "lost_pods", "wasted_work", "control_plane_down",
    "lost_requests", "request_latency_p99", "traffic_between_zones", "cost", "cost_per_finished_pod",
)  # fmt: skip
"""Metrics that the section compares, as far as they are defined."""
_NOTABLE = 0.1
"""A phase is named if it is at least this part of the time that is spoken of."""


def section(comparison: Comparison, workload: str) -> Section:
    """Start-up time, lost work, lost requests, traffic, the price of nodes and the load of the control plane."""
    return Section(
        "What placements cost",
        sentences=sentences(comparison, workload),
        tables=metric_table(comparison, workload, COSTS),
        figures=figures(comparison, workload),
    )


def figures(comparison: Comparison, workload: str) -> list[Figure]:
    """What pods wait for until they run, requests between pods, and the control plane's load, as far as recorded."""
    drawn, faults = [], series.faults(comparison, workload)
    starts = series.start_up(comparison, workload)
    if len(starts) and starts["seconds"].any():
        drawn.append(control_plane.start_up(comparison, starts))
    load = series.control_plane(comparison, workload)
    if len(load):
        drawn.append(control_plane.load(comparison, load, faults))
    calls = series.traffic(comparison, workload)
    if len(calls):
        drawn.append(control_plane.traffic(comparison, calls, faults))
    return drawn


def sentences(comparison: Comparison, workload: str) -> list[str]:
    """What is lost and how long pods take to start, as far as there is something to tell."""
    return [*_lost(comparison, workload), *_started(comparison, workload)]


def _lost(comparison: Comparison, workload: str) -> list[str]:
    told = []
    for policy in comparison.policies:
        pods = comparison.mean(policy, workload, "lost_pods")
        hours = {part: comparison.mean(policy, workload, "wasted_work", part) for part in ("cpu", "gpu")}
        if pods > 0:
            work = [f"{value:,.1f} {RESOURCE_NAMES[part]}-hours" for part, value in hours.items() if value > 0]
            wasted = f" ({listed(work)} wasted)" if work else ""
            told.append(f"{scale('pods', pods).plain(pods)} under {policy}{wasted}")
    return [f"Interrupted pods per run: {listed(told)}."] if told else []


def _started(comparison: Comparison, workload: str) -> list[str]:
    """How long pods take to start and with what, a sentence a policy; none where starting takes no time."""
    baseline = comparison.baseline
    whole = comparison.mean(baseline, workload, "startup_mean")
    if math.isnan(whole):
        return []
    by_phase = {phase: comparison.mean(baseline, workload, "startup_phase_mean", phase) for phase in PHASE_NAMES}
    if whole:
        after = f"{scale('s', whole).value(whole)} after its creation: {_most(by_phase, whole)}"
    else:
        after = "as soon as it is created"
    told = [f"Under {baseline} a pod runs {after}."]
    for policy in comparison.policies[1:]:
        row = comparison.row(policy, workload, "startup_mean")
        if row is None:
            continue
        diff, shown = float(row["diff"]), scale("s", row["diff"], row["lo"], row["hi"])
        seeds = f"{row['n']} seed{'s' if row['n'] > 1 else ''}"
        interval = shown.interval(row["lo"], row["hi"]) or "(one seed, so perhaps by chance)"
        if diff == 0 or row["lo"] * row["hi"] <= 0:
            seen = f"{shown.difference(diff)} {interval}, {seeds}" if diff else "no difference"
            told.append(f"Pods of {policy} start neither clearly earlier nor later than those of {baseline} ({seen}).")
            continue
        rows = {phase: comparison.row(policy, workload, "startup_phase_mean", phase) for phase in PHASE_NAMES}
        parts = {phase: float(one["diff"]) for phase, one in rows.items() if one is not None}
        word = "later" if diff > 0 else "earlier"
        size = f"{shown.value(abs(diff))} {word} {interval}"
        told.append(f"Pods of {policy} start {size}: {_most(parts, diff)}.")
    return told


def _most(seconds: dict[str, float], whole: float) -> str:
    """The phases that make up most of a time, or of a difference: "9 s of it is pulling images"."""
    shares = {phase: value / whole for phase, value in seconds.items() if value / whole >= _NOTABLE}
    most = sorted(shares, key=lambda phase: -shares[phase])
    named = [f"{scale('s', seconds[phase]).value(abs(seconds[phase]))} of it is {PHASE_NAMES[phase]}" for phase in most]
    return listed([named[0], *(text.replace(" of it is", "") for text in named[1:])]) if named else "a little of each"
