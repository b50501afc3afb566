"""The sections on who waits: by class of job, and by tenant, queue or user with their shares of the cluster."""

from __future__ import annotations

from dataclasses import replace

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import Quantity, chart, colour_channel, mark, number, time_axis, tooltip
from ksched.report.charts.styles import category_styles
from ksched.report.data.job_classes import CLASSES
from ksched.report.data.owners import OTHERS, listed_owners
from ksched.report.metrics.fairness import shares_over_time
from ksched.report.page.tables import Section, metric_table, part_table
from ksched.report.views.node_use import first_replicate

WAITING, SLOWDOWN = "waiting_by_class_mean", "slowdown_by_class_mean"
_OPPOSITES = (("GPU", "CPU"), ("small", "large"), ("short", "long"))


def classes_section(comparison: Comparison, workload: str) -> Section:
    """Compare waiting times by job class. A class whose counterpart is empty has all jobs, and is left out."""
    heads: dict[str, str] = {}
    for pair in _OPPOSITES:
        if all(comparison.mean(comparison.baseline, workload, WAITING, name) >= 0 for name in pair):
            heads |= {name: f"{name} jobs" for name in pair}
    if not heads:
        return Section("Results by job class")
    defined = (name for name in ("small", "short") if name in heads)
    limits = " ".join(
        f"{name.title()}: {CLASSES[name].removesuffix(', over all pods of the job')}." for name in defined
    )
    slowdown = comparison.metrics[SLOWDOWN].heading() if SLOWDOWN in comparison.metrics else ""
    return Section(
        "Results by job class",
        tables=[
            *part_table(comparison, workload, WAITING, "Mean wait", heads),
            *part_table(comparison, workload, SLOWDOWN, slowdown, heads, limits),
        ],
    )


_POINTS = 60
_FAIRNESS = ("jain_index", "finish_time_fairness_unfair", "deadline_misses", "tardiness_mean")


def owners_section(comparison: Comparison, workload: str) -> Section | None:
    """Compare waiting time, its fairness and cluster shares over time, by the first kind of owner that has several."""
    for by in ("tenant", "queue", "user"):
        names = _names(comparison, workload, by)
        if len(names) > 1:
            break
    else:
        return None
    shares = _shares(comparison, workload, by, names)
    waits = part_table(comparison, workload, f"waiting_by_{by}_mean", "Mean wait", {name: name for name in names})
    return Section(
        f"Fairness by {by}",
        tables=[*(replace(table, corner=by) for table in waits), *metric_table(comparison, workload, _FAIRNESS)],
        figures=[shares_figure(shares, by)] if len(shares) else [],
        data={"shares": shares},
    )


def _names(comparison: Comparison, workload: str, by: str) -> list[str]:
    """Select the comparison's owners that have jobs in a workload, most jobs first, all others last."""
    runs = comparison.runs[workload]
    names = [*listed_owners(next(iter(runs.values()))[0])[by], OTHERS]
    metric = f"waiting_by_{by}_mean"
    return [name for name in names if any(comparison.mean(policy, workload, metric, name) >= 0 for policy in runs)]


def _shares(comparison: Comparison, workload: str, by: str, names: list[str]) -> pd.DataFrame:
    """Return columns policy, seed, time_s, owner and share (%) of the first run of each policy."""
    frames = []
    first = first_replicate(comparison.runs[workload])
    last = max((run.t_end_us for run in first.values()), default=0) / 1e6
    for policy, run in first.items():
        over_time = shares_over_time(comparison.tables(run), by, points=_POINTS, until_s=last)
        if len(over_time):
            long = (100 * over_time.filter(names)).reset_index().melt("time_s", var_name="owner", value_name="share")
            long.insert(0, "policy", policy)
            long.insert(1, "seed", str(run.axes.get("seed", "")))
            frames.append(long)
    return pd.concat(frames, ignore_index=True) if frames else pd.DataFrame()


def shares_figure(shares: pd.DataFrame, by: str) -> Figure:
    """Draw stacked areas by owner, a panel per policy, from columns policy, time_s, owner and share (%)."""
    time = time_axis(float(shares["time_s"].max()), "time")
    share = Quantity("share", "Dominant share", "%")
    owners = list(shares["owner"].unique())
    frame = shares.assign(time=shares["time_s"] / time.factor, order=[owners.index(owner) for owner in shares["owner"]])
    areas = mark(
        "area",
        {"stroke": "white", "strokeWidth": 0.4},
        x=time.channel(),
        y=share.channel(stack="zero"),
        color=colour_channel("owner", category_styles(owners), "square"),
        order=number("order"),
        tooltip=tooltip("owner", time, share),
    )
    spec = chart(frame[["policy", "time", "owner", "share", "order"]], [areas], 180, panels="policy")
    caption = f"Dominant resource share of each {by} in the first replicate. The sum can exceed 100%."
    return Figure("shares", f"Share of the cluster by {by}", caption, spec)
