"""Build Vega-Lite specifications as plain dictionaries, which is many times faster than through Altair."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.columns import column_name
from ksched.report.answer.differences import is_of_subset
from ksched.report.charts.figure import Spec, csv_data
from ksched.report.charts.styles import PolicyStyles, Style
from ksched.report.charts.ticks import with_zero_label
from ksched.report.page.numbers import Scale, capitalised, scale, with_unit
from ksched.report.page.tables import OTHER_PODS, column_scale

_TIME_AXES = ((172_800, 86_400, "days"), (7_200, 3_600, "hours"), (300, 60, "minutes"))
"""The shortest axis that has a unit, and that unit's seconds and name."""


@dataclass(frozen=True)
class Quantity:
    """What a column of a chart's data measures. It titles an axis, and gives a tooltip its row.

    Attributes:
        unit: That of a metric, such as "s" or "%"; None if each row has its own, in the column ``unit``.
        factor: The size of the column's numbers in that unit, such as 60 for minutes.
        axis_unit: The name of that size.
        shown: The number format of the table that has the same values. By default, each value gets its own.
    """

    field: str
    name: str
    unit: str | None = ""
    factor: float = 1.0
    axis_unit: str | None = None
    shown: Scale | None = None

    @property
    def title(self) -> str:
        """The name with the unit of the column's numbers."""
        return with_unit(self.name, (self.unit or "") if self.axis_unit is None else self.axis_unit)

    def channel(self, **options: Any) -> Spec:
        """Define its axis or colour scale."""
        return number(self.field, self.title, **options)

    def of(self, field: str, name: str) -> Quantity:
        """Describe another column in the same unit."""
        return replace(self, field=field, name=name)

    def texts(self, frame: pd.DataFrame) -> list[str]:
        """Format the column as the tables do."""
        units = frame["unit"].tolist() if self.unit is None else [self.unit] * len(frame)
        values = (frame[self.field] * self.factor).tolist()
        return [(self.shown or scale(unit, value)).value(value) for unit, value in zip(units, values, strict=True)]


def scaled(field: str, name: str, shown: Scale) -> Quantity:
    """Describe a column that was divided by the factor of a number format."""
    return Quantity(field, name, factor=shown.factor, axis_unit=shown.suffix.strip(), shown=shown)


def metric_quantity(comparison: Comparison, column: MetricColumn, field: str) -> Quantity:
    """Describe a metric's values in the unit and format of the summary table."""
    return scaled(field, column.title, column_scale(comparison, [column], comparison.workloads))


def change_name(comparison: Comparison, column: MetricColumn) -> str:
    """Name a change by its metric and its baseline, which a figure's file must state."""
    return f"change in {column_name(comparison, column)} from {comparison.baseline}"


def time_axis(longest_s: float, field: str = "x") -> Quantity:
    """Choose the unit of a time axis. Its ``factor`` is that unit in seconds."""
    for least, factor, name in _TIME_AXES:
        if longest_s >= least:
            return Quantity(field, "Time", "s", factor, name)
    return Quantity(field, "Time", "s", axis_unit="seconds")


def number(field: str, title: str | None = None, **options: Any) -> Spec:
    """Define a quantitative channel."""
    return {"field": field, "type": "quantitative", "title": title, **options}


def category(field: str, order: Iterable[str], **options: Any) -> Spec:
    """Define a nominal channel whose values appear in ``order``."""
    return {"field": field, "type": "nominal", "title": None, "sort": list(dict.fromkeys(order)), **options}


def mapped(field: str, styles: Mapping[str, Any], symbol: str | None, **legend: Any) -> Spec:
    """Define a channel that maps values to colours, dashes or shapes. Without ``symbol`` it has no legend."""
    shown = {"orient": "top", "columns": 5, "symbolType": symbol, "symbolOpacity": 1, **legend} if symbol else None
    scale = {"domain": list(styles), "range": list(styles.values())}
    return {"field": field, "type": "nominal", "title": None, "scale": scale, "legend": shown}


def tooltip(*rows: str | Quantity, **titles: str) -> list[Spec]:
    """Define a tooltip of text columns and quantities, and then of the text columns that need other ``titles``."""
    entries: list[Spec] = []
    for row in rows:
        if isinstance(row, str):
            entries.append({"field": row, "title": capitalised(row)})
        else:
            # In lower case, a row called "title" or "image" would become the tooltip's heading or picture.
            entries.append({"field": f"{row.field}_text", "title": capitalised(row.name), "quantity": row})
    return entries + [{"field": field, "title": title} for field, title in titles.items()]


def mark(kind: str, style: Spec | None = None, *, where: str = "", **encoding: Any) -> Spec:
    """Define a layer, restricted to the rows that satisfy the expression ``where``."""
    layer = {"mark": {"type": kind, **(style or {})}, "encoding": encoding}
    return {**layer, "transform": [{"filter": where}]} if where else layer


def ordered(values: Sequence[str], known: Sequence[str]) -> list[str]:
    """Sort ``values`` in the order of ``known``."""
    return [name for name in known if name in set(values)]


def interval_name(comparison: Comparison) -> str:
    """Name the interval of a test: a recorded trace has that of its own change, and replicates of a typical one."""
    if comparison.is_resampled:
        return "95% CI of the change"
    return f"95% CI of the typical change in one {comparison.replicate_name}"


def subset_note(comparison: Comparison, workloads: Sequence[str], columns: Sequence[MetricColumn]) -> str:
    """Say how a figure of the policies' own means differs from the tables; "" if it does not."""
    for policy, workload, column in itertools.product(comparison.policies, workloads, columns):
        row = comparison.row(policy, workload, column.metric, column.part)
        if row and is_of_subset(comparison, row):
            return f"Means are over each policy's own jobs; table cells with {OTHER_PODS} are over the common ones."
    return ""


def with_note(spec: Spec, *sentences: str) -> Spec:
    """Write below a chart what a reader needs to understand its file, which has no caption."""
    text = " ".join(filter(None, sentences))
    if not text:
        return spec
    style = {"orient": "bottom", "anchor": "start", "frame": "bounds", "fontWeight": "normal", "limit": 0}
    return spec | {"title": {"text": [text], "offset": 8, **style}}


def chart(
    frame: pd.DataFrame, layers: Sequence[Spec], height: int, *, panels: str = "", independent: str = "", name: str = ""
) -> Spec:
    """Assemble a chart as wide as the page.

    Args:
        panels: The column whose values get one panel each.
        independent: The axes ("x", "y" or "xy") that each panel scales by itself.
        name: Sets a chart without panels apart from the others that it is joined with.
    """
    frame, layers = _with_tooltips(frame, layers)
    for axis in "xy":
        owner = "child" if panels and axis in independent else name
        layers = with_zero_label(frame, layers, axis, scale=f"{owner}_{axis}" if owner else axis)
    view = {"layer": layers, "width": 800, "height": height}
    if name:
        view["name"] = name
    if not panels:
        return {"data": csv_data(frame), **view}
    facet = category(panels, frame[panels].unique())
    return {
        "data": csv_data(frame),
        "facet": facet,
        "columns": 3,
        # By default, panels with axes of their own are not aligned, and would shift against the labels that they share.
        "align": "each",
        "spec": view | {"width": 810 // min(3, len(facet["sort"]))},
        "resolve": {"scale": dict.fromkeys(independent, "independent")},
    }


def _with_tooltips(frame: pd.DataFrame, layers: Sequence[Spec]) -> tuple[pd.DataFrame, list[Spec]]:
    """Add the texts of the layers' quantities to their data."""
    texts = {}
    completed = []
    for layer in layers:
        encoding = dict(layer["encoding"])
        rows = [dict(row) for row in encoding.pop("tooltip", ())]
        for row in rows:
            if quantity := row.pop("quantity", None):
                texts[row["field"]] = quantity.texts(frame)
        if not rows:
            completed.append(layer)
        elif layer["mark"]["type"] in ("line", "area"):
            # The tooltip of a path would show its first point everywhere, so each point gets an invisible mark.
            place = {name: encoding[name] for name in ("x", "y", "order") if name in encoding}
            points = mark("circle", {"opacity": 0, "size": 90}, detail={"field": encoding["color"]["field"]}, **place)
            points["encoding"]["tooltip"] = rows
            completed += [layer | {"encoding": encoding}, layer | points]
        else:
            completed.append(layer | {"encoding": encoding | {"tooltip": rows}})
    return frame.assign(**texts), completed


def colour_channel(field: str, styles: Mapping[str, Style], symbol: str | None, **legend: Any) -> Spec:
    """Define the channel that gives each value the colour of its style."""
    return mapped(field, {name: style.colour for name, style in styles.items()}, symbol, **legend)


def line_styles(field: str, styles: Mapping[str, Style]) -> Spec:
    """Return the channels ``color`` and ``strokeDash``, which share a legend."""
    legend = {"symbolSize": 450, "symbolStrokeWidth": 1.6}
    dashes = {name: list(style.dash) for name, style in styles.items()}
    return {
        "color": colour_channel(field, styles, "stroke", **legend),
        "strokeDash": mapped(field, dashes, "stroke", **legend),
    }


def policy_styles(comparison: Comparison, frame: pd.DataFrame) -> Spec:
    """Return the line styles of the policies in ``frame``."""
    return line_styles("policy", PolicyStyles(comparison).of_policies(frame["policy"].unique()))


def policy_colour(comparison: Comparison, present: Iterable[str]) -> Spec:
    """Return the colour channel of the policies in ``present``, for a chart whose rows name them."""
    return colour_channel("policy", PolicyStyles(comparison).of_policies(present), None)


def band_note(frame: pd.DataFrame) -> str:
    """Return the sentence that a caption needs for the bands of :func:`policy_lines`; "" if they have no width."""
    return " Line: mean; band: range over replicates." if (frame["lo"] < frame["hi"]).any() else ""


def policy_lines(
    comparison: Comparison,
    frame: pd.DataFrame,
    x: Quantity,
    y: Quantity,
    *,
    panel: str = "",
    x_options: Spec | None = None,
    y_options: Spec | None = None,
) -> list[Spec]:
    """Return the layers of one line per policy, in a band between the columns ``lo`` and ``hi``.

    ``panel`` is the column that names a point's resource or quantity. The options change the channels of the axes.
    """
    across = x.channel(axis={"grid": False, "tickCount": 5, "labelFlush": False}) | (x_options or {})
    up = y.channel(axis={"tickCount": 5}) | (y_options or {})
    rows: list[str | Quantity] = ["policy", panel, x, y] if panel else ["policy", x, y]
    if (frame["lo"] < frame["hi"]).any():
        rows += [y.of("lo", "Minimum"), y.of("hi", "Maximum")]
    styles = policy_styles(comparison, frame)
    return [
        mark("area", {"opacity": 0.13}, x=across, y=up | {"field": "lo"}, y2={"field": "hi"}, color=styles["color"]),
        mark("line", {"strokeWidth": 1.6}, x=across, y=up, tooltip=tooltip(*rows), **styles),
    ]
