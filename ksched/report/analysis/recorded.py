"""Compare a simulated schedule with the one that the trace recorded."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean

from ksched.report.data.results import RunTables
from ksched.report.page.numbers import scale


def beside_recorded(run: RunTables) -> dict[str, float]:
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


def model_match(runs: Sequence[RunTables], policy: str) -> str:
    """State the mean wait in a policy's runs beside the recorded one; "" if the trace has none."""
    found = [values for run in runs if (values := beside_recorded(run)) and values["jobs"]]
    if not found:
        return ""
    simulated, recorded = (fmean(one[name] for one in found) for name in ("wait_mean_s", "recorded_wait_mean_s"))
    first, second = (scale("s", value).value(value) for value in (simulated, recorded))
    return f"the mean wait is {first} simulated under {policy}, and {second} recorded in the trace"
