"""Measure a workload's size and offered load, and find out whether it is synthetic."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import numpy as np

from ksched.report.data.job_classes import seconds
from ksched.report.data.occupancy import REQUEST, mean_capacity
from ksched.report.data.results import Results, Run, RunTables
from ksched.result_directory.layout import read_json


class WorkloadProfile(NamedTuple):
    """The workload of one run.

    Attributes:
        span_s: Length of the arrival period; 0 for a single burst and for a replay without times.
        load: Resource -> requested resource-seconds over the capacity of that period. Without a period, requests
            over capacity.
        immediate: Share of the pods that never waited; NaN in a replay without times.
    """

    jobs: int
    pods: int
    nodes: int
    span_s: float
    load: Mapping[str, float]
    immediate: float


def workload_profile(run: RunTables) -> WorkloadProfile:
    """Measure the jobs of a run. A service counts for its lifetime within the arrival period."""
    replicas = run.replicas
    span, immediate, weights = 0.0, math.nan, np.ones(len(replicas))
    if run.run.pending_time_meaningful and len(replicas):
        submitted = seconds(replicas["t_submit_us"])
        begin, end = float(np.nanmin(submitted)), float(np.nanmax(submitted))
        span = end - begin
        if run.run.replicate.get("includes_drain"):  # nothing arrives while the cluster drains
            span = float(np.diff(np.clip(np.array(run.periods_us) / 1e6, begin, end)).sum())
        elif run.run.replicate.get("measure_to_us") is not None:
            end, span = run.interval_us[1] / 1e6, run.duration_us / 1e6
        if span:
            nominal = replicas["nominal_s"].to_numpy(dtype="float64")
            lifetime = np.fmin(seconds(replicas["t_end_us"]), end) - submitted
            weights = np.where(np.isnan(nominal), lifetime, nominal) / span
        immediate = float(((replicas["wait_s"] == 0) & replicas["t_start_us"].notna()).mean())
    load = {
        resource: float(np.nansum(weights * replicas[REQUEST[resource]].to_numpy())) / capacity
        for resource, capacity in mean_capacity(run).items()
    }
    return WorkloadProfile(len(run.job_records), len(replicas), run.nodes["node"].nunique(), span, load, immediate)


def is_synthetic(results: Results, run: Run) -> bool | None:
    """Test whether ksched's generator made a run's trace; None if that is unknown.

    For a run that does not record it, look among the traces that the experiment file names.
    """
    if "synthetic" in run.trace:
        return bool(run.trace["synthetic"])
    if run.replicate.get("kind") == "draw":
        return True
    name = run.trace.get("name")
    for source in _strings([results.experiment.get("trace"), (results.experiment.get("axes") or {}).get("trace")]):
        if ":" in source and source.replace(":", "-") == name:  # a public trace, such as openb:default
            return False
        manifest = read_json(results.origin / source / "manifest.json")
        if manifest and manifest.get("name") == name:
            return bool(manifest.get("generator"))
    return None


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping | list):
        for inner in value.values() if isinstance(value, Mapping) else value:
            yield from _strings(inner)
