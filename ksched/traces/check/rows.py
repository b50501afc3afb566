"""Check the rows of ``pods``, and their times and requests.

The checks find duplicates, heavy tails, quality flags, inconsistent times, gaps in the recording, missing or zero
requests, values in the wrong unit, and placements on nodes that are too small.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.common import nouns
from ksched.objects.resources import shown
from ksched.traces.analysis.load import lifetimes, missing_requests, requests
from ksched.traces.check.finding import Finding, Severity, pod_row
from ksched.traces.edit.rollouts import has_rollouts
from ksched.traces.schema import JOINED_ROWS, EndState, Quality
from ksched.traces.times import cut_off
from ksched.traces.trace import Array, Trace, column, valid, workload_rows

TAIL_SHARE = 0.5
GAP_SHARE = 0.05
HOUR_US = 3600 * 10**6
TIMES = {"t_submit": "submission", "t_eligible": "release", "t_sched": "placement", "t_start": "start", "t_end": "end"}


def duplicates(trace: Trace) -> Iterator[Finding]:
    """Find pods that repeat another's times and CPU, which suggests up-sampling or double recording."""
    pods = trace.pods
    start, end, known = lifetimes(trace)
    known = known & ~has_rollouts(trace.workloads)[workload_rows(trace)]  # invented times coincide by chance
    if trace.manifest.time_quality == "none" or not known.any():
        return
    end = np.where(valid(pods, "t_end"), column(pods, "t_end"), end)
    cpu = requests(trace)["cpu"]
    # Pods of one workload are equal by intent, so each counts once.
    keys = np.stack([start, end, cpu, column(pods, "workload_id")])[:, known]
    distinct = np.unique(keys, axis=1)
    twins = distinct.shape[1] - np.unique(distinct[:3], axis=1).shape[1]
    if twins:
        share = twins / pods.num_rows
        text = f"{twins} pods ({share:.1%}) duplicate the times and CPU of a pod of another workload"
        yield Finding("duplicate-rows", "warning" if share > 0.1 else "info", text, {"pods": twins})


def heavy_tail(trace: Trace) -> Iterator[Finding]:
    """Report the largest pods' share of the work, and the tail index of run times."""
    start, end, known = lifetimes(trace)
    seconds = (end - start)[known] / 1e6
    seconds = seconds[seconds > 0]
    if len(seconds) < 100:
        return
    asked = requests(trace)
    resource = "gpu" if asked["gpu"].any() else "cpu"
    work = np.sort(asked[resource][known] * ((end - start)[known] / 1e6))[::-1]
    top = max(len(work) // 100, 1)
    share = float(work[:top].sum() / work.sum()) if work.any() else 0.0
    tail = np.sort(seconds)[::-1][: max(len(seconds) // 20, 2)]
    alpha = float(1 / np.mean(np.log(tail[:-1] / tail[-1]))) if tail[0] > tail[-1] else float("inf")
    spread = float(seconds.var() / seconds.mean() ** 2)
    text = f"the largest 1% of the pods take {share:.0%} of the {resource.upper()} time"
    heavy = share > TAIL_SHARE or alpha < 1
    if heavy:
        text += ": a few pods dominate every mean, so use many replicates and compare medians too"
    numbers = {"top_share": share, "c2": spread, "tail_index": alpha}
    yield Finding("heavy-tail", "warning" if heavy else "info", text, numbers)


def quality(trace: Trace) -> Iterator[Finding]:
    bits = column(trace.pods, "quality")
    for quality in Quality:
        count = int(((bits & quality.value) != 0).sum())
        if count:
            text = f"{count} pods carry quality bit {quality.name} from their importer"
            yield Finding("quality", "info", text, {"bit": quality.value, "pods": count})
    for reason, count in trace.manifest.drops.items():
        if reason == JOINED_ROWS:
            continue
        yield Finding("dropped", "info", f"the importer dropped {nouns.count(count, 'row')}: {reason}", {"rows": count})
    for value, count in trace.manifest.unknown_by_column():
        text = f"the importer does not recognize {value}, found in {nouns.count(count, 'row')} of the source"
        yield Finding("unknown-value", "warning", text, {"rows": count})


def inversions(trace: Trace) -> Iterator[Finding]:
    pods = trace.pods
    steps = [name for name in TIMES if valid(pods, name).any()]
    called = {name: f"the {word}{trace.manifest.in_source(name.removeprefix('t_'))}" for name, word in TIMES.items()}
    for i, late in enumerate(steps):
        for early in steps[:i]:
            both = valid(pods, early) & valid(pods, late)
            bad = both & (column(pods, late) < column(pods, early))
            if bad.any():
                row = int(np.argmax(bad))
                text = f"{called[late]} is before {called[early]} in {int(bad.sum())} pods"
                text += f", the first in {pod_row(trace, row)}"
                text += _cause(column(pods, early)[bad], column(pods, late)[bad])
                yield Finding("time-inversion", "error", text, {"pods": int(bad.sum()), "row": row + 1})


def _cause(early: Array, late: Array) -> str:
    """Suggest why two times are in the wrong order."""
    if not late.any():
        return ": it is 0 there, a common placeholder for an unknown time; leave it empty"
    if (early - late).max() <= HOUR_US:
        return ", by an hour at most: if these are local times across a daylight saving change, give their zone"
    return ""


def endless(trace: Trace) -> Iterator[Finding]:
    """Find jobs with an unknown run time."""
    if trace.manifest.time_quality == "none":
        return
    rows = np.flatnonzero(cut_off(trace)[0])
    if len(rows):
        text = (
            f"{len(rows):,} pods have neither run time nor end: a replay runs them until the trace ends "
            f"and counts them as censored; the first is {pod_row(trace, int(rows[0]))}"
        )
        yield Finding("no-end", "warning", text, {"pods": len(rows), "row": int(rows[0]) + 1})


def zero_durations(trace: Trace) -> Iterator[Finding]:
    pods = trace.pods
    start, end, known = lifetimes(trace)
    zero = known & (end == start)
    if zero.any():
        text = f"{int(zero.sum())} pods of {pods.num_rows} have zero duration (run time 0, or end at submission)"
        yield Finding("zero-duration", "warning", text, {"pods": int(zero.sum())})
    unknown = ~valid(pods, "run_us") & valid(pods, "t_end")
    never = unknown & ~valid(pods, "t_sched") & (column(pods, "end_state", EndState.FINISH) == EndState.PENDING)
    if never.any():
        text = (
            f"{int(never.sum())} pods never ran in the source: their run time is unknown, they leave at their end time"
        )
        yield Finding("never-ran", "info", text, {"pods": int(never.sum())})


def censoring(trace: Trace) -> Iterator[Finding]:
    pods = trace.pods
    for name, text in (
        ("censor_left", "started before the trace: their run time is left-censored"),
        ("censor_right", "outlasted the trace: their run time is right-censored"),
    ):
        count = int(column(pods, name).sum())
        if count:
            share = count / pods.num_rows
            severity: Severity = "warning" if share > 0.05 else "info"
            yield Finding(name.replace("_", "-"), severity, f"{count} pods ({share:.1%}) {text}", {"pods": count})


def gaps(trace: Trace) -> Iterator[Finding]:
    """Find long periods without arrivals, such as an outage of the recording."""
    submit = column(trace.pods, "t_submit")
    if len(submit) < 10 or submit[-1] == submit[0]:
        return
    span = int(submit[-1] - submit[0])
    steps = np.diff(submit)
    long = np.flatnonzero((steps > GAP_SHARE * span) & (steps > 100 * np.median(steps[steps > 0])))
    if len(long):
        after = int(long[-1]) + 1
        days = steps[long].sum() / 86_400e6
        text = (
            f"{len(long)} gaps without arrivals, {days:.1f} of {span / 86_400e6:.1f} days in all; "
            f"{len(submit) - after} of {len(submit)} pods come after the last, at {submit[after] / 1e6:,.0f} s"
        )
        numbers = {"gaps": len(long), "days": float(days), "pods_before_last": after}
        yield Finding("clock-gap", "warning", text, numbers)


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
