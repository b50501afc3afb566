"""The sections on waiting and completion times: their distributions, and those that the trace recorded."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import chart, number, policy_lines
from ksched.report.data.job_classes import Floats
from ksched.report.data.results import RunTables
from ksched.report.metrics.outcomes import job_seconds, pending_seconds
from ksched.report.page.numbers import shared_scale
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.views.series import points


def times_section(comparison: Comparison, workload: str) -> Section:
    """Compare the distributions of waiting and completion times in timed replays."""
    drawn = []
    if len(waits := _distribution(comparison, workload, _waits)):
        lowest = math.floor(min(90.0, float(waits["lo"].min())) / 10) * 10
        caption = "The curve ends below 100% if some pods never started. Band: range over replicates."
        spec = _curves(comparison, waits, "Wait (s)", "Pods (%)", lowest)
        drawn.append(Figure("pending", "CDF of wait per pod", caption, spec))
    if len(done := _distribution(comparison, workload, _jcts)):
        caption = "The curve ends below 100% if some jobs did not complete, as services never do."
        drawn.append(Figure("completion", "CDF of JCT", caption, _curves(comparison, done, "JCT (s)", "Jobs (%)", 0)))
    return Section("Distributions of wait and JCT", figures=drawn)


def _curves(comparison: Comparison, frame: pd.DataFrame, across: str, up: str, lowest: int) -> dict[str, Any]:
    """Draw the mean over seeds as a line and their range as a band."""
    first, last = (math.log10(frame["seconds"].agg(end)) for end in ("min", "max"))
    decades = [10.0**power for power in range(math.floor(first), math.ceil(last) + 1)]
    ticks = decades if last - first > 2.5 else [step * decade for decade in decades for step in (1, 2, 5)]
    axis = {"grid": False, "format": ",~r", "values": ticks, "labelFlush": False}
    x = number("seconds", across, scale={"type": "log", "nice": False}, axis=axis)
    return chart(frame, policy_lines(comparison, frame, x, number("share", up, scale={"domain": [lowest, 100]})), 230)


SHORTEST_S = 0.001
"""The lower limit of the logarithmic time axis; shorter times, including zero, are clamped to it."""


def _waits(run: RunTables) -> tuple[Floats, int]:
    return np.sort(pending_seconds(run)), len(run.replicas)


def _jcts(run: RunTables) -> tuple[Floats, int]:
    return np.sort(job_seconds(run)), len(run.job_records)


def _distribution(
    comparison: Comparison, workload: str, times: Callable[[RunTables], tuple[Floats, int]]
) -> pd.DataFrame:
    """Compute a CDF: columns policy, seconds, share (%, mean over seeds), lo and hi (extremes).

    ``times`` returns a run's sorted seconds and its total number of pods or jobs. Those without a time keep a curve
    below 100%.
    """
    found = {
        policy: [times(comparison.tables(run).measured) for run in runs if run.pending_time_meaningful]
        for policy, runs in comparison.runs[workload].items()
    }
    known = [seconds for several in found.values() for seconds, _ in several if len(seconds)]
    longest = max((float(seconds[-1]) for seconds in known), default=0.0)
    if longest <= SHORTEST_S:
        return pd.DataFrame()
    # The left end of the axis is where the first half percent is, so that the tail does not fill it.
    shortest = min(float(np.quantile(seconds, 0.005)) for seconds in known)
    grid = np.geomspace(min(max(shortest, SHORTEST_S), longest / 10), longest, 2 * points(comparison, 1))
    rows = []
    for policy, several in found.items():
        if several:
            counts = [np.searchsorted(s, grid * (1 + 1e-12), side="right") / max(1, n) for s, n in several]
            shares = 100 * np.stack(counts)
            values = {"share": shares.mean(axis=0), "lo": shares.min(axis=0), "hi": shares.max(axis=0)}
            rows.append(pd.DataFrame({"policy": policy, "seconds": grid, **values}))
    return pd.concat(rows, ignore_index=True)


_RECORDED_TITLES = {
    "wait_mean_s": "mean wait",
    "wait_median_s": "median wait",
    "wait_p95_s": "p95 wait",
    "jct_mean_s": "mean JCT",
    "wait_error_s": "mean absolute error of a job's wait",
}
_RECORDED_NOTE = (
    "Each policy is compared on the jobs that started both in the real cluster and in its runs. Means over runs."
)


def recorded_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate simulated and recorded waits, if the trace has real start times."""
    rows = [
        {"policy": policy, **values}
        for policy, runs in comparison.runs[workload].items()
        for run in runs
        if (values := _compare(comparison.tables(run)))
    ]
    if not rows:
        return None
    means = pd.DataFrame(rows).groupby("policy", sort=False).mean().reset_index()
    shown = shared_scale("s", means.filter(regex="_s$").to_numpy().ravel())
    lines = []
    for row in means.to_dict("records"):
        cells = [Cell(f"{row['jobs']:,.0f}", f"of {row['recorded_jobs']:,.0f}")]
        for key in _RECORDED_TITLES:
            real = row.get(f"recorded_{key}")
            cells.append(Cell(shown.value(row[key]), "" if real is None else f"recorded: {shown.value(real)}"))
        lines.append((str(row["policy"]), cells))
    table = Matrix("", ["jobs", *_RECORDED_TITLES.values()], lines, "policy", _RECORDED_NOTE)
    return Section("Simulated and recorded schedule", tables=[table], data={"recorded": means})


def _compare(run: RunTables) -> dict[str, float]:
    """Summarize the jobs that started in both schedules; JCT covers those that completed in both."""
    recorded = run.optional("recorded")
    if recorded is None:
        return {}
    known = run.job_records.merge(recorded.add_prefix("recorded_"), left_on="job", right_on="recorded_job")
    jobs = known[known["t_start_us"].notna()].filter(regex="(wait|jct)_s$").astype("float64")
    values = {"jobs": float(len(jobs)), "recorded_jobs": float(len(known))}
    for prefix in ("", "recorded_"):
        wait = jobs[f"{prefix}wait_s"]
        values |= {
            f"{prefix}wait_mean_s": wait.mean(),
            f"{prefix}wait_median_s": wait.median(),
            f"{prefix}wait_p95_s": float(wait.quantile(0.95)),
            f"{prefix}jct_mean_s": jobs.dropna()[f"{prefix}jct_s"].mean(),
        }
    return values | {"wait_error_s": (jobs["wait_s"] - jobs["recorded_wait_s"]).abs().mean()}
