"""Quotas of queues that lend to each other in cohorts, as Kueue counts them.

Upstream: pkg/cache/scheduler/resource_node.go and fair_sharing.go of kubernetes-sigs/kueue, for cohorts without a
parent. Amounts are integers in the units of pod requests, by resource. Where a cohort has several flavors, "resource"
means a resource in one flavor: see :meth:`Flavor.key`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from ksched.objects import Taint

Amounts = Mapping[str, int]
Policy = Literal["Never", "LowerPriority", "LowerOrNewerEqualPriority", "Any"]
_IN_FLAVOR = " in flavor "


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


@dataclass(frozen=True, eq=False)
class Flavor:
    """A ResourceFlavor: the labels of its nodes, and the taints that its pods have to tolerate."""

    name: str
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: Sequence[Taint] = ()
    is_distinct: bool = True
    """Whether its quota is counted apart from that of other flavors."""
    has_topology: bool = False
    """Whether it has a ``topologyName``: a workload gets its quota only together with nodes."""

    def key(self, resource: str) -> str:
        """Return the name under which a resource of this flavor is counted."""
        return f"{resource}{_IN_FLAVOR}{self.name}" if self.is_distinct else resource


def resource_of(key: str) -> str:
    """Return the resource of a :meth:`Flavor.key`."""
    return key.partition(_IN_FLAVOR)[0]


class FlavorGroup(NamedTuple):
    """Resources that a pod gets from one flavor, and the flavors in the order in which they are tried."""

    resources: frozenset[str]
    flavors: tuple[Flavor, ...]


class Fungibility(NamedTuple):
    """A queue's ``flavorFungibility``: when the search for a flavor stops, and what is preferred if it does not."""

    stops_to_borrow: bool = True
    stops_to_preempt: bool = False
    prefers_preemption: bool = False


class PodSet(NamedTuple):
    """Pods that get the same flavors. Both fields have an entry for each resource group that the pods use."""

    requests: tuple[tuple[tuple[str, int], ...], ...]
    """The requests of one pod."""
    flavors: tuple[tuple[Flavor, ...], ...]
    """The flavors that the pods can use."""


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
    preemptible: bool = field(default=True, kw_only=True)
    pod_sets: dict[PodSet, int] = field(default_factory=dict)
    """The number of pods of each set."""
    flavors: dict[PodSet, tuple[Flavor, ...]] = field(default_factory=dict)
    """The flavors that ``requests`` are counted in; provisional until it is admitted."""

    def resize(self, pod_set: PodSet, pods: int) -> Amounts:
        """Add pods, or remove them if ``pods`` is negative, and return the requests of one of them."""
        chosen = self.flavors.setdefault(pod_set, tuple(flavors[0] for flavors in pod_set.flavors))
        groups = zip(chosen, pod_set.requests, strict=True)
        each = {flavor.key(name): amount for flavor, requests in groups for name, amount in requests}
        self.requests = {key: self.requests.get(key, 0) + pods * each.get(key, 0) for key in {**self.requests, **each}}
        self.pod_sets[pod_set] = self.pod_sets.get(pod_set, 0) + pods
        if not self.pod_sets[pod_set]:
            del self.pod_sets[pod_set], self.flavors[pod_set]
        return each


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
    groups: Sequence[FlavorGroup] = ()
    fungibility: Fungibility = field(default_factory=Fungibility)
    on_charge: Callable[[Workload, int], None] | None = None
    """Called with 1 when a workload is admitted and with -1 when it is released, also in a dry run."""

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
        if self.on_charge is not None:
            self.on_charge(workload, 1)

    def release(self, workload: Workload) -> None:
        """Release a workload's quota."""
        del self.workloads[workload.name]
        self.add(workload.requests, -1)
        if self.on_charge is not None:
            self.on_charge(workload, -1)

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
        return self._reach(resource, self.used(resource), Cohort.free)

    def most(self, resource: str) -> int:
        """Return the amount available if nothing were in use."""
        return self._reach(resource, 0, Cohort.lent)

    def _reach(self, resource: str, used: int, free: Callable[[Cohort, str], int]) -> int:
        quota = self.quota(resource)
        if self.cohort is None:
            return quota.nominal - used
        shared = free(self.cohort, resource)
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

        It is the largest borrowed fraction of any lendable resource, in thousandths, divided by the weight. The
        flavors of a resource are added up. A borrowing queue of weight 0 ranks last.
        """
        cohort = self.cohort
        if cohort is None:
            return (False, 0.0)
        borrowed: dict[str, int] = {}
        for key, quota in self.quotas.items():
            if (amount := self.used(key) - quota.nominal) > 0:
                borrowed[resource_of(key)] = borrowed.get(resource_of(key), 0) + amount
        most = 0.0
        for resource, amount in borrowed.items():
            if (lent := cohort.lent_in_all_flavors(resource)) > 0:
                most = max(most, amount * 1000 / lent)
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

    def lent_in_all_flavors(self, resource: str) -> int:
        """Return the sum of :meth:`lent` over the flavors of a resource."""
        keys = {*self.own, *(key for queue in self.queues for key in queue.quotas)}
        return sum(self.lent(key) for key in keys if resource_of(key) == resource)

    def free(self, resource: str) -> int:
        """Return the unused lent quota; negative when overcommitted."""
        free = self.own.get(resource, _NOTHING).nominal
        for queue in self.queues:
            quota = queue.quota(resource)
            free += quota.nominal - max(queue.used(resource), quota.kept)
        return free


def upper_limits(queues: Iterable[ClusterQueue], resource: str) -> Iterator[tuple[str, list[str], int]]:
    """Yield the title of each queue and cohort, its queues, and the most of a resource that they can hold together."""
    members: dict[str, list[str]] = {}
    totals: dict[str, int] = {}
    for queue in queues:
        keys = [key for key in queue.quotas if resource_of(key) == resource]
        if not keys:
            continue
        yield f"queue {queue.name}", [queue.name], sum(map(queue.most, keys))
        if (cohort := queue.cohort) is not None:
            if cohort.name not in members:
                members[cohort.name] = []
                totals[cohort.name] = cohort.lent_in_all_flavors(resource)
            members[cohort.name].append(queue.name)
            totals[cohort.name] += sum(queue.quota(key).kept for key in keys)
    for name, total in totals.items():
        yield f"cohort {name}", members[name], total


_NOTHING = Quota(0)
