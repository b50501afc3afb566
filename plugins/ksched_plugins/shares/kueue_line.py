"""The workloads that wait in one ClusterQueue, kept by shape so that no step has to visit them all.

Upstream: pkg/cache/queue/cluster_queue.go of kubernetes-sigs/kueue, whose inadmissible workloads are the parked ones.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections.abc import Callable, Hashable
from typing import NamedTuple

import numpy as np

from ksched.tables.arrays import AnyArray, Int64Array
from ksched_plugins.shares.flavors import has_flavor_choice
from ksched_plugins.shares.quota import ClusterQueue, Workload
from ksched_plugins.shares.reclaim import may_have_victims

Order = tuple[float, int, str]
_FRONT: Order = (-math.inf, 0, "")
_END: Order = (math.inf, 0, "")
_NOT_REQUESTED = int(np.iinfo(np.int64).min)
"""Less than any free quota, which is negative in a queue that holds too much."""
_MAX_AMOUNT = int(np.iinfo(np.int64).max)


def order_of(workload: Workload) -> Order:
    """Return the sort key of a pending workload: by priority, and then by age."""
    return (-workload.priority, workload.created, workload.name)


class _Member(NamedTuple):
    """A pending workload. If it does not fit, later ones of the same shape do not either."""

    order: Order
    shape: Hashable
    workload: Workload


class _Shapes:
    """A table with a row for each shape, in the order of their first workloads.

    A shape is *open* until one of its workloads is parked.
    """

    def __init__(self) -> None:
        self._members: dict[Workload, _Member] = {}
        self._by_shape: dict[Hashable, list[_Member]] = {}
        self._firsts: list[_Member] = []
        self._is_open = np.ones(0, dtype=np.bool_)
        self._requests: dict[str, Int64Array] = {}
        """A column for each resource."""
        self._closed_without_row: set[Hashable] = set()

    def add(self, member: _Member) -> None:
        """Add a workload, which is not in the table."""
        self._members[member.workload] = member
        members = self._by_shape.setdefault(member.shape, [])
        insort(members, member)
        if members[0] is not member:
            return
        if len(members) > 1:
            self._delete_row(members[1])
        self._insert_row(member)

    def discard(self, workload: Workload) -> None:
        """Remove a workload, if it is in the table."""
        member = self._members.pop(workload, None)
        if member is None:
            return
        members = self._by_shape[member.shape]
        position = bisect_left(members, member)
        del members[position]
        if position > 0:
            return
        self._delete_row(member)
        if members:
            self._insert_row(members[0])
        else:
            del self._by_shape[member.shape]

    def first_open(self) -> _Member | None:
        """Return the first workload of all open shapes."""
        if not self._firsts:
            return None
        row = self._is_open.argmax()
        return self._firsts[row] if self._is_open[row] else None

    def count_short(self, queue: ClusterQueue) -> float:
        """Count the open shapes ahead of the first that may fit a queue's free quota; infinite if none may."""
        may_fit = self._is_open
        for resource, amounts in self._requests.items():
            may_fit = may_fit & (amounts <= min(queue.available(resource), _MAX_AMOUNT))
        row = may_fit.argmax()
        if not may_fit[row]:
            return math.inf
        return int(np.count_nonzero(self._is_open[:row]))

    def close(self, count: float) -> None:
        """Close the first so many open shapes."""
        if count >= len(self._firsts):
            self._is_open.fill(False)
        else:
            self._is_open[self._is_open.nonzero()[0][: int(count)]] = False

    def reopen(self) -> None:
        """Open all shapes."""
        self._is_open.fill(True)
        self._closed_without_row.clear()

    def _insert_row(self, first: _Member) -> None:
        row = bisect_left(self._firsts, first)
        self._firsts.insert(row, first)
        is_open = first.shape not in self._closed_without_row
        self._is_open = _inserted(self._is_open, row, is_open)
        # With a choice of flavors, it is unknown which quota it needs.
        requests = {} if has_flavor_choice(first.workload) else first.workload.requests
        for resource in requests:
            if resource not in self._requests:
                self._requests[resource] = np.full(len(self._firsts) - 1, _NOT_REQUESTED, dtype=np.int64)
        for resource, amounts in self._requests.items():
            amount = min(requests.get(resource, _NOT_REQUESTED), _MAX_AMOUNT)
            self._requests[resource] = _inserted(amounts, row, amount)

    def _delete_row(self, first: _Member) -> None:
        row = bisect_left(self._firsts, first)
        if not self._is_open[row]:
            self._closed_without_row.add(first.shape)
        del self._firsts[row]
        self._is_open = _deleted(self._is_open, row)
        for resource, amounts in self._requests.items():
            self._requests[resource] = _deleted(amounts, row)


class Line:
    """The workloads that wait in one queue. One that does not fit is *parked* until quota is released.

    The head is the first workload of the open shapes, and all workloads ahead of it are parked. So the line only notes
    how far its head has come, and which workloads have since arrived ahead of that boundary.

    Attributes:
        queue: The queue.
        preemptor: The workload that waits for evictions. It gets the freed quota first, or its victims could take it.
    """

    def __init__(self, queue: ClusterQueue, node_demand: Callable[[Workload], Hashable]) -> None:
        self.queue = queue
        self.preemptor: Workload | None = None
        self._node_demand = node_demand
        self._order_of: dict[Workload, Order] = {}
        self._orders: list[Order] = []
        """The sort keys of all workloads, ascending."""
        self._shapes = _Shapes()
        self._unshaped: dict[Workload, None] = {}
        """The workloads whose shape is new or may have changed. The nodes that they need are known only in a cycle."""
        self._boundary = _FRONT
        self._overtaking: list[Order] = []
        """The sort keys of the workloads ahead of the boundary that are not parked, ascending."""
        self._is_retry_due = False

    def __len__(self) -> int:
        return len(self._orders)

    def add(self, workload: Workload) -> None:
        """Enqueue a workload."""
        order = self._order_of[workload] = order_of(workload)
        insort(self._orders, order)
        if order < self._boundary:
            insort(self._overtaking, order)
        self._unshaped[workload] = None

    def discard(self, workload: Workload) -> None:
        """Dequeue a workload, if it waits."""
        order = self._order_of.pop(workload, None)
        if order is None:
            return
        _discard(self._orders, order)
        _discard(self._overtaking, order)
        self._shapes.discard(workload)
        self._unshaped.pop(workload, None)

    def reshape(self, workload: Workload) -> None:
        """Note that a workload may need other nodes than before. If it is parked, it stays so."""
        if workload in self._order_of:
            self._unshaped[workload] = None

    def retry(self) -> None:
        """Requeue the parked workloads behind the preemptor after quota was released."""
        self._is_retry_due = True

    def first(self) -> Workload | None:
        """Return the head: the next workload to consider."""
        if self._is_retry_due:
            if not self.queue.strict and self._is_preemptor_next():
                return self.preemptor
            self._unpark_all()
        self._assign_shapes()
        head = self._shapes.first_open()
        self._park_ahead_of(_END if head is None else head.order)
        if head is None:
            return None
        if self.queue.strict and self._orders[0] < head.order:
            return None
        return head.workload

    def park_head(self) -> None:
        """Park the head, and with it all workloads of its shape."""
        if self._is_retry_due:  # only the preemptor has kept the others parked
            self.preemptor = None
        else:
            self._shapes.close(1)

    def count_hopeless_heads(self) -> float:
        """Count the heads, from the present one on, that surely can neither fit nor preempt; infinite if all are so."""
        if self._is_retry_due or self.queue.strict:  # the next head is not that of the next shape
            return 0
        head = self._shapes.first_open()
        assert head is not None
        count = self._shapes.count_short(self.queue)
        # No later head has a higher priority, so none has victims unless this one does.
        if count and may_have_victims(self.queue, head.workload.priority):
            return 0
        return count

    def park_hopeless_heads(self, count: float) -> None:
        """Park so many of the heads that :meth:`count_hopeless_heads` has counted."""
        self._shapes.close(count)

    def _is_parked(self, order: Order) -> bool:
        return order < self._boundary and _position(self._overtaking, order) is None

    def _is_preemptor_next(self) -> bool:
        """Return whether the preemptor is the first of the workloads that are not parked."""
        if self.preemptor not in self._order_of:
            return False
        if self._overtaking:
            first = self._overtaking[0]
        else:
            first = self._orders[bisect_left(self._orders, self._boundary)]
        return first == self._order_of[self.preemptor]

    def _unpark_all(self) -> None:
        self._is_retry_due = False
        self._boundary = _FRONT
        self._overtaking.clear()
        self._shapes.reopen()

    def _assign_shapes(self) -> None:
        for workload in list(self._unshaped):
            order = self._order_of[workload]
            if self._is_parked(order):  # in an open shape, it would become the head
                continue
            del self._unshaped[workload]
            shape = (workload.priority, _quota_demand(workload), self._node_demand(workload))
            self._shapes.discard(workload)
            self._shapes.add(_Member(order, shape, workload))

    def _park_ahead_of(self, order: Order) -> None:
        self._boundary = max(self._boundary, order)
        del self._overtaking[: bisect_left(self._overtaking, order)]
        if self.preemptor in self._order_of and self._order_of[self.preemptor] < order:
            self.preemptor = None


def _quota_demand(workload: Workload) -> Hashable:
    """Return a value that workloads share if they need the same quota."""
    if has_flavor_choice(workload):
        return tuple(workload.pod_sets.items())
    return frozenset(workload.requests.items())


def _inserted(column: AnyArray, row: int, value: int) -> AnyArray:
    """Return a column with a further row. ``np.insert`` takes several times as long."""
    return np.concatenate((column[:row], (value,), column[row:]), dtype=column.dtype)


def _deleted(column: AnyArray, row: int) -> AnyArray:
    return np.concatenate((column[:row], column[row + 1 :]))


def _position(orders: list[Order], order: Order) -> int | None:
    position = bisect_left(orders, order)
    return position if position < len(orders) and orders[position] == order else None


def _discard(orders: list[Order], order: Order) -> None:
    position = _position(orders, order)
    if position is not None:
        del orders[position]
