"""Plot two metrics against each other, and mark the dominated policies."""

from __future__ import annotations

import itertools
import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import INCOMPARABLE, SMALL_CHANGE, Bar, MetricColumn
from ksched.report.analysis.primary import chosen_metrics
from ksched.report.answer.columns import columns_of
from ksched.report.answer.differences import bar_of, differs_visibly, shown_bound
from ksched.report.answer.guardrails import reference_size, trade_off_metrics
from ksched.report.answer.selection import by_swept_policy, swept_values
from ksched.report.charts.figure import TAUPE, Figure, Spec
from ksched.report.charts.markers import dash_channel, point_styles
from ksched.report.charts.spec import Quantity, chart, mark, scaled, subset_note, tooltip, with_note
from ksched.report.charts.styles import PolicyStyles, Style, assign_styles
from ksched.report.page.numbers import Scale, listed
from ksched.report.page.tables import column_scale

_LABEL_SIZE = (0.12, 0.07)
"""The width and height of a short label, as shares of the axes. Points that are closer share one."""


class Axis(NamedTuple):
    """A title, the direction that is better, as for a metric, and the number format that the points are scaled to."""

    title: str
    better: str = "lower"
    shown: Scale | None = None

    def loss(self, value: float) -> float:
        """Turn a value into one that is lower if it is better."""
        return value if self.better == "lower" else -value

    def quantity(self, field: str) -> Quantity:
        """Describe the column with its values."""
        return scaled(field, self.title, self.shown) if self.shown else Quantity(field, self.title)


class Point(NamedTuple):
    """A policy or, with a ``label``, one of its variants. ``bar`` says why it cannot win, if so."""

    policy: str
    label: str
    cost: float
    value: float
    bar: str = ""


def trade_off(
    comparison: Comparison, workload: str, x: MetricColumn | None = None, y: MetricColumn | None = None
) -> list[Figure]:
    """Draw two metrics of a workload; nothing without a second one.

    By default, they are the first two primary metrics that the user named, or else the first and its main cost.
    """
    asked = [comparison.answer.column]
    if comparison.declared and not chosen_metrics(comparison.results):
        asked += columns_of(comparison, comparison.primary)
    answer = y or next((column for column in asked if column != x), None)
    if answer is None:
        return []
    cost = x or next((column for column in asked if column != answer), None) or main_cost(comparison, workload, answer)
    if cost is None or not (means := _means(comparison, workload, cost, answer)):
        return []
    cost_axis, cost_factor = _axis(comparison, workload, cost)
    value_axis, value_factor = _axis(comparison, workload, answer)

    points = []
    assigned = PolicyStyles(comparison)
    styles = {}
    for name, variants in by_swept_policy(comparison, means).items():
        axes = list(swept_values(comparison, variants[0], workload))
        legend = f"{name}, by {listed(axes)}" if axes else name
        # Without an axis of policies, each variant is a group of its own.
        styles[legend] = assigned.of_family(variants[0], () if name == variants[0] else axes)
        for policy in variants:
            label = "/".join(swept_values(comparison, policy, workload).values())
            bar = _bar_text(bar_of(comparison, policy, workload, answer))
            own_cost, own_value = means[policy]
            points.append(Point(legend, label, own_cost / cost_factor, own_value / value_factor, bar))
    title = f"{answer.title} against {comparison.metrics[cost.metric].noun(cost.part)}"
    # Nodes in use show their bound over time, and that of a job's time is too far below to share an axis.
    bound = math.nan
    if comparison.metrics[answer.metric].topic == "cost":
        bound = shown_bound(comparison, workload, answer) / value_factor
    figure = trade_off_figure(title, points, cost_axis, value_axis, styles=styles, bound=bound)
    for metric, limit in _broken_limits(comparison, workload)[:1]:
        if metric == cost.metric:
            figure.spec["layer"] += _limit_marks(limit / cost_factor)
    return [replace(figure, spec=with_note(figure.spec, subset_note(comparison, [workload], [cost, answer])))]


def _bar_text(bar: Bar | None) -> str:
    if bar is None:
        return ""
    return f"beyond the limit on {bar.breach.noun}" if bar.breach else INCOMPARABLE


def _broken_limits(comparison: Comparison, workload: str) -> list[tuple[str, float]]:
    """List the metric and the value of each limit that a policy breaks."""
    bars = (bar_of(comparison, policy, workload, comparison.answer.column) for policy in comparison.policies[1:])
    return [(bar.breach.metric, bar.breach.limit) for bar in bars if bar and bar.breach]


def _limit_marks(limit: float) -> list[Spec]:
    label = {"text": "limit", "color": TAUPE, "align": "left", "baseline": "top", "dx": 4}
    return [
        mark("rule", {"strokeDash": [4, 4], "color": TAUPE}, where="!datum.order", x={"datum": limit}),
        mark("text", label, where="!datum.order", x={"datum": limit}, y={"value": 0}),
    ]


def _means(
    comparison: Comparison, workload: str, cost: MetricColumn, answer: MetricColumn
) -> dict[str, tuple[float, float]]:
    """Return the cost and the value in the answer's metric of each policy that has both."""
    means = {}
    for policy in comparison.policies:
        own_cost, value = (comparison.mean(policy, workload, column.metric, column.part) for column in (cost, answer))
        if not math.isnan(own_cost + value):
            means[policy] = (own_cost, value)
    return means


def _axis(comparison: Comparison, workload: str, column: MetricColumn) -> tuple[Axis, float]:
    shown = column_scale(comparison, [column], [workload])
    return Axis(column.title, comparison.metrics[column.metric].better, shown), shown.factor


def main_cost(comparison: Comparison, workload: str, answer: MetricColumn) -> MetricColumn | None:
    """Choose the risk that bars a policy, or else the cost that differs most, unless it only repeats their order."""
    if comparison.metrics[answer.metric].better == "none":
        return None
    value_axis = Axis("", comparison.metrics[answer.metric].better)
    barring = [metric for metric, _ in _broken_limits(comparison, workload)[:1]]
    weights = {}
    of_risks = columns_of(comparison, [(name, "") for name in barring])
    for column in (*of_risks, *trade_off_metrics(comparison, answer)):
        means = _means(comparison, workload, column, answer).values()
        if column == answer or len(means) < 2 or not differs_visibly(comparison, workload, column):
            continue
        if column.metric in barring:
            return column
        cost_axis = Axis("", comparison.metrics[column.metric].better)
        losses = [(cost_axis.loss(cost), value_axis.loss(value)) for cost, value in means]
        # The most that a policy pays for being at least as good as another.
        paid = max(own[0] - other[0] for own, other in itertools.product(losses, repeat=2) if own[1] <= other[1])
        costs = [cost for cost, _ in means]
        if spread := max(costs) - min(costs):
            whole = reference_size(comparison, workload, column, costs)
            # An eviction also makes its job wait, so the waits would only show its effect.
            is_eviction = column.metric == "evicted_pods"
            is_risk = column.metric == "unserved_cpu"
            weights[column] = (paid >= SMALL_CHANGE * max(costs), is_risk, is_eviction, paid / whole, spread / whole)
    return max(weights, key=lambda column: weights[column], default=None)


def trade_off_figure(
    title: str,
    points: Sequence[Point],
    cost: Axis,
    value: Axis,
    *,
    styles: Mapping[str, Style] | None = None,
    bound: float = math.nan,
) -> Figure:
    """Draw points, with a line through the variants of each policy, and the lower ``bound`` of the value if given.

    Without ``styles``, the first policy is the baseline.
    """
    frame = pd.DataFrame(points).drop(columns="bar").reset_index(names="order")
    frame["standing"] = [_standing(point, points, cost, value) for point in points]
    # A label faces away from the other kind of point, where there is more space.
    frame["is_below"] = ((frame["standing"] == "not dominated") == (value.better == "lower")).astype(int)
    frame["text"] = _labels(points, frame["is_below"].tolist())
    styles = styles or assign_styles(frame["policy"], baseline=points[0].policy)
    look = point_styles("policy", styles)
    colour = look["color"]
    dashes = dash_channel("policy", styles)
    across = cost.quantity("cost")
    up = value.quantity("value")
    x = _channel(across, frame["cost"].tolist())
    y = _channel(up, [*frame["value"], bound])

    frame["name"] = [": ".join(filter(None, [point.policy, point.label])) for point in points]
    details = tooltip(name="Policy") + tooltip(up, across, "standing")
    style = {"size": 110, "opacity": 1, "strokeWidth": 1.6}
    channels = {"x": x, "y": y, "tooltip": details, **look}
    layers = [
        mark("point", style | {"filled": True}, where="datum.standing == 'not dominated'", **channels),
        mark("point", style, where="datum.standing != 'not dominated'", **channels),
        mark("line", {"strokeWidth": 1}, x=x, y=y, color=colour, strokeDash=dashes, order={"field": "order"}),
    ]
    for is_below, dx, dy in ((1, -4, 10), (0, 3, -10)):
        where = f"datum.text && datum.is_below == {is_below}"
        place = {"dx": dx, "dy": dy}
        layers.append(mark("text", place, where=where, x=x, y=y, color=colour, text={"field": "text"}))

    caption = "A hollow point is dominated: another has a better mean on one axis, and no worse on the other."
    hollow = sorted(set(frame["standing"]) - {"not dominated"})
    if any(point.bar for point in points):
        caption += " One that did less work, broke a rule or exceeds a risk limit is hollow too."
    # A figure's file has no caption, so the marks are named in place.
    if hollow:
        x["axis"]["title"] = [across.title, f"Hollow: {' or '.join(hollow)}"]
    if not math.isnan(bound):
        layers.append(mark("rule", {"strokeDash": [4, 4], "color": TAUPE}, where="!datum.order", y={"datum": bound}))
        label = {"text": "lower bound", "color": TAUPE, "align": "right", "baseline": "bottom", "dy": -2}
        layers.append(mark("text", label, where="!datum.order", x={"value": "width"}, y={"datum": bound}))
    return Figure("trade_off", title, caption, chart(frame, layers, 260))


def _standing(point: Point, points: Sequence[Point], cost: Axis, value: Axis) -> str:
    if point.bar:
        return point.bar
    if "none" in (cost.better, value.better):
        return "not dominated"
    for other in points:
        leads = (cost.loss(point.cost - other.cost), value.loss(point.value - other.value))
        if not other.bar and min(leads) >= 0 and max(leads) > 0:
            return "dominated"
    return "not dominated"


def _labels(points: Sequence[Point], is_below: Sequence[int]) -> list[str]:
    """Return the text beside each point. The outermost of a policy's close points has the labels of them all."""
    width = _LABEL_SIZE[0] * (max(point.cost for point in points) - min(point.cost for point in points))
    height = _LABEL_SIZE[1] * (max(point.value for point in points) - min(point.value for point in points))
    groups: dict[int, list[int]] = {}
    for row, point in enumerate(points):
        for first, group in groups.items():
            other = points[first]
            is_close = abs(other.cost - point.cost) <= width and abs(other.value - point.value) <= height
            if is_close and other.policy == point.policy and is_below[first] == is_below[row]:
                group.append(row)
                break
        else:
            groups[row] = [row]
    texts = [""] * len(points)
    for first, group in groups.items():
        outermost = min if is_below[first] else max
        texts[outermost(group, key=lambda row: points[row].value)] = ", ".join(points[row].label for row in group)
    return texts


def _channel(quantity: Quantity, values: Sequence[float]) -> Spec:
    extent = pd.Series(values).agg(["min", "max"]).tolist()
    limits = {"domain": extent, "zero": False, "nice": False, "padding": 18}
    return quantity.channel(scale=limits, axis={"tickCount": 5})
