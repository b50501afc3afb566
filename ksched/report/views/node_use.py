"""What each node holds over time in one replicate.

The heat map gets bins, so that large clusters stay readable. The Gantt chart, which templates/gantt.js draws, gets
pods.
"""

from __future__ import annotations

import base64
import json
import re
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common import nouns
from ksched.common.accounting import states
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.column_arrays import Arrays
from ksched.report.data.job_classes import Floats, end_seconds, positions, seconds
from ksched.report.data.measured_time import stated_end_us
from ksched.report.data.occupancy import REQUEST, node_capacity, node_intervals
from ksched.report.data.results import Run, RunTables
from ksched.report.data.weighed_nodes import described_nodes

MAX_ROWS = 80
MAX_BINS = 48
MIN_CELLS = 200
CELL_BUDGET = 24_000
"""Cells of all heat maps of one report; more maps get coarser, so that the page stays small."""
MAX_GROUPS = 12
_SHADE_STEP = 5
"""Percentage points. Neighbouring cells of one shade are drawn as one."""


@dataclass(frozen=True)
class NodeUse:
    """The allocation of rows of nodes over bins of time.

    Attributes:
        replicate: The name of the run that is shown.
        width: The length of a bin: seconds, or percent of arrived demand. Bins start at 0.
        labels: The name of each row: that of its node, with the labels that pods prefer, or its number of nodes.
        groups: The first row of each group of nodes, by pool and preferred labels; empty without groups.
        is_merged: Whether a row has several nodes. Each policy then sorts a group's nodes by their mean allocation.
        is_balance: Whether it shows the load whose balance is the primary metric.
        cells: The columns policy, row, bin, allocated (percent of the row's capacity, mean over the bin).
            It may also count the evictions.
    """

    replicate: str
    resource: str
    timed: bool
    width: float
    labels: tuple[str, ...]
    groups: dict[str, int]
    is_merged: bool
    is_balance: bool
    cells: pd.DataFrame

    def stretches(self) -> pd.DataFrame:
        """Join the cells of a row that have one shade, up to the bin ``until``. Empty cells are left out."""
        shade = np.ceil(self.cells["allocated"].round(6) / _SHADE_STEP) * _SHADE_STEP
        # A panel without any cell would be dropped, and an eviction needs its place.
        is_needed = ((self.cells["row"] == 0) & (self.cells["bin"] == 0)) | (self.cells.get("evictions", 0) > 0)
        begins = (shade != shade.shift()) | (self.cells["bin"] == 0) | is_needed
        lengths = np.bincount(begins.cumsum())[1:]
        joined = self.cells.assign(allocated=shade)[begins]
        joined = joined.assign(until=joined["bin"] + lengths)
        shown: pd.DataFrame = joined[(joined["allocated"] > 0) | is_needed[begins]]
        return shown


Intervals = Callable[[RunTables], Arrays]
"""Returns what a run's nodes hold, in the columns of :func:`node_intervals`."""


def node_use(comparison: Comparison, workload: str, resource: str, balanced: Intervals | None = None) -> NodeUse | None:
    """Compute the allocation per row of nodes and time of one seed, the first that all policies share.

    The nodes of a group are adjacent, and within these those of one kind. None when there are more maps
    than the budget allows, or nothing to show.

    For a balance, ``balanced`` gives the load that its metric measures. Nodes that share rows are then sorted at each
    time, so that their means keep the spread.
    """
    size = map_size(len(comparison.policies) * len(comparison.workloads))
    runs = first_replicate(comparison.runs[workload])
    if size is None or not runs:
        return None
    tables = {policy: comparison.tables(run) for policy, run in runs.items()}
    first = next(iter(tables.values()))
    nodes = _nodes(pd.concat([described_nodes(one.replay) for one in tables.values()]), resource)
    if not len(nodes):
        return None
    timed = first.run.pending_time_meaningful
    ends = [_end(one, resource, timed) for one in tables.values()]
    end = max(ends) if timed else min(ends)
    if timed and not balanced and (stated_us := stated_end_us(first.replay.run)):
        end = stated_us / 1e6
    if not end > 0:
        return None

    most_rows, bins = size
    row_of = _rows(nodes["group"], most_rows)
    rows = int(row_of[-1]) + 1
    is_merged = rows < len(nodes)
    edges = np.linspace(0, end, bins + 1)
    frames = []
    for policy, one in tables.items():
        held = held_by_node(one, resource, timed, pd.Index(nodes["node"]), edges, balanced or _in_use)
        capacity = np.broadcast_to(nodes["capacity"].to_numpy()[:, None], held.shape)
        if is_merged:  # a mean of full and empty nodes would look like half-full ones
            fullness = held / capacity if balanced else held.sum(axis=1, keepdims=True) / capacity
            group = np.broadcast_to(pd.factorize(nodes["group"])[0][:, None], held.shape)
            order = np.lexsort((-fullness, group), axis=0)
            held = np.take_along_axis(held, order, axis=0)
            capacity = np.take_along_axis(capacity, order, axis=0)
        firsts = np.flatnonzero(np.diff(row_of, prepend=-1))
        share = 100 * np.add.reduceat(held, firsts) / np.add.reduceat(capacity, firsts)
        cells = {"row": np.repeat(np.arange(rows), bins), "bin": np.tile(np.arange(bins), rows)}
        frames.append(pd.DataFrame({"policy": policy, **cells, "allocated": share.ravel()}))

    is_first = ~nodes["group"].duplicated().to_numpy()
    groups = dict(zip(nodes["group"][is_first].astype(str), row_of[is_first].tolist(), strict=True))
    counts = np.bincount(row_of)
    labels = [nouns.count(int(size), "node") for size in counts] if is_merged else nodes["label"].tolist()
    return NodeUse(
        replicate_title(comparison, workload, first.run),
        resource,
        timed,
        float(edges[1] - edges[0]),
        tuple(labels),
        groups if len(groups) > 1 else {},
        is_merged,
        balanced is not None,
        pd.concat(frames, ignore_index=True),
    )


def replicate_title(comparison: Comparison, workload: str, run: Run) -> str:
    """Name the run that a figure shows."""
    if workload in comparison.of_whole_replays:
        return "whole replay"
    return run.replicate_label or f"seed {run.axes.get('seed', '')}"


def map_size(maps: int) -> tuple[int, int] | None:
    """Return the (rows, bins) that the budget allows per map."""
    allowed = CELL_BUDGET // max(1, maps)
    if allowed < MIN_CELLS:
        return None
    shrink = min(1.0, (allowed / (MAX_ROWS * MAX_BINS)) ** 0.5)
    return int(MAX_ROWS * shrink), int(MAX_BINS * shrink)


def _rows(groups: pd.Series[str], most: int) -> npt.NDArray[np.int64]:
    """Give each node its row. No row mixes groups, and each group has at least one."""
    sizes = groups.value_counts(sort=False).to_numpy()
    shares = np.clip(sizes * (most - len(sizes)) // len(groups) + 1, 1, sizes) if len(groups) > most else sizes
    firsts = np.cumsum(shares) - shares
    parts = zip(firsts, shares, sizes, strict=True)
    return np.concatenate([first + np.arange(size) * rows // size for first, rows, size in parts])


def first_replicate(runs: dict[str, list[Run]]) -> dict[str, Run]:
    """Pick each policy's run with the first shared seed, or else its own first."""
    by_seed = {policy: {run.axes.get("seed", ""): run for run in group} for policy, group in runs.items()}
    shared = [s for s in next(iter(by_seed.values()), {}) if all(s in group for group in by_seed.values())]
    return {policy: group[shared[0]] if shared else next(iter(group.values())) for policy, group in by_seed.items()}


def _nodes(nodes: pd.DataFrame, resource: str) -> pd.DataFrame:
    """Return the columns node, label, group and capacity of the nodes that have the resource, in the rows' order."""
    kind = [c for c in ("gpu_model", "gpu_count", "cpu_milli", "memory_b") if c in nodes.columns]
    kept = nodes.loc[node_capacity(nodes, resource) > 0].drop_duplicates("node", keep="last").copy()
    kept["group"] = _groups(kept)
    kept["is_other"] = kept["group"] == "other"
    kept["natural"] = [node_sort_key(str(name)) for name in kept["node"]]
    kept = kept.sort_values(["is_other", "group", *kind, "natural"], kind="stable")
    kept["capacity"] = node_capacity(kept, resource).astype("float64")
    preferred = _distinguishing(kept, "preferred_labels")
    kept["label"] = kept["node"].astype(str) + (" (" + preferred + ")").where(preferred != "", "")
    return kept[["node", "label", "group", "capacity"]].reset_index(drop=True)


def _groups(nodes: pd.DataFrame) -> pd.Series[str]:
    """Name the group of each node: its pool and the labels that pods prefer, or one of these if that makes too many."""
    pools = _distinguishing(nodes, "pool")
    labels = _distinguishing(nodes, "preferred_labels")
    divides_a_pool = bool((labels.groupby(pools).nunique() > 1).any())
    both = (pools + " " + labels).str.strip() if divides_a_pool else pools
    for names in (both, pools, labels):
        if 1 < names.nunique() <= MAX_GROUPS:
            return names.replace("", "other")
    return pd.Series("other", nodes.index)


def _distinguishing(nodes: pd.DataFrame, column: str) -> pd.Series[str]:
    """Return a column as text; empty if it is missing, or the same on all nodes."""
    if column not in nodes or nodes[column].nunique(dropna=False) < 2:
        return pd.Series("", nodes.index)
    return nodes[column].astype(object).fillna("").astype(str)


def node_sort_key(name: str) -> str:
    """Sort node-2 before node-10."""
    return re.sub(r"\d+", lambda digits: digits[0].zfill(12), name)


def _end(tables: RunTables, resource: str, timed: bool) -> float:
    if timed:
        return tables.run.t_end_us / 1e6
    return float(_arrived(tables, resource)[-1]) if len(tables.pods) else 0.0


def _arrived(tables: RunTables, resource: str) -> Floats:
    """Compute the demand in percent of capacity once each pod has arrived; pods are listed in the order of their
    creation."""
    demand = np.cumsum(tables.pods[REQUEST[resource]].to_numpy(dtype=np.float64))
    return np.asarray(100 * demand / float(_nodes(tables.nodes, resource)["capacity"].sum()))


def _in_use(run: RunTables) -> Arrays:
    """Return :func:`node_intervals` without DaemonSets that are alone, which put no node in use."""
    intervals = node_intervals(run)
    return intervals | {name: np.where(intervals["workload_pods"] > 0, intervals[name], 0) for name in REQUEST}


def held_by_node(
    tables: RunTables, resource: str, timed: bool, nodes: pd.Index[str], edges: Floats, intervals: Intervals = _in_use
) -> Floats:
    """Compute the mean amount held per node and bin, float64[nodes, bins]."""
    if timed:
        held_by = pd.DataFrame(intervals(tables.replay))
        rows = nodes.get_indexer(pd.Index(tables.nodes["node"]))[held_by["row"].to_numpy()]
        amounts = held_by[resource]
        start, stop = (held_by[name].to_numpy() / 1e6 for name in ("begin", "end"))
    else:
        rows = nodes.get_indexer(pd.Index(tables.pods["node"]))
        amounts = tables.pods[REQUEST[resource]] * tables.held_node
        start, stop = _arrived(tables, resource), np.full(len(rows), np.inf)
    known = rows >= 0
    amount, start, stop = amounts.to_numpy(dtype=np.float64)[known], start[known], stop[known]
    # A node's allocation integrated up to each edge; differences give the bins.
    integrals = [
        np.bincount(rows[known], amount * np.clip(edge - start, 0, stop - start), minlength=len(nodes))
        for edge in edges
    ]
    stacked: Floats = np.stack(integrals)
    held: Floats = (stacked[1:] - stacked[:-1]).T / (edges[1:] - edges[:-1])
    return held


BAR_BUDGET = 400_000
"""Bars of all Gantt charts in a page, at about 16 bytes each."""


@dataclass(frozen=True)
class Gantt:
    """The data of a Gantt chart.

    Attributes:
        runs: Per policy, its name and one list per attribute of its bars, in order of start. ``node`` and ``job`` are
            positions in ``nodes`` and ``jobs``. ``gap`` (since the last start), ``duration`` and ``wait`` are in ms.
            The page opens on the first two: the baseline, and the policy under study.
    """

    caption: str
    nodes: list[str]
    jobs: list[str]
    runs: list[dict[str, Any]]

    def encoded(self) -> str:
        """Return the data as compressed JSON in base64."""
        text = json.dumps({"nodes": self.nodes, "jobs": self.jobs, "runs": self.runs}, separators=(",", ":"))
        return base64.b64encode(zlib.compress(text.encode(), 4)).decode()


def gantt(comparison: Comparison, workload: str) -> Gantt | None:
    """Collect one bar per pod that held a node; None if there is none, or the replay has no times.

    Beyond the budget, the last policies are omitted (two always remain), and then the latest pods.
    """
    runs = {p: run for p, run in first_replicate(comparison.runs[workload]).items() if run.pending_time_meaningful}
    if not runs:
        return None
    budget = BAR_BUDGET // len(comparison.workloads)
    order = dict.fromkeys([comparison.baseline, *comparison.answer.policies, *runs])
    shown = [policy for policy in order if policy in runs]
    shown = shown[: max(2, budget // max(1, *(run.counts.get("pods", 0) for run in runs.values())))]
    limit = budget // len(shown)
    bars, names = {}, set()
    for policy in shown:
        tables = comparison.tables(runs[policy])
        bars[policy] = pod_bars(tables)
        names |= {*tables.nodes["node"].tolist(), *bars[policy]["node"].unique()}
    if not any(map(len, bars.values())):
        return None
    replicate = replicate_title(comparison, workload, runs[shown[0]])
    caption = f"One bar per pod, coloured by job ({replicate})."
    if any(comparison.mean(policy, workload, "lost_pods") > 0 for policy in shown):
        caption += " A red end marks an interruption."
    if len(shown) < len(runs):
        caption += f" Limited to {len(shown)} of {len(runs)} policies."
    if any(len(frame) > limit for frame in bars.values()):
        caption += f" Limited to the first {limit:,} pods that start under each policy."
        bars = {policy: frame[:limit] for policy, frame in bars.items()}
    nodes = pd.Series(sorted(names, key=lambda name: (node_sort_key(name), name)))
    jobs = pd.concat([frame["job"] for frame in bars.values() if len(frame)]).drop_duplicates()
    columns = [
        {
            "policy": policy,
            "node": positions(frame["node"], nodes).tolist(),
            "job": positions(frame["job"], jobs).tolist(),
            "gap": np.diff(frame["start"], prepend=0).tolist(),
            **{name: frame[name].tolist() for name in ("pod", "duration", "wait", "interrupted")},
        }
        for policy, frame in bars.items()
    ]
    return Gantt(caption, nodes.tolist(), jobs.tolist(), columns)


def pod_bars(run: RunTables) -> pd.DataFrame:
    """List the pods that held a node, in the order of their starts, with times in ms."""
    times = (seconds(run.pods["t_create_us"]), seconds(run.pods["t_scheduled_us"]), end_seconds(run))
    created, start, end = (np.rint(1000 * values[run.held_node]).astype(np.int64) for values in times)
    interrupted = run.pods["outcome"].isin(states.INTERRUPTED).to_numpy(dtype=np.int8)[run.held_node]
    bars = run.pods.loc[run.held_node, ["pod", "job", "node"]]
    bars = bars.assign(start=start, duration=(end - start).clip(min=0), wait=start - created, interrupted=interrupted)
    return bars.sort_values("start", kind="stable")
