"""Follow each policy along a swept axis, and find the values between which it crosses the baseline."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from ksched.report.analysis.axes import AxisScale, axis_scales, is_decision_time, varied_axes
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.grid import joined
from ksched.report.answer.differences import from_baseline
from ksched.report.answer.record import Crossing, Curve, SweepPoint


def curves_of(comparison: Comparison, column: MetricColumn, subjects: Sequence[str]) -> tuple[Curve, ...]:
    """List the curves that a summary states, beginning with those through its ``subjects``.

    A decision time is swept to find the crossing, so its curve is always stated. Another axis needs a significant one.
    """
    curves = []
    for axis, scale in axis_scales(comparison.results).items():
        if axis in comparison.compared:  # the baseline is a point of the curve
            continue
        for curve in _curves_along(comparison, column, axis, scale):
            has_crossed = any(crossing.is_significant for crossing in curve.crossings)
            if curve.is_decision_time or has_crossed:
                curves.append(curve)
    of_subjects = [curve for curve in curves if not curve.policies.isdisjoint(subjects)]
    of_others = [curve for curve in curves if curve.policies.isdisjoint(subjects) and not curve.moves_baseline]
    return (*of_subjects, *of_others)


def _curves_along(comparison: Comparison, column: MetricColumn, axis: str, scale: AxisScale) -> Iterator[Curve]:
    naming_axes = [name for name in varied_axes(comparison.results) if name != axis]
    naming_axes.sort(key=lambda name: name not in comparison.compared)
    points_by_name: dict[str, list[SweepPoint]] = {}
    for (policy, workload), cell in comparison.cells.items():
        if axis not in cell:
            continue
        # The baseline's own variants begin at the baseline.
        own = joined(cell, comparison.compared)
        if own == joined(comparison.cells.get((comparison.baseline, workload), {}), comparison.compared):
            continue
        difference = from_baseline(comparison, policy, workload, column)
        if difference is None:
            continue
        name = joined(cell, [other for other in naming_axes if other in cell])
        points_by_name.setdefault(name, []).append(SweepPoint(cell[axis], difference))

    is_time = is_decision_time(comparison.results, axis)
    for name, points in points_by_name.items():
        if len(points) > 1:
            points.sort(key=lambda point: scale.positions[point.value])
            yield Curve(name, axis, tuple(points), _crossings(points), is_time, axis not in comparison.variants)


def _crossings(points: Sequence[SweepPoint]) -> tuple[Crossing, ...]:
    """Bracket each crossing by significant points, so that noise near the baseline adds none; or else by any."""
    differing = [point for point in points if point.difference.is_comparable and not point.difference.is_zero]
    significant = [point for point in differing if point.is_significant]
    return _sign_changes(significant) or _sign_changes(differing)


def _sign_changes(points: Sequence[SweepPoint]) -> tuple[Crossing, ...]:
    steps = (Crossing(before, after) for before, after in pairwise(points))
    return tuple(step for step in steps if step.before.difference.is_higher != step.after.difference.is_higher)
