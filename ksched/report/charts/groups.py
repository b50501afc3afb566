"""The timeline of groups of pods that start together."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.curves import time_unit
from ksched.report.charts.figure import NEUTRAL, Figure, csv_data
from ksched.report.page.headlines import ordered

PHASES = ("no pod has a node", "some have, and wait for the others", "enough have, and start")
_COLOURS = (NEUTRAL, "#d9480f", "#2aa5b8")


def timeline(comparison: Comparison, phases: pd.DataFrame) -> Figure:
    """A bar a group, a panel a policy; ``phases`` is that of page.sections.groups.timelines."""
    import altair as alt

    factor, unit = time_unit(float(phases["end_s"].max()))
    frame = phases.assign(begin=phases["begin_s"] / factor, end=phases["end_s"] / factor)
    frame = frame.drop(columns=["begin_s", "end_s"])
    shown = list(dict.fromkeys(frame["phase"]))
    names = list(dict.fromkeys(phases.sort_values("begin_s", kind="stable")["group"]))
    shades = alt.Scale(domain=list(PHASES), range=list(_COLOURS))
    legend = alt.Legend(orient="top", title=None, columns=3, symbolType="square", values=shown)
    spec = (
        alt.Chart(csv_data(frame))
        .mark_bar(height=7)
        .encode(
            x=alt.X("begin:Q", title=f"time, {unit}", axis=alt.Axis(tickCount=5)),
            x2="end:Q",
            y=alt.Y("group:N", title=None, sort=names),
            color=alt.Color("phase:N", scale=shades, legend=legend),
            tooltip=[alt.Tooltip("group:N"), alt.Tooltip("phase:N"), alt.Tooltip("begin:Q", format=".4~g"),
                     alt.Tooltip("end:Q", format=".4~g")],
        )
        .properties(width=270, height=max(40, 13 * len(names)))
        .facet(facet=alt.Facet("policy:N", title=None, sort=ordered(list(phases["policy"]), comparison.policies)),
               columns=2)
    )  # fmt: skip
    caption = "The groups that wait longest, in the first seed, from creation until enough of their pods run."
    return Figure("groups", "Timeline of groups", caption, spec.to_dict())
