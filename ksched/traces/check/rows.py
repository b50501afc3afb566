"""Check the rows of ``pods``: duplicates, heavy tails, quality flags, inconsistent times and gaps in the recording."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.common import nouns
from ksched.traces.check.finding import Finding, Severity, pod_row
from ksched.traces.load import lifetimes, requests
from ksched.traces.schema import EndState, Quality
from ksched.traces.times import cut_off
from ksched.traces.trace import Array, Trace, column, valid

TAIL_SHARE = 0.5
GAP_SHARE = 0.05
HOUR_US = 3600 * 10**6


def duplicates(trace: Trace) -> Iterator[Finding]:
    """Find pods that repeat another's times and CPU, which suggests up-sampling or double recording."""
    pods = trace.pods
    start, end, known = lifetimes(trace)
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
    text = f"the largest 1 % of pods hold {share:.0%} of the {resource} time; run times have C2 {spread:.3g}"
    if np.isfinite(alpha):
        text += f" and tail index {alpha:.2f}"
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
        yield Finding("dropped", "info", f"the importer dropped {nouns.count(count, 'row')}: {reason}", {"rows": count})
    for value, count in trace.manifest.unknown_values.items():
        text = f"the importer does not recognize {value}, found in {nouns.count(count, 'row')} of the source"
        yield Finding("unknown-value", "warning", text, {"rows": count})


def inversions(trace: Trace) -> Iterator[Finding]:
    pods = trace.pods
    steps = [name for name in ("t_submit", "t_eligible", "t_sched", "t_start", "t_end") if valid(pods, name).any()]
    for i, late in enumerate(steps):
        for early in steps[:i]:
            both = valid(pods, early) & valid(pods, late)
            bad = both & (column(pods, late) < column(pods, early))
            if bad.any():
                row = int(np.argmax(bad))
                text = f"{late} is before {early} in {int(bad.sum())} pods, the first in {pod_row(trace, row)}"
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
        text = f"{int(never.sum())} pods never ran in the source: their run time is unknown, they leave at t_end"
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
    long = np.flatnonzero((steps > GAP_SHARE * span) & (steps > 100 * np.median(steps)))
    if len(long):
        after = int(long[-1]) + 1
        days = steps[long].sum() / 86_400e6
        text = (
            f"{len(long)} gaps without arrivals, {days:.1f} of {span / 86_400e6:.1f} days in all; "
            f"{len(submit) - after} of {len(submit)} pods come after the last, at {submit[after] / 1e6:,.0f} s"
        )
        numbers = {"gaps": len(long), "days": float(days), "pods_before_last": after}
        yield Finding("clock-gap", "warning", text, numbers)
