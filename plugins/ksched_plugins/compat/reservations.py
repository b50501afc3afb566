"""Building blocks for users' Place plugins that reserve nodes. Job policies use the job table and the plan instead."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterable, Iterator, Sequence
from math import inf
from typing import NamedTuple

import numpy as np

from ksched.framework import Batch, Cycle
from ksched.framework.jobs.capacity import count_fitting, tightest_nodes
from ksched.framework.pod_groups import GroupName
from ksched.framework.queue_view import QueuedPods
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array, IntArray
from ksched.tables.pod_columns import PodColumns
from ksched_plugins.capacity import FreeCapacity
from ksched_plugins.kubernetes.node_selection import selected_by


class Release(NamedTuple):
    """After ``time`` seconds, ``amounts`` int64[resources] become free on the node in ``row``."""

    time: float
    row: int
    amounts: Int64Array


class Start(NamedTuple):
    """Pods can start after ``time`` seconds on the nodes in ``rows``."""

    time: float
    rows: list[int]


class NodeForecast:
    """The free resources of each node over time, beginning with ``free`` int64[resources, nodes].

    In its methods, ``wanted`` is each pod's request, ``allowed`` its nodes, and ``length`` their run time in seconds.
    """

    def __init__(self, free: Int64Array, releases: Iterable[Release]) -> None:
        self._times, self._free = [0.0], [free]
        for time, row, amounts in sorted(releases, key=lambda release: release.time):
            if time < inf:
                if len(self._times) == 1 or time > self._times[-1]:
                    self._times.append(time)
                    self._free.append(self._free[-1].copy())
                self._free[-1][:, row] += amounts

    def now(self, wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], length: float) -> Start | None:
        """Return where the pods can start now, or None."""
        return self._start_at(0, wanted, allowed, length)

    def later(self, wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], length: float) -> Start | None:
        """Return the earliest later start, or None if there is none."""
        starts = (self._start_at(step, wanted, allowed, length) for step in range(1, len(self._times)))
        return next(filter(None, starts), None)

    def take(self, start: Start, wanted: Sequence[Int64Array], length: float) -> None:
        """Reserve the nodes of a start."""
        taken = np.zeros_like(self._free[0])
        np.add.at(taken.T, start.rows, np.array(wanted))
        for step in range(self._step_at(start.time), self._step_at(start.time + length)):
            self._free[step] = self._free[step] - taken

    def _start_at(
        self, step: int, wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], length: float
    ) -> Start | None:
        if packed(wanted, allowed, self._free[step]) is None:
            return None
        end = bisect_left(self._times, self._times[step] + length, step + 1)
        rows = packed(wanted, allowed, np.min(self._free[step:end], axis=0))
        return None if rows is None else Start(self._times[step], rows)

    def _step_at(self, time: float) -> int:
        step = bisect_left(self._times, time)
        if time < inf and self._times[step : step + 1] != [time]:
            self._times.insert(step, time)
            self._free.insert(step, self._free[step - 1])
        return step


def packed(wanted: Sequence[Int64Array], allowed: Sequence[BoolArray], room: Int64Array) -> list[int] | None:
    """Return a node row for each pod, tightest nodes first; None unless all fit in ``room`` int64[resources, nodes]."""
    if (np.sum(wanted, axis=0) > room.clip(0).sum(axis=1)).any():
        return None
    equal: dict[tuple[bytes, bytes], list[int]] = {}
    for pod, (amounts, nodes) in enumerate(zip(wanted, allowed, strict=True)):
        equal.setdefault((amounts.tobytes(), nodes.tobytes()), []).append(pod)
    rows, left = np.zeros(len(wanted), dtype=np.intp), room.copy()
    for pods in sorted(equal.values(), key=lambda pods: -int(wanted[pods[0]].max())):
        found = tightest_nodes(count_fitting(left, wanted[pods[0]]) * allowed[pods[0]], None, len(pods))
        if len(found) < len(pods):
            return None
        rows[pods] = found
        np.subtract.at(left.T, found, wanted[pods[0]])
    return list(map(int, rows))


class Job(NamedTuple):
    """Pods that start together, with their ``numbers`` in the batch (None if outside it) and their requests.

    ``length`` is the estimated run time in seconds. ``has_its_turn`` is False while the pods wait for an event.
    """

    pods: tuple[PodView, ...]
    numbers: tuple[int | None, ...]
    wanted: tuple[Int64Array, ...]
    length: float
    has_its_turn: bool


class _Pending(NamedTuple):
    rank: tuple[float, float]
    pod: PodView
    length: float
    place: str


class WaitingJobs:
    """The jobs of a batch and of ``cycle.queue`` that are not gated, by priority and age."""

    def __init__(self, cycle: Cycle, batch: Batch, nodes: NodeView) -> None:
        self.room = FreeCapacity([*batch, *cycle.queue], nodes)
        self._cycle, self._batch, self._nodes = cycle, batch, nodes
        self._selected: dict[SpecInfo, BoolArray] = {}

    def __iter__(self) -> Iterator[Job]:
        numbers = {pod.uid: number for number, pod in enumerate(self._batch)}
        jobs: dict[Hashable, list[_Pending]] = {}
        for each in (next(_pending(self._batch)), *_pending(self._cycle.queue)):  # the queue has the rest of the batch
            pod = each.pod
            jobs.setdefault((pod.namespace, pod.gang) if pod.gang else GroupName.of(pod) or pod.uid, []).append(each)
        for members in sorted(jobs.values(), key=lambda members: min(each.rank for each in members)):
            if any(each.place != "gated" for each in members):
                pods = tuple(each.pod for each in members)
                yield Job(
                    pods,
                    tuple(numbers.get(pod.uid) for pod in pods),
                    tuple(map(self.room.request_of, pods)),
                    max(each.length for each in members),
                    any(each.place in ("active", "backoff") or each.pod.uid in numbers for each in members),
                )

    def releases(self) -> Iterable[Release]:
        """Yield the estimated ends of the running pods; one that has overrun ends in a second."""
        running = self._cycle.running
        left = np.maximum(_estimates(running) - running.ran_s, 1.0)
        return map(Release, left.tolist(), running.rows.tolist(), map(self.room.request_of, running.pods))

    def suitable(self, job: Job) -> list[BoolArray]:
        """Return the nodes on which each pod may run once they have free capacity."""
        for pod in job.pods:
            if pod.info not in self._selected:
                self._selected[pod.info] = selected_by(pod.spec, self._nodes) & ~self._nodes.unschedulable
        return [self._selected[pod.info] for pod in job.pods]

    def able(self, job: Job) -> list[BoolArray]:
        """Return the nodes on which each pod passes the filters now; :meth:`suitable` for pods outside the batch."""
        pairs = zip(job.numbers, self.suitable(job), strict=True)
        return [nodes if number is None else self._batch.fitting(number) for number, nodes in pairs]


def backfill_pods(cycle: Cycle, batch: Batch, nodes: NodeView, reservations: int | None) -> IntArray:
    """Return a node row for each pod that starts now, and -1 for the others.

    The first ``reservations`` jobs that have to wait, or all if it is None, are not delayed by later ones.
    """
    waiting, rows = WaitingJobs(cycle, batch, nodes), np.full(len(batch), -1, dtype=np.intp)
    forecast = NodeForecast(waiting.room.free, waiting.releases())
    left = inf if reservations is None else reservations
    for job in waiting:
        start = forecast.now(job.wanted, waiting.able(job), job.length) if job.has_its_turn else None
        if start is not None:
            for number, row in zip(job.numbers, start.rows, strict=True):
                if number is not None:
                    rows[number] = row
        elif left:
            start = forecast.later(job.wanted, waiting.suitable(job), job.length)
            left -= start is not None
        if start is not None:
            forecast.take(start, job.wanted, job.length)
    return rows


def _pending(pods: QueuedPods) -> Iterator[_Pending]:
    ranks = zip((-pods.priority).tolist(), (-pods.waited_s).tolist(), strict=True)
    return map(_Pending, ranks, pods.pods, _estimates(pods).tolist(), pods.place.tolist())


def _estimates(pods: PodColumns) -> FloatArray:
    known = np.where(np.isnan(pods.estimated_run_s), pods.requested_run_s, pods.estimated_run_s)
    return np.where(np.isnan(known), inf, known)
