"""The core metrics: pod outcomes, waiting and completion times, and cluster allocation."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import numpy as np
import numpy.typing as npt

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Floats, Ints
from ksched.report.data.column_arrays import ColumnArrays, columns_of
from ksched.report.data.counting import arrivals_us, durations_us
from ksched.report.data.measured_time import state_weights
from ksched.report.data.occupancy import cluster_states, state_series
from ksched.report.data.queueing import has_queued
from ksched.report.data.results import RunTables, last_attempts, once_a_run
from ksched.report.metrics import bounds
from ksched.report.metrics.capacity import CAPACITY
from ksched.report.metrics.energy import ENERGY
from ksched.report.metrics.fairness import FAIRNESS
from ksched.report.metrics.fragmentation import fragmentation_final, fragmentation_ratio_final, idle_gpu_final
from ksched.report.metrics.interruptions import evicted_pods, lost_pods, moved_pods, moved_pods_in_window
from ksched.report.metrics.jobs import JOB_COUNTS, goodput, wasted_work
from ksched.report.metrics.needs import FILLED, TIMED
from ksched.report.metrics.placement import PLACEMENT
from ksched.report.metrics.registry import (
    REDUCED,
    RESOURCE_NAMES,
    Better,
    Covers,
    Metric,
    is_shipped,
    metric,
    percentile,
)

SECOND_US = 1_000_000
_RESOURCES = tuple(RESOURCE_NAMES)

# --- pods ---------------------------------------------------------------------------------------------------------


@once_a_run
def was_placed(run: RunTables) -> npt.NDArray[np.bool_]:
    """Find the replicas that got a node. In a replay without times only the last attempt counts."""
    if run.run.pending_time_meaningful:
        return columns_of(run, "replicas").is_known("t_start_us")
    return last_attempts(run, run.held_node, False)


@metric("scheduled_pods", title="Scheduled pods", unit="pods", better="higher")
def scheduled_pods(run: RunTables) -> float:
    """Replicas that were bound to a node that accepted them, except those permanently lost with their node. A pod and
    its replacements are one replica."""
    replicas = columns_of(run, "replicas")
    lost_with_node = replicas.is_in("state", [states.FAILED]) & replicas.is_in("reason", [states.NODE_LOST])
    return float((was_placed(run) & ~lost_with_node).sum())


@metric("unscheduled_pods", title="Unscheduled pods", unit="pods", better="lower")
def unscheduled_pods(run: RunTables) -> float:
    """Replicas that never had a node: given up, rejected, or still pending, gated or not created when the run ended."""
    return float((~was_placed(run)).sum())


@metric(
    "unscheduled_by_reason",
    title="Unscheduled",
    unit="pods",
    better="lower",
    parts_default=0.0,
    term="unscheduled pods ({part})",
)
def unscheduled_by_reason(run: RunTables) -> Mapping[str, float]:
    """Unscheduled replicas by their last reason; by their last pod's outcome where no reason was recorded."""
    if was_placed(run).all():
        return {}
    outcomes = last_attempts(run, run.pods["outcome"].to_numpy(dtype="object"), "not created")
    reasons = run.replicas["reason"].astype("object")
    counts = reasons.where(reasons.notna(), outcomes)[~was_placed(run)].value_counts()
    return {str(reason): float(counts[reason]) for reason in sorted(counts.index)}


@metric("finished_pods", title="Finished pods", unit="pods", better="higher", needs=(TIMED,))
def finished_pods(run: RunTables) -> float:
    """Replicas that ran to their end; not defined where the replay ends no pod."""
    if not run.run.pending_time_meaningful:
        return math.nan
    return float(columns_of(run, "replicas").is_in("state", [states.COMPLETED]).sum())


@metric("failed_pods", title="Failed pods", unit="pods", better="lower")
def failed_pods(run: RunTables) -> float:
    """Attempts that failed, were rejected by their node or were lost with it. Evictions do not count."""
    return float(columns_of(run, "pods").is_in("outcome", ["failed"]).sum())


@metric("preempted_pods", title="Preempted pods", unit="pods", better="lower")
def preempted_pods(run: RunTables) -> float:
    """Pods that were preempted by pods of higher priority, whether they ran or only had a node reserved."""
    return float(columns_of(run, "pods").is_in("outcome", ["preempted"]).sum())


# --- times --------------------------------------------------------------------------------------------------------


@once_a_run
def pending_seconds(run: RunTables) -> Floats:
    """Return each started replica's time without a node since its first pod was created."""
    replicas = columns_of(run, "replicas")
    creation_us = _elapsed_us(replicas, "t_submit_us", "t_create_us")
    waited_us = (replicas.floats("wait_s") * SECOND_US).round() - creation_us
    return _known(run, waited_us[replicas.is_known("t_start_us")] / SECOND_US)


@once_a_run
def turnaround_seconds(run: RunTables) -> Floats:
    """Return each completed replica's time from its first pod's creation to its end."""
    replicas = columns_of(run, "replicas")
    elapsed_us = _elapsed_us(replicas, "t_create_us", "t_end_us")
    return _known(run, elapsed_us[replicas.is_in("state", [states.COMPLETED])] / SECOND_US)


@once_a_run
def job_seconds(run: RunTables) -> Floats:
    """Return each completed job's completion time."""
    return _known(run, columns_of(run, "job_records").floats("jct_s"))


@once_a_run
def job_wait_seconds(run: RunTables) -> Floats:
    """Return each started job's total wait."""
    jobs = columns_of(run, "job_records")
    return _known(run, jobs.floats("wait_s")[jobs.is_known("t_start_us")])


def _elapsed_us(rows: ColumnArrays, begin: str, end: str) -> Floats:
    """Subtract two columns of times as integers, which is exact; NaN where either is missing."""
    return np.where(rows.is_known(begin) & rows.is_known(end), rows.ints(end) - rows.ints(begin), np.nan)


def _known(run: RunTables, seconds: Floats) -> Floats:
    """Drop unknown times; all of them in a replay without times."""
    return seconds[~np.isnan(seconds)] if run.run.pending_time_meaningful else np.zeros(0)


_TIMES = {
    "pending": (
        "Pending time", "wait per pod", pending_seconds, "t_scheduled_us",
        "seconds that a replica was without a node since its first pod's creation, gaps between attempts included, "
        "over started replicas; compared on those that started under both policies",
    ),
    "completion": (
        "Completion time", "pod completion time", turnaround_seconds, "t_finished_us",
        "seconds from the creation of a replica's first pod to its completion; compared on replicas that completed "
        "under both policies",
    ),
    "job_wait": (
        "Job wait", "job wait", job_wait_seconds, "t_start_us",
        "total wait of a job since its submission or release (of its replica that waited longest), over started jobs; "
        "compared on jobs that started under both policies",
    ),
    "job_completion": (
        "Job completion time", "JCT", job_seconds, "t_finished_us",
        "seconds from a job's submission, or its release by its dependencies, to its completion (JCT); "
        "compared on jobs that completed under both policies",
    ),
}  # fmt: skip
TAILS: dict[str, tuple[str, Callable[[Any], float]]] = {
    "p999": ("99.9th percentile", lambda values: percentile(values, 99.9)),
    "max": ("Maximum", lambda values: float(values.max())),
}
_ADJECTIVES = {"p50": "median", "p999": "p99.9", "max": "maximum"}
_TESTED_BY_PERIODS = {"job_wait": (*REDUCED, "max"), "job_completion": tuple(REDUCED), "pending": ("mean",)}
"""The statistics that periods of one replay test at the stated error rate (tests/benchmarks/period_rates.py)."""


def _of_times(name: str, statistic: str) -> Metric:
    title, term, seconds, column, meaning = _TIMES[name]
    word, reduce = (REDUCED | TAILS)[statistic]

    def function(run: RunTables) -> float:
        values = seconds(run)
        return reduce(values) if len(values) else math.nan

    declared = Metric(
        f"{name}_{statistic}", f"{title}, {statistic.replace('p999', 'p99.9')}", "s", "lower", function,
        common=column, whole_jobs=name.startswith("job_"), meaning=f"{word} of the {meaning}.",
        term=f"{_ADJECTIVES.get(statistic, statistic)} {term}", needs=(TIMED,),
        bound=bounds.MEAN_JCT if (name, statistic) == ("job_completion", "mean") else None,
    )  # fmt: skip
    if statistic in _TESTED_BY_PERIODS.get(name, ()):
        return replace(declared, topic="waits", tested_by="periods")
    return declared


_SINCE_RELEASE = " since release"
_COUNTED_FROM_SUBMISSION = (*_TIMES, "slowdown", "waiting_by", "finish_time_fairness")


def since_release(declared: Metric) -> Metric:
    """Label a time that begins with a job's submission, for a workload in which that is the job's release."""
    if not (declared.name.startswith(_COUNTED_FROM_SUBMISSION) and declared.unit in ("s", "x")):
        return declared
    if not is_shipped(declared):
        return declared
    term = declared.term or declared.noun("{part}")
    return replace(declared, title=declared.title + _SINCE_RELEASE, term=term + _SINCE_RELEASE)


def is_since_release(declared: Metric) -> bool:
    """Return whether :func:`since_release` has labelled a metric."""
    return declared.title.endswith(_SINCE_RELEASE)


@metric("waiting_jobs", title="Waiting jobs", unit="%", better="lower", is_plural=True, needs=(TIMED,))
def waiting_jobs(run: RunTables) -> float:
    """Share of the jobs that queued: for resources, or for more than a second for the control plane, not counting their
    own scheduling decision. One that never started counts only if the run has a horizon."""
    if not run.run.pending_time_meaningful:
        return math.nan
    return 100 * float(has_queued(run).mean()) if len(columns_of(run, "job_records")) else 0.0


@metric(
    "pending_censored",
    title="Pending time censored",
    unit="pods",
    better="lower",
    term="pods with censored wait",
    needs=(TIMED,),
)
def pending_censored(run: RunTables) -> float:
    """Replicas whose pending time is right-censored: never bound, so known only to exceed what was observed of it."""
    return float((~was_placed(run)).sum()) if run.run.pending_time_meaningful else math.nan


@metric("makespan", title="Makespan", unit="s", better="lower", needs=(TIMED,), bound=bounds.MAKESPAN)
def makespan(run: RunTables) -> float:
    """First submission to last end. Defined only when every replica completed, or is a service that ran until the
    trace deleted it: otherwise the policy that leaves most work undone would look fastest."""
    replicas = columns_of(run, "replicas")
    served = replicas.is_in("state", [states.DELETED]) & ~replicas.is_known("nominal_s")
    done = replicas.is_in("state", [states.COMPLETED]) | (served & last_attempts(run, run.held_node, False))
    if not run.run.pending_time_meaningful or not len(done) or not done.all():
        return math.nan
    return float(replicas.ints("t_end_us").max() - arrivals_us(run.run, replicas).min()) / SECOND_US


# --- the cluster --------------------------------------------------------------------------------------------------


def _weights(run: RunTables, column: str, times: Ints) -> Floats:
    """Weigh each state by the requests that run in it. Utilisation is a share of the run's own length instead."""
    kind, _, resource = column.partition("_")
    if kind == "allocated":
        return durations_us(run.periods_us, times)
    exact = cluster_states(run.replay)
    loads = exact.get(f"load_{resource}", np.ones(len(exact["t_us"])))  # that of disks is only sampled
    return state_weights(run, times, exact["t_us"], loads)


def _final(run: RunTables, column: str) -> float:
    return float(columns_of(run, "samples").floats(column)[-1])


def _peak(run: RunTables, column: str) -> float:
    times, values = state_series(run, column)
    if run.run.replicate and run.run.pending_time_meaningful:
        values = values[durations_us(run.periods_us, times) > 0]
    return float(np.fmax.reduce(values, initial=math.nan))


def weighted_mean(run: RunTables, column: str) -> float:
    """Average a state of the cluster: over time, each value holding until the next one; in an untimed replay over
    arrived pods instead, so that every arrival counts equally. NaN samples are left out."""
    times, values = state_series(run, column)
    if not len(times):
        return math.nan
    if run.run.pending_time_meaningful:
        weights = _weights(run, column, times)
    else:
        weights = np.diff(columns_of(run, "samples").floats("arrived_pods"), prepend=0.0)
    kept = np.isfinite(values)
    if not weights[kept].sum() > 0:
        return float(values[kept].mean()) if kept.any() and not run.run.replicate else math.nan
    mean = float(np.average(values[kept], weights=weights[kept]))
    # Equal integrals that were summed over different intervals must compare as equal.
    return round(mean, 12) if run.run.pending_time_meaningful else mean


_STATES: dict[str, tuple[str, str, str, Better, str]] = {
    "allocation": (
        "allocated", "Allocation", "utilisation", "none", "requested share of the cluster's capacity (utilisation)",
    ),
    "imbalance": (
        "imbalance", "Imbalance", "load imbalance", "lower", "standard deviation over nodes of their allocated share",
    ),
    "stranded": (
        "stranded", "Stranded capacity", "fragmentation", "lower",
        "share of capacity that is free on nodes that cannot fit a pod drawn from the workload (fragmentation)",
    ),
}  # fmt: skip
_OF_STATES: dict[str, tuple[str, str, Callable[[RunTables, str], float]]] = {
    "mean": ("mean", "Mean over time (over arrived pods in an inflated replay) of the", weighted_mean),
    "final": ("final", "At the end of the run: the", _final),
    "max": ("peak", "Highest value in the run of the", _peak),
}


def _of_states(name: str, statistic: str) -> Metric:
    column, title, term, better, meaning = _STATES[name]
    word, when, reduce = _OF_STATES[statistic]

    def function(run: RunTables) -> Mapping[str, float]:
        samples = columns_of(run, "samples")
        if not len(samples):
            return {}
        has_disk = f"{column}_disk" in samples and samples.is_known(f"{column}_disk").any()
        resources = (*run.resources, "disk") if has_disk else run.resources
        return {resource: 100 * reduce(run, f"{column}_{resource}") for resource in resources}

    meaning = f"{when} {meaning}."
    if statistic == "mean" and better != "none":
        meaning += " Each moment of a timed replay is weighted by the running requests."
    if statistic != "final":
        meaning += " Estimated from samples." if name == "stranded" else " Exact in timed replays, otherwise sampled."
    parts = (*_RESOURCES, "disk") if name == "stranded" else _RESOURCES
    shipped = Metric(f"{name}_{statistic}", f"{title}, {word}", "%", better, function, meaning=meaning, parts=parts)
    adjective = "" if statistic == "mean" else word
    covers: Covers = "jobs" if statistic == "final" else "run"
    return replace(shipped, term=f"{adjective} {{part}} {term}", covers=covers)


@metric(
    "idle_final",
    title="Idle capacity, final",
    unit="%",
    better="lower",
    parts=_RESOURCES,
    term="idle {part} capacity",
    topic="fill",
    needs=(FILLED,),
)
def idle_final(run: RunTables) -> Mapping[str, float]:
    """Share of the cluster's capacity that no pod has requested at the end; defined only for `inflate` replays."""
    if run.run.trace.get("mode") != "inflate" or not len(columns_of(run, "samples")):
        return {}
    return {resource: 100 - 100 * float(run.samples[f"allocated_{resource}"].iloc[-1]) for resource in run.resources}


@metric("nodes_used", title="Nodes used", unit="nodes", bound=bounds.NODES_USED)
def nodes_used(run: RunTables) -> float:
    """Nodes that held at least one of the pods at some time."""
    nodes = columns_of(run, "pods").codes("node")[0][run.held_node]
    return float(len(np.unique(nodes[nodes >= 0])))


BUILT_IN: tuple[Metric, ...] = (
    *JOB_COUNTS,
    scheduled_pods,
    unscheduled_pods,
    unscheduled_by_reason,
    finished_pods,
    failed_pods,
    preempted_pods,
    *(_of_times(name, statistic) for name in _TIMES for statistic in REDUCED),
    *(_of_times(name, statistic) for name in ("job_wait", "job_completion") for statistic in TAILS),
    waiting_jobs,
    pending_censored,
    makespan,
    goodput,
    *(_of_states(name, statistic) for name in _STATES for statistic in _OF_STATES),
    idle_final,
    idle_gpu_final,
    fragmentation_final,
    fragmentation_ratio_final,
    nodes_used,
    *PLACEMENT,
    *CAPACITY,
    *FAIRNESS,
    lost_pods,
    evicted_pods,
    moved_pods,
    moved_pods_in_window,
    wasted_work,
    *ENERGY,
)
"""The core metrics in table order. The registry appends those of the features."""
