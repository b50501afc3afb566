"""Check for duplicate and dominant rows, and report the importer's quality flags."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.common import nouns
from ksched.traces.check.finding import Finding
from ksched.traces.load import lifetimes, requests
from ksched.traces.schema import Quality
from ksched.traces.trace import Trace, column, valid

TAIL_SHARE = 0.5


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
