"""Pending jobs in the order in which they would start without backfilling."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

import numpy as np

from ksched.framework import Batch, Cycle
from ksched.framework.queue_view import QueuedPods
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array
from ksched.tables.pod_columns import PodColumns
from ksched_plugins.backfilling.forecast import Release
from ksched_plugins.capacity import FreeCapacity
from ksched_plugins.groups.quorum import quorum
from ksched_plugins.kubernetes.node_selection import selected_by

_AT_LEAST_S = 1.0
"""A pod that has run longer than expected is taken to end after this time: Kubernetes keeps starts in whole seconds."""


class Job(NamedTuple):
    """Pods that start together."""

    pods: tuple[PodView, ...]
    numbers: tuple[int | None, ...]
    """Their numbers in the batch, None for one that cannot be placed just now."""
    wanted: tuple[Int64Array, ...]
    """The request of each pod, int64[resources]."""
    length: float
    """Expected run time in seconds; infinite if unknown."""

    has_its_turn: bool
    """Whether it may start now: not if filters have rejected its pods and nothing changed since."""
    attempts: int = 0
    """Scheduling attempts of its pods."""

    @property
    def is_in_batch(self) -> bool:
        """Whether this plan can place a pod of it."""
        return any(number is not None for number in self.numbers)


class _Described(NamedTuple):
    """The attributes that determine job order."""

    rank: tuple[float, float]
    pod: PodView
    length: float
    is_gated: bool
    is_ready: bool
    attempts: int


class WaitingJobs:
    """The jobs of a ``batch`` and of the rest of the queue.

    Pods of a group are one job. A job that waits for its gates is left out.
    """

    def __init__(self, cycle: Cycle, batch: Batch, nodes: NodeView) -> None:
        self._cycle = cycle
        self._batch = batch
        self._nodes = nodes
        self.capacity = FreeCapacity([*batch, *cycle.queue], nodes)
        self._suitable: dict[SpecInfo, BoolArray] = {}

    def __iter__(self) -> Iterator[Job]:
        numbers = {pod.uid: number for number, pod in enumerate(self._batch)}
        members: dict[Hashable, list[_Described]] = {}
        # The queue has all pods of the batch but the first.
        for one in (next(_described(self._batch)), *_described(self._cycle.queue)):
            members.setdefault(one.pod.start_unit, []).append(one)
        able = [pods for pods in members.values() if not all(one.is_gated for one in pods)]
        able.sort(key=lambda pods: min(one.rank for one in pods))
        for pods in (part for whole in able for part in self._split(whole)):
            own = tuple([one.pod for one in pods])
            yield Job(
                own,
                tuple([numbers.get(pod.uid) for pod in own]),
                tuple([self.capacity.request_of(pod) for pod in own]),
                max(one.length for one in pods),
                any(one.is_ready or one.pod.uid in numbers for one in pods),
                max(one.attempts for one in pods),
            )

    def _split(self, pods: list[_Described]) -> list[list[_Described]]:
        """Separate the pods that complete a gang's quorum from the rest, which start one by one."""
        if len(pods) == 1:
            return [pods]
        first = pods[0].pod
        missing = max(quorum(self._cycle.objects, first) - self._placed[first.start_unit], 1)
        return [pods[:missing], *([one] for one in pods[missing:] if not one.is_gated)]

    @cached_property
    def _placed(self) -> Counter[Hashable]:
        return Counter(pod.start_unit for pod in self._cycle.running if not pod.terminating)

    def releases(self) -> Iterable[Release]:
        """Yield the expected resource releases of running pods."""
        running = self._cycle.running
        left = np.maximum(_expected(running) - running.ran_s, _AT_LEAST_S)
        for pod, row, seconds in zip(running.pods, running.rows.tolist(), left.tolist(), strict=True):
            yield Release(seconds, row, self.capacity.request_of(pod))

    def suitable(self, job: Job) -> list[BoolArray]:
        """Return each pod's eligible nodes regardless of free capacity, bool[nodes]."""
        return [self._may_run_on(pod) for pod in job.pods]

    def able(self, job: Job) -> list[BoolArray]:
        """Return the nodes that pass all filters now for each pod, bool[nodes].

        Group members that wait for their siblings are filtered in their own cycle.
        """
        return [
            self._may_run_on(pod) if number is None else self._batch.fitting(number)
            for pod, number in zip(job.pods, job.numbers, strict=True)
        ]

    def is_rejected(self, job: Job) -> bool:
        """Return whether the filters reject a job outside the batch everywhere, for example for lack of quota."""
        return not self._batch.fitting_other(job.pods[0]).any()

    def _may_run_on(self, pod: PodView) -> BoolArray:
        found = self._suitable.get(pod.info)
        if found is None:
            found = self._suitable[pod.info] = selected_by(pod.spec, self._nodes) & ~self._nodes.unschedulable
        return found


def _described(pods: QueuedPods) -> Iterator[_Described]:
    ranks = zip((-pods.priority).tolist(), (-pods.waited_s).tolist(), strict=True)
    gated, ready = pods.place == "gated", np.isin(pods.place, ("active", "backoff"))
    return map(
        _Described, ranks, pods.pods, _expected(pods).tolist(), gated.tolist(), ready.tolist(), pods.attempts.tolist()
    )


def _expected(pods: PodColumns) -> FloatArray:
    """Return run times in seconds: estimated, else requested, else infinite."""
    estimated = np.where(np.isnan(pods.estimated_run_s), pods.requested_run_s, pods.estimated_run_s)
    return np.where(np.isnan(estimated), np.inf, estimated)
