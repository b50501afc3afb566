"""Kueue's admission cycles over the head workload of every queue.

Upstream: pkg/scheduler/scheduler.go, fair_sharing_iterator.go and flavorassigner of kubernetes-sigs/kueue.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from ksched_plugins.shares.fair_reclaim import Strategy, fair_targets
from ksched_plugins.shares.flavors import assign_flavors
from ksched_plugins.shares.kueue_line import Line, order_of
from ksched_plugins.shares.kueue_topology import Seat, TopologyAssignments, topology_flavors
from ksched_plugins.shares.quota import Amounts, ClusterQueue, Flavor, Workload
from ksched_plugins.shares.reclaim import Target, restore, short_of, targets

_MAX_PREEMPTIONS = 3
"""Maximum preemptions per job until demand changes.

Fair sharing and preemption within a queue can form a cycle in which jobs displace each other for ever.
"""


class _Head(NamedTuple):
    """A queue's head workload, with whether it fits and otherwise its preemption targets."""

    line: Line
    workload: Workload
    fits: bool
    targets: Sequence[Target] = ()
    wants_held_quota: bool = False
    """Whether others hold quota it could use."""
    seats: Sequence[Seat] = ()
    """Its nodes in a flavor with a topology: the free ones, those without its targets, or those of an empty cluster."""
    is_deferred: bool = False
    """Whether it is to be considered again, because an earlier head of this cycle took what it was going to use."""

    @property
    def borrows(self) -> bool:
        """Whether its queue borrows once it is admitted."""
        queue = self.line.queue
        released = [target.workload.requests for target in self.targets if target.queue is queue]
        more = {
            resource: amount - sum(requests.get(resource, 0) for requests in released)
            for resource, amount in self.workload.requests.items()
        }
        return queue.borrows_for(more)


class Admission:
    """Admits workloads to queues. ``strategies`` are those of fair sharing, None without it.

    Attributes:
        topology: If set, workloads get the quota of a flavor with a topology only together with nodes.
    """

    def __init__(self, queues: Iterable[ClusterQueue], strategies: Sequence[Strategy] | None = None) -> None:
        self.topology: TopologyAssignments | None = None
        self._lines = {queue.name: Line(queue, self._node_demand) for queue in queues}
        self._strategies = strategies
        self._admitted = 0
        self._preemptions: Counter[int] = Counter()
        """By ``Workload.created``, which a job keeps when it is preempted."""

    def demand_changed(self) -> None:
        """Let all jobs preempt again: a job has arrived, or a pod has ended other than by preemption."""
        self._preemptions.clear()

    def add(self, queue: ClusterQueue, workload: Workload) -> None:
        """Enqueue a workload."""
        self._lines[queue.name].add(workload)

    def reshape(self, queue: ClusterQueue, workload: Workload) -> None:
        """Note that a workload may need other nodes than before."""
        self._lines[queue.name].reshape(workload)

    def admit(self, queue: ClusterQueue, workload: Workload) -> None:
        """Charge a workload to its queue, whether or not it fits."""
        self._admitted += 1
        workload.admitted = self._admitted
        queue.admit(workload)

    def remove(self, queue: ClusterQueue, workload: Workload) -> None:
        """Dequeue a workload."""
        self._lines[queue.name].discard(workload)

    def charge(self, queue: ClusterQueue, workload: Workload) -> None:
        """Admit a pending workload whether or not it fits, because it runs already."""
        self.remove(queue, workload)
        assign_flavors(queue, workload, lambda queue, workload: None)
        self.admit(queue, workload)

    def released(self, queue: ClusterQueue) -> None:
        """Retry all workloads that could use the released quota."""
        for other in queue.in_cohort:
            self._lines[other.name].retry()

    def run(self) -> tuple[list[Workload], dict[str, list[Target]]]:
        """Run cycles until nothing more can be admitted.

        Returns the admitted workloads and, by name, those that must now preempt.
        """
        admitted: list[Workload] = []
        preempting: dict[str, list[Target]] = {}
        while self._cycle(admitted, preempting):
            pass
        return admitted, preempting

    def _cycle(self, admitted: list[Workload], preempting: dict[str, list[Target]]) -> bool:
        """Evaluate the head of every queue and return whether anything changed."""
        firsts = _heads_of(self._lines.values())
        if self._park_hopeless_heads(firsts):
            firsts = _heads_of(firsts)
        if not firsts:
            return False
        heads = [self._evaluate(line, workload) for line, workload in firsts.items()]
        goes_on = False
        chosen: dict[str, Target] = {}
        reserved: list[tuple[ClusterQueue, Amounts, Sequence[Seat]]] = []
        for nominated in self._in_order(heads):
            head = self._revised(nominated, chosen)
            queue, workload = head.line.queue, head.workload
            names = {target.workload.name: target for target in head.targets}
            if names.keys() & chosen or (head.fits and not queue.fits(workload.requests)):
                continue  # another took the quota or the victims; the next cycle retries
            chosen |= names
            if head.fits:
                head.line.discard(workload)
                if self.topology is not None:
                    self.topology.assign(workload, head.seats)
                self.admit(queue, workload)
                admitted.append(workload)
                goes_on = True
                continue
            if head.targets or (head.wants_held_quota and (head.is_deferred or queue.reclaim != "Any")):
                reserved.append((queue, _reserved(queue, head), head.seats))
                self._reserve(*reserved[-1], 1)
            if not (head.targets or head.is_deferred):
                head.line.park_head()
                goes_on = True
            # A workload awaiting evictions stays at its queue's head, so that no other takes the freed quota.
            elif new := [target for target in head.targets if not target.workload.evicted]:
                head.line.preemptor = workload
                self._preemptions[workload.created] += 1
                preempting.setdefault(workload.name, []).extend(new)
                for target in new:
                    target.workload.evicted = True
                goes_on = True
        for reservation in reserved:
            self._reserve(*reservation, -1)
        return goes_on

    def _park_hopeless_heads(self, lines: Collection[Line]) -> bool:
        """Skip the cycles in which no head can fit or preempt, and return whether there were any.

        They only park one head of each line, so the free quota stays, and the lines advance together.
        """
        if self.topology is not None:
            return False
        cycles = math.inf
        for line in lines:
            cycles = min(cycles, line.count_hopeless_heads())
            if not cycles:
                return False
        for line in lines:
            line.park_hopeless_heads(cycles)
        return True

    def _reserve(self, queue: ClusterQueue, quota: Amounts, seats: Sequence[Seat], sign: int) -> None:
        queue.add(quota, sign)
        if self.topology is not None:
            self.topology.occupy(seats, sign)

    def _node_demand(self, workload: Workload) -> Hashable:
        return None if self.topology is None else self.topology.demand(workload)

    def _evaluate(self, line: Line, workload: Workload) -> _Head:
        """Choose flavors by quota. If those have no nodes for it even by preemption, go on to the next ones."""
        assign_flavors(line.queue, workload, self._targets)
        first = head = self._in_its_flavors(line, workload)
        flavors, requests, tried = dict(workload.flavors), workload.requests, set[Flavor]()
        while self.topology is not None and not (head.fits or head.targets):
            tried |= topology_flavors(workload)
            assign_flavors(line.queue, workload, self._targets, tried)
            if topology_flavors(workload) <= tried:
                workload.flavors, workload.requests = flavors, requests
                return first
            head = self._in_its_flavors(line, workload)
        return head

    def _in_its_flavors(self, line: Line, workload: Workload) -> _Head:
        queue, topology = line.queue, self.topology
        if topology is None or not topology_flavors(workload):
            if queue.fits(workload.requests):
                return _Head(line, workload, True)
            found = self._targets(queue, workload)
            return _Head(line, workload, False, found or (), found is not None)
        if queue.fits(workload.requests) and (seats := topology.find(workload)) is not None:
            return _Head(line, workload, True, seats=seats)
        if (seats := topology.find(workload, empty=True)) is None:
            return _Head(line, workload, False)
        found = self._targets(queue, workload, lambda: topology.find(workload) is not None)
        if found:
            with _without(found):
                seats = topology.find(workload) or []
        return _Head(line, workload, False, found or (), found is not None, seats)

    def _revised(self, head: _Head, preempted: dict[str, Target]) -> _Head:
        """Choose other nodes and targets in the same flavors, if earlier heads of the cycle took those of this one."""
        line, workload, topology = head.line, head.workload, self.topology
        if topology is None or not head.seats or not (head.fits or head.targets):
            return head
        if head.fits:
            seats = head.seats if topology.are_free(head.seats) else topology.find(workload)
            if seats is not None:
                return head._replace(seats=seats)
        with _without(list(preempted.values())):
            if head.targets and not any(target.workload.name in preempted for target in head.targets):
                with _without(head.targets):
                    if line.queue.fits(workload.requests) and topology.are_free(head.seats):
                        return head
            head = self._in_its_flavors(line, workload)
        return head._replace(fits=False, wants_held_quota=head.fits or head.wants_held_quota, is_deferred=True)

    def _targets(
        self, queue: ClusterQueue, workload: Workload, fits_nodes: Callable[[], bool] | None = None
    ) -> list[Target] | None:
        """Return the workloads to preempt for one that does not fit, or None if it may not preempt."""
        needed = short_of(queue, workload)
        while_borrowing = queue.borrows_while_reclaiming or (self._strategies is not None and queue.reclaim != "Never")
        for resource in needed:
            amount = workload.requests[resource]
            if amount > queue.most(resource) or not (while_borrowing or amount <= queue.quota(resource).nominal):
                return None
        if fits_nodes is not None:  # a resource with free quota may still be taken on the nodes
            needed = frozenset(resource for resource, amount in workload.requests.items() if amount)
        if self._strategies is not None:
            found = fair_targets(queue, workload, needed, self._strategies, fits_nodes or _always)
        else:
            found = targets(queue, workload, needed, fits_nodes or _always)
        if self._preemptions[workload.created] >= _MAX_PREEMPTIONS and not all(one.workload.evicted for one in found):
            return None
        return found

    def _in_order(self, heads: list[_Head]) -> Iterator[_Head]:
        """Yield preemptors, then those that need not borrow; under fair sharing, by the share their queue will have."""
        preemptors = [head for head in heads if head.workload is head.line.preemptor]
        left = [head for head in heads if head.workload is not head.line.preemptor]
        yield from preemptors
        if self._strategies is None:
            yield from sorted(left, key=lambda head: (head.borrows, order_of(head.workload)))
            return
        while left:
            head = min(left, key=_by_share)
            left.remove(head)
            yield head


def _heads_of(lines: Iterable[Line]) -> dict[Line, Workload]:
    """Return the head workload of each line that has one."""
    return {line: head for line in lines if (head := line.first()) is not None}


def _always() -> bool:
    return True


@contextmanager
def _without(preempted: Sequence[Target]) -> Iterator[None]:
    """Release the quota and nodes of some workloads temporarily."""
    for target in preempted:
        target.queue.release(target.workload)
    yield
    restore(preempted)


def _by_share(head: _Head) -> tuple[object, ...]:
    queue, requests = head.line.queue, head.workload.requests
    with queue.having(requests):
        return (not queue.is_within_nominal(requests), queue.share(), order_of(head.workload))


def _reserved(queue: ClusterQueue, head: _Head) -> Amounts:
    """Return the quota reserved in this cycle for a workload that awaits an eviction."""
    kept = {}
    for resource, amount in head.workload.requests.items():
        quota = queue.quota(resource)
        limit = quota.borrowing_limit if head.borrows else 0
        kept[resource] = amount if limit is None else max(0, min(amount, quota.nominal + limit - queue.used(resource)))
    return kept
