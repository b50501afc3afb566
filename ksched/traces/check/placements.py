"""Check recorded placements against the trace's nodes."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.objects.resources import shown
from ksched.traces.check.finding import Finding, pod_row
from ksched.traces.load import requests
from ksched.traces.trace import Trace, column, valid

NAMES = {"cpu": ("cpu", 1), "memory": ("memory", 1), "gpu": ("GPUs", 1000)}


def too_small(trace: Trace) -> Iterator[Finding]:
    """Find pods placed on nodes that are too small even when empty."""
    pods, nodes = trace.pods, trace.nodes
    placed = np.flatnonzero(valid(pods, "node_id"))
    if not len(placed):
        return
    ids = column(nodes, "node_id")
    order = np.argsort(ids)
    node = order[np.searchsorted(ids[order], column(pods, "node_id")[placed])]
    there = {
        "cpu": column(nodes, "cpu_milli"),
        "memory": np.where(valid(nodes, "memory_b"), column(nodes, "memory_b"), np.iinfo(np.int64).max),
        "gpu": column(nodes, "gpu_count").astype(np.int64) * 1000,
    }
    asked = requests(trace)
    more = {resource: asked[resource][placed] > there[resource][node] for resource in there}
    wrong = np.logical_or.reduce(list(more.values()))
    if wrong.any():
        first = int(np.argmax(wrong))
        resource = next(r for r in more if more[r][first])
        name, unit = NAMES[resource]
        amounts = [int(v) // unit for v in (asked[resource][placed[first]], there[resource][node[first]])]
        text = (
            f"the source ran {int(wrong.sum()):,} pods on nodes too small for them, so one of its tables is wrong; "
            f"the first is {pod_row(trace, int(placed[first]))}: {name} {shown(name, amounts[0])} on "
            f"{nodes.column('name')[int(node[first])]}, which has {shown(name, amounts[1])}"
        )
        yield Finding("misplaced", "warning", text, {"pods": int(wrong.sum()), "row": int(placed[first]) + 1})
