"""What a trace shows of a node autoscaler: which one ran, which pools it scaled, and between which sizes."""

from __future__ import annotations

import json
import statistics
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, compress
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.objects.protection import AUTOSCALER_MARKS, REMOVAL_TAINTS, protecting_annotation
from ksched.objects.wellknown import INSTANCE_TYPE_LABEL, OS_LABEL
from ksched.traces.kubernetes.recorded import recorded_node_pools
from ksched.traces.kubernetes.vendor_labels import CONTROL_PLANE, VIRTUAL_NODE, has_mark
from ksched.traces.pools import NodePools, Row, pool_label
from ksched.traces.price_table import capacity_type_of
from ksched.traces.recorded.recorded_placement import bound_at, busy_periods
from ksched.traces.recorded.recorded_schedule import is_as_recorded
from ksched.traces.replaying.nodes import Lifetime, node_lifetimes, node_names, node_of_row
from ksched.traces.schema import Departure
from ksched.traces.times import first_submission, last_time
from ksched.traces.trace import Array, Trace, column, per_trace

_IDLE_US = 20 * 60 * 10**6
"""By default, cluster-autoscaler pauses for ten minutes after a scale-up, and keeps an unneeded node for ten."""
_PROVISION_US = 15 * 60 * 10**6
"""Its default for the longest time that a new node may take."""


class ScaledPool(NamedTuple):
    """The nodes of an autoscaled pool in one zone, of one type, capacity type and price.

    Attributes:
        name: The pool's name.
        zone: The zone, or "" if the pool has only one.
        variant: What sets them apart from the pool's other nodes in the zone, or "" if there are none.
        nodes: The names of its recorded nodes.
        machine: The row of a new node.
        sizes: Its number of nodes at the start, and after each change.
        start_up_s: The median time for which the pod that caused an order waited for its place, if any did.
        join_s: The part of that until the Node was created.
        shows_minimum: Whether a node stayed empty for long while the pool had its least size.
        shows_maximum: Whether one of its pods waited for long while it had its largest size.
    """

    name: str
    zone: str
    variant: str
    nodes: list[str]
    machine: Row
    sizes: list[int]
    start_up_s: float | None
    join_s: float | None
    shows_minimum: bool
    shows_maximum: bool


@per_trace
def _marks(trace: Trace) -> dict[int, str]:
    """Return, by node ID, the last taint or label of an autoscaler that a recorded node had."""
    if trace.nodes["details"].null_count:
        return {}
    keys = []
    for row in trace.nodes.select(["node_id", "labels", "taints"]).to_pylist():
        keys += [(row["node_id"], key) for key, _ in row["labels"] or ()]
        keys += [(row["node_id"], taint["key"]) for taint in row["taints"] or ()]
    if (events := trace.table("node_events")) is not None:
        for event in events.select(["node_id", "key"]).drop_null().to_pylist():
            keys.append((event["node_id"], event["key"].partition(":")[0]))
    return {node: key for node, key in keys if key in AUTOSCALER_MARKS}


def recorded_autoscaler(trace: Trace) -> str | None:
    """Name the autoscaler that removed, or else marked, most nodes of a trace; None if none did."""
    marks = list(_marks(trace).values())
    removals = [key for key in marks if key in REMOVAL_TAINTS]
    counts = Counter(AUTOSCALER_MARKS[key] for key in removals or marks)
    return max(counts, key=counts.__getitem__, default=None)


@per_trace
def scaled_pools(trace: Trace, every: bool = False) -> list[ScaledPool]:
    """List the pools that an autoscaler marked, that grew, or that shrank; or ``every`` pool that it could scale."""
    pools = NodePools(trace.tables())
    members: defaultdict[int, list[Lifetime]] = defaultdict(list)
    for life in node_lifetimes(trace):
        if not pools.is_tied[life.row] and _is_replaceable(trace, pools.rows[life.row]):
            members[int(pools.pool[life.row])].append(life)
    orders = list(map(_Order.of, pools.rows))
    # Only prices and NodePools tell instance types apart that are equal to the pods.
    by_type = bool(column(trace.nodes, "price").any() or recorded_node_pools(trace))
    scaled = []
    for number, lives in members.items():
        rows = [pools.rows[life.row] for life in lives]
        is_marked = any(row["node_id"] in _marks(trace) for row in rows)
        sizes = list(_sizes(pools, lives).values())
        departures = {life.departure for life in lives if life.end_us is not None}
        # An upgrade also adds nodes for a while, but it drains the old ones.
        has_grown = sizes[-1] > sizes[0] or (max(sizes) > sizes[0] and Departure.DRAIN not in departures)
        if not (every or is_marked or has_grown or departures == {Departure.SCALE_DOWN}):
            continue
        zones = sorted({pools.zones[life.row] for life in lives})
        for zone, variant, in_zone in _divided(pools, lives, by_type):
            numbers = np.unique([life.row for life in in_zone])
            history = _sizes(pools, in_zone)
            pool = ScaledPool(
                name=pools.names[number],
                zone=zone if len(zones) > 1 else "",
                variant=variant,
                nodes=[name for row in numbers for name in node_names(pools.rows[row])],
                machine=pools.new_node(numbers),
                sizes=list(history.values()),
                start_up_s=_median(orders, rows[0], "startUpSeconds"),
                join_s=_median(orders, rows[0], "joinSeconds"),
                shows_minimum=not every and _longest_at(history, min, _idle_periods(trace, in_zone)) > _IDLE_US,
                shows_maximum=not every and _longest_at(history, max, _waits(trace, numbers)) > _PROVISION_US,
            )
            scaled.append(pool)
    return scaled


def _divided(pools: NodePools, lives: Sequence[Lifetime], by_type: bool) -> Iterator[tuple[str, str, list[Lifetime]]]:
    """Yield the zone, the variant and the nodes of each part of a pool."""
    zones: dict[str, dict[tuple[str, ...], list[Lifetime]]] = {}
    for life in lives:
        row = pools.rows[life.row]
        labels = dict(row["labels"] or ())
        instance_type = labels.get(INSTANCE_TYPE_LABEL, "") if by_type else ""
        machine = (instance_type, capacity_type_of(labels), f"at {row['price'] or 0}")
        zones.setdefault(pools.zones[life.row], {}).setdefault(machine, []).append(life)
    for zone, parts in sorted(zones.items()):
        is_named = len({machine[:2] for machine in parts}) == len(parts)
        differs = [len(set(values)) > 1 for values in zip(*parts, strict=True)]
        for traits in sorted(parts):
            words = compress(traits[:2] if is_named else traits, differs)
            yield zone, " ".join(words), parts[traits]


def _is_replaceable(trace: Trace, row: Row) -> bool:
    """Return whether a node of a modelled group, which publishes no devices, can take the place of this one."""
    if has_mark(dict(row["labels"] or ()), (*CONTROL_PLANE, *VIRTUAL_NODE)):
        return False
    if "resourceSlices" in json.loads(row["details"] or "{}"):
        return False
    return protecting_annotation(node_of_row(trace, row, row["name"])) is None


class _Order(NamedTuple):
    """What was ordered for a node: its pool's label, and its type and system. The details say how long it took."""

    pool: str | None
    machine: tuple[str, str | None] | None
    details: Mapping[str, float]

    @classmethod
    def of(cls, row: Row) -> _Order:
        labels = dict(row["labels"] or ())
        machine = None
        if INSTANCE_TYPE_LABEL in labels:
            machine = (labels[INSTANCE_TYPE_LABEL], labels.get(OS_LABEL))
        return cls(pool_label(labels), machine, json.loads(row["details"] or "{}"))

    def is_like(self, other: _Order) -> bool:
        """Return whether they share a pool or a machine: cluster-autoscaler often has a small pool for each zone."""
        return self.pool == other.pool or (self.machine is not None and self.machine == other.machine)


def _median(orders: Sequence[_Order], row: Row, detail: str) -> float | None:
    """Return the median of a detail over the nodes like this one, or else over all that have it."""
    known = [order for order in orders if detail in order.details]
    if not known:
        return None
    alike = list(filter(_Order.of(row).is_like, known))
    return statistics.median_low(order.details[detail] for order in alike or known)


def _idle_periods(trace: Trace, lives: Sequence[Lifetime]) -> list[tuple[int, int]]:
    """List when one of some nodes had no pod but those of DaemonSets, on the clock of a replay."""
    busy = _busy_by_row(trace)
    if not busy:  # the trace does not record the nodes of its pods
        return []
    last_us = _last_us(trace)
    periods = []
    for life in lives:
        since_us = life.begin_us
        for begin_us, end_us in busy.get(life.row, ()):
            periods.append((since_us, begin_us))
            since_us = max(since_us, end_us)
        periods.append((since_us, life.end_us or last_us))
    return periods


@per_trace
def _busy_by_row(trace: Trace) -> dict[int, list[tuple[int, int]]]:
    if not is_as_recorded(trace):
        return {}
    origin_us = first_submission(trace)
    periods: dict[int, list[tuple[int, int]]] = {}
    for row, begin_us, end_us in busy_periods(trace, origin_us + _last_us(trace)):
        periods.setdefault(row, []).append((begin_us - origin_us, end_us - origin_us))
    return periods


def _last_us(trace: Trace) -> int:
    return (trace.manifest.t_end_us or last_time(trace.pods)) - first_submission(trace)


def _waits(trace: Trace, rows: Array) -> list[tuple[int, int]]:
    """List when the pods of some rows of ``nodes`` waited, on the clock of a replay."""
    if not is_as_recorded(trace):
        return []
    is_bound, bound_us = bound_at(trace)
    is_own = is_bound & np.isin(column(trace.pods, "node_id"), column(trace.nodes, "node_id")[rows])
    origin_us = first_submission(trace)
    begins_us = column(trace.pods, "t_submit")[is_own] - origin_us
    return list(zip(begins_us.tolist(), (bound_us[is_own] - origin_us).tolist(), strict=True))


def _longest_at(
    sizes: Mapping[int, int], extreme: Callable[[Iterable[int]], int], periods: Sequence[tuple[int, int]]
) -> float:
    """Return the most time that any of some periods spent at the least or largest of the ``sizes``."""
    if not periods:
        return 0
    begins, ends = np.array(periods).T
    times = np.array([*sizes, max(*sizes, ends.max()) + 1])
    is_extreme = np.array(list(sizes.values())) == extreme(sizes.values())
    elapsed = np.concatenate([[0], np.cumsum(np.diff(times) * is_extreme)])
    return float((np.interp(ends, times, elapsed) - np.interp(begins, times, elapsed)).max())


def _sizes(pools: NodePools, lives: Sequence[Lifetime]) -> dict[int, int]:
    """Return the number of nodes from each time on."""
    steps = Counter({0: 0})
    for life in lives:
        count = pools.rows[life.row]["count"]
        steps[life.begin_us] += count
        if life.end_us is not None:
            steps[life.end_us] -= count
    times = sorted(steps)
    return dict(zip(times, accumulate(steps[time] for time in times), strict=True))


def node_ages_us(trace: Trace) -> dict[str, int]:
    """Return the age of each node at the first submission, where the trace has it."""
    if trace.manifest.epoch_unix_us is None:
        return {}
    start_us = trace.manifest.epoch_unix_us + first_submission(trace)
    ages = {}
    for row in trace.nodes.select(["name", "details"]).drop_null().to_pylist():
        if created := json.loads(row["details"]).get("created"):
            ages[row["name"]] = max(start_us - created * 10**6, 0)
    return ages


def recorded_nodes(trace: Trace) -> pa.Table | None:
    """Build the result table ``recorded_nodes``; None unless the trace is of a cluster whose nodes come and go."""
    if trace.nodes["details"].null_count:
        return None
    lives = node_lifetimes(trace)
    if not (recorded_autoscaler(trace) or any(life.begin_us or life.end_us for life in lives)):
        return None
    last_us = _last_us(trace)
    nodes = trace.nodes.select(["name", "count"]).to_pylist()
    rows = []
    if is_as_recorded(trace):
        for life in lives:
            times = {"t_from_us": min(life.begin_us, last_us), "t_to_us": min(life.end_us or last_us, last_us)}
            rows += [{"node": name, **times} for name in node_names(nodes[life.row])]
    return pa.Table.from_pylist(rows, pa.schema({"node": pa.string(), "t_from_us": pa.int64(), "t_to_us": pa.int64()}))
