"""Mean ranks over workloads with Nemenyi's critical difference."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.charts.figure import NEUTRAL, Figure
from ksched.report.charts.spec import (
    category,
    chart,
    mapped,
    mark,
    number,
    tooltip,
)
from ksched.report.page.headlines import separating_column
from ksched.report.page.leaders import ranks
from ksched.report.page.numbers import p_text

_AHEAD = "#2f6fde"


def rank_plot(comparison: Comparison) -> list[Figure]:
    """Draw mean ranks with half a critical difference on either side, so that disjoint bars differ significantly.
    Nothing when there are too few workloads or policies to rank."""
    column = separating_column(comparison)
    found = ranks(comparison, column)
    if found is None:
        return []
    half = found.critical_difference / 2
    first = found.ranks[0]
    frame = pd.DataFrame({"policy": found.policies, "rank": found.ranks})
    frame["lo"], frame["hi"] = frame["rank"] - half, frame["rank"] + half
    frame["standing"] = [
        "not significantly worse" if rank - first <= found.critical_difference else "significantly worse"
        for rank in found.ranks
    ]
    shade = mapped("standing", {"not significantly worse": _AHEAD, "significantly worse": NEUTRAL}, "circle")
    x = number("rank", "Mean rank (1 is best)", scale={"zero": False, "padding": 8})
    y, details = category("policy", found.policies), tooltip("policy", rank="mean rank")
    layers = [
        mark("rule", {"strokeWidth": 2}, x=x | {"field": "lo"}, x2={"field": "hi"}, y=y, color=shade),
        mark("circle", {"size": 70, "opacity": 1}, x=x, y=y, color=shade, tooltip=details),
    ]
    spec = chart(frame, layers, max(60, 26 * len(frame)))
    caption = (
        f"Each of {found.workloads} workloads ranks the policies by their mean over seeds; those that did less "
        "work come last. Bars reach half of "
        f"Nemenyi's critical difference ({found.critical_difference:.2f}) to either side: where two do not overlap, "
        "the policies differ at the 5% level. Friedman's test, Iman and Davenport's F: p "
        f"{_p(found.p_f)} (Demšar 2006)."
    )
    return [Figure("ranks", f"{column.title}: ranks over all workloads", caption, spec)]


def _p(p: float) -> str:
    text = p_text(p)
    return text if text.startswith("<") else f"= {text}"
