"""Kueue's fair-sharing preemption, which targets the queue that borrows most.

Upstream: pkg/scheduler/preemption/fairsharing of kubernetes-sigs/kueue, for cohorts without a parent.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Literal

from ksched_plugins.shares.quota import ClusterQueue, Workload
from ksched_plugins.shares.reclaim import Reason, Target, eviction_order, preemptible, restore, spare

Strategy = Literal["LessThanOrEqualToFinalShare", "LessThanInitialShare"]
_ByQueue = dict[ClusterQueue, list[Workload]]
"""The workloads that may be preempted, in the order in which they are tried."""


def fair_targets(
    queue: ClusterQueue, workload: Workload, needed: Collection[str], strategies: Sequence[Strategy]
) -> list[Target]:
    """Return the workloads to preempt for ``workload``, [] if that would not help; ``needed`` are the resources it
    lacks."""
    candidates = _candidates(queue, workload, needed)
    taken: list[Target] = []

    def fits() -> bool:
        with queue.having(workload.requests, -1):
            return queue.fits(workload.requests)

    with queue.having(workload.requests):
        fitted, later = _first(queue, candidates, needed, strategies[0], taken, fits)
        if not fitted and len(strategies) > 1:
            fitted = _second(queue, later, taken, fits)
    if not fitted:
        restore(taken)
        return []
    return spare(taken, lambda: queue.fits(workload.requests))


def _candidates(queue: ClusterQueue, workload: Workload, needed: Collection[str]) -> _ByQueue:
    found = {}
    for other in queue.in_cohort:
        if other is queue or not other.is_within_nominal(needed):
            found[other] = sorted(preemptible(other, queue, workload, needed), key=eviction_order)
    return found


def _largest_first(queue: ClusterQueue, candidates: _ByQueue) -> Iterator[ClusterQueue]:
    """Yield repeatedly the largest-share queue that has candidates and borrows or is ``queue``."""

    def order(one: ClusterQueue) -> tuple[bool, float, bool, bool, int, int]:
        first = candidates[one][0]
        return (*one.share(), first.evicted, one is not queue, -first.priority, first.admitted)

    while True:
        left = [
            one for one in candidates if candidates[one] and (one is queue or not one.is_within_nominal(one.quotas))
        ]
        if not left:
            return
        yield max(left, key=order)


def _first(
    queue: ClusterQueue,
    candidates: _ByQueue,
    needed: Collection[str],
    strategy: Strategy,
    taken: list[Target],
    fits: Callable[[], bool],
) -> tuple[bool, _ByQueue]:
    """Apply the first strategy; return whether the workload fits, and the candidates that it skipped."""
    later: _ByQueue = {}
    entitled = queue.is_within_nominal(needed)

    def preempt(other: ClusterQueue, one: Workload, reason: Reason) -> bool:
        other.release(one)
        taken.append(Target(one, other, reason))
        return fits()

    for other in _largest_first(queue, candidates):
        if other is queue or entitled:
            reason = Reason.IN_QUEUE if other is queue else Reason.RECLAIM
            if preempt(other, candidates[other].pop(0), reason):
                return True, later
            continue
        share, before = queue.share(), other.share()
        while candidates[other]:
            one = candidates[other].pop(0)
            with other.having(one.requests, -1):
                passes = share < before if strategy == "LessThanInitialShare" else share <= other.share()
            if passes:
                if preempt(other, one, Reason.FAIR_SHARING):
                    return True, later
                break  # another queue may have the largest share now
            later.setdefault(other, []).append(one)
    return False, later


def _second(queue: ClusterQueue, candidates: _ByQueue, taken: list[Target], fits: Callable[[], bool]) -> bool:
    """Preempt one more workload from each queue with a larger share than ``queue``."""
    for other in _largest_first(queue, candidates):
        one = candidates.pop(other)[0]
        if queue.share() < other.share():
            other.release(one)
            taken.append(Target(one, other, Reason.FAIR_SHARING))
            if fits():
                return True
    return False
