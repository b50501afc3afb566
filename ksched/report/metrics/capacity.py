"""Metrics that weigh the nodes by their size or price: those in use, and those that an autoscaler provides."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.question import TopicName
from ksched.report.data.column_arrays import columns_of, select_rows
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.data.weighed_nodes import (
    Periods,
    described_columns,
    has_prices,
    in_use,
    mean_weight,
    provisioned,
    recorded,
)
from ksched.report.metrics import bounds
from ksched.report.metrics.needs import NODE_GROUPS, Need
from ksched.report.metrics.registry import Function, Metric
from ksched.report.metrics.totals import total_of
from ksched.units import RESOURCE_UNITS

_UNITS = {name: RESOURCE_UNITS[name].name for name in ("cpu", "memory", "gpu")}
_TIMES = ("begin", "end", "kept_from")
_HOURS = {"cpu": "core-h", "memory": "GiB-h", "gpu": "GPU-h"}
_PRICES = Need(
    "a price for every node",
    "give --price, the key `prices`, or a column `price` in the node table",
    lambda setting: setting.has_node_groups or setting.trace_has("prices"),
)


class _Nodes(NamedTuple):
    """A set of nodes that changes over time, in a replay and in the record."""

    key: str
    adjective: str
    topic: TopicName
    needs: tuple[Need, ...]
    replayed: Callable[[RunTables], Periods | None]
    is_in_use: bool


_IN_USE = _Nodes("in_use", "in use", "placement", (), in_use, True)
_PROVISIONED = _Nodes("provisioned", "provisioned", "cost", (NODE_GROUPS,), provisioned, False)


_Measure = Callable[[_Nodes, RunTables, Periods | None], float | Mapping[str, float]]


@once_a_run
def _of_replay(run: RunTables, nodes: _Nodes, measure: _Measure) -> float | Mapping[str, float]:
    """Measure a mean once, since its total needs it too."""
    return measure(nodes, run, nodes.replayed(run.replay))


def _functions(nodes: _Nodes, measure: _Measure) -> tuple[Function, Function]:
    """Return the functions that apply a measure to a replay and to the record."""

    def of_replay(run: RunTables) -> float | Mapping[str, float]:
        return _of_replay(run, nodes, measure)

    def of_record(run: RunTables) -> float | Mapping[str, float]:
        return measure(nodes, run, recorded(run.replay, nodes.is_in_use))

    return of_replay, of_record


def _number(nodes: _Nodes, run: RunTables, periods: Periods | None) -> float:
    return mean_weight(run, periods, "nodes")


def _price(nodes: _Nodes, run: RunTables, periods: Periods | None) -> float:
    return mean_weight(run, periods, "price") if has_prices(run.replay) else math.nan


def _by_resource(nodes: _Nodes, run: RunTables, periods: Periods | None) -> Mapping[str, float]:
    return {} if periods is None else {name: mean_weight(run, periods, name) for name in run.resources}


def _by_pool(nodes: _Nodes, run: RunTables, periods: Periods | None) -> Mapping[str, float]:
    if periods is None or "pool" not in columns_of(run, "nodes"):
        return {}
    pools = np.array(periods["pool"], dtype=object)
    pools[pd.isna(pools)] = None  # pandas' NA cannot be compared
    times = {name: np.asarray(periods[name], dtype=np.int64) for name in _TIMES if name in periods}
    averages = {}
    for pool in dict.fromkeys([*described_columns(run.replay)["pool"], *pd.unique(pools)]):
        if pd.notna(pool):
            averages[str(pool)] = mean_weight(run, select_rows(times, pools == pool), "nodes")
    return averages


def _metrics(nodes: _Nodes, which: str) -> list[Metric]:
    """Declare the capacity, the price and the number by pool of a set of nodes."""
    shared = {"better": "lower", "covers": "arrivals", "topic": nodes.topic, "tested_by": "separate_periods"}
    count = "nodes_in_use_mean" if nodes.is_in_use else "nodes_provisioned"
    function, of_record = _functions(nodes, _by_resource)
    capacity = Metric(
        f"capacity_{nodes.key}",
        f"Capacity {nodes.adjective}",
        "",
        function=function,
        recorded=of_record,
        meaning=f"Cores, GiB of memory and GPUs of {which}, averaged in the same way.",
        total=f"capacity_hours_{nodes.key}",
        term=f"{{part}} capacity {nodes.adjective}",
        parts=tuple(_UNITS),
        part_units=_UNITS,
        beside=(count,),
        needs=nodes.needs,
        **shared,  # type: ignore[arg-type]
    )
    function, of_record = _functions(nodes, _price)
    cost = Metric(
        f"cost_{nodes.key}",
        f"Cost {nodes.adjective}",
        "money",
        function=function,
        recorded=of_record,
        meaning=f"Hourly price of {which}, averaged in the same way, in the currency of the prices.",
        total=f"total_cost_{nodes.key}",
        term=f"hourly cost of nodes {nodes.adjective}",
        parts=(),
        beside=(count, f"{capacity.name}.cpu", f"{capacity.name}.memory"),
        needs=(*nodes.needs, _PRICES),
        bound=None if nodes.is_in_use else bounds.COST,
        **shared,  # type: ignore[arg-type]
    )
    function, of_record = _functions(nodes, _by_pool)
    by_pool = Metric(
        f"nodes_{nodes.key}_by_pool",
        f"Nodes {nodes.adjective} by pool",
        "nodes",
        "none",
        function,
        parts_default=0.0,
        recorded=of_record,
        meaning=f"Number of {which}, averaged in the same way, by pool.",
        total=f"node_hours_{nodes.key}_by_pool",
        term=f"nodes {nodes.adjective} (pool {{part}})",
        covers="arrivals",
        needs=nodes.needs,
    )
    return [
        capacity,
        cost,
        by_pool,
        total_of(capacity, f"Capacity-hours {nodes.adjective}", f"{{part}} hours {nodes.adjective}", "", _HOURS),
        total_of(cost, f"Total cost {nodes.adjective}", f"cost of nodes {nodes.adjective}", "money"),
        total_of(by_pool, f"Node-hours {nodes.adjective} by pool", f"node-hours {nodes.adjective} (pool {{part}})"),
    ]


_count, _recorded_count = _functions(_PROVISIONED, _number)
_NODES_PROVISIONED = Metric(
    "nodes_provisioned",
    "Nodes provisioned",
    "nodes",
    "lower",
    _count,
    recorded=_recorded_count,
    meaning="Number of the nodes that are paid for, from their order to their release, averaged like "
    "`nodes_in_use_mean`. Unless a time is stated, fixed nodes and a group's minimum count for the planned time. "
    "Requires node groups.",
    parts=(),
    covers="arrivals",
    topic="cost",
    tested_by="separate_periods",
    needs=_PROVISIONED.needs,
    total="node_hours_provisioned",
)
CAPACITY = (
    *_metrics(_IN_USE, "the nodes that `nodes_in_use_mean` counts"),
    _NODES_PROVISIONED,
    total_of(_NODES_PROVISIONED, "Node-hours provisioned", "node-hours provisioned"),
    *_metrics(_PROVISIONED, "the nodes that `nodes_provisioned` counts"),
)
