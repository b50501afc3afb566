"""Fit one job into a plan: settle its size, whether its pods can stay, its nodes and its victims."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.framework.jobs.capacity import NOWHERE, DeviceChoices, Placement
from ksched.framework.jobs.move_check import MoveCheck
from ksched.framework.jobs.node_request import Fit
from ksched.framework.jobs.plan_state import NO_ROWS, Change, PlanState
from ksched.framework.jobs.search import NO_CAPACITY, NodeSearch, Victim
from ksched.framework.jobs.store import Job
from ksched.tables.arrays import AnyArray, Int64Array, IntArray


class _Request(NamedTuple):
    """From ``least`` to ``most`` pods for a job, counting those that run, with at most ``limits`` on each node."""

    row: int
    least: int
    most: int
    victims: IntArray
    limits: Int64Array | None = None
    devices: DeviceChoices | None = None
    is_assigned: bool = False


def fit_job(
    plan: PlanState,
    row: int,
    size: int | None = None,
    among: npt.ArrayLike | None = None,
    victims: IntArray = NO_ROWS,
    devices: DeviceChoices | None = None,
    is_assigned: bool = False,
) -> str | None:
    """Plan a job and return None, or return why not.

    The arguments are those of ``JobPlan.start``. If ``among`` ``is_assigned``, it replaces the topology policy.
    """
    if plan.knows_nodes and _is_regular_start(plan, row, size):
        kind = plan.planner.store.rows[row].kind
        assert kind is not None
        first_limits = None if among is None else _node_limits(plan, np.asarray(among), kind.pods)
        if plan.start_first_fit(row, kind, first_limits):
            return None
        if not len(victims):
            return NO_CAPACITY
    job = plan.jobs.record(row)
    planned = plan.size_of(row)
    assigned = plan.assigned.get(row)
    if assigned and among is None and size in (None, len(assigned)):
        if size is None and len(assigned) <= planned < job.row.pods:
            return NO_CAPACITY  # its other pods have been given no nodes
        counts = np.bincount(assigned, minlength=plan.capacity.table.n)
        if fit_job(plan, row, len(assigned), counts, devices=devices, is_assigned=True) is None:
            return None
    limit = job.row.limit
    if plan.has_holds or job.row.stalled:
        limit = plan.size_limits.item(row)
    if limit < job.min_size:
        return "it is held, stalled or incomplete: see plan.waiting"
    if size is None:
        most = max(min(len(job.shapes), limit), planned)
        least = min(max(job.min_size, planned + (among is None)), most)
    elif size == int(size) and job.min_size <= size <= job.row.max_size:
        least = most = int(size)
    else:
        raise plan.impossible(row, f"size {size} is not in its range {job.min_size} to {job.row.max_size}")
    if least > limit:
        return f"it is held at {limit} pods"
    has_history = job.nodes or job.start or job.has_stalled or row in plan.changes
    if among is None and not (has_history or plan.has_domains):
        return _fit_waiting(plan, job, row, least, most, victims)
    limits = None
    if among is not None:
        limits = _node_limits(plan, np.asarray(among), most)
    if least == most == planned and row not in plan.changes and _is_within(plan, row, limits):
        return None
    return _fit_by_search(plan, job, _Request(row, least, most, victims, limits, devices, is_assigned))


def _is_regular_start(plan: PlanState, row: int, size: int | None) -> bool:
    job = plan.planner.store.rows[row]
    return job.kind is not None and job.is_regular and size in (None, job.pods) and row not in plan.changes


def _fit_waiting(plan: PlanState, job: Job, row: int, least: int, most: int, victims: IntArray) -> str | None:
    """Plan the common case: a job that has no pod on a node, and may use any."""
    shapes = job.shapes_at(most)
    nodes = plan.planner.room.fit(shapes, least)
    if len(nodes) < most:
        plan.guesses.rely()
    if len(nodes) >= least:
        has_choice = _has_choice(plan, shapes, len(nodes))
        plan.apply(row, Change(Placement(nodes, shapes[: len(nodes)]), False, plan.policy))
        if has_choice:
            plan.guesses.open.append(row)
        return None
    if len(victims):
        return _fit_by_search(plan, job, _Request(row, least, most, victims))
    return NO_CAPACITY


def _fit_by_search(plan: PlanState, job: Job, request: _Request) -> str | None:
    """Plan a job that has pods on nodes, limits, a topology or victims."""
    row = request.row
    stays = _can_stay(plan, job, request)
    if not stays and job.is_protected:
        plan.has_spared = True
        return "it is not preemptible"
    kept = NOWHERE
    if stays and job.row.size:
        kept = plan.planner.store.placement(job.row)
    chosen_fit = None
    if plan.has_domains and not request.is_assigned:
        chosen_fit = plan.planner.chosen_fit(job, request.least - len(kept.rows), kept.rows)
    result = _search(plan, job, request, kept, stays, chosen_fit)
    if isinstance(result, str):
        plan.guesses.rely()
        return result
    new_nodes, victims = result
    nodes = kept.rows + new_nodes
    if victims or chosen_fit or len(nodes) < request.most:
        plan.guesses.rely()
    move = None
    if not stays and _is_move_in_cluster(plan, job, request):
        if MoveCheck(plan, [row], victims).add(job):
            plan.has_spared = True
            keep_in_place(plan, row)
            return "its pods may not be evicted"
        move = object()
    if victims:
        _preempt(plan, victims, row)
    limits = request.limits
    if chosen_fit:
        limits = _pods_per_node(plan, nodes)
    placement = Placement(nodes, job.shapes_at(len(nodes)))
    change = Change(placement, not stays, plan.policy, limits, devices=request.devices, move=move)
    if not stays and row in plan.preempted and row in plan.changes:  # a victim that moves is still a victim
        preemption = plan.changes[row]
        change = change._replace(reason=preemption.reason, preemptor=preemption.preemptor)
    plan.apply(row, change, kept.devices)
    if not new_nodes:
        del plan.changes[row]
    elif (limits is None or limits.sum() > len(nodes)) and _has_choice(plan, placement.shapes, 0):
        plan.guesses.open.append(row)
    return None


def _is_move_in_cluster(plan: PlanState, job: Job, request: _Request) -> bool:
    """Return whether the restart of a job needs evictions. A victim or a shrinking job is suspended instead."""
    owners = plan.planner.owners
    if owners is None or request.most < job.row.size:
        return False
    if job.template.pod.metadata.controller is None and not owners.spares_bare_pods:
        return False
    change = plan.changes.get(request.row)
    return change is None or change.preemptor is None


def keep_in_place(plan: PlanState, row: int) -> None:
    """Undo the planned stop of a job, unless the plan has given its capacity to another."""
    if row not in plan.changes or not plan.changes[row].stops:
        return
    present = plan.planner.store.placement(plan.planner.store.rows[row])
    if is_place_free(plan, row, present):
        undo_change(plan, row)


def undo_change(plan: PlanState, row: int) -> None:
    """Return a job to its present nodes."""
    present = plan.planner.store.placement(plan.planner.store.rows[row])
    plan.apply(row, Change(present, False, plan.policy), present.devices)
    del plan.changes[row]


def _search(
    plan: PlanState, job: Job, request: _Request, kept: Placement, stays: bool, chosen_fit: Fit | None
) -> tuple[list[int], list[int]] | str:
    """Return ``JobPlanner.place`` for the pods beyond the ``kept`` ones. Unless the job ``stays``, its pods stop."""
    planner = plan.planner
    room = planner.room
    shapes = job.shapes_at(request.most)[len(kept.rows) :]
    search = NodeSearch(plan.capacity, room, shapes, request.least - len(kept.rows), chosen_fit)
    limits = request.limits
    if limits is not None:
        limits = limits - _pods_per_node(plan, kept.rows)
    # For the time of the search, the job holds only the pods that it keeps.
    before = plan.assumed_placement(request.row)
    room.add(before)
    room.add(kept, -1)
    vacated = room.vacated
    if not stays:
        room.vacated = vacated.copy()
        room.vacate(planner.store.placement(job.row).rows)
    result = planner.place(job, search, limits, _stopped(plan, request.row, stays), lambda: _victims(plan, request))
    room.vacated = vacated
    room.add(kept)
    room.add(before, -1)
    return result


def _preempt(plan: PlanState, victims: list[int], preemptor: int) -> None:
    plan.guesses.pinned.update(plan.changes)  # the earlier starts must keep off what the victims leave
    plan.preempted += victims
    reason = f"preempted for {plan.jobs.pod(preemptor).job}"
    for victim in victims:
        plan.apply(victim, Change(NOWHERE, True, plan.policy, None, reason, preemptor))


def _stopped(plan: PlanState, row: int, stays: bool) -> Iterator[Job]:
    """Yield the jobs whose present pods are gone by the time that the job in ``row`` starts."""
    for other, change in plan.changes.items():
        if change.stops and other != row:
            yield plan.jobs.record(other)
    if not stays:
        yield plan.jobs.record(row)


def _victims(plan: PlanState, request: _Request) -> Iterator[Victim]:
    if plan.jobs.record(request.row).preempted_in_vain_at == plan.now_ns:
        return  # its victims have returned, and would be stopped again without end
    for row in request.victims.tolist():
        pods = stoppable_pods(plan, row)
        if pods.rows and row != request.row:
            yield row, pods


def stoppable_pods(plan: PlanState, row: int) -> Placement:
    """Return where the planned pods of a job are, unless no plan may stop it."""
    return NOWHERE if plan.planner.store.rows[row].job.is_protected else plan.assumed_placement(row)


def _can_stay(plan: PlanState, job: Job, request: _Request) -> bool:
    """Test whether a job's pods can keep running. An elastic job restarts to change its size."""
    size = job.row.size
    if not size:
        return True
    if not size <= request.most <= max(size, job.row.pods):
        return False
    present = plan.planner.store.placement(job.row)
    if request.limits is not None and -1 in present.rows:
        return False
    return _is_within(plan, request.row, request.limits) and is_place_free(plan, request.row, present)


def is_place_free(plan: PlanState, row: int, present: Placement) -> bool:
    """Return whether the plan has given none of a job's ``present`` capacity to other jobs."""
    change = plan.changes.get(row)
    if change is None:
        return True
    room = plan.planner.room
    room.add(change.placement)
    is_free = room.holds(present)
    room.add(change.placement, -1)
    return is_free


def _pods_per_node(plan: PlanState, nodes: list[int]) -> Int64Array:
    existing = np.array([node for node in nodes if node >= 0], dtype=np.intp)
    return np.bincount(existing, minlength=plan.capacity.table.n)


def _has_choice(plan: PlanState, shapes: list[int], unplanned: int) -> bool:
    """Return whether it can matter to other jobs where pods land. So many of them have yet to take their room."""
    if plan.planner.has_equivalent_nodes:
        return False
    return shapes.count(shapes[0]) < len(shapes) or plan.planner.room.total(shapes[0]) > unplanned


def _is_within(plan: PlanState, row: int, limits: Int64Array | None) -> bool:
    return limits is None or bool((np.bincount(plan.jobs.nodes(row), minlength=len(limits)) <= limits).all())


def _node_limits(plan: PlanState, among: AnyArray, size: int) -> Int64Array:
    if among.shape != (len(plan.planner.room.states),) or among.dtype.kind not in "biu":
        raise ValueError(f"among needs a bool or a count for each node, got {among.dtype}{list(among.shape)}")
    return (among * size if among.dtype.kind == "b" else among).astype(np.int64)
