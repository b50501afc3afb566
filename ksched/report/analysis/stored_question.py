"""The migration of results that name no primary metric, and whose plan is older than the key ``asks``."""

from __future__ import annotations

from ksched.question import Workload, metrics_of_features, metrics_of_replay


def earlier_metrics(workload: Workload) -> tuple[str, ...]:
    """Return the metrics that the releases up to 0.16 reported first for such results."""
    metrics: list[str] = []
    if "energy" in workload.keys:
        metrics += ["energy", "power_final"]
    if "run_time" in workload.keys:
        metrics.append("completion_mean")
    metrics += metrics_of_replay(workload._replace(changes_run_times=False))
    metrics += [name for name in metrics_of_features(workload) if name in ("service_outage", "startup_mean")]
    return tuple(metrics)
