"""Kueue's fair-sharing preemption, which targets the queue that borrows most.

Upstream: pkg/scheduler/preemption/fairsharing of kubernetes-sigs/kueue, for cohorts without a parent.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Literal

from ksched_plugins.shares.quota import ClusterQueue, Workload
from ksched_plugins.shares.reclaim import Reason, Target, eviction_order, preemptible, take_targets

Strategy = Literal["LessThanOrEqualToFinalShare", "LessThanInitialShare"]
_ByQueue = dict[ClusterQueue, list[Workload]]
"""The workloads that may be preempted, in the order in which they are tried."""


def fair_targets(
    queue: ClusterQueue,
    workload: Workload,
    needed: Collection[str],
    strategies: Sequence[Strategy],
    fits_nodes: Callable[[], bool] = lambda: True,
) -> list[Target]:
    """Return the workloads to preempt for ``workload``, [] if that would not help.

    ``needed`` are the resources it lacks. ``fits_nodes`` tests whether it has nodes without the released workloads.
    """
    candidates = _candidates(queue, workload, needed)

    def fits() -> bool:
        with queue.having(workload.requests, -1):
            return queue.fits(workload.requests) and fits_nodes()

    with queue.having(workload.requests):
        return take_targets(_offered(queue, candidates, needed, strategies), fits)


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


def _offered(
    queue: ClusterQueue, candidates: _ByQueue, needed: Collection[str], strategies: Sequence[Strategy]
) -> Iterator[Target]:
    """Yield targets by the first strategy, then by the second. The caller releases each before it takes the next."""
    skipped: _ByQueue = {}
    entitled = queue.is_within_nominal(needed)
    for other in _largest_first(queue, candidates):
        if other is queue or entitled:
            yield Target(candidates[other].pop(0), other, Reason.IN_QUEUE if other is queue else Reason.RECLAIM)
            continue
        share, before = queue.share(), other.share()
        while candidates[other]:
            one = candidates[other].pop(0)
            with other.having(one.requests, -1):
                passes = share < before if strategies[0] == "LessThanInitialShare" else share <= other.share()
            if passes:
                yield Target(one, other, Reason.FAIR_SHARING)
                break  # another queue may have the largest share now
            skipped.setdefault(other, []).append(one)
    # The second strategy takes one more workload from each queue with a larger share.
    for other in _largest_first(queue, skipped) if len(strategies) > 1 else ():
        one = skipped.pop(other)[0]
        if queue.share() < other.share():
            yield Target(one, other, Reason.FAIR_SHARING)
