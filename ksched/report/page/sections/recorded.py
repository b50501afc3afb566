"""The section that compares the simulated policies with the schedule recorded in the trace."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.page.numbers import shared_scale
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.views.series import runs_of

_TITLES = {
    "wait_mean_s": "mean wait",
    "wait_median_s": "median wait",
    "wait_p95_s": "p95 wait",
    "jct_mean_s": "mean JCT",
    "wait_error_s": "mean absolute error of a job's wait",
}
_NOTE = "Each policy is compared on the jobs that started both in the real cluster and in its runs. Means over runs."


def section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate simulated and recorded waits, if the trace has real start times."""
    rows = [
        {"policy": policy, **values}
        for policy, runs in runs_of(comparison, workload).items()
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
        for key in _TITLES:
            real = row.get(f"recorded_{key}")
            cells.append(Cell(shown.value(row[key]), "" if real is None else f"recorded: {shown.value(real)}"))
        lines.append((str(row["policy"]), cells))
    table = Matrix("", ["jobs", *_TITLES.values()], lines, "policy", _NOTE)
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
