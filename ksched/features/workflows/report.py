"""Measure how long workflows take, and draw their schedules."""

from __future__ import annotations

import json
import math

import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import US_PER_S
from ksched.question import WORKFLOW_COMPLETION
from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import SLATE, Figure
from ksched.report.charts.spec import chart, mark, number, time_axis, tooltip
from ksched.report.data.results import RunTables
from ksched.report.metrics.bounds import has_variable_run_times
from ksched.report.metrics.needs import TIMED, feature_need
from ksched.report.metrics.registry import Bound, Guardrail, metric
from ksched.report.page.tables import Section
from ksched.report.views.node_use import first_replicate, node_sort_key, pod_bars

_MAX_BARS = 500
_MAX_LABELLED_ROWS = 24
_CHARACTER_SHARE = 0.025
"""The share of the time axis that a character of a label takes in print."""
_NEED = feature_need("workflows", "jobs that depend on others", "add a column `after`, or give --edges FILE")


def _completed_workflows(run: RunTables) -> pd.DataFrame:
    """Tabulate the workflows that arrived in the measured time and completed, with all their jobs."""
    jobs = run.optional("workflow_jobs")
    if jobs is None:
        return pd.DataFrame(columns=["arrival", "end", "earliest_end"], dtype="float64")
    replicas = run.replay.replicas[["workload", "t_end_us", "state"]].merge(jobs, on="workload")
    replicas["is_done"] = replicas["state"] == states.COMPLETED
    workflows = replicas.groupby("workflow").agg(
        arrival=("t_arrival_us", "min"),
        end=("t_end_us", "max"),
        earliest_end=("t_earliest_end_us", "max"),
        is_done=("is_done", "all"),
    )
    is_measured = run.is_measured(workflows["arrival"].to_numpy(dtype="float64"))
    return workflows[workflows["is_done"] & is_measured]


def _mean_seconds(run: RunTables, end: str) -> float:
    if "workflow_jobs" not in run.run.counts:
        return math.nan
    workflows = _completed_workflows(run)
    return float((workflows[end] - workflows["arrival"]).mean()) / US_PER_S if len(workflows) else math.nan


def _least_completion(run: RunTables) -> float:
    return math.nan if has_variable_run_times(run) else _mean_seconds(run, "earliest_end")


@metric(
    WORKFLOW_COMPLETION,
    title="Workflow completion time, mean",
    unit="s",
    better="lower",
    term="mean workflow completion time",
    needs=(_NEED, TIMED),
    bound=Bound("the mean critical path", _least_completion),
)
def workflow_completion_mean(run: RunTables) -> float:
    """From a workflow's first arrival to its last end, mean over those that completed. A workflow is a set of jobs that
    dependencies link; a job without any is one by itself."""
    return _mean_seconds(run, "end")


METRICS = (workflow_completion_mean,)
GUARDRAILS = (Guardrail((WORKFLOW_COMPLETION,)),)


def section(comparison: Comparison, workload: str) -> Section | None:
    """Draw the schedules of a small workflow; return None for other workloads."""
    runs = first_replicate(comparison.runs[workload])
    if not all(run.counts.get("workflow_jobs") and run.counts.get("pods", 0) <= _MAX_BARS for run in runs.values()):
        return None
    bars = pd.concat([_in_lanes(pod_bars(comparison.tables(run))).assign(policy=name) for name, run in runs.items()])
    return Section("Workflows", figures=[_schedule(bars)] if len(bars) else [])


def _in_lanes(bars: pd.DataFrame) -> pd.DataFrame:
    """Divide each node's row into lanes, so that no bars overlap. Those are sorted by their starts."""
    ends: dict[str, list[int]] = {}
    lanes = []
    for node, start, duration in zip(bars["node"], bars["start"], bars["duration"], strict=True):
        own = ends.setdefault(node, [])
        lane = next((lane for lane, end in enumerate(own) if end <= start), len(own))
        own[lane : lane + 1] = [start + duration]
        lanes.append(lane)
    return bars.astype({"node": str, "job": str}).assign(lane=lanes)


def _schedule(bars: pd.DataFrame) -> Figure:
    nodes = sorted(bars["node"].unique(), key=lambda name: (node_sort_key(name), name))
    last_s = (bars["start"] + bars["duration"]).max() / 1000
    begin = time_axis(last_s, "begin")
    factor = begin.factor
    frame = bars[["policy", "node", "job"]].assign(begin=bars["start"] / 1000 / factor)
    frame["end"] = frame["begin"] + bars["duration"].to_numpy() / 1000 / factor
    lanes = bars.groupby("node")["lane"].transform("max").to_numpy() + 1
    rows = bars["node"].map({name: row for row, name in enumerate(nodes)}).to_numpy()
    frame["top"] = rows - 0.4 + 0.8 * bars["lane"].to_numpy() / lanes
    frame["bottom"] = frame["top"] + 0.8 / lanes
    frame["x"] = (frame["begin"] + frame["end"]) / 2
    frame["y"] = (frame["top"] + frame["bottom"]) / 2
    has_room = (frame["end"] - frame["begin"]) * factor >= _CHARACTER_SHARE * last_s * frame["job"].str.len()
    frame["label"] = frame["job"].where(has_room & (lanes * len(nodes) <= _MAX_LABELLED_ROWS), "")

    time = begin.channel(axis={"tickCount": 5})
    names = {"values": list(range(len(nodes))), "labelExpr": f"{json.dumps(nodes)}[datum.value]", "grid": False}
    row = number("top", scale={"domain": [len(nodes) - 0.5, -0.5], "nice": False}, axis=names)
    details = tooltip("job", "node", begin.of("begin", "Begin"), begin.of("end", "End"))
    style = {"fill": "#d3e2e8", "stroke": SLATE, "strokeWidth": 0.7}
    layers = [
        mark("rect", style, x=time, x2={"field": "end"}, y=row, y2={"field": "bottom"}, tooltip=details),
        mark("text", {"color": "#23272f"}, x=time | {"field": "x"}, y=row | {"field": "y"}, text={"field": "label"}),
    ]
    spec = chart(frame, layers, min(max(90, 28 * len(nodes)), 400), panels="policy")
    caption = "One bar per pod in the first replicate, including its wait for data on its node."
    return Figure("schedule", "Gantt chart", caption, spec)
