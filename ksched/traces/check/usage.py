"""Check the table ``usage`` against the pods."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from ksched.common import nouns
from ksched.common.warning_record import Rank
from ksched.traces.check.finding import Finding, pod_row
from ksched.traces.trace import Array, Trace, column, valid
from ksched.traces.usage_windows import MEANS, OF_POD, OF_REQUEST, PEAKS, is_pod_usage, name_codes, pod_rows

_ROUNDING = 1 + 1e-6
"""Usage is stored with fewer digits than limits are."""


def unmatched(trace: Trace) -> Iterator[Finding]:
    """Name the series that match no pod, whether the import left them out or the trace has them."""
    for record in trace.manifest.records:
        if record.kind in ("unmatched-usage", "unread-usage", "usage-gaps"):
            numbers = {} if record.count is None else {"series": record.count}
            yield Finding(record.kind, "warning" if record.rank > Rank.NOTE else "info", record.text, numbers)
    if (usage := trace.table("usage")) is None:
        return
    is_of_pod = column(usage, "subject") == OF_POD
    row = pod_rows(usage, trace.pods)
    unknown = np.unique(column(usage, "subject_id")[is_of_pod & (row < 0)])
    if len(unknown):
        listed = nouns.first_of(list(map(str, unknown)), 5)
        text = (
            f"table usage has {len(unknown):,} series whose subject_id is no pod_id, which a replay ignores: {listed}"
        )
        yield Finding("unmatched-usage", "warning", text, {"series": len(unknown)})
    lacks = np.bincount(row[is_of_pod & (row >= 0)], minlength=len(trace.pods)) == 0
    if is_of_pod.any() and lacks.any():
        text = f"{lacks.sum():,} of {len(lacks):,} pods have no recorded usage, so they use what they request"
        text += f"; the first is {pod_row(trace, int(lacks.argmax()))}"
        yield Finding("missing-usage", "warning" if lacks.mean() > 0.5 else "info", text, {"pods": int(lacks.sum())})


def implausible(trace: Trace) -> Iterator[Finding]:
    """Find usage that the source's cluster cannot have had, which suggests a wrong unit."""
    if (usage := trace.table("usage")) is None or not len(trace.pods):
        return
    row = pod_rows(usage, trace.pods)
    unit = column(usage, "unit")
    is_read = (row >= 0) & is_pod_usage(usage)
    of_container = is_read & valid(usage, "container")
    _, moments = np.unique(column(usage, "t0")[of_container], return_inverse=True)
    nodes, codes = name_codes(usage, "node")
    moments = moments * len(nodes) + codes[of_container]
    _, of_pod = np.unique(moments * len(trace.pods) + row[of_container], return_inverse=True)

    def peaks(mean: str) -> Array:
        values = np.where(valid(usage, mean), column(usage, mean), column(usage, PEAKS[mean]))
        amounts = np.where(unit == OF_REQUEST, values * column(trace.pods, MEANS[mean])[row], values)
        amounts[of_container] = np.bincount(of_pod, amounts[of_container])[of_pod]
        largest = np.zeros(len(trace.pods))
        np.maximum.at(largest, row[is_read], amounts[is_read])
        return largest / _ROUNDING

    cpu = peaks("cpu_mean")
    memory = peaks("mem_mean")
    bounds = (
        ("usage-above-nodes", "CPU than any node has", cpu, column(trace.nodes, "cpu_milli").max(initial=0)),
        ("usage-above-nodes", "memory than any node has", memory, column(trace.nodes, "memory_b").max(initial=0)),
        ("usage-above-limit", "memory than their limit, and are killed", memory, column(trace.pods, "memory_limit")),
    )
    for code, problem, used, bound in bounds:
        exceeds = (bound > 0) & (used > bound)
        if exceeds.any():
            text = f"{exceeds.sum():,} of {len(used):,} pods at times use more {problem}"
            text += f"; the first is {pod_row(trace, int(exceeds.argmax()))}"
            yield Finding(code, "warning", text, {"pods": int(exceeds.sum())})
