"""The additional pods of elastic jobs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

import numpy as np

from ksched.framework.jobs.plan_state import Change
from ksched.framework.jobs.planner import JobPlanner
from ksched.framework.jobs.states import STARTING
from ksched.framework.jobs.store import Job
from ksched.sim.kernel import Kernel
from ksched.tables import PodView


class Operator(Protocol):
    """The operator of elastic jobs."""

    def create(self, job: Job, count: int) -> None:
        """Create additional pods for a job."""

    def delete(self, pod: PodView) -> None:
        """Delete such a pod."""


class ElasticWorkers:
    """Creates and deletes workers through an ``operator``. Without one, no job grows.

    Attributes:
        shrunk: The jobs of which a pod has done its work, so that another has to take its place.
    """

    def __init__(self, planner: JobPlanner, kernel: Kernel) -> None:
        self.operator: Operator | None = None
        self.shrunk: dict[Job, None] = {}
        self._planner = planner
        self._kernel = kernel

    def grow(self, job: Job, size: int) -> None:
        """Create the workers that a job lacks for a size."""
        count = size - job.own - len(job.workers)
        if self.operator is not None and count > 0:
            self.operator.create(job, count)

    def pod_finished(self, job: Job, uid: str) -> None:
        """Note the node that a job's own pod is about to leave."""
        if uid in job.nodes and uid not in job.workers:
            job.vacated.append(job.nodes[uid])
            self.shrunk[job] = None

    def replacements(self) -> Iterator[tuple[Job, Change]]:
        """Yield the changes that refill vacated nodes, with own pods that have yet to run or with workers."""
        capacity = self._planner.capacity
        for job in [job for job in self.shrunk if job.state is not STARTING]:
            del self.shrunk[job]
            job.own = len(job.pods) - len(job.workers)
            nodes = [*job.nodes.values(), *job.vacated]
            job.vacated = []
            placement = capacity.placement(nodes, job.shapes_at(len(nodes)))
            if job.own and not job.queued and -1 not in placement.rows:
                limits = np.bincount(np.array(placement.rows, dtype=np.intp), minlength=capacity.table.n)
                yield job, Change(placement, False, self._planner.policies[-1], limits)

    def release_orphans(self) -> None:
        """Delete the workers of jobs whose own pods have ended or were interrupted."""
        for job in [job for job in self._planner.store.dirty if job.workers and job.state is not STARTING]:
            own = job.pods.keys() - job.workers
            if not own or not own <= job.nodes.keys() | job.queued.keys():
                self.delete(job)

    def delete(self, job: Job, *, keep_placed: bool = False) -> None:
        """Delete a job's workers."""
        if self.operator is None or not job.workers:
            return
        for uid, pod in list(job.pods.items()):
            if uid in job.workers and not (keep_placed and uid in job.nodes):
                self._planner.leave(job, pod, self._kernel.now)
                self.operator.delete(pod)
