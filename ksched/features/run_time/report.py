"""Report the slowdown of pods by the run-time model and by slower nodes."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import feature_need
from ksched.report.metrics.registry import REDUCED, Guardrail, metric
from ksched.report.page.numbers import listed
from ksched.report.page.tables import Section, metric_table

_NEED = feature_need("run_time", "a run-time model", "give the nodes a column `speed`, or set the key `run_time`")


@metric(
    "interference_mean",
    title="Slowdown while running, mean",
    unit="times",
    better="lower",
    term="mean slowdown while running",
    needs=(_NEED,),
)
def interference_mean(run: RunTables) -> float:
    """Time that pods ran over the time they would have run alone on their node, mean over pods. It includes
    interference, and what slows a whole gang, such as a network partition in a ``job_speed``. Requires ``run_time``."""
    return _slowdown(run, "mean")


@metric(
    "interference_p99",
    title="Slowdown while running, p99",
    unit="times",
    better="lower",
    term="p99 slowdown while running",
    needs=(_NEED,),
)
def interference_p99(run: RunTables) -> float:
    """99th percentile over pods of the time that they ran over their time alone. Requires ``run_time``."""
    return _slowdown(run, "p99")


@metric(
    "run_time_factor",
    title="Run time over that of the trace",
    unit="times",
    better="lower",
    term="run time over that of the trace",
    needs=(_NEED,),
)
def run_time_factor(run: RunTables) -> float:
    """Total run time over nominal run time, which reflects the run-time model and node speed. Requires ``run_time``."""
    rows = run.of_measured_jobs("run_times")
    return math.nan if rows is None or not rows["work_s"].sum() else float(rows["run_s"].sum() / rows["work_s"].sum())


def _slowdown(run: RunTables, statistic: str) -> float:
    rows = run.of_measured_jobs("run_times")
    # Without a model, the table comes from the trace's speeds, and nothing else slows a pod.
    if rows is None or run.run.config["cluster"].get("run_time") is None:
        return math.nan
    ran = rows[rows["alone_s"] > 0]
    return REDUCED[statistic][1]((ran["run_s"] / ran["alone_s"]).to_numpy()) if len(ran) else math.nan


METRICS = (interference_mean, interference_p99, run_time_factor)
GUARDRAILS = (Guardrail((interference_mean.name,), neutral=1.0),)


def section(comparison: Comparison, workload: str) -> Section:
    """Compare the slowdown of pods."""
    means = {policy: comparison.mean(policy, workload, "interference_mean") for policy in comparison.policies}
    clauses = [f"{mean:.2f} times as long under {policy}" for policy, mean in means.items() if not math.isnan(mean)]
    return Section(
        "Slowdown",
        sentences=[f"Compared with running alone on their node, pods take {listed(clauses)}."] if clauses else [],
        tables=metric_table(comparison, workload, [one.name for one in METRICS]),
    )
