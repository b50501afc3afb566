"""Collect the pods of one replicate for the page's Gantt chart, which templates/gantt.js draws."""

from __future__ import annotations

import base64
import json
import zlib
from dataclasses import dataclass
from typing import Any

import numpy as np
import pandas as pd

from ksched.accounting import states
from ksched.report.analysis.comparison import Comparison
from ksched.report.data.job_classes import end_seconds, positions, seconds
from ksched.report.data.results import RunTables
from ksched.report.views.node_use import first_replicate, node_sort_key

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
