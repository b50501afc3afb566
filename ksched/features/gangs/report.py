"""Report how long gangs wait and which nodes they hold meanwhile."""

from __future__ import annotations

import math

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, Figure
from ksched.report.charts.spec import (
    category,
    chart,
    mapped,
    mark,
    time_axis,
    tooltip,
)
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import TIMED, trace_need
from ksched.report.metrics.registry import Guardrail, metric
from ksched.report.page.numbers import listed, scale
from ksched.report.page.tables import Section, metric_table

_GANGS = trace_need("gangs", "import jobs of several pods with --gangs", "gangs")


@metric(
    "group_wait_mean",
    title="Waiting of groups, mean",
    unit="s",
    better="lower",
    term="mean gang wait",
    needs=(_GANGS, TIMED),
)
def group_wait_mean(run: RunTables) -> float:
    """Time from the creation of a gang's first pod until `gang_min` pods are bound, over gangs that get that far. Gang
    metrics require a timed replay."""
    return _mean_time(run, "t_create_us", "t_complete_us")


@metric(
    "group_start_spread",
    title="First to last start in a group, mean",
    unit="s",
    better="lower",
    term="mean gang start skew",
    needs=(_GANGS, TIMED),
)
def group_start_spread(run: RunTables) -> float:
    """Time from the start of a gang's first pod until `gang_min` pods run."""
    return _mean_time(run, "t_first_start_us", "t_start_us")


@metric(
    "group_idle",
    title="Node held without work, mean over pods of groups",
    unit="s",
    better="lower",
    term="idle time per gang pod",
    needs=(_GANGS, TIMED),
)
def group_idle(run: RunTables) -> float:
    """Time that a pod holds a node, reserved or bound, while its gang is incomplete."""
    return _per_pod(run, "idle_us") / 1e6


@metric(
    "group_reserved_in_vain",
    title="Nodes reserved in vain, per pod of a group",
    unit="",
    better="lower",
    term="cancelled reservations per gang pod",
    needs=(_GANGS, TIMED),
)
def group_reserved_in_vain(run: RunTables) -> float:
    """Reservations per pod that were cancelled because its gang could not start."""
    return _per_pod(run, "held_in_vain")


@metric(
    "groups_in_part",
    title="Groups started in part",
    unit="groups",
    better="lower",
    term="partly started gangs",
    needs=(_GANGS, TIMED),
)
def groups_in_part(run: RunTables) -> float:
    """Gangs of which a pod ran before `gang_min` pods were bound."""
    groups = run.of_measured_jobs("groups")
    if groups is None:
        return math.nan
    started, complete = (
        groups[name].to_numpy(float, na_value=math.inf) for name in ("t_first_start_us", "t_complete_us")
    )
    return float((started < complete).sum())


@metric(
    "groups_never_complete",
    title="Groups that never start",
    unit="groups",
    better="lower",
    term="unscheduled gangs",
    needs=(_GANGS, TIMED),
)
def groups_never_complete(run: RunTables) -> float:
    """Gangs that never had `gang_min` pods bound."""
    groups = run.of_measured_jobs("groups")
    return math.nan if groups is None else float(groups["t_complete_us"].isna().sum())


def _mean_time(run: RunTables, since: str, until: str) -> float:
    groups = run.of_measured_jobs("groups")
    return math.nan if groups is None else float((groups[until] - groups[since]).astype(float).mean()) / 1e6


def _per_pod(run: RunTables, column: str) -> float:
    groups = run.of_measured_jobs("groups")
    return math.nan if groups is None or not len(groups) else float(groups[column].sum() / groups["pods"].sum())


METRICS = (
    group_wait_mean,
    group_start_spread,
    group_idle,
    group_reserved_in_vain,
    groups_in_part,
    groups_never_complete,
)
GUARDRAILS = (Guardrail((group_wait_mean.name,)),)


PHASES = ("no pod has a node", "some have, and wait for the others", "enough have, and start")
_COLOURS = {"pending": NEUTRAL, "partly bound": "#9c3006", "starting": "#8fd8e3"}
"""The label and colour of each of PHASES."""


MAX_GROUPS = 15
"""Groups in the timeline: those that wait longest under some policy."""


def section(comparison: Comparison, workload: str) -> Section | None:
    """Compare how gangs start; return None without gangs."""
    phases = timelines(comparison, workload)
    if not len(phases):
        return None
    return Section(
        "Gang scheduling",
        sentences=_sentences(comparison, workload),
        tables=metric_table(comparison, workload, [one.name for one in METRICS]),
        figures=[_timeline_figure(phases)],
        data={"group_timelines": phases},
    )


def timelines(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Tabulate one seed's longest-waiting groups: columns policy, group, phase (of PHASES), begin_s, end_s."""
    tables = {}
    for policy, runs in comparison.runs[workload].items():
        groups = comparison.tables(runs[0]).optional("groups")
        if groups is not None and len(groups):
            times = groups.set_index("workload").filter(regex="^t_").astype(float) / 1e6
            tables[policy] = times.assign(end=runs[0].t_end_us / 1e6)
    if not tables:
        return pd.DataFrame()
    waits = pd.concat([(t["t_complete_us"].fillna(t["end"]) - t["t_create_us"]) for t in tables.values()])
    longest = waits.groupby(level=0).max().sort_index().nlargest(MAX_GROUPS).index
    rows = []
    for policy, times in tables.items():
        for group, row in times.loc[times.index.intersection(longest)].sort_values("t_create_us").iterrows():
            ends = [row[name] for name in ("t_first_node_us", "t_complete_us", "t_start_us")]
            begin = row["t_create_us"]
            for phase, found in zip(PHASES, ends, strict=True):
                end = row["end"] if math.isnan(found) else found
                if end > begin:
                    rows.append((policy, str(group), phase, begin, end))
                begin = max(begin, end)
    return pd.DataFrame(rows, columns=["policy", "group", "phase", "begin_s", "end_s"])


def _sentences(comparison: Comparison, workload: str) -> list[str]:
    """Describe how long pods hold nodes while idle."""
    idle = {policy: comparison.mean(policy, workload, "group_idle") for policy in comparison.policies}
    clauses = [f"{scale('s', value).value(value)} under {policy}" for policy, value in idle.items() if value > 0]
    if not clauses:
        return ["No pod holds a node while its gang is incomplete."]
    return [f"Mean time that a pod holds a node while its gang is incomplete: {listed(clauses)}."]


def _timeline_figure(phases: pd.DataFrame) -> Figure:
    """Draw :func:`timelines` with one bar per group and one panel per policy."""
    time = time_axis(float(phases["end_s"].max()), "begin")
    frame = phases.assign(begin=phases["begin_s"] / time.factor, end=phases["end_s"] / time.factor)
    frame = frame.drop(columns=["begin_s", "end_s"])
    frame["phase"] = frame["phase"].map(dict(zip(PHASES, _COLOURS, strict=True)))
    bars = mark(
        "bar",
        x=time.channel(axis={"tickCount": 5}),
        x2={"field": "end"},
        y=category("group", phases.sort_values("begin_s", kind="stable")["group"]),
        color=mapped("phase", _COLOURS, "square"),
        tooltip=tooltip("group", "phase", time.of("begin", "Begin"), time.of("end", "End")),
    )
    spec = chart(frame, [bars], max(40, 16 * frame["group"].nunique()), panels="policy")
    return Figure("groups", "Gang timeline", "The gangs with the longest waits in the first replicate.", spec)
