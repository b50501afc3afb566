"""Groups of pods that start together: how long they wait, what they hold meanwhile, and the timeline of some."""

from __future__ import annotations

import math

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.groups import PHASES, timeline
from ksched.report.data.results import RunTables
from ksched.report.page.numbers import listed, scale
from ksched.report.page.section import Section
from ksched.report.page.tables import metric_table
from ksched.report.views.series import runs_of

METRICS = (
    "group_wait_mean", "group_start_spread", "group_idle",
    "group_reserved_in_vain", "groups_in_part", "groups_never_complete",
)  # fmt: skip
MOST_GROUPS = 15
"""Groups in the timeline: those that wait longest under some policy."""


def section(comparison: Comparison, workload: str) -> Section | None:
    """None where no workload is a gang."""
    phases = timelines(comparison, workload)
    if not len(phases):
        return None
    return Section(
        "Groups that start together",
        sentences=_sentences(comparison, workload),
        tables=metric_table(comparison, workload, METRICS),
        figures=[timeline(comparison, phases)],
        data={"group_timelines": phases},
    )


def timelines(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Columns policy, group, phase (of PHASES), begin_s, end_s: the groups that wait longest, in one seed's runs."""
    tables = {}
    for policy, runs in runs_of(comparison, workload).items():
        groups = RunTables(runs[0]).optional("groups")
        if groups is not None and len(groups):
            times = groups.set_index("workload").filter(regex="^t_").astype(float) / 1e6
            tables[policy] = times.assign(end=runs[0].t_end_us / 1e6)
    if not tables:
        return pd.DataFrame()
    waits = pd.concat([(t["t_complete_us"].fillna(t["end"]) - t["t_create_us"]) for t in tables.values()])
    longest = waits.groupby(level=0).max().sort_index().nlargest(MOST_GROUPS).index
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
    """How long pods hold nodes for nothing, where they do."""
    idle = {policy: comparison.mean(policy, workload, "group_idle") for policy in comparison.policies}
    told = [f"{scale('s', value).value(value)} under {policy}" for policy, value in idle.items() if value > 0]
    if not told:
        return ["No pod holds a node while its group waits for others."]
    return [f"A pod of a group holds a node without work for {listed(told)}, on average."]
