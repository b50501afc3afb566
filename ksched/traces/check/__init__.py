"""Validate a trace. A finding is an ``error`` if results would be wrong, and a ``warning`` if they may mislead."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ksched.traces.check import demand, rows, usage, workloads
from ksched.traces.check.finding import Finding, Severity
from ksched.traces.trace import Trace

PROBES: tuple[Callable[[Trace], Iterator[Finding]], ...] = (
    demand.offered,
    demand.in_all,
    demand.of_some_nodes,
    demand.invalid,
    rows.missing,
    rows.nothing,
    rows.units,
    rows.time_unit,
    rows.too_small,
    rows.inversions,
    rows.zero_durations,
    rows.endless,
    rows.censoring,
    rows.gaps,
    rows.duplicates,
    rows.heavy_tail,
    rows.quality,
    usage.unmatched,
    usage.implausible,
    workloads.counts,
    workloads.dependencies,
    workloads.ignored,
)


def check(trace: Trace, scheduler: demand.Scheduler | None = None) -> list[Finding]:
    """Return all findings, most severe first.

    ``scheduler`` decides which pods are infeasible; the command passes
    ``ksched.experiments.inspection.feasibility.schedulable``.
    Without it, only resources, node affinity and taints are considered.
    """
    found = [*demand.infeasible(trace, scheduler), *(finding for probe in PROBES for finding in probe(trace))]
    rank = {"error": 0, "warning": 1, "info": 2}
    return sorted(found, key=lambda finding: rank[finding.severity])


__all__ = ["Finding", "Severity", "check"]
