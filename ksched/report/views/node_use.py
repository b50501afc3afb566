"""What each node holds over time in one replicate.

The heat map gets bins, so that large clusters stay readable. The Gantt chart, which templates/gantt.js draws, gets
pods.
"""

from __future__ import annotations

import base64
import json
import re
import zlib
from dataclasses import dataclass
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.accounting import states
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.job_classes import Floats, end_seconds, positions, seconds
from ksched.report.data.occupancy import REQUEST, node_capacity, node_intervals
from ksched.report.data.results import Run, RunTables

MOST_ROWS = 24
MOST_BINS = 40
FEWEST_CELLS = 200
CELL_BUDGET = 24_000
"""Cells of all heat maps of one report; more maps get coarser, so that the page stays small."""


@dataclass(frozen=True)
class NodeUse:
    """``cells``: columns policy, row, bin, allocated (percent of the row's capacity, mean over the bin). ``labels``:
    the row labels. ``width`` of a bin: seconds, or percent of arrived demand; bins start at 0."""

    seed: str
    resource: str
    timed: bool
    width: float
    labels: tuple[str, ...]
    cells: pd.DataFrame


def node_use(comparison: Comparison, workload: str, resource: str) -> NodeUse | None:
    """Compute the allocation per group of nodes and time of one seed, the first that all policies share.

    Nodes of the same kind are adjacent, and each row merges as many neighbours as needed. None when there are more maps
    than the budget allows, or nothing to show.
    """
    size = _size(len(comparison.policies) * len(comparison.workloads))
    runs = first_replicate(comparison.runs[workload])
    if size is None or not runs:
        return None
    tables = {policy: comparison.tables(run) for policy, run in runs.items()}
    first = next(iter(tables.values()))
    nodes = _nodes(first.nodes, resource)
    if not len(nodes):
        return None
    timed = first.run.pending_time_meaningful
    end = min(_end(t, resource, timed) for t in tables.values())
    if not end > 0:
        return None
    rows, bins = min(size[0], len(nodes)), size[1]
    group = np.arange(len(nodes)) * rows // len(nodes)
    edges = np.linspace(0, end, bins + 1)
    capacity = np.bincount(group, weights=nodes["capacity"].to_numpy(dtype=np.float64), minlength=rows)
    found = []
    for policy, one in tables.items():
        held = _held(one, resource, timed, dict(zip(nodes["node"], group, strict=True)), rows, edges)
        share = 100 * held / capacity[:, None]
        found.append(
            pd.DataFrame(
                {
                    "policy": policy,
                    "row": np.repeat(np.arange(rows), bins),
                    "bin": np.tile(np.arange(bins), rows),
                    "allocated": share.ravel(),
                }
            )
        )
    seed = next(iter(runs.values())).axes.get("seed", "")
    width = float(edges[1] - edges[0])
    return NodeUse(seed, resource, timed, width, _labels(nodes, group, rows), pd.concat(found, ignore_index=True))


def _size(maps: int) -> tuple[int, int] | None:
    """Return the (rows, bins) that the budget allows per map."""
    allowed = CELL_BUDGET // max(1, maps)
    if allowed < FEWEST_CELLS:
        return None
    shrink = min(1.0, (allowed / (MOST_ROWS * MOST_BINS)) ** 0.5)
    return int(MOST_ROWS * shrink), int(MOST_BINS * shrink)


def first_replicate(runs: dict[str, list[Run]]) -> dict[str, Run]:
    """Pick each policy's run with the first shared seed, or else its own first."""
    by_seed = {policy: {run.axes.get("seed", ""): run for run in group} for policy, group in runs.items()}
    shared = [s for s in next(iter(by_seed.values()), {}) if all(s in group for group in by_seed.values())]
    return {policy: group[shared[0]] if shared else next(iter(group.values())) for policy, group in by_seed.items()}


def _nodes(nodes: pd.DataFrame, resource: str) -> pd.DataFrame:
    """Return columns node, kind, capacity of the nodes that have the resource, the same kinds side by side."""
    kind = [c for c in ("gpu_model", "gpu_count", "cpu_milli", "memory_b") if c in nodes.columns]
    kept = nodes.loc[node_capacity(nodes, resource) > 0].copy()
    kept["natural"] = [node_sort_key(str(name)) for name in kept["node"]]
    kept = kept.sort_values([*kind, "natural"], kind="stable").drop_duplicates("node", keep="last")
    kept["kind"] = [str(model) for model in kept["gpu_model"]] if "gpu_model" in kept else ""
    kept["capacity"] = node_capacity(kept, resource).astype("float64")
    return kept[["node", "kind", "capacity"]].reset_index(drop=True)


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


def _held(tables: RunTables, resource: str, timed: bool, group_of: dict[str, int], rows: int, edges: Floats) -> Floats:
    """Compute the mean amount held per group and bin, float64[rows, bins]."""
    if timed:
        held_by = node_intervals(tables.with_warm_up)
        names, amounts = tables.nodes["node"].take(held_by["row"].to_numpy()), held_by[resource]
        start, stop = (held_by[name].to_numpy() / 1e6 for name in ("begin", "end"))
    else:
        names, amounts = tables.pods["node"], tables.pods[REQUEST[resource]] * tables.held_node
        start, stop = _arrived(tables, resource), np.full(len(names), np.inf)
    known = names.isin(list(group_of)).to_numpy()
    group = np.array([group_of[node] for node in names[known].tolist()], dtype=np.intp)
    amount, start, stop = amounts.to_numpy(dtype=np.float64)[known], start[known], stop[known]
    # A group's allocation integrated up to each edge; differences give the bins.
    integrals = [np.bincount(group, amount * np.clip(edge - start, 0, stop - start), minlength=rows) for edge in edges]
    stacked: Floats = np.stack(integrals)
    held: Floats = (stacked[1:] - stacked[:-1]).T / (edges[1:] - edges[:-1])
    return held


def _labels(nodes: pd.DataFrame, group: npt.NDArray[np.int64], rows: int) -> tuple[str, ...]:
    """Label each row with its first node and the number of others."""
    labels = []
    for row in range(rows):
        inside = nodes["node"].to_numpy()[group == row]
        name = str(inside[0])
        labels.append(name if len(inside) == 1 else f"{name} +{len(inside) - 1}")
    return tuple(labels)


BAR_BUDGET = 400_000
"""Bars of all Gantt charts in a page, at about 16 bytes each."""


@dataclass(frozen=True)
class Gantt:
    """The data of a Gantt chart.

    Attributes:
        runs: Per policy, its name and one list per attribute of its bars, in order of start. ``node`` and ``job`` are
            positions in ``nodes`` and ``jobs``. ``gap`` (since the last start), ``duration`` and ``wait`` are in ms.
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
    shown = list(runs)[: max(2, budget // max(1, *(run.counts.get("pods", 0) for run in runs.values())))]
    limit = budget // len(shown)
    bars, names = {}, set()
    for policy in shown:
        tables = comparison.tables(runs[policy])
        bars[policy] = _bars(tables)
        names |= {*tables.nodes["node"].tolist(), *bars[policy]["node"].unique()}
    if not any(map(len, bars.values())):
        return None
    first = runs[shown[0]]
    replicate = (
        "whole replay" if workload in comparison.continuous else first.replicate.get("label", f"seed {first.seed}")
    )
    caption = f"One bar per pod, coloured by job ({replicate}); a red end marks an interruption."
    if len(shown) < len(runs):
        caption += f" Limited to the first {len(shown)} of {len(runs)} policies."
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
            **{name: frame[name].tolist() for name in ("duration", "wait", "interrupted")},
        }
        for policy, frame in bars.items()
    ]
    return Gantt(caption, nodes.tolist(), jobs.tolist(), columns)


def _bars(run: RunTables) -> pd.DataFrame:
    times = (seconds(run.pods["t_create_us"]), seconds(run.pods["t_scheduled_us"]), end_seconds(run))
    created, start, end = (np.rint(1000 * values[run.held_node]).astype(np.int64) for values in times)
    interrupted = run.pods["outcome"].isin(states.INTERRUPTED).to_numpy(dtype=np.int8)[run.held_node]
    bars = run.pods.loc[run.held_node, ["job", "node"]]
    bars = bars.assign(start=start, duration=(end - start).clip(min=0), wait=start - created, interrupted=interrupted)
    return bars.sort_values("start", kind="stable")
