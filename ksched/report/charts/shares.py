"""Chart each owner's share of the cluster over time."""

from __future__ import annotations

import pandas as pd

from ksched.report.charts.curves import time_unit
from ksched.report.charts.figure import NEUTRAL, PALETTE, Figure, csv_data
from ksched.report.views.shares import OTHERS


def shares_figure(shares: pd.DataFrame, by: str) -> Figure:
    """Draw stacked areas by owner, a panel per policy, from columns policy, time_s, owner and share (%)."""
    import altair as alt

    factor, unit = time_unit(float(shares["time_s"].max()))
    owners, policies = (list(dict.fromkeys(shares[name])) for name in ("owner", "policy"))
    frame = shares.assign(time=shares["time_s"] / factor, order=[owners.index(owner) for owner in shares["owner"]])
    shades = [NEUTRAL if owner == OTHERS else PALETTE[i % len(PALETTE)] for i, owner in enumerate(owners)]
    columns = min(len(policies), 3)
    spec = (
        alt.Chart(csv_data(frame[["policy", "time", "owner", "share", "order"]]))
        .mark_area()
        .encode(
            x=alt.X("time:Q", title=f"time, {unit}"),
            y=alt.Y("share:Q", title="dominant share, %", stack="zero"),
            color=alt.Color(
                "owner:N",
                scale=alt.Scale(domain=owners, range=shades),
                legend=alt.Legend(orient="top", title=None, columns=6, symbolType="square"),
            ),
            order="order:Q",
            tooltip=[
                alt.Tooltip("owner:N"),
                alt.Tooltip("share:Q", format=".1f"),
                alt.Tooltip("time:Q", format=".3~g"),
            ],
        )
        .properties(width=(900 - 30 * columns) // columns, height=200)
        .facet(facet=alt.Facet("policy:N", title=None, sort=policies), columns=columns)
    )
    caption = (
        f"What the pods of each {by} hold of the resource of which it has most, in percent of the cluster, in the "
        "first seed. Shares of different resources may add up to more than 100 %."
    )
    return Figure("shares", f"Share of the cluster by {by}", caption, spec.to_dict())
