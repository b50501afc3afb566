"""Metrics over what nodes do to pods and pods to nodes: the tables ``run_times`` and ``usage``."""

from __future__ import annotations

import math
from collections.abc import Mapping

import numpy as np

from ksched.report.data.columns import Column, Table, time_column
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import REDUCED, metric


@metric("interference_mean", title="Slowdown by neighbours, mean", unit="times", better="lower")
def interference_mean(run: RunTables) -> float:
    """Time that pods ran over the time they would have run alone on their node, mean over pods. Defined for runs with
    `run_time`, as are the next two."""
    return _slowdown(run, "mean")


@metric("interference_p99", title="Slowdown by neighbours, p99", unit="times", better="lower")
def interference_p99(run: RunTables) -> float:
    """What 99 of 100 pods stay below."""
    return _slowdown(run, "p99")


@metric("run_time_factor", title="Run time over that of the trace", unit="times", better="lower")
def run_time_factor(run: RunTables) -> float:
    """Time that all pods ran over the time that the trace says their work takes: neighbours and slower nodes."""
    rows = run.optional("run_times")
    return math.nan if rows is None or not rows["work_s"].sum() else float(rows["run_s"].sum() / rows["work_s"].sum())


@metric("used", title="Really used", unit="%", better="none")
def used(run: RunTables) -> Mapping[str, float]:
    """CPU and memory that pods used, mean over time, of the cluster's capacity. Defined for runs with `usage`."""
    found = {part: _over_time(run, f"used_{part}") for part in ("cpu", "memory")}
    return {part: value for part, value in found.items() if not math.isnan(value)}


@metric("overloaded_time", title="Time that nodes are overloaded", unit="%", better="lower")
def overloaded_time(run: RunTables) -> float:
    """Share of the nodes' time in which their pods wanted more CPU than they have. Defined for runs with `usage`."""
    return _over_time(run, "overloaded")


def _over_time(run: RunTables, column: str) -> float:
    """The mean of a column whose rows are about the time since the row before, in percent."""
    rows = run.optional("usage")
    if rows is None or len(rows) < 2 or rows["t_us"].iloc[-1] == rows["t_us"].iloc[0]:
        return math.nan
    return 100 * float(np.average(rows[column].iloc[1:], weights=np.diff(rows["t_us"])))


def _slowdown(run: RunTables, statistic: str) -> float:
    rows = run.optional("run_times")
    if rows is None:
        return math.nan
    ran = rows[rows["alone_s"] > 0]
    return REDUCED[statistic][1]((ran["run_s"] / ran["alone_s"]).to_numpy()) if len(ran) else math.nan


OF_EFFECTS = (interference_mean, interference_p99, run_time_factor, used, overloaded_time)


# The columns of ``run_times`` and ``usage``, which runs with the keys ``run_time`` and ``usage`` have.
RUN_TIMES = Table(
    "run_times",
    "One row for each time that a pod ran on a node until it stopped, where the experiment has `run_time`.",
    (
        time_column("t_begin_us", "When its first container started."),
        time_column("t_end_us", "When its last container ended or was stopped."),
        Column("pod", "text", "Namespace and name."),
        Column("workload", "text", "As in `pods`."),
        Column("node", "text", "The node it ran on."),
        Column("run_s", "number", "How long it ran.", "s of virtual time"),
        Column(
            "alone_s",
            "number",
            "How long the same work would have taken on this node without neighbours, by the speed at its end.",
            "s of virtual time",
        ),
        Column("work_s", "number", "How long the trace or manifest says that this work takes.", "s of virtual time"),
    ),
)

USAGE = Table(
    "usage",
    "What pods really used, one row a sample, where the experiment has `usage`; beside it `samples` says what they "
    "requested.",
    (
        time_column("t_us", "When the sample was taken."),
        Column("used_cpu", "number", "CPU used since the sample before.", "share of the cluster's capacity"),
        Column("used_memory", "number", "Memory used now.", "share of the cluster's capacity"),
        Column(
            "overloaded",
            "number",
            "Time since the sample before in which pods wanted more CPU than their node has.",
            "share of the nodes' time",
        ),
        Column("overloaded_nodes", "integer", "Nodes on which pods now want more CPU than there is.", "nodes"),
    ),
)
