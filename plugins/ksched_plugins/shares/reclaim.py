"""Kueue's classical preemption.

Upstream: pkg/scheduler/preemption of kubernetes-sigs/kueue, for cohorts without a parent.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from enum import StrEnum
from functools import partial
from typing import NamedTuple

from ksched_plugins.shares.quota import ClusterQueue, Policy, Workload


class Reason(StrEnum):
    """Kueue's preemption reasons."""

    IN_QUEUE = "InClusterQueue"
    RECLAIM = "InCohortReclamation"
    RECLAIM_WHILE_BORROWING = "InCohortReclaimWhileBorrowing"
    FAIR_SHARING = "InCohortFairSharing"


class Target(NamedTuple):
    """A workload to preempt, from which queue and why."""

    workload: Workload
    queue: ClusterQueue
    reason: Reason


def short_of(queue: ClusterQueue, workload: Workload) -> frozenset[str]:
    """Return the resources with insufficient free quota."""
    return frozenset(r for r, amount in workload.requests.items() if amount > queue.available(r))


def _satisfies(policy: Policy, preemptor: Workload, candidate: Workload) -> bool:
    """Return whether a policy lets ``preemptor`` preempt ``candidate``."""
    if not candidate.preemptible:
        return False
    if policy == "Any":
        return True
    if policy == "Never":
        return False
    newer = candidate.priority == preemptor.priority and preemptor.created < candidate.created
    return candidate.priority < preemptor.priority or (policy == "LowerOrNewerEqualPriority" and newer)


def preemptible(
    other: ClusterQueue, queue: ClusterQueue, workload: Workload, needed: Collection[str]
) -> list[Workload]:
    """Return the workloads of ``other`` that hold needed resources and that ``queue`` may preempt for ``workload``."""
    policy = queue.within_queue if other is queue else queue.reclaim
    if policy == "Never":
        return []
    return [
        one
        for one in other.workloads.values()
        if _satisfies(policy, workload, one) and any(one.requests.get(resource, 0) for resource in needed)
    ]


def may_have_victims(queue: ClusterQueue, priority: int) -> bool:
    """Return whether any workload of this priority in a queue could have a candidate for preemption."""
    oldest = Workload("", {}, priority, created=-(1 << 63))
    others = (other for other in queue.in_cohort if other is queue or not other.is_within_nominal(other.usage))
    return any(preemptible(other, queue, oldest, other.usage) for other in others)


def eviction_order(workload: Workload) -> tuple[bool, int, int, str]:
    """Return the sort key within a queue: already evicted, then lowest priority, then latest admitted."""
    return (not workload.evicted, workload.priority, -workload.admitted, workload.name)


def targets(
    queue: ClusterQueue, workload: Workload, needed: Collection[str], fits_nodes: Callable[[], bool] = lambda: True
) -> list[Target]:
    """Return the workloads to preempt for ``workload``, [] if that would not help.

    ``needed`` are the resources it lacks. ``fits_nodes`` tests whether it has nodes without the released workloads.
    """

    def fits(borrowing: bool) -> bool:
        return queue.fits(workload.requests, borrowing=borrowing) and fits_nodes()

    candidates, would_borrow = _candidates(queue, workload, needed), queue.borrows_for(workload.requests)
    below = all(queue.used(resource) < queue.quota(resource).nominal for resource in needed)
    if all(one.queue is queue for one in candidates) or (not queue.borrows_while_reclaiming and not below):
        attempts = [True]
    elif not queue.borrows_while_reclaiming and would_borrow:
        attempts = [False, True]
    else:
        attempts = [True, False]
    for borrowing in attempts:
        allowed = [one for one in candidates if not (borrowing and would_borrow and one.reason is Reason.RECLAIM)]
        # Lazy, because a candidate's queue may have stopped borrowing by its turn.
        offered = (one for one in allowed if one.queue is queue or not one.queue.is_within_nominal(needed))
        if chosen := take_targets(offered, partial(fits, borrowing)):
            return chosen
    return []


def take_targets(offered: Iterable[Target], fits: Callable[[], bool]) -> list[Target]:
    """Take targets in order until the workload ``fits``, then drop unneeded ones; [] if it never fits.

    The queues are left unchanged.
    """
    taken: list[Target] = []
    for target in offered:
        target.queue.release(target.workload)
        taken.append(target)
        if fits():
            return spare(taken, fits)
    restore(taken)
    return []


def spare(taken: list[Target], fits: Callable[[], bool]) -> list[Target]:
    """Restore unneeded targets in reverse order; the last one is always needed."""
    for i in range(len(taken) - 2, -1, -1):
        target = taken[i]
        target.queue.admit(target.workload)
        if fits():
            taken[i] = taken[-1]
            taken.pop()
        else:
            target.queue.release(target.workload)
    restore(taken)
    return taken


def restore(taken: Iterable[Target]) -> None:
    """Restore the targets' quota usage."""
    for target in taken:
        target.queue.admit(target.workload)


def _candidates(queue: ClusterQueue, workload: Workload, needed: Collection[str]) -> list[Target]:
    """Return all preemption candidates in order: those already evicted, then those of other queues."""
    may_borrow = queue.borrows_while_reclaiming and queue.borrows_for(workload.requests)
    found = [Target(one, queue, Reason.IN_QUEUE) for one in preemptible(queue, queue, workload, needed)]
    for other in queue.in_cohort:
        if other is queue or other.is_within_nominal(needed):
            continue
        for one in preemptible(other, queue, workload, needed):
            while_borrowing = may_borrow and _below_threshold(queue, workload, one)
            found.append(Target(one, other, Reason.RECLAIM_WHILE_BORROWING if while_borrowing else Reason.RECLAIM))
    return sorted(found, key=lambda one: (not one.workload.evicted, one.queue is queue, eviction_order(one.workload)))


def _below_threshold(queue: ClusterQueue, preemptor: Workload, candidate: Workload) -> bool:
    threshold = queue.priority_threshold
    return candidate.priority < preemptor.priority and (threshold is None or candidate.priority <= threshold)
