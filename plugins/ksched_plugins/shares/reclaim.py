"""Kueue's classical preemption.

Upstream: pkg/scheduler/preemption of kubernetes-sigs/kueue, for cohorts without a parent.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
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


class _Candidate(NamedTuple):
    target: Target
    lets_borrow: bool
    """Whether it may be preempted where the preemptor's queue would borrow afterwards."""


def short_of(queue: ClusterQueue, workload: Workload) -> frozenset[str]:
    """Return the resources with insufficient free quota."""
    return frozenset(r for r, amount in workload.requests.items() if amount > queue.available(r))


def _satisfies(policy: Policy, preemptor: Workload, candidate: Workload) -> bool:
    """Return whether a policy lets ``preemptor`` preempt ``candidate``."""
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
    return [
        one
        for one in other.workloads.values()
        if _satisfies(policy, workload, one) and any(one.requests.get(resource, 0) for resource in needed)
    ]


def eviction_order(workload: Workload) -> tuple[bool, int, int, str]:
    """Return the sort key within a queue: already evicted, then lowest priority, then latest admitted."""
    return (not workload.evicted, workload.priority, -workload.admitted, workload.name)


def targets(queue: ClusterQueue, workload: Workload, needed: Collection[str]) -> list[Target]:
    """Return the workloads to preempt for ``workload``, [] if that would not help; ``needed`` are the resources it
    lacks."""
    candidates = _candidates(queue, workload, needed)
    foreign = [one for one in candidates if one.target.queue is not queue]
    below = all(queue.used(resource) < queue.quota(resource).nominal for resource in needed)
    if not foreign or (not queue.borrows_while_reclaiming and not below):
        attempts = [True]
    elif not queue.borrows_while_reclaiming and queue.borrows_for(workload.requests):
        attempts = [False, True]
    else:
        attempts = [True, False]
    for borrowing in attempts:
        offered = _offered(candidates, queue, needed, borrowing=borrowing)
        chosen = _take(offered, partial(queue.fits, workload.requests, borrowing=borrowing))
        if chosen:
            return chosen
    return []


def _offered(
    candidates: Iterable[_Candidate], queue: ClusterQueue, needed: Collection[str], *, borrowing: bool
) -> Iterator[Target]:
    """Yield the candidates lazily, because their queue may have stopped borrowing by their turn."""
    for one in candidates:
        other = one.target.queue
        if other is queue or ((one.lets_borrow or not borrowing) and not other.is_within_nominal(needed)):
            yield one.target


def _take(offered: Iterable[Target], fits: Callable[[], bool]) -> list[Target]:
    """Take targets in order until the workload ``fits``, then drop unneeded ones; [] if it never fits.

    The queues are left unchanged.
    """
    taken: list[Target] = []
    fitted = False
    for target in offered:
        target.queue.release(target.workload)
        taken.append(target)
        fitted = fits()
        if fitted:
            break
    if not fitted:
        restore(taken)
        return []
    return spare(taken, fits)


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


def _candidates(queue: ClusterQueue, workload: Workload, needed: Collection[str]) -> list[_Candidate]:
    """Return all preemption candidates in order, those of other queues first."""
    own = preemptible(queue, queue, workload, needed)
    found = [*_foreign(queue, workload, needed)]
    found.sort(key=lambda one: eviction_order(one.target.workload))
    found += [_Candidate(Target(one, queue, Reason.IN_QUEUE), True) for one in sorted(own, key=eviction_order)]
    found.sort(key=lambda one: not one.target.workload.evicted)
    return found


def _foreign(queue: ClusterQueue, workload: Workload, needed: Collection[str]) -> Iterator[_Candidate]:
    has_advantage = not queue.borrows_for(workload.requests)
    for other in queue.in_cohort:
        if other is queue or other.is_within_nominal(needed):
            continue
        for one in preemptible(other, queue, workload, needed):
            lets_borrow = has_advantage or (queue.borrows_while_reclaiming and _below_threshold(queue, workload, one))
            while_borrowing = lets_borrow and not has_advantage
            reason = Reason.RECLAIM_WHILE_BORROWING if while_borrowing else Reason.RECLAIM
            yield _Candidate(Target(one, other, reason), lets_borrow)


def _below_threshold(queue: ClusterQueue, preemptor: Workload, candidate: Workload) -> bool:
    threshold = queue.priority_threshold
    return candidate.priority < preemptor.priority and (threshold is None or candidate.priority <= threshold)
