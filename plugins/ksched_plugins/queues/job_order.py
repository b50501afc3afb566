"""The base of job policies that rank each job by itself, with head-of-line blocking and preemption."""

from __future__ import annotations

from typing import Any, ClassVar

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method, retired
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.compat.pod_hooks import OrderHooks, order_by_key
from ksched_plugins.plugin_args import PluginArgs

PREEMPT = "running jobs make room for a waiting one that comes before them"


class OrderArgs(PluginArgs):
    """The arguments of every queue policy."""

    head_of_line: bool = Field(default=False, description="no job starts before all that come before it have started")
    preempt: bool = Field(default=False, description=PREEMPT)


class JobOrder(OrderHooks):
    """Starts jobs by priority, :meth:`rank` and submission time. A running job wins a tie.

    A waiting job is ranked once, unless the class sets ``order_changes = True``.
    """

    Args: ClassVar[type[OrderArgs]] = OrderArgs
    order_changes = False
    saves_work = False
    post_filter_args = ("preempt", "headOfLine")
    """Switches that are off in a profile that names the policy at its former extension points, except PostFilter."""

    def __init__(self, args: OrderArgs) -> None:
        self._args = args
        self._has_key, self._has_pre_enqueue = has_method(self, "queue_sort_key"), has_method(self, "pre_enqueue")
        self._ran_s: dict[str, float] = {}

    @property
    def cluster_wide_state(self) -> bool:
        """Whether the policy blocks or preempts jobs, for which it has to know all of them."""
        return self._args.head_of_line or self._args.preempt

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Return the job's rank, smallest first; ``ran_s`` is its run time over all attempts."""
        raise NotImplementedError

    def falls_behind_in(self, pod: PodView, ran_s: float, rank: float) -> float | None:
        """Return the seconds until a running job ranks behind pending jobs of ``rank``; None for never."""
        return None

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if not np.count_nonzero(plan.waiting):
            return
        if self._has_pre_enqueue:  # a subclass may note there what its ranks depend on
            for pod in (pod for row in jobs.changed.tolist() for pod in jobs.record(row).held_back()):
                self.pre_enqueue(pod)  # type: ignore[attr-defined]
        if self._has_key and not self._args.preempt:
            self._fill(plan, self._order_by_key(plan, jobs))
            return
        ranks = self._job_ranks(plan, jobs)
        if self._has_key:
            self._preempt_by_rank(plan, jobs, ranks)
        else:
            self._fill(plan, np.lexsort((~jobs.running, ranks, -jobs.priority)))
        if self._args.preempt and type(self).falls_behind_in is not JobOrder.falls_behind_in:
            waiting = np.unique(ranks[plan.waiting])
            for row in np.flatnonzero(plan.sizes).tolist():
                for rank in waiting[waiting.searchsorted(ranks[row]) :][:1].tolist():
                    if (
                        wait_s := self.falls_behind_in(jobs.pod(row), self._run_times(jobs).item(row), rank)
                    ) is not None:
                        plan.wake_at(plan.now_s + max(wait_s, 1e-6))

    def _run_times(self, jobs: JobTable) -> FloatArray:
        """Return the ``ran_s`` that jobs are ranked with."""
        return jobs.ran_s

    def _job_ranks(self, plan: JobPlan, jobs: JobTable) -> Any:
        """Return all ranks, asking again for those whose run time has changed."""
        ranks, ranked_at = plan.memory("rank"), plan.memory("ranked at", np.nan)
        stale = ((ranked_at != self._run_times(jobs)) | self.order_changes) & (plan.waiting | self._args.preempt)
        for row in stale.nonzero()[0].tolist():
            rank: Any = self.rank(jobs.pod(row), self._run_times(jobs).item(row))
            if isinstance(rank, tuple | list | str):  # sortable, but does not fit in a column
                keys = [self.rank(jobs.pod(each), ran_s) for each, ran_s in enumerate(self._run_times(jobs).tolist())]
                return np.unique(np.fromiter(keys, dtype=object), return_inverse=True)[1]
            ranks[row], ranked_at[row] = float(rank), self._run_times(jobs)[row]
        return ranks

    def _fill(self, plan: JobPlan, order: IntArray) -> None:
        count = 1 if self.order_changes else None  # a start may change the other ranks
        plan.fill(order, preempt=self._args.preempt, head_of_line=self._args.head_of_line, count=count)
        if count:
            plan.repeat()

    # -- subclasses that extend the pod-level hooks of earlier releases --------------------------------------

    @retired
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[Any, ...]:
        """Sort by priority, rank and submission time."""
        rank, created = self.rank(pod, self._ran_s.get(pod.uid, 0.0)), pod.pod.metadata.creation_timestamp
        return (-pod.priority, rank, created or "", pod.gang or "", queued_at)

    def _order_by_key(self, plan: JobPlan, jobs: JobTable) -> IntArray:
        self._ran_s = {
            jobs.pod(row).uid: self._run_times(jobs).item(row) for row in np.flatnonzero(self._run_times(jobs)).tolist()
        }
        return order_by_key(self, plan, jobs)

    def _preempt_by_rank(self, plan: JobPlan, jobs: JobTable, ranks: FloatArray) -> None:
        """Start jobs in the order of the subclass's keys, and choose their victims by rank."""
        plan.order = self._order_by_key(plan, jobs)
        running = np.lexsort((ranks, -jobs.priority))[::-1]
        running = running[jobs.running[running]]
        priorities = jobs.priority[running]
        for row in plan.order[plan.waiting[plan.order]].tolist():
            own = jobs.priority[row]
            victims = running[(priorities < own) | ((priorities == own) & (ranks[running] > ranks[row]))]
            if not plan.start(row, victims=victims) and self._args.head_of_line:
                break
