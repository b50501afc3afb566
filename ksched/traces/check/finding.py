"""The result of a trace check."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from ksched.traces.trace import Trace, workload_rows

Severity = Literal["info", "warning", "error"]


@dataclass(frozen=True)
class Finding:
    """One finding. ``code`` is stable across versions, and ``numbers`` are the values in the message."""

    code: str
    severity: Severity
    message: str
    numbers: Mapping[str, float] = field(default_factory=dict)


def pod_row(trace: Trace, row: int) -> str:
    """Describe a row of ``pods``, with its workload's name in the source."""
    workload = int(workload_rows(trace)[row])
    name = trace.workloads.column("name")[workload].as_py()
    if not name:
        return f"row {row + 1} of pods"
    several = trace.workloads.column("n_pods")[workload].as_py() > 1
    number = f", pod {trace.pods.column('index')[row]}" if several else ""
    return f"row {row + 1} of pods ({name}{number})"
