"""Check for missing or zero requests, values in the wrong unit, and placements on nodes that are too small."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.objects.resources import shown
from ksched.traces.check.finding import Finding, pod_row
from ksched.traces.load import lifetimes, missing_requests, requests
from ksched.traces.trace import Trace, column, valid

SCALES = {
    "cpu": {100: "hundredths of a core", 1000: "thousandths of a core"},
    "memory": {1024: "KiB", 1 << 20: "MiB", 1 << 30: "GiB"},
    "gpu": {100: "percent of a GPU", 1000: "thousandths of a GPU"},
}
"""Possible source units, by the factor between them and cores, bytes or GPUs."""
TOO_LARGE = 0.1
"""The share of oversized pods that suggests a wrong unit, if all request multiples of ROUND_CORES."""
ROUND_CORES = 5000
LEAST = {"cpu": (10, "cores read as millicores"), "memory": (1 << 20, "MiB or GiB read as bytes")}
"""The smallest plausible requests."""
CENTURY_US = 100 * 366 * 86_400 * 10**6
NAMES = {"cpu": ("cpu", 1), "memory": ("memory", 1), "gpu": ("GPUs", 1000)}


def missing(trace: Trace) -> Iterator[Finding]:
    """Find pods with unknown requests."""
    for name, (count, text) in missing_requests(trace).items():
        yield Finding("missing-request", "warning", text, {name: count})


def nothing(trace: Trace) -> Iterator[Finding]:
    """Find pods that request no CPU."""
    asked = requests(trace)
    none = (asked["cpu"] == 0) & valid(trace.pods, "cpu_milli")
    if none.any():
        empty = none & (asked["memory"] == 0) & (asked["gpu"] == 0)
        text = (
            f"{int(none.sum()):,} of {len(none):,} pods request no CPU, {int(empty.sum()):,} of them no resource; "
            f"the first is {pod_row(trace, int(none.argmax()))}: they use only pod slots, so packing looks better "
            "than it is"
        )
        yield Finding("zero-request", "warning", text, {"pods": int(none.sum()), "nothing": int(empty.sum())})


def units(trace: Trace) -> Iterator[Finding]:
    """Find requests that exceed every node by a round factor, or are implausibly small."""
    nodes = trace.nodes
    largest = {
        "cpu": int(column(nodes, "cpu_milli").max(initial=0)),
        "memory": int(column(nodes, "memory_b").max(initial=0)),
        "gpu": int(column(nodes, "gpu_count").max(initial=0)) * 1000,
    }
    for resource, values in requests(trace).items():
        asked = values[values > 0]
        if not len(asked) or not largest[resource]:
            continue
        above = float((asked > largest[resource]).mean())
        scale = next((s for s in SCALES[resource] if asked.max() <= largest[resource] * s), None)
        likely = above > 0.5 or (above >= TOO_LARGE and resource == "cpu" and not (asked % ROUND_CORES).any())
        if likely and scale is not None:
            text = (
                f"{above:.0%} of the pods with {resource} request more than any node has, but 1/{scale:,} of it "
                f"would fit: is the source's unit {SCALES[resource][scale]}?"
            )
            yield Finding("unit", "warning", text, {"share": above, "factor": scale})
        elif resource in LEAST and asked.max() < LEAST[resource][0]:
            text = f"no pod requests more than {int(asked.max())} {'m' if resource == 'cpu' else 'bytes'} of {resource}"
            yield Finding("unit", "warning", f"{text}: {LEAST[resource][1]}?", {"largest": int(asked.max())})


def time_unit(trace: Trace) -> Iterator[Finding]:
    """Warn if the trace spans less than a second or more than a century."""
    start, end, known = lifetimes(trace)
    if trace.manifest.time_quality == "none" or not known.any():
        return
    span = int(end.max() - start.min())
    if 0 < span < 10**6 and len(start) > 1:
        text = f"the whole trace spans {span / 1e6:.3g} s: were seconds read as microseconds?"
        yield Finding("time-unit", "warning", text, {"span_s": span / 1e6})
    elif span > CENTURY_US:
        text = f"the trace spans {span / CENTURY_US * 100:,.0f} years: were nanoseconds read as microseconds?"
        yield Finding("time-unit", "warning", text, {"span_s": span / 1e6})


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
