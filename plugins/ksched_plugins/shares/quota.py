"""Quotas of queues that lend to each other in cohorts, as Kueue counts them.

Upstream: pkg/cache/scheduler/resource_node.go and fair_sharing.go of kubernetes-sigs/kueue, for cohorts without a
parent. Amounts are integers in the units of pod requests, by resource.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Literal

Amounts = Mapping[str, int]
Policy = Literal["Never", "LowerPriority", "LowerOrNewerEqualPriority", "Any"]


@dataclass(frozen=True)
class Quota:
    """A queue's quota for one resource; None means no borrowing or lending limit."""

    nominal: int
    borrowing_limit: int | None = None
    lending_limit: int | None = None

    @property
    def kept(self) -> int:
        """The guaranteed quota, which is never lent."""
        return 0 if self.lending_limit is None else max(0, self.nominal - self.lending_limit)


@dataclass(eq=False)
class Workload:
    """Pods that are admitted together. ``created`` orders those of one priority, ``admitted`` is when it got its quota.

    ``evicted``: it was preempted, and some of its pods still hold what they had.
    """

    name: str
    requests: Amounts
    priority: int = 0
    created: int = 0
    admitted: int = 0
    evicted: bool = False


@dataclass(eq=False)
class ClusterQueue:
    """A queue with its quotas, admitted workloads and preemption policy."""

    name: str
    quotas: Mapping[str, Quota]
    cohort: Cohort | None = None
    within_queue: Policy = "Never"
    reclaim: Policy = "Never"
    borrows_while_reclaiming: bool = False
    """borrowWithinCohort.policy LowerPriority."""
    priority_threshold: int | None = None
    """borrowWithinCohort.maxPriorityThreshold."""
    weight: float = 1.0
    strict: bool = False
    """queueingStrategy StrictFIFO."""
    workloads: dict[str, Workload] = field(default_factory=dict)
    usage: Counter[str] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        if self.cohort is not None:
            self.cohort.queues.append(self)

    @property
    def in_cohort(self) -> Sequence[ClusterQueue]:
        """All queues of its cohort, or only this queue if it has none."""
        return (self,) if self.cohort is None else self.cohort.queues

    def admit(self, workload: Workload) -> None:
        """Charge a workload to the quota."""
        self.workloads[workload.name] = workload
        self.add(workload.requests)

    def release(self, workload: Workload) -> None:
        """Release a workload's quota."""
        del self.workloads[workload.name]
        self.add(workload.requests, -1)

    def add(self, requests: Amounts, sign: int = 1) -> None:
        """Add requests to the usage, or subtract them."""
        for resource, amount in requests.items():
            self.usage[resource] += sign * amount

    @contextmanager
    def having(self, requests: Amounts, sign: int = 1) -> Iterator[None]:
        """Temporarily add requests to the usage, or subtract them with ``sign`` -1."""
        self.add(requests, sign)
        yield
        self.add(requests, -sign)

    def quota(self, resource: str) -> Quota:
        """Return the quota for a resource; zero if the spec omits it."""
        return self.quotas.get(resource, _NOTHING)

    def used(self, resource: str) -> int:
        """Return the usage of the admitted workloads."""
        return self.usage[resource]

    def available(self, resource: str) -> int:
        """Return the amount still available, including borrowing."""
        return self._reach(resource, self.used(resource), lambda cohort: cohort.free(resource))

    def most(self, resource: str) -> int:
        """Return the amount available if nothing were in use."""
        return self._reach(resource, 0, lambda cohort: cohort.lent(resource))

    def _reach(self, resource: str, used: int, free: Callable[[Cohort], int]) -> int:
        quota = self.quota(resource)
        if self.cohort is None:
            return quota.nominal - used
        shared = free(self.cohort)
        if quota.borrowing_limit is not None:
            in_cohort = quota.nominal - quota.kept - max(0, used - quota.kept)
            shared = min(shared, in_cohort + quota.borrowing_limit)
        return max(0, quota.kept - used) + shared

    def fits(self, requests: Amounts, *, borrowing: bool = True) -> bool:
        """Return whether a workload can be admitted now."""
        enough = all(amount <= self.available(resource) for resource, amount in requests.items())
        return enough and (borrowing or not self.borrows_for(requests))

    def borrows(self, resource: str, more: int = 0) -> bool:
        """Return whether it holds more than its nominal quota, ``more`` included."""
        return self.used(resource) + more > self.quota(resource).nominal

    def borrows_for(self, requests: Amounts) -> bool:
        """Return whether it borrows any of these resources once it has admitted the requests."""
        return any(self.borrows(resource, amount) for resource, amount in requests.items())

    def is_within_nominal(self, resources: Iterable[str]) -> bool:
        """Return whether the queue borrows none of these resources."""
        return not any(map(self.borrows, resources))

    def share(self) -> tuple[bool, float]:
        """Return the share that orders a cohort's queues under fair sharing, lowest first.

        It is the largest borrowed fraction of any lendable resource, in thousandths, divided by the weight. A borrowing
        queue of weight 0 ranks last.
        """
        cohort = self.cohort
        if cohort is None:
            return (False, 0.0)
        most = 0.0
        for resource in self.quotas:
            borrowed, lent = self.used(resource) - self.quota(resource).nominal, cohort.lent(resource)
            if borrowed > 0 and lent > 0:
                most = max(most, borrowed * 1000 / lent)
        if not most:
            return (False, 0.0)
        return (False, most / self.weight) if self.weight else (True, most)


@dataclass(eq=False)
class Cohort:
    """Queues that lend each other what they do not use."""

    name: str
    queues: list[ClusterQueue] = field(default_factory=list)
    own: Mapping[str, Quota] = field(default_factory=dict)
    """Quota that belongs to none of the queues."""

    def lent(self, resource: str) -> int:
        """Return the quota of the cohort, including what the queues lend to it."""
        lent = sum(queue.quota(resource).nominal - queue.quota(resource).kept for queue in self.queues)
        return lent + self.own.get(resource, _NOTHING).nominal

    def free(self, resource: str) -> int:
        """Return the unused lent quota; negative when overcommitted."""
        used = sum(max(0, queue.used(resource) - queue.quota(resource).kept) for queue in self.queues)
        return self.lent(resource) - used


_NOTHING = Quota(0)
