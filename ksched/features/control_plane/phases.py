"""Divide the time from a replica's submission to its start into phases, and measure the scheduler's throughput."""

from __future__ import annotations

import math
from collections.abc import Mapping

import numpy as np
import pandas as pd

from ksched.report.data.column_arrays import ColumnArrays, columns_of
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.needs import TIMED, feature_need
from ksched.report.metrics.registry import REDUCED, Metric, metric
from ksched.report.views.series import Floats

PHASE_NAMES = {
    "create": "waiting for the controller",
    "rejected": "rejected attempts",
    "queue": "queueing",
    "schedule": "scheduling",
    "bind": "binding",
    "pull": "pulling images",
    "start": "starting containers",
}
"""In the order in which they happen. Those up to the binding add up to the wait."""
AFTER_CREATION = ["queue", "schedule", "bind", "pull", "start"]
"""The phases that the table ``startup`` has."""
NEEDS_LATENCIES = feature_need(
    "control_plane", "a control plane with latencies or faults", "set `cluster: {preset: realistic}`"
)
_STATISTICS = ("mean", "p50", "p99")


@once_a_run
def phases(run: RunTables) -> pd.DataFrame | None:
    """Return :func:`phases_of_any_run`, or None if the control plane has no latencies."""
    return phases_of_any_run(run) if "startup" in run.run.counts else None


def phases_of_any_run(run: RunTables) -> pd.DataFrame | None:
    """Return the seconds of each replica that ran in each phase, summed over its starts; None if none ran."""
    seconds = _phases_of_pods(run)
    return None if seconds is None else seconds.groupby("replica")[list(PHASE_NAMES)].sum()


def _phases_of_pods(run: RunTables) -> pd.DataFrame | None:
    if not run.run.pending_time_meaningful:
        return None
    # A comparison may have left out the pods that never ran, whose time counts for their successors.
    seconds = _phases_of_all_pods(run.replay if len(run.replay.pods) == run.run.counts["pods"] else RunTables(run.run))
    seconds = seconds[seconds.index.isin(run.pods.index)]
    return seconds if len(seconds) else None


@once_a_run
def _phases_of_all_pods(run: RunTables) -> pd.DataFrame:
    """Return the seconds of each pod that ran in each phase, its own ``total`` since creation, and its ``replica``."""
    pods = columns_of(run, "pods")
    created = pods.floats("t_create_us")
    ran = pods.is_known("t_running_us")
    needed, first_created, stuck = _beginnings(run, created, ran)
    us = pd.DataFrame({"create": first_created - needed, "rejected": created - first_created - stuck})
    startup = run.optional("startup")
    if startup is None:
        us["queue"] = pods.floats("t_running_us") - created
        us = us[ran]
    else:
        recorded = {phase: ColumnArrays(startup).floats(f"{phase}_us") for phase in AFTER_CREATION}
        us = us.iloc[startup["row"].to_numpy(dtype=np.int64)].assign(**recorded)
    seconds = us.reindex(columns=list(PHASE_NAMES), fill_value=0.0) / 1e6
    rows = seconds.index.to_numpy()
    seconds["total"] = seconds[AFTER_CREATION].sum(axis=1)
    seconds["start"] += stuck[rows] / 1e6
    replica = run.replica_rows[rows]
    seconds["replica"] = np.where(replica < 0, -1 - rows, replica)  # each surplus pod counts as one
    return seconds


def _beginnings(run: RunTables, created: Floats, ran: np.ndarray) -> tuple[Floats, Floats, Floats]:
    """Return for each pod since when its replica has needed one, and when the first pod since then was created (us).

    The third array says how long the pods in between held a node without running, as on a crashed node.
    """
    pods = columns_of(run, "pods")
    order = np.argsort(run.replica_rows, kind="stable")
    replica = run.replica_rows[order]
    earlier = np.roll(order, 1)
    is_first = (np.diff(replica, prepend=-1) != 0) | (replica < 0)
    replicas = columns_of(run, "replicas")
    submitted = np.append(replicas.floats("t_submit_us"), np.nan)[replica]  # surplus pods have no replica
    since = np.where(is_first, submitted, pods.floats("t_end_us")[earlier])
    since = np.fmin(since, created[order])  # a replacement may exist before its predecessor has ended

    # The attempts that never ran belong to the next one that does.
    begins = is_first | ran[earlier]
    leader = np.maximum.accumulate(np.where(begins, np.arange(len(order)), 0))
    is_after_stuck = ~begins & run.held_node[earlier]
    stuck = np.fmax(since - pods.floats("t_scheduled_us")[earlier], 0.0)
    stuck = np.cumsum(np.where(is_after_stuck, stuck, 0.0))
    position = np.argsort(order)
    by_pod = leader[position]
    return since[by_pod], created[order][by_pod], stuck[position] - stuck[by_pod]


def _of_starts(statistic: str) -> Metric:
    word, reduce = REDUCED[statistic]

    def function(run: RunTables) -> float:
        seconds = _phases_of_pods(run) if "startup" in run.run.counts else None
        return math.nan if seconds is None else reduce(seconds["total"].to_numpy())

    return Metric(
        f"startup_{statistic}", f"Start-up time, {statistic}", "s", "lower", function, common="t_running_us",
        meaning=f"{word} of the seconds from creation until a pod was reported running, where the cluster has "
        "latencies. Every attempt counts separately; compared on replicas that ran under both policies.",
        needs=(NEEDS_LATENCIES,),
    )  # fmt: skip


def _of_phases(statistic: str) -> Metric:
    word, reduce = REDUCED[statistic]

    def function(run: RunTables) -> Mapping[str, float]:
        seconds = phases(run)
        return {} if seconds is None else {str(name): reduce(values.to_numpy()) for name, values in seconds.items()}

    return Metric(
        f"startup_phase_{statistic}", f"Start-up phase, {statistic}", "s", "lower", function, common="t_running_us",
        meaning=f"{word} of the seconds that a replica spent in each phase, summed over its starts: waiting for "
        "the controller (`create`), earlier pods that never ran and the back-off after them (`rejected`), the "
        "scheduler's `queue`, its decision (`schedule`), `bind`, image `pull` and container `start`.",
        parts=tuple(PHASE_NAMES), needs=(NEEDS_LATENCIES,),
    )  # fmt: skip


@metric(
    "scheduling_throughput", title="Scheduling throughput", unit="pods/s", better="higher", needs=(NEEDS_LATENCIES,)
)
def scheduling_throughput(run: RunTables) -> float:
    """Replicas that got a node, per second in which at least one of them was waiting for its first node.

    For a burst, that is its size divided by the time until its last binding. Rejected pods do not count.
    """
    if "startup" not in run.run.counts or not run.run.pending_time_meaningful:
        return math.nan
    placed = run.replicas[run.replicas["t_start_us"].notna()].sort_values("t_submit_us")
    times = ColumnArrays(placed)
    submitted = times.floats("t_submit_us")
    busy_until = np.maximum.accumulate(times.floats("t_start_us"))
    busy_from = np.maximum(submitted, np.append(0.0, busy_until)[:-1])
    busy_us = float((busy_until - busy_from).sum())
    return len(placed) / busy_us * 1e6 if busy_us else math.nan


@metric("rejected_pods", title="Pods rejected by a kubelet", unit="pods", better="lower", needs=(TIMED,))
def rejected_pods(run: RunTables) -> float:
    """Pods that were bound to a node whose kubelet did not admit them, as when two schedulers chose the same node."""
    if not run.run.pending_time_meaningful:
        return math.nan
    return float((columns_of(run, "pods").is_known("t_scheduled_us") & ~run.held_node).sum())


@metric("conflict_rate", title="Conflict rate", unit="%", better="lower", needs=(TIMED,))
def conflict_rate(run: RunTables) -> float:
    """The share of all bindings that a kubelet rejected, as when two schedulers chose the same node."""
    bindings = int(columns_of(run, "pods").is_known("t_scheduled_us").sum())
    if not bindings or not run.run.pending_time_meaningful:
        return math.nan
    return 100 * (bindings - int(run.held_node.sum())) / bindings


PHASE_METRICS = (
    *map(_of_starts, _STATISTICS),
    *map(_of_phases, _STATISTICS),
    scheduling_throughput,
    rejected_pods,
    conflict_rate,
)
