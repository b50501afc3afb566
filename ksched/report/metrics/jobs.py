"""Metrics over the table ``jobs``: final states, and useful and wasted work."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

import numpy as np

from ksched.common.accounting import states
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import end_seconds
from ksched.report.data.occupancy import REQUEST, mean_capacity, measured_us
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.needs import TIMED
from ksched.report.metrics.registry import Better, Metric, metric

_WORK_RESOURCES = ("cpu", "gpu")


@once_a_run
def _jobs_by_state(run: RunTables) -> Counter[str]:
    return Counter(columns_of(run, "job_records")["state"].tolist())


def _count(name: str, title: str, counted: Sequence[str], better: Better, meaning: str) -> Metric:
    def function(run: RunTables) -> float:
        return float(sum(_jobs_by_state(run)[state] for state in counted))

    return Metric(f"{name}_jobs", title, "jobs", better, function, meaning=meaning)


JOB_COUNTS = (
    _count("submitted", "Submitted jobs", states.ALL, "none", "All jobs of the run, whatever their final state."),
    _count("completed", "Completed jobs", [states.COMPLETED], "higher", "Jobs whose replicas all ran to their end."),
    _count(
        "lost", "Lost jobs", states.LOST, "lower",
        "Jobs that were killed or failed and were not restarted, or that a job policy rejected.",
    ),
    _count(
        "never_started", "Jobs that never started", [states.NEVER_STARTED], "lower",
        "Jobs of which no replica ever had a node.",
    ),
    _count(
        "still_running", "Jobs still running", [states.STILL_RUNNING], "none",
        "Jobs that had started and not ended when the run ended; in inflate and snapshot replays, the placed jobs.",
    ),
    _count(
        "deleted", "Deleted jobs", [states.DELETED], "none",
        "Jobs that started and were then deleted by the trace, as services are.",
    ),
)  # fmt: skip


@metric(
    "goodput", title="Goodput", unit="%", better="higher", parts=_WORK_RESOURCES, term="{part} goodput", needs=(TIMED,)
)
def goodput(run: RunTables) -> Mapping[str, float]:
    """Useful CPU-seconds and GPU-seconds, at nominal speed, as a share of the cluster's capacity over the run.
    Work counts at the trace's requests, so the share can exceed 100% under a policy that lowers them.
    """
    if not run.run.pending_time_meaningful or not run.duration_us:
        return {}
    offered = {resource: milli / 1000 * run.duration_us / 1e6 for resource, milli in mean_capacity(run).items()}
    return {part: 100 * _useful_work(run, part) / offered[part] for part in _WORK_RESOURCES if part in offered}


def _useful_work(run: RunTables, resource: str) -> float:
    """Sum the useful resource-seconds in the measurement interval, spreading a pod's work evenly over its run time."""
    if not run.run.replicate:
        return _work(run, "useful", resource)
    pods = columns_of(run.with_warm_up, "pods")
    began, ended = 1e6 * pods.seconds("t_running_us"), 1e6 * end_seconds(run.with_warm_up)
    share = measured_us(run, began, ended) / np.maximum(ended - began, 1)
    # The checkpoints of a lost replica are worthless, and the added pods of an elastic job have no work of their own.
    replicas = columns_of(run.with_warm_up, "replicas")
    given = replicas.floats(REQUEST[resource]) * (replicas.floats("useful_s") > 0)
    requests = np.append(given, 0)[run.with_warm_up.replica_rows]  # a policy may have changed those of the pods
    return float(f"{np.nansum(share * pods.floats('useful_s') * requests) / 1000:.12g}")


@metric(
    "wasted_work",
    title="Wasted work",
    unit="h",
    better="lower",
    parts=_WORK_RESOURCES,
    term="wasted {part} time",
    needs=(TIMED,),
)
def wasted_work(run: RunTables) -> Mapping[str, float]:
    """CPU-hours and GPU-hours spent on lost replicas, on work that had to be repeated, and on restart overhead."""
    if not run.run.pending_time_meaningful:
        return {}
    if run.run._missed_faults:
        return {}
    return {part: _work(run, "wasted", part) / 3600 for part in _WORK_RESOURCES if part in run.resources}


def _work(run: RunTables, kind: str, resource: str) -> float:
    """Sum resource-seconds, rounded so that equal work split into different attempts compares as equal."""
    work_s = columns_of(run, "job_records").floats(f"{kind}_{resource}_s", 0.0)
    return float(f"{work_s.sum():.12g}")
