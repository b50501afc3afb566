"""Metrics of runs with node groups, worked out by hand."""

from __future__ import annotations

import math

import pandas as pd
import pytest

from ksched.features.autoscaling.report import METRICS
from ksched.report import all_metrics
from tests.unit.report.fabricated import small_run

HOUR = 3_600_000_000


def values(costs, finished):
    columns = ["node", "group", "price_per_hour", "t_from_us", "t_to_us"]
    node_costs = None if costs is None else pd.DataFrame(costs, columns=columns)
    tables = small_run([{"t_finished_us": t} for t in finished], end_us=4 * HOUR, node_costs=node_costs)
    return {metric.name: all_metrics()[metric.name](tables).get("") for metric in METRICS}


@pytest.mark.slow
def test_nodes_cost_their_price_for_as_long_as_they_are_there():
    costs = [("a-0", "a", 3.0, 0, 4 * HOUR), ("b-0", "b", 0.5, HOUR, 3 * HOUR)]
    assert values(costs, [HOUR, None, 4 * HOUR]) == {
        "cost": 13.0,
        "cost_per_finished_pod": 6.5,
        "node_hours": 6.0,
        "nodes_mean": 1.5,
    }


@pytest.mark.slow
def test_no_pod_finished_has_no_price():
    assert math.isnan(values([("a-0", "a", 3.0, 0, HOUR)], [None])["cost_per_finished_pod"])


def test_without_node_groups_there_is_no_cost():
    assert all(value is None or math.isnan(value) for value in values(None, [HOUR]).values())
