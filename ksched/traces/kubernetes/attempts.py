"""Sort the pods of one job into replicas. A pod that a controller created in the place of another is no new replica.

- The replacement of a pod that was preempted, evicted, suspended or lost is a further attempt at the same work.
- A pod that follows one that ended by itself, as a Job's next completion or its retry after a failure, is further work
  of the same replica. It would have followed under any policy, so the two become one row with both run times.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass

from ksched.traces.kubernetes.cluster_record import RecordedPod
from ksched.traces.kubernetes.inventory import SERVICE_OWNERS
from ksched.traces.kubernetes.measurements import Measured
from ksched.traces.kubernetes.submissions import Links

INTERRUPTED = ("evicted", "node_fail")
"""The states of attempts that the cluster stopped."""
_NODE_LOSSES = ("DeletionByTaintManager", "DeletionByPodGC")
_REPLACEMENT_S = 60
"""A service's controller replaces a pod as soon as it is gone. A pod that comes later than this is a scale-up."""


@dataclass(slots=True, eq=False)
class ObservedPod:
    """A pod of a history. The end of its row can still move until it ``is_closed``.

    Attributes:
        requests: A hash of its requests.
        index: Its completion index.
        marks: A hash of its labels and protections.
        stopped: When it ended, or its deletion began. Its controller may replace it from then on.
    """

    row: RecordedPod
    uid: str | None
    created: float
    requests: int
    links: Links
    index: str | None = None
    marks: int = 0
    stopped: float = math.inf
    is_closed: bool = False

    @property
    def is_service(self) -> bool:
        """Whether its controller keeps it running until it is deleted."""
        return self.links.owner is not None and self.links.owner.kind in SERVICE_OWNERS

    @property
    def is_disrupted(self) -> bool:
        """Whether the cluster reported that it stopped the pod before its end."""
        return self.row.disruption is not None and self.row.state not in (None, "finished")

    @property
    def was_deleted(self) -> bool:
        """Whether it was deleted before its end, by anyone."""
        return self.row.state in ("killed", "pending")


Replica = list[ObservedPod]


def replicas_of(pods: Sequence[ObservedPod], size: int | None) -> list[Replica]:
    """Group a job's pods, which are in the order of their creation. ``size`` pods run at a time, if that is known."""
    replicas: list[Replica] = []
    vacancies = _Vacancies()
    for pod in pods:
        replica = vacancies.take(pod, ("name", pod.row.name)) or vacancies.take(pod, ("work", _work(pod)))
        if replica is None and size is not None and len(replicas) >= size:
            replica = vacancies.take(pod, ("role", _role(pod)))
        if replica is None:
            replica = []
            replicas.append(replica)
        replica.append(pod)
        for key in _successors(pod):
            vacancies.add(replica, key)
    return replicas


def _role(pod: ObservedPod) -> Hashable:
    """Return what the pods of one template share. A custom owner may itself be replaced, under another name."""
    owner = pod.links.owner
    return pod.requests, None if owner is None or owner.is_custom else owner.name


def _work(pod: ObservedPod) -> Hashable:
    """Return what a pod shares with its replacement."""
    return _role(pod), pod.index


def _successors(pod: ObservedPod) -> list[Hashable]:
    """List the keys under which a later pod takes the place of this one."""
    owner = pod.links.owner
    by_name = ("name", pod.row.name)
    if pod.is_disrupted and owner is not None and owner.kind == "StatefulSet":
        return [by_name]
    if pod.is_disrupted or (pod.was_deleted and owner is not None and owner.is_batch_job):
        return [by_name, ("work", _work(pod))]
    if pod.is_service or pod.row.end is None:
        return []
    if pod.was_deleted:  # an operator also deletes pods whose work is done
        return [by_name]
    return [("role", _role(pod))]


class _Vacancies:
    """The replicas whose last pods stop, in the order in which they do."""

    def __init__(self) -> None:
        self._heaps: defaultdict[Hashable, list[tuple[float, int, ObservedPod, Replica]]] = defaultdict(list)
        self._count = 0

    def add(self, replica: Replica, key: Hashable) -> None:
        self._count += 1
        heapq.heappush(self._heaps[key], (replica[-1].stopped, self._count, replica[-1], replica))

    def take(self, pod: ObservedPod, key: Hashable) -> Replica | None:
        heap = self._heaps.get(key)
        while heap and heap[0][0] <= pod.row.submit:
            *_, last, replica = heapq.heappop(heap)
            is_late = pod.is_service and pod.row.submit > (last.row.end or math.inf) + _REPLACEMENT_S
            if replica[-1] is last and not is_late:
                return replica
        return None


def attempts_of(replica: Replica) -> list[RecordedPod]:
    """Return a replica's rows, one for each attempt. This changes the rows of its pods."""
    attempts: list[RecordedPod] = []
    submit = replica[0].row.submit
    start = None
    done = 0.0
    joined: list[RecordedPod] = []
    for position, pod in enumerate(replica):
        row = pod.row
        if row.start is None and pod is not replica[-1]:
            continue
        joined.append(row)
        if row.start is None and start is not None:  # further work that never began: the row ends with what is known
            row = next(earlier.row for earlier in reversed(replica[:position]) if earlier.row.start is not None)
            row.run = done
        elif row.start is not None and row.end is not None:
            is_replaced = pod is not replica[-1]
            if pod.is_disrupted or (pod.was_deleted and is_replaced):
                row.state = "node_fail" if row.disruption in _NODE_LOSSES else "evicted"
            elif is_replaced:
                start = start or row.start
                done += row.end - row.start
                continue
            if done:
                row.run = done + row.end - row.start
            if row.state == "node_fail" and is_replaced:  # it stopped working minutes before anyone noticed
                row.run = math.nan
        if len(joined) > 1:
            row.measured = tuple(_without_pauses(joined))
        joined = []
        row.start = start or row.start
        row.submit = min(submit, row.start or row.end or submit)
        row.attempt = len(attempts)
        attempts.append(row)
        submit = row.end or submit
        if pod is not replica[-1]:  # a replacement may already wait while this pod terminates
            submit = min(submit, replica[position + 1].row.submit)
        start = None
    return attempts


def _without_pauses(rows: Sequence[RecordedPod]) -> Iterator[Measured]:
    """Move the usage of pods that become one row, so that each begins where the one before it ended."""
    paused = 0.0
    last_end = None
    for row in rows:
        if row.start is not None and last_end is not None:
            paused += row.start - last_end
        last_end = row.end
        yield from (measured.moved(-paused) for measured in row.measured)
