"""Metrics that weigh the nodes by their size or price: those in use, and those that an autoscaler provides."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.question import TopicName
from ksched.report.data.billing import billed_mean
from ksched.report.data.column_arrays import columns_of, select_rows
from ksched.report.data.nodes_in_use import mean_and_peak
from ksched.report.data.results import RunTables
from ksched.report.data.weighed_nodes import (
    WEIGHTS,
    Periods,
    described_columns,
    has_prices,
    in_use,
    provisioned,
    recorded,
    weighed,
)
from ksched.report.metrics import bounds
from ksched.report.metrics.needs import NODE_GROUPS, Need
from ksched.report.metrics.registry import Function, Metric
from ksched.units import RESOURCE_UNITS

_UNITS = {name: RESOURCE_UNITS[name].name for name in ("cpu", "memory", "gpu")}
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

    def average(self, run: RunTables, periods: Periods | None, weight: str) -> float:
        return time_average(run, periods, weight, is_billed=not self.is_in_use)


_IN_USE = _Nodes("in_use", "in use", "placement", (), in_use, True)
_PROVISIONED = _Nodes("provisioned", "provisioned", "cost", (NODE_GROUPS,), provisioned, False)


def time_average(run: RunTables, periods: Periods | None, weight: str, *, is_billed: bool = False) -> float:
    """Average the sum of a weight over some periods of nodes; NaN without periods, or if a node lacks the weight."""
    steps = None if periods is None else weighed(periods, weight)
    if steps is None:
        return math.nan
    mean = billed_mean(run, steps) if is_billed else mean_and_peak(run, steps)[0]
    return mean / WEIGHTS[weight]


def _functions(
    nodes: _Nodes, measure: Callable[[_Nodes, RunTables, Periods | None], float | Mapping[str, float]]
) -> tuple[Function, Function]:
    """Return the functions that apply a measure to a replay and to the record."""

    def of_replay(run: RunTables) -> float | Mapping[str, float]:
        return measure(nodes, run, nodes.replayed(run.replay))

    def of_record(run: RunTables) -> float | Mapping[str, float]:
        return measure(nodes, run, recorded(run.replay, nodes.is_in_use))

    return of_replay, of_record


def _number(nodes: _Nodes, run: RunTables, periods: Periods | None) -> float:
    return nodes.average(run, periods, "nodes")


def _price(nodes: _Nodes, run: RunTables, periods: Periods | None) -> float:
    return nodes.average(run, periods, "price") if has_prices(run.replay) else math.nan


def _by_resource(nodes: _Nodes, run: RunTables, periods: Periods | None) -> Mapping[str, float]:
    return {} if periods is None else {name: nodes.average(run, periods, name) for name in run.resources}


def _by_pool(nodes: _Nodes, run: RunTables, periods: Periods | None) -> Mapping[str, float]:
    if periods is None or "pool" not in columns_of(run, "nodes"):
        return {}
    pools = np.array(periods["pool"], dtype=object)
    pools[pd.isna(pools)] = None  # pandas' NA cannot be compared
    times = {name: np.asarray(periods[name], dtype=np.int64) for name in ("begin", "end")}
    averages = {}
    for pool in dict.fromkeys([*described_columns(run.replay)["pool"], *pd.unique(pools)]):
        if pd.notna(pool):
            averages[str(pool)] = nodes.average(run, select_rows(times, pools == pool), "nodes")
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
        meaning=f"Time-averaged cores, GiB of memory and GPUs of {which}.",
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
        meaning=f"Time-averaged hourly price of {which}, in the currency of the prices.",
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
        meaning=f"Time-averaged number of {which}, by pool.",
        term=f"nodes {nodes.adjective} (pool {{part}})",
        covers="arrivals",
        needs=nodes.needs,
    )
    return [capacity, cost, by_pool]


_count, _recorded_count = _functions(_PROVISIONED, _number)
_PAID = "the nodes that are paid for, from their order to their release, in the window of `nodes_in_use_mean`"
_BATCH = (
    "If most jobs run mainly after the last arrival, or some depend on others, this is the total of the whole run, "
    "divided by the time that the jobs would take without waits."
)
CAPACITY = (
    *_metrics(_IN_USE, "the nodes in use, which `nodes_in_use_mean` counts"),
    Metric(
        "nodes_provisioned",
        "Nodes provisioned",
        "nodes",
        "lower",
        _count,
        recorded=_recorded_count,
        meaning=f"Time-averaged number of {_PAID}. {_BATCH} Requires node groups.",
        parts=(),
        covers="arrivals",
        topic="cost",
        tested_by="separate_periods",
        needs=_PROVISIONED.needs,
    ),
    *_metrics(_PROVISIONED, "the nodes that `nodes_provisioned` counts"),
)
