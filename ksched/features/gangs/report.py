"""Metrics over workloads whose pods start together: the table ``groups``."""

from __future__ import annotations

import math

from ksched.report.data.columns import TIME, Column, Table, time_column
from ksched.report.data.results import RunTables
from ksched.report.metrics.registry import metric


@metric("group_wait_mean", title="Waiting of groups, mean", unit="s", better="lower")
def group_wait_mean(run: RunTables) -> float:
    """From the creation of a group's first pod until enough of its pods have nodes; groups that never get there do not
    count. Defined for runs by the trace's times with workloads whose pods start together, as are the next five."""
    return _mean_time(run, "t_create_us", "t_complete_us")


@metric("group_start_spread", title="First to last start in a group, mean", unit="s", better="lower")
def group_start_spread(run: RunTables) -> float:
    """From when a group's first pod runs until enough of them do."""
    return _mean_time(run, "t_first_start_us", "t_start_us")


@metric("group_idle", title="Node held without work, mean over pods of groups", unit="s", better="lower")
def group_idle(run: RunTables) -> float:
    """How long a pod has a node, reserved or bound, while others that its group needs have none."""
    return _per_pod(run, "idle_us") / 1e6


@metric("group_reserved_in_vain", title="Nodes reserved in vain, per pod of a group", unit="", better="lower")
def group_reserved_in_vain(run: RunTables) -> float:
    """How often a node was reserved for a pod and given back, since its group could not start."""
    return _per_pod(run, "held_in_vain")


@metric("groups_in_part", title="Groups started in part", unit="groups", better="lower")
def groups_in_part(run: RunTables) -> float:
    """Groups of which a pod ran before enough of them had nodes, or that never were complete."""
    groups = run.optional("groups")
    if groups is None:
        return math.nan
    begun, complete = (
        groups[name].to_numpy(float, na_value=math.inf) for name in ("t_first_start_us", "t_complete_us")
    )
    return float((begun < complete).sum())


@metric("groups_never_complete", title="Groups that never start", unit="groups", better="lower")
def groups_never_complete(run: RunTables) -> float:
    """Groups of which not enough pods ever had a node."""
    groups = run.optional("groups")
    return math.nan if groups is None else float(groups["t_complete_us"].isna().sum())


def _mean_time(run: RunTables, since: str, until: str) -> float:
    groups = run.optional("groups")
    return math.nan if groups is None else float((groups[until] - groups[since]).astype(float).mean()) / 1e6


def _per_pod(run: RunTables, column: str) -> float:
    groups = run.optional("groups")
    return math.nan if groups is None or not len(groups) else float(groups[column].sum() / groups["pods"].sum())


OF_GROUPS = (
    group_wait_mean,
    group_start_spread,
    group_idle,
    group_reserved_in_vain,
    groups_in_part,
    groups_never_complete,
)


# The columns of ``groups``, which runs by the trace's times have where workloads are gangs.
GROUPS = Table(
    "groups",
    "One row for each workload whose pods start together (`gang_min`), in runs by the trace's own times. Pods that "
    "replaced others do not count.",
    (
        Column("workload", "text", "As in `pods`."),
        Column("gang_min", "integer", "How many of its pods must have a node before any can work.", "pods"),
        Column("pods", "integer", "How many it has.", "pods"),
        time_column("t_create_us", "When its first pod was created."),
        time_column("t_first_node_us", "When its first pod was bound to a node; null: never."),
        time_column("t_complete_us", "When `gang_min` of its pods were bound; null: never."),
        time_column("t_first_start_us", "When its first pod ran; null: never."),
        time_column("t_start_us", "When `gang_min` of its pods ran; null: never."),
        Column("attempts", "integer", "How often the scheduler tried the pod that it tried most."),
        Column("held_in_vain", "integer", "How often a node was reserved for one of its pods and given back.", "pods"),
        Column("held_in_vain_us", "integer", "How long, summed over pods.", TIME),
        Column(
            "idle_us",
            "integer",
            "How long its pods held nodes, reserved or bound, before enough of the others did; summed over pods.",
            TIME,
        ),
    ),
)
