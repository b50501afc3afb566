"""Compute each policy's own value of a few metrics, without comparing policies."""

from __future__ import annotations

import math
from collections.abc import Iterable

import pandas as pd

from ksched.report.analysis.grid import Grid
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import Metric


def metric_means(grid: Grid, metrics: Iterable[Metric]) -> pd.DataFrame:
    """Compute the ``mean`` column of ``Comparison.summary`` for some metrics.

    Args:
        grid: The runs.
        metrics: The metrics to compute.

    Returns:
        A row per workload, policy, metric and part that has a value, with these columns and ``mean``.

    Raises:
        PluginError: A metric failed on a run.
    """
    metrics, rows = list(metrics), []
    for workload in grid.workloads:
        for group in grid.replays(workload, windows=False):
            (runs,) = group.values()
            for policy in (policy for policy in grid.policies if policy in runs):
                tables = RunTables(runs[policy])
                for metric in metrics:
                    values = metric(tables).items()
                    rows += [(workload, policy, metric.name, part, v) for part, v in values if not math.isnan(v)]
    keys = ["workload", "policy", "metric", "part"]
    return pd.DataFrame(rows, columns=[*keys, "mean"]).groupby(keys, sort=False).mean().reset_index()
