"""Selection of whole jobs as victims, for users' PostFilter plugins. Job policies use ``plan.start`` instead."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.framework.jobs.capacity import count_fitting
from ksched.framework.protocols import PreemptionHelper
from ksched.objects import PODS
from ksched.objects.gpu import GPU_RESOURCES
from ksched.tables import WHOLE, NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched_plugins.kubernetes.node_selection import selected_by


class RunningJob(NamedTuple):
    """Pods that are evicted together or not at all, each with the row of its node."""

    pods: tuple[tuple[int, PodView], ...]


class Eviction(NamedTuple):
    """The pods to evict, and the row of a node that then fits the preemptor."""

    pods: tuple[PodView, ...]
    row: int


def select_victims(
    pod: PodView, count: int, jobs: Sequence[RunningJob], nodes: NodeView, helper: PreemptionHelper
) -> Eviction | None:
    """Select the shortest prefix of ``jobs`` whose eviction fits ``count`` such pods, and reprieve unneeded jobs.

    Returns None if no eviction helps or none is needed. Fit is by free resources on the ``nodes`` with resolvable
    rejections; a dry run of the filters confirms each node that is needed.
    """
    jobs = [job for job in jobs if all(other.preemptible for _, other in job.pods)]
    requests = {name: amount for name, amount in pod.requests.items() if amount and name not in GPU_RESOURCES}
    names = list(requests)
    wanted = np.array([1, *requests.values(), *([pod.gpu.total_milli] if pod.gpu else [])], dtype=np.int64)
    free = np.array(
        [nodes.free(PODS), *(nodes.free(name) for name in names), *([_free_milli(pod, nodes)] if pod.gpu else [])]
    ).T

    def held_by(other: PodView) -> list[int]:
        gpu = [other.gpu.total_milli if other.gpu else 0] if pod.gpu else []
        return [1, *(other.requests.get(name, 0) for name in names), *gpu]

    placed = [(number, row, held_by(other)) for number, job in enumerate(jobs) for row, other in job.pods]
    if not placed:
        return None
    job_of, rows, held = (np.array(column, dtype=np.int64) for column in zip(*placed, strict=True))
    allowed = selected_by(pod.spec, nodes) & np.isin(np.arange(len(nodes)), helper.rows)
    numbers = np.arange(len(jobs))

    def capacity_without(gone: BoolArray) -> Int64Array:
        """Count the pods that fit on each node without the jobs in ``gone``, bool[jobs]."""
        left, free_again = free.copy(), gone[job_of]
        np.add.at(left, rows[free_again], held[free_again])
        return np.where(allowed, count_fitting(left.T, wanted), 0)

    while capacity_without(numbers < 0).sum() < count <= capacity_without(numbers >= 0).sum():
        first = bisect_left(numbers, count, key=lambda number: capacity_without(numbers < number).sum())
        gone = numbers < first
        for number in reversed(range(first - 1)):
            gone[number] = False
            gone[number] = capacity_without(gone).sum() < count
        pods = [one for number in np.flatnonzero(gone).tolist() for one in jobs[number].pods]
        capacity = capacity_without(gone)
        largest_first = np.argsort(-capacity, kind="stable")
        needed = largest_first[: np.searchsorted(capacity[largest_first].cumsum(), count) + 1]
        rejected = _rejected_without(pods, needed, helper)
        if not len(rejected):
            return Eviction(tuple(other for _, other in pods), int(needed[0]))
        allowed[rejected] = False
    return None


def _free_milli(pod: PodView, nodes: NodeView) -> Int64Array:
    """Return the free milli-GPU, counting only completely free devices for a whole-GPU request."""
    assert pod.gpu is not None
    return nodes.devices.milli_free if pod.gpu.milli < WHOLE else nodes.devices.wholly_free * WHOLE


def _rejected_without(pods: Sequence[tuple[int, PodView]], rows: IntArray, helper: PreemptionHelper) -> IntArray:
    """Return those of ``rows`` on which the filters still reject the pod once ``pods`` are gone."""
    gone = {pod.uid for _, pod in pods}
    order = helper.eviction_order(helper.n)
    rows = np.sort(rows)
    for row in rows.tolist():
        order.set(row, [placed for placed in helper.pods_on(row) if placed.pod.uid in gone])
    return rows[np.flatnonzero(helper.dry_run(rows, order).verdicts)]
