"""Declare the total that a mean of nodes stands for, such as the node-hours behind the nodes in use."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace

from ksched.report.data.measured_time import measured_time
from ksched.report.data.results import RunTables
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import Function, Metric, MetricValue
from ksched.units import US_PER_HOUR


def deciding_name(metric: Metric, has_open_time: bool) -> str:
    """Name the metric by which policies are ranked and tested in place of this one; most stand for themselves.

    Without a stated time, a mean of nodes is no count of them, and gives way to its total. That holds for a whole
    study if the measured time of any of its workloads is open.
    """
    return metric.total if metric.total and has_open_time else metric.name


def total_of(
    mean: Metric, title: str, term: str, unit: str = "h", part_units: Mapping[str, str] | None = None
) -> Metric:
    """Declare the metric that ``mean.total`` names. It has the same changes, bound and tests as the mean."""
    return replace(
        mean,
        name=mean.total,
        title=title,
        unit=unit,
        term=term,
        part_units=part_units or {},
        is_plural=unit != "money",
        meaning=f"`{mean.name}` times the hours by which it was divided: the sum over all of the measured time.",
        function=summed(mean.function),
        recorded=mean.recorded and summed(mean.recorded),
        bound=mean.bound and mean.bound._replace(function=summed(mean.bound.function)),
        needs=(*mean.needs, TIMED),
        total="",
    )


def summed(mean: Function) -> Function:
    """Return the function that multiplies a mean by its hours. It has no value where only an instant counts."""

    def total(run: RunTables) -> MetricValue:
        time = measured_time(run)
        hours = math.nan if time.is_instant else time.length_us / US_PER_HOUR
        value = mean(run)
        if isinstance(value, Mapping):
            return {} if time.is_instant else {part: one * hours for part, one in value.items()}
        return value * hours

    return total
