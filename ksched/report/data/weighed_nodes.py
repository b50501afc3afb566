"""List when each node was in use or paid for, with its pool, its size and its price, and sum these over time."""

from __future__ import annotations

import heapq
import math
from collections import Counter

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import Floats, Ints
from ksched.question import autoscaling_of
from ksched.report.data.column_arrays import Arrays, ColumnArrays, columns_of
from ksched.report.data.given_cluster import is_bought
from ksched.report.data.measured_time import measured_time, stated_end_us
from ksched.report.data.nodes_in_use import Steps, busy_intervals, mean_of, sum_steps
from ksched.report.data.occupancy import knows_daemons
from ksched.report.data.results import RunTables, once_a_run
from ksched.units import RESOURCE_UNITS

WEIGHTS = {"nodes": 1, "gpu": 1, "price": 10**9} | {name: RESOURCE_UNITS[name].size for name in ("cpu", "memory")}
"""What a node can count for, and the integer steps in one unit of that: sums must not accumulate rounding errors."""
_COLUMNS = {"cpu": "cpu_milli", "memory": "memory_b", "gpu": "gpu_count"}
_PROPERTIES = ["pool", *_COLUMNS.values(), "price"]
Periods = Arrays | pd.DataFrame
"""Periods of nodes: the columns ``begin`` and ``end``, and the properties of the node.

Those of provisioned nodes also have ``kept_from``: from then until its end, no policy could remove such a node.
"""


def described_nodes(replay: RunTables) -> pd.DataFrame:
    """Return the table ``nodes`` with the columns ``pool`` and ``price``, which releases up to 0.8 did not store."""
    return described_columns(replay).frame


@once_a_run
def described_columns(replay: RunTables) -> ColumnArrays:
    """Return the columns of :func:`described_nodes`."""
    stored = columns_of(replay, "nodes")
    costs = replay.optional("node_costs")
    if costs is None and all(name in stored for name in _PROPERTIES):
        return stored
    nodes = stored.frame
    for name in _PROPERTIES:
        if name not in nodes:
            nodes = nodes.assign(**{name: np.nan})
    if costs is None:
        return ColumnArrays(nodes)
    machines = costs.set_index(costs["node"].astype(str))
    names = nodes["node"].astype(str)
    pools = names.map(machines["group"]).astype(object).fillna(nodes["pool"].astype(object))
    prices = names.map(machines["price_per_hour"]).astype("float64").fillna(nodes["price"].astype("float64"))
    # Beside node groups, a node without a price is not billed.
    return ColumnArrays(nodes.assign(pool=pools, price=prices.fillna(0.0)))


@once_a_run
def has_prices(replay: RunTables) -> bool:
    """Return whether some node or group has a price. A policy that uses only the others then costs 0."""
    groups = autoscaling_of(replay.run.config).get("groups", {})
    if any(group.get("price") for group in groups.values()):
        return True
    return bool((described_columns(replay).floats("price") > 0).any())


@once_a_run
def in_use(replay: RunTables) -> Arrays | None:
    """List the periods, from ``begin`` to ``end``, in which a node had a pod other than a DaemonSet's."""
    if not knows_daemons(replay):
        return None
    busy = busy_intervals(replay)
    nodes = described_columns(replay)
    properties = {name: nodes[name].take(busy["row"]) for name in _PROPERTIES}
    return properties | {"begin": busy["begin"], "end": busy["end"]}


def _fixed_nodes(replay: RunTables) -> pd.DataFrame:
    """List the periods of the nodes that belong to no node group."""
    nodes = described_nodes(replay)[~is_bought(replay)]
    ends = nodes["t_remove_us"].fillna(replay.run.t_end_us + 1)
    begins = nodes["t_add_us"].fillna(0)
    return nodes[_PROPERTIES].assign(begin=begins, end=ends, kept_from=begins)


def _minimums(replay: RunTables, costs: pd.DataFrame) -> dict[str, int]:
    """Map each group to the number of machines that no policy can remove: without an autoscaler, its first ones."""
    options = autoscaling_of(replay.run.config)
    if not (options.get("scaler") or options.get("recorded")):
        return Counter(costs["group"][costs["t_from_us"] == 0])
    minimums = {name: group.get("min", 0) for name, group in options.get("groups", {}).items()}
    if (derived := replay.optional("recorded_groups")) is not None:
        minimums |= dict(zip(derived["group"].tolist(), derived["min"].tolist(), strict=True))
    return minimums


def kept_from_us(replay: RunTables, costs: pd.DataFrame) -> Floats:
    """Return from when each machine is one of the oldest of its group, as many as the minimum; infinite if never."""
    vacancies = {group: [0] * minimum for group, minimum in _minimums(replay, costs).items()}
    kept_us = np.full(len(costs), np.inf)
    machines = costs[["group", "t_from_us", "t_to_us"]].reset_index(drop=True).sort_values("t_from_us", kind="stable")
    for row, group, begin_us, end_us in machines.itertuples():
        vacant_us = vacancies.get(group)
        if vacant_us and vacant_us[0] < end_us:
            kept_us[row] = max(begin_us, heapq.heapreplace(vacant_us, end_us))
    return kept_us


def leaving_machines(replay: RunTables) -> pd.Series[str]:
    """Name the machines that a run ends with, but that would not stay until a later, stated end: the idle surplus."""
    costs = replay.optional("node_costs")
    if costs is None:
        return pd.Series([], dtype=str)
    final = costs[costs["t_to_us"] >= replay.run.t_end_us]
    if (stated_end_us(replay.run) or 0) <= replay.run.t_end_us:
        return final["node"].head(0)
    busy = busy_intervals(replay)
    is_busy = final["node"].isin(replay.nodes["node"].take(busy["row"][busy["end"] > replay.run.t_end_us]))
    idle_last = pd.concat([final[is_busy], final[~is_busy]])
    groups = idle_last["group"].astype(str)
    minimums = groups.map(_minimums(replay, costs)).astype("float64").fillna(0)
    stays = (groups.groupby(groups).cumcount() < minimums) | is_busy
    return final["node"][~stays]


@once_a_run
def provisioned(replay: RunTables) -> pd.DataFrame | None:
    """List the periods in which a node was paid for; None without node groups."""
    costs = replay.optional("node_costs")
    if costs is None:
        return None
    nodes = described_nodes(replay)
    last_us = replay.run.t_end_us + 1
    own = _fixed_nodes(replay)
    # A machine is paid for from its order, even if it never joins. It then has the size of its group's first.
    sizes = nodes.drop_duplicates("node").set_index("node")[list(_COLUMNS.values())]
    sizes = sizes.reindex(costs["node"].astype(str)).reset_index(drop=True)
    pools = costs["group"].astype(str).to_numpy()
    bought = sizes.fillna(sizes.groupby(pools).transform("first")).fillna(0).assign(pool=pools)
    stays = (costs["t_to_us"] >= replay.run.t_end_us) & ~costs["node"].isin(leaving_machines(replay))
    ends = costs["t_to_us"].mask(stays, last_us)
    times = {"begin": costs["t_from_us"].to_numpy(), "end": ends.to_numpy()}
    times["kept_from"] = np.minimum(kept_from_us(replay, costs), times["end"])
    bought = bought.assign(price=costs["price_per_hour"].to_numpy(), **times)
    return pd.concat([own, bought], ignore_index=True) if len(own) else bought


def recorded(replay: RunTables, is_in_use: bool) -> pd.DataFrame | None:
    """List the periods in which the cluster's own record has a node in use, or else at all; None without a record."""
    usage = replay.optional("recorded_usage")
    if usage is None:
        return None
    periods = usage[usage["in_use"] == is_in_use].rename(columns={"t_from_us": "begin", "t_to_us": "end"})
    groups = replay.optional("recorded_groups")
    if is_in_use or groups is None or "order_lead_us" not in groups:
        return periods
    # A replay bills a machine from its order, but a record shows only when its Node was created.
    leads_us = periods["pool"].astype(str).map(dict(zip(groups["pool"], groups["order_lead_us"], strict=True)))
    return periods.assign(begin=(periods["begin"] - leads_us.fillna(0).astype("int64")).clip(lower=0))


def weighed(periods: Periods, weight: str) -> Steps | None:
    """Sum one of :data:`WEIGHTS` over time, in its integer steps; None if a node lacks it."""
    amounts = _amounts(periods, weight)
    if amounts is None:
        return None
    begins, ends = (np.asarray(periods[name], dtype=np.int64) for name in ("begin", "end"))
    return sum_steps(begins, ends, amounts)


def _amounts(periods: Periods, weight: str) -> Ints | None:
    amounts = np.ones(len(periods["begin"]))
    if weight == "price":
        amounts = np.asarray(periods["price"], dtype=np.float64) * WEIGHTS[weight]
        if np.isnan(amounts).any():
            return None
    elif weight in _COLUMNS:
        amounts = np.nan_to_num(np.asarray(periods[_COLUMNS[weight]], dtype=np.float64))
    return np.rint(amounts).astype(np.int64)


def mean_weight(run: RunTables, periods: Periods | None, weight: str) -> float:
    """Average the sum of a weight over some periods of nodes; NaN without periods, or if a node lacks the weight."""
    steps = None if periods is None else weighed(periods, weight)
    if periods is None or steps is None:
        return math.nan
    return mean_of(run, steps, _unplanned(run, periods, weight)) / WEIGHTS[weight]


def _unplanned(run: RunTables, periods: Periods, weight: str) -> int:
    """Sum a weight over the time outside the planned one, for the nodes that no policy can remove."""
    if "kept_from" not in periods:
        return 0
    amounts = _amounts(periods, weight)
    assert amounts is not None
    time = measured_time(run)
    begins_us = np.asarray(periods["kept_from"], dtype=np.float64)
    ends_us = np.asarray(periods["end"], dtype=np.float64)
    ends_us = np.where((ends_us > run.run.t_end_us) & (begins_us < ends_us), np.inf, ends_us)
    excess_us = time.within(begins_us, ends_us) - time.within_plan(begins_us, ends_us)
    return int(np.rint(excess_us).astype(np.int64).astype(object) @ amounts.astype(object))
