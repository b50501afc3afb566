"""Metrics over the table ``startup``, which runs with latencies have: how long pods take to start, and with what."""

from __future__ import annotations

import math
from collections.abc import Mapping

import pandas as pd

from ksched.report.control_plane_tables import PHASES, STARTUP
from ksched.report.metrics.reduced import REDUCED
from ksched.report.metrics.registry import Metric
from ksched.report.results import RunTables, once_a_run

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
