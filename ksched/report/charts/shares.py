"""Chart each owner's share of the cluster over time."""

from __future__ import annotations

import pandas as pd

from ksched.report.charts.curves import time_unit
from ksched.report.charts.figure import NEUTRAL, PALETTE, Figure
from ksched.report.charts.spec import (
    chart,
    mapped,
    mark,
    number,
    tooltip,
)
from ksched.report.views.shares import OTHERS


def shares_figure(shares: pd.DataFrame, by: str) -> Figure:
    """Draw stacked areas by owner, a panel per policy, from columns policy, time_s, owner and share (%)."""
    factor, unit = time_unit(float(shares["time_s"].max()))
    owners = list(shares["owner"].unique())
    frame = shares.assign(time=shares["time_s"] / factor, order=[owners.index(owner) for owner in shares["owner"]])
    shades = [NEUTRAL if owner == OTHERS else PALETTE[i % len(PALETTE)] for i, owner in enumerate(owners)]
    areas = mark(
        "area",
        {"stroke": "white", "strokeWidth": 0.4},
        x=number("time", f"Time ({unit})"),
        y=number("share", "Dominant share (%)", stack="zero"),
        color=mapped("owner", dict(zip(owners, shades, strict=True)), "square"),
        order=number("order"),
        tooltip=tooltip("owner", share="share (%)", time=unit),
    )
    spec = chart(frame[["policy", "time", "owner", "share", "order"]], [areas], 180, panels="policy")
    caption = f"Dominant resource share of each {by} in the first replicate. The sum can exceed 100%."
    return Figure("shares", f"Share of the cluster by {by}", caption, spec)
