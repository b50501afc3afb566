"""Move running jobs to other nodes, either all of them or none."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from ksched.framework.jobs.fitting import fit_job, undo_change
from ksched.framework.jobs.move_check import MoveCheck, Obstacle, Refusal
from ksched.framework.jobs.plan_state import PlanState
from ksched.framework.jobs.store import Job, unplaced
from ksched.tables.arrays import BoolArray


def move_jobs(plan: PlanState, rows: Sequence[int], among: BoolArray) -> Refusal | None:
    """Plan to migrate jobs to some of the nodes ``among``, or change nothing and return why one cannot go."""
    jobs = {row: plan.jobs.record(row) for row in rows}
    for row, job in jobs.items():
        if row in plan.changes or not _is_settled(job):  # its pods are not where the node table has them
            return Refusal(Obstacle.UNSETTLED, job.template)
    check = MoveCheck(plan, rows)
    for job in jobs.values():
        if refusal := check.add(job):
            return refusal
    # Most attempts fail for lack of capacity, which is much cheaper to test than the filters.
    for row, job in jobs.items():
        if len(job.nodes) == 1 and not plan.room(row)[among].any():
            return Refusal(Obstacle.NO_NODE, job.template)
    destinations = _destinations(plan, rows, among)
    if isinstance(destinations, Refusal):
        return destinations

    for row, nodes in destinations.items():
        counts = np.bincount(nodes, minlength=len(among))
        if fit_job(plan, row, len(nodes), counts) is not None:
            undo_moves(plan, list(destinations))
            return Refusal(Obstacle.NO_NODE, jobs[row].template)
    move = object()
    for row in rows:
        if row in plan.changes:
            plan.changes[row] = plan.changes[row]._replace(move=move)
    return None


def _is_settled(job: Job) -> bool:
    """Return whether all pods of a job run, and no earlier plan is still being carried out for it."""
    return bool(job.nodes) and job.start is None and not job.queued and len(job.nodes) == len(job.pods)


def _destinations(plan: PlanState, rows: Sequence[int], among: BoolArray) -> dict[int, list[int]] | Refusal:
    """Let the profile's filters and scores choose a node for each pod, in a copy of the cluster."""
    planner = plan.planner
    table = plan.capacity.table
    # Large pods go first, as in first-fit decreasing.
    sizes = {
        row: (plan.jobs.gpus[row], plan.jobs.request("cpu")[row], plan.jobs.request("memory")[row]) for row in rows
    }
    candidates = np.flatnonzero(among)
    destinations: dict[int, list[int]] = {}
    with table.fork(), planner.plugin_values.paused():
        _carry_out_in_table(plan)
        for row in rows:
            for uid in plan.jobs.record(row).nodes:
                table.remove_pod(uid)
        for row in sorted(rows, key=sizes.__getitem__, reverse=True):
            destinations[row] = []
            for pod in map(unplaced, plan.jobs.record(row).pods.values()):
                node = planner.best_node(pod, candidates)
                if node is None:
                    return Refusal(Obstacle.NO_NODE, pod)
                table.add_pod(pod, table.node_names[node])
                destinations[row].append(node)
    return destinations


def _carry_out_in_table(plan: PlanState) -> None:
    """Show the plan's changes so far in a fork of the node table."""
    table = plan.capacity.table
    for row, change in plan.changes.items():
        if change.stops:
            for uid in plan.jobs.record(row).nodes:
                table.remove_pod(uid)
    for row, change in plan.changes.items():
        pods = plan.jobs.record(row).pods.values()
        arriving = [pod for pod in pods if table.node_of(pod.uid) is None]
        nodes = change.placement.rows[len(pods) - len(arriving) :]
        for pod, node in zip(arriving, nodes, strict=False):
            table.add_pod(unplaced(pod), table.node_names[node])


def undo_moves(plan: PlanState, rows: Sequence[int]) -> None:
    """Return moved jobs to their present nodes, the last first."""
    for row in reversed(rows):
        if row in plan.changes:
            undo_change(plan, row)
