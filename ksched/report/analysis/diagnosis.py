"""Diagnose an experiment: its workload, variation between seeds, differences in placement, and unplaced pods."""

from __future__ import annotations

import hashlib
import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common import features
from ksched.common.accounting.states import WAITING_FOR_DEPENDENCY
from ksched.common.files import read_json
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import arrivals_us
from ksched.report.data.given_cluster import is_bought, largest_cluster, node_sizes
from ksched.report.data.measured_time import runs_as_batch
from ksched.report.data.occupancy import REQUEST
from ksched.report.data.results import REPLICA_KEY, Results, Run, RunTables, last_attempts


@dataclass(frozen=True)
class Fingerprint:
    """Digests of the parts of one run; if they differ between seeds, the seed varies that part."""

    pods: str
    order: str
    times: str
    nodes: str
    placement: str


_ASPECTS = {
    "pods": "the sample of pods",
    "order": "arrival order",
    "times": "arrival times",
    "nodes": "the cluster",
    "placement": "tie-breaking and other random choices",
}


def fingerprint(tables: RunTables) -> Fingerprint:
    """Compute digests of pods, arrival order and times, nodes and placements of one run."""
    # Replicas, not pods: how often a pod is restarted is an outcome, not a property of the workload.
    replicas = columns_of(tables, "replicas")
    submit_us = arrivals_us(tables.run, replicas)
    by_name = np.lexsort((replicas["replica"], replicas["workload"]))
    # The table is in the order of the releases, which is an outcome too.
    ties = by_name if features.holder(tables.run.facts) else np.arange(len(replicas))
    by_arrival = ties[np.argsort(submit_us[ties], kind="stable")]
    key = [replicas[name] for name in REPLICA_KEY]

    nodes = columns_of(tables, "nodes")
    given = np.flatnonzero(~is_bought(tables))
    known = ("node", "cpu_milli", "memory_b", "gpu_count", "gpu_model", "zone")
    shape = [nodes[name] for name in known if name in nodes]
    return Fingerprint(
        pods=_digest([*key, replicas["cpu_milli"], replicas["memory_b"], replicas["gpu_milli"]], by_name),
        order=_digest(key, by_arrival),
        times=_digest([*key, submit_us], by_name),
        nodes=_digest(shape, given[np.argsort(nodes["node"][given], kind="stable")]),
        placement=_digest([*key, last_nodes(tables)], by_name),
    )


def last_nodes(tables: RunTables) -> npt.NDArray[np.object_]:
    """Return the node of each replica's last attempt; a missing value where it has none."""
    return last_attempts(tables, columns_of(tables, "pods")["node"], None)


def _digest(columns: Iterable[npt.NDArray[Any]], rows: npt.NDArray[np.intp]) -> str:
    digest = hashlib.sha256()
    for column in columns:
        values = column[rows]
        digest.update(ascii(values.tolist()).encode() if values.dtype == object else values.tobytes())
    return digest.hexdigest()


def seed_variation(prints: Sequence[Fingerprint]) -> list[str]:
    """Name the aspects that vary between seeds."""
    varied = {name for name in _ASPECTS if len({getattr(p, name) for p in prints}) > 1}
    if "pods" in varied:
        varied -= {"order", "times"}  # other pods trivially arrive in another order
    if len(varied) > 1:
        varied.discard("placement")  # a consequence, not a source of variation
    return [words for name, words in _ASPECTS.items() if name in varied]


STILL_COMPARED = (
    "scheduled_pods",
    "unscheduled_pods",
    "unscheduled_by_reason",
    "failed_pods",
    "submitted_jobs",
    "completed_jobs",
    "lost_jobs",
    "never_started_jobs",
    "still_running_jobs",
    "deleted_jobs",
    "rejected_jobs",
    "deadline_misses",
)
"""An empty cluster is balanced and has no fragments, but only trivially: compare it on these metrics alone."""


@dataclass
class Refusals:
    """Why runs placed no pod: the pods of the largest run by their reason."""

    reasons: Counter[str] = field(default_factory=Counter)

    def add(self, run: RunTables) -> None:
        """Count the pods of one more run."""
        reasons = Counter(run.replicas["reason"].dropna())
        del reasons[WAITING_FOR_DEPENDENCY]
        # Replicates repeat the same pods, so their counts do not add up.
        if reasons.total() > self.reasons.total():
            self.reasons = reasons

    def sentence(self) -> str:
        """Give the commonest reason: "SsdMemory: no SSD (pods: 40)"."""
        if not self.reasons:
            return "no node was evaluated"
        reason, pods = self.reasons.most_common(1)[0]
        total = self.reasons.total()
        return f"{reason} (pods: {pods:,})" if pods == total else f"{reason} (pods: {pods:,} of {total:,})"


def placed_nothing(run: RunTables) -> bool:
    """Test whether pods were submitted and none ever got a node."""
    return bool(len(columns_of(run, "replicas"))) and not columns_of(run, "pods").is_known("t_scheduled_us").any()


class WorkloadProfile(NamedTuple):
    """The workload of one run.

    Attributes:
        nodes: Their number. Here and in ``load``, a node group counts with its limit.
        span_s: Length of the arrival period; 0 for a single burst and for a replay without times.
        load: Resource -> requested resource-seconds over the capacity of that period. Without a period, and for a
            batch, requests over capacity.
        immediate: Share of the pods that never waited; NaN in a replay without times.
        sizes: The CPU (millicores), memory (bytes) and GPUs of each kind of node.
        is_batch: Whether most jobs run mainly after the last arrival, so that their arrivals have no rate.
    """

    jobs: int
    pods: int
    nodes: int
    span_s: float
    load: Mapping[str, float]
    immediate: float
    sizes: frozenset[tuple[int, int, int]] = frozenset()
    is_batch: bool = False


def workload_profile(run: RunTables) -> WorkloadProfile:
    """Measure the jobs of a run. A service counts for its lifetime within the arrival period."""
    replicas = columns_of(run, "replicas")
    span, immediate, weights = 0.0, math.nan, np.ones(len(replicas))
    is_batch = False
    if run.run.pending_time_meaningful and len(replicas):
        submitted = arrivals_us(run.run, replicas) / 1e6
        begin, end = float(np.nanmin(submitted)), float(np.nanmax(submitted))
        span = end - begin
        if run.run.replicate.get("includes_drain"):  # nothing arrives while the cluster drains
            span = float(np.diff(np.clip(np.array(run.periods_us) / 1e6, begin, end)).sum())
        elif run.run.replicate.get("measure_to_us") is not None:
            end, span = run.interval_us[1] / 1e6, run.duration_us / 1e6
            submitted = np.maximum(submitted, run.interval_us[0] / 1e6)  # a service may be running already
        nominal = replicas.floats("nominal_s")
        arrives_at_once = runs_as_batch(run)
        is_batch = arrives_at_once and not np.isnan(nominal).all()
        if span and not arrives_at_once:
            lifetime = np.fmin(replicas.seconds("t_end_us"), end) - submitted
            weights = np.where(np.isnan(nominal), lifetime, nominal) / span
        immediate = float(((replicas["wait_s"] == 0) & replicas.is_known("t_start_us")).mean())
    nodes, capacities = largest_cluster(run)
    load = {
        resource: float(np.nansum(weights * replicas[REQUEST[resource]])) / capacity
        for resource, capacity in capacities.items()
    }
    jobs = len(columns_of(run, "job_records"))
    return WorkloadProfile(jobs, len(replicas), nodes, span, load, immediate, node_sizes(run), is_batch)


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


def suspensions(run: Run) -> pd.DataFrame:
    """List when a job policy stopped which job. Kueue enforces quotas under every policy, and does not count."""
    if "job_events" not in run.counts:
        return pd.DataFrame()
    events = run.table("job_events", ["t_us", "job", "action", "plugin"])
    return events[(events["action"] == "suspend") & (events["plugin"] != "Kueue")]
