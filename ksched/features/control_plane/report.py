"""Metrics over the table ``startup``, which runs with latencies have: how long pods take to start, and with what."""

from __future__ import annotations

import math
from collections.abc import Mapping

import numpy as np
import pandas as pd

from ksched.report.data.columns import Column, Table, time_column
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.registry import REDUCED, Metric, metric


# The columns of ``startup`` and ``control_plane``, which runs with latencies have.
def _phase(name: str, meaning: str) -> Column:
    return Column(name, "integer", meaning, "us")


STARTUP = Table(
    "startup",
    "One row a pod that ran, in the order of `pods`, where the cluster has latencies: what the time from its creation "
    "until it was reported running was for. The phases follow each other without a gap.",
    (
        Column("pod", "text", "Namespace and name."),
        Column("row", "integer", "Its row in `pods`, from 0."),
        _phase("queue_us", "Waiting for the scheduler, failed attempts and back-off included."),
        _phase("schedule_us", "The scheduling cycle that found its node."),
        _phase("bind_us", "From that decision until the api-server had the binding: Permit, PreBind, Bind."),
        _phase(
            "pull_us",
            "Until its last image was there. What runs before that one is pulled counts here: init containers.",
        ),
        _phase("start_us", "All else on the node: hearing of the pod, its sandbox and containers, reporting it."),
    ),
)

PHASES = tuple(name for name in STARTUP.names if name.endswith("_us"))
"""The columns of ``startup`` whose sum is the start-up time, in the order in which they happen."""


def _requests(component: str, of: str) -> Column:
    return Column(f"{component}_requests", "integer", f"Requests of {of} to the api-server.")


def _queue(name: str, meaning: str) -> Column:
    return Column(name, "integer", f"Pods in the scheduler's queue now: {meaning}.", "pods")


CONTROL_PLANE = Table(
    "control_plane",
    "One row a sample, where the cluster has latencies or faults: what there was to do since the sample before. "
    "Renewals of leases are not among it: they are not simulated one by one.",
    (
        time_column("t_us", "When the sample was taken, as in `samples`."),
        _requests("scheduler", "the scheduler"),
        _requests("controller", "controllers"),
        _requests("kubelet", "kubelets"),
        _requests("other", "other clients, such as the one that submits the workloads"),
        Column("watch_events", "integer", "Events sent to watching clients."),
        Column("etcd_writes", "integer", "Objects written to etcd, or deleted there."),
        Column("etcd_write_mean_us", "number", "Mean time such a write took; null without any.", "us"),
        Column("etcd_write_p99_us", "number", "The 99th percentile of it.", "us"),
        _queue("active_pods", "ready to be scheduled"),
        _queue("backoff_pods", "tried, and backing off"),
        _queue("unschedulable_pods", "tried, and waiting for something to change"),
    ),
)


PHASE_NAMES = {
    "queue": "waiting in the queue",
    "schedule": "being scheduled",
    "bind": "being bound",
    "pull": "pulling images",
    "start": "starting containers",
}
_STATISTICS = ("mean", "p50", "p99")


@once_a_run
def phases(run: RunTables) -> pd.DataFrame | None:
    """Seconds by phase (column) of every pod that ran; None where the cluster has no latencies, or no pod ran."""
    startup = run.optional(STARTUP.name)
    if startup is None or not run.run.pending_time_meaningful:
        return None
    startup = startup[startup["row"].isin(run.pods.index)]
    seconds = startup[list(PHASES)].astype("float64") / 1e6
    return seconds.rename(columns=lambda name: name.removesuffix("_us")) if len(seconds) else None


def _of_starts(statistic: str) -> Metric:
    word, reduce = REDUCED[statistic]

    def function(run: RunTables) -> float:
        found = phases(run)
        return math.nan if found is None else reduce(found.sum(axis=1).to_numpy())

    return Metric(
        f"startup_{statistic}", f"Start-up time, {statistic}", "s", "lower", function, common="t_running_us",
        meaning=f"{word} of the seconds from creation until a pod was reported running, where the cluster has "
        "latencies. Every attempt counts separately; compared on replicas that ran under both policies.",
    )  # fmt: skip


def _of_phases(statistic: str) -> Metric:
    word, reduce = REDUCED[statistic]

    def function(run: RunTables) -> Mapping[str, float]:
        found = phases(run)
        return {} if found is None else {str(name): reduce(values.to_numpy()) for name, values in found.items()}

    return Metric(
        f"startup_phase_{statistic}", f"Start-up phase, {statistic}", "s", "lower", function, common="t_running_us",
        meaning=f"{word} of the seconds that pods which ran spent in the queue, being scheduled, being bound, with "
        "their images being pulled, and being started.",
    )  # fmt: skip


STARTUP_METRICS = (*map(_of_starts, _STATISTICS), *map(_of_phases, _STATISTICS))


# Metrics over the table ``control_plane``, which runs with latencies or faults have.
REQUESTS = tuple(name for name in CONTROL_PLANE.names if name.endswith("_requests"))
"""Columns of ``control_plane``: requests by who made them."""
QUEUES = tuple(name for name in CONTROL_PLANE.names if name.endswith("_pods"))
"""Pods that wait for the scheduler, by what for."""


@metric("api_requests", title="Requests to the api-server", unit="requests", better="lower")
def api_requests(run: RunTables) -> float:
    """Requests of all components and users together, over the run; renewals of leases are not counted."""
    load = run.optional(CONTROL_PLANE.name)
    return math.nan if load is None else float(load[list(REQUESTS)].to_numpy().sum())


@metric("etcd_write_mean", title="Write to etcd, mean", unit="s", better="lower")
def etcd_write_mean(run: RunTables) -> float:
    """Mean of the seconds from when the api-server sent a write to etcd until it was answered."""
    load = run.optional(CONTROL_PLANE.name)
    if load is None or not load["etcd_writes"].any():
        return math.nan
    written = load[load["etcd_writes"] > 0]
    return float(np.average(written["etcd_write_mean_us"], weights=written["etcd_writes"])) / 1e6
