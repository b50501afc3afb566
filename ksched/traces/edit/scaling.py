"""Scale the number of nodes, so that pools and zones keep their proportions at every time."""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.traces.analysis.load import concurrency
from ksched.traces.edit.tables import ENDLESS, Tables, keep_nodes
from ksched.traces.kubernetes.reduction import canonical
from ksched.traces.own_columns import stored_name
from ksched.traces.pools import NodePools, Row, numbered
from ksched.traces.schema import NodeEventKind
from ksched.traces.times import last_time
from ksched.traces.trace import Array, column, with_column


class _Stay(NamedTuple):
    """A time (us) for which a node is there. It is ``row`` of the table, or else a ``copy`` of it."""

    row: int
    copy: int
    begin: int
    end: int


class NodeCounts:
    """How many of the ``selected`` rows' nodes exist at a time.

    ``usual`` int64[rows] has the counts at a time when their sum is at its median, weighted by time. ``changes`` is
    whether any of them joins or leaves.
    """

    def __init__(self, tables: Tables, selected: Array) -> None:
        self.begin, self.end = _lifetimes(tables)
        self.count = column(tables["nodes"], "count").astype(np.int64) * selected
        first, last = int(column(tables["pods"], "t_submit").min()), last_time(tables["pods"])
        self.is_passing = selected & ((self.begin > first) | (self.end < ENDLESS))
        self.changes = bool(self.is_passing.any())
        self.usual = self.count
        if self.changes:
            last = max(last, first + 1)
            curve = concurrency(np.clip(self.begin, first, last), np.clip(self.end, first, last), self.count)
            steps = np.flatnonzero(curve.level[:-1] > 0)
            if len(steps):
                order = steps[np.argsort(curve.level[steps], kind="stable")]
                weights = np.cumsum(np.diff(curve.times)[order])
                level = curve.level[order[np.searchsorted(weights, weights[-1] / 2)]]
                time = curve.times[max(steps[curve.level[steps] == level], key=np.diff(curve.times).__getitem__)]
                self.usual = self.count * ((self.begin <= time) & (time < self.end))

    @property
    def total(self) -> int:
        """The usual number of nodes."""
        return int(self.usual.sum())


def _lifetimes(tables: Tables) -> tuple[Array, Array]:
    """Return when each row's nodes first join and last leave (us)."""
    nodes = tables["nodes"]
    begin, end = column(nodes, "t_add").copy(), column(nodes, "t_remove", ENDLESS).copy()
    if "node_events" in tables:
        ids, kinds, times = (column(tables["node_events"], name) for name in ("node_id", "kind", "t"))
        row_of = {node: row for row, node in enumerate(column(nodes, "node_id").tolist())}
        for at in np.unique(ids, return_index=True)[1]:
            if kinds[at] == NodeEventKind.ADD and ids[at] in row_of and not begin[row_of[ids[at]]]:
                begin[row_of[ids[at]]] = times[at]
        for at in len(ids) - 1 - np.unique(ids[::-1], return_index=True)[1]:
            if kinds[at] == NodeEventKind.REMOVE and ids[at] in row_of:
                end[row_of[ids[at]]] = min(end[row_of[ids[at]]], times[at])
    return begin, end


def scaled(tables: Tables, counts: NodeCounts, wanted: int, factor: float) -> Tables:
    """Scale nodes from their usual number to ``wanted``. Pools whose nodes come and go are scaled by ``factor``."""
    pools, nodes = NodePools(tables), tables["nodes"]
    new = column(nodes, "count").astype(np.int64)
    times = {name: nodes[name].to_pylist() for name in ("t_add", "t_remove")}
    details = nodes["details"].to_pylist()
    added: list[Row] = []
    chosen = np.flatnonzero(counts.count)
    for rows, share in _divided(chosen, counts.usual, wanted, [pools.pool]):
        if not counts.is_passing[rows].any():
            parts = [numbered(pools.zones), *_variants(pools)]
            for part, left in _divided(pools.by_preference(rows), counts.count, share, parts):
                new[part] = np.clip(left - (np.cumsum(new[part]) - new[part]), 0, new[part])
                if more := left - int(new[part].sum()):
                    added.append(pools.new_node(part) | {"count": more})
            continue
        usual = int(counts.usual[rows].sum())
        own = factor if not usual or _times(factor, usual) == share else share / usual
        stays = Counter(_following(pools, pools.by_preference(rows), counts, own))
        leaving = {int(counts.end[row]): details[row] for row in rows}
        new[rows] = 0
        for (row, copy, begin, end), count in sorted(stays.items(), key=lambda item: (item[0].row, item[0].begin)):
            life = {"t_add": begin or None, "t_remove": None if end == ENDLESS else end}
            leaves_early = end < counts.end[row]
            if copy or new[row]:
                added.append(pools.new_node(np.array([row])) | life | {"count": count})
                if leaves_early:
                    added[-1]["details"] = _leaving_as(added[-1]["details"], leaving.get(end))
            else:
                if leaves_early:
                    details[row] = _leaving_as(details[row], leaving.get(end))
                new[row], times["t_add"][row], times["t_remove"][row] = count, life["t_add"], life["t_remove"]
    for name, values in {**times, "count": new, "details": details}.items():
        nodes = with_column(nodes, name, values)
    return _with_nodes(tables, nodes.filter(pa.array(new > 0)), added)


def _leaving_as(details: str | None, other: str | None) -> str | None:
    """Give a node's ``details`` the departure of the ``other`` node, in whose place it leaves."""
    departure = json.loads(other or "{}").get("departure")
    if details is None or departure is None:
        return details
    return canonical(json.loads(details) | {"departure": departure})


def _times(factor: float, count: int) -> int:
    """Scale the size of a pool, which keeps a node unless the factor is 0."""
    return max(math.floor(factor * count + 0.5), int(factor * count > 0))


def _variants(pools: NodePools) -> tuple[Array, Array]:
    """Tell apart the nodes of a pool by rack and labels, and then by the labels from own columns, which may be unique.

    Kubernetes nodes are not told apart, since many of their labels are unique.
    """
    coarse = []
    fine = []
    for row in pools.rows:
        is_recorded = row["details"] is not None
        labels = () if is_recorded else row["labels"] or ()
        given = [(key, value) for key, value in labels if key == "pool" or stored_name(key) not in row]
        coarse.append("" if is_recorded else repr((row["rack"], given)))
        fine.append(repr(labels))
    return numbered(coarse), numbered(fine)


def _divided(rows: Array, weights: Array, total: int, levels: Sequence[Array]) -> Iterator[tuple[Array, int]]:
    """Divide a total among the groups of the first level, and so on, by largest remainder. Yield the last groups."""
    if not levels:
        yield rows, total
        return
    group = numbered(levels[0][rows].tolist())
    sizes = np.bincount(group, weights=weights[rows])
    exact = sizes * total / max(sizes.sum(), 1)
    share = np.floor(exact).astype(np.int64)
    share[np.argsort(share - exact, kind="stable")[: total - share.sum()]] += 1
    parts = np.split(rows[np.argsort(group, kind="stable")], np.cumsum(np.bincount(group))[:-1])
    for part, amount in zip(parts, share.tolist(), strict=True):
        yield from _divided(part, weights, amount, levels[1:])


def _following(pools: NodePools, rows: Array, counts: NodeCounts, factor: float) -> Iterator[_Stay]:
    """Follow a pool through time with ``factor`` times its nodes, which come and go only when recorded ones do.

    A node to add is taken from the zone that is furthest below its share, and is one that stays long. A node to remove
    is taken from the zone that is furthest above, and is one that leaves soon anyway.
    """
    rank = {row: position for position, row in enumerate(rows.tolist())}
    events = [(int(times[row]), sign, row) for row in rank for times, sign in ((counts.begin, 1), (counts.end, -1))]
    present, kept = Counter[str](), Counter[str]()
    spare: dict[str, dict[tuple[int, int, int], None]] = {pools.zones[row]: {} for row in rank}
    since: dict[str, dict[tuple[int, int, int], int]] = {zone: {} for zone in spare}
    for time, together in groupby(sorted(events, key=lambda event: (event[0], -event[1])), lambda event: event[0]):
        for _, sign, row in together:
            zone, count = pools.zones[row], int(counts.count[row])
            present[zone] += sign * count
            for unit in ((row, copy, number) for copy in range(math.ceil(factor)) for number in range(count)):
                if sign > 0:
                    spare[zone][unit] = None
                elif unit in since[zone]:
                    kept[zone] -= 1
                    yield _Stay(row, unit[1], since[zone].pop(unit), time)
                else:
                    del spare[zone][unit]
        target = _times(factor, present.total())
        while kept.total() < target:
            zone = min((zone for zone in spare if spare[zone]), key=lambda z: kept[z] - factor * present[z])
            unit = min(spare[zone], key=lambda unit: (unit[1], -counts.end[unit[0]], rank[unit[0]]))
            del spare[zone][unit]
            since[zone][unit], kept[zone] = time, kept[zone] + 1
        while kept.total() > target:
            zone = max((zone for zone in since if since[zone]), key=lambda z: kept[z] - factor * present[z])
            unit = min(since[zone], key=lambda unit: (-unit[1], counts.end[unit[0]], -rank[unit[0]]))
            spare[zone][unit], kept[zone] = None, kept[zone] - 1
            yield _Stay(unit[0], unit[1], since[zone].pop(unit), time)


def _with_nodes(tables: Tables, kept: pa.Table, added: Sequence[Row]) -> Tables:
    """Replace the nodes. Events from before a node's later start take effect at that start."""
    result = keep_nodes(tables, kept)
    if "node_events" in result and len(events := result["node_events"]):
        begins = dict(zip(column(kept, "node_id").tolist(), column(kept, "t_add").tolist(), strict=True))
        earliest = np.array([begins[node] for node in column(events, "node_id").tolist()])
        result["node_events"] = with_column(events, "t", np.maximum(column(events, "t"), earliest))
    if added:
        first, taken = int(column(tables["nodes"], "node_id").max()) + 1, set(tables["nodes"]["name"].to_pylist())
        rows = [
            row | {"node_id": number, "name": free_name(row["name"], "more", taken)}
            for number, row in enumerate(added, first)
        ]
        result["nodes"] = pa.concat_tables([kept, pa.Table.from_pylist(rows, kept.schema)]).unify_dictionaries()
    return result


def free_name(name: str, suffix: str, taken: set[str]) -> str:
    """Derive a node name that is not ``taken``, and add it to them."""
    free, number = f"{name}-{suffix}", 1
    while free in taken:
        number += 1
        free = f"{name}-{suffix}{number}"
    taken.add(free)
    return free
