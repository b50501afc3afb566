"""The base of job policies that rank each job by itself, with head-of-line blocking and preemption."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar

import numpy as np
from pydantic import Field

from ksched.framework import Cycle, EventToRegister, JobPlan, JobTable, PostFilterResult, Status
from ksched.framework.protocols import PreemptionHelper, has_method, retired
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray, IntArray
from ksched.units import SECOND
from ksched_plugins.plugin_args import PluginArgs

PREEMPT = "running jobs make room for a waiting one that comes before them"


class OrderArgs(PluginArgs):
    """The arguments of every queue policy."""

    head_of_line: bool = Field(default=False, description="no job starts before all that come before it have started")
    preempt: bool = Field(default=False, description=PREEMPT)


class JobOrder:
    """Starts jobs by priority, :meth:`rank` and submission time. A running job wins a tie.

    A waiting job is ranked once, unless the class sets ``order_changes = True``.
    """

    Args: ClassVar[type[OrderArgs]] = OrderArgs
    order_changes = False
    saves_work = False

    def __init__(self, args: OrderArgs) -> None:
        self._args = args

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
        ranks = self._job_ranks(plan, jobs)
        order = self._job_order(plan, jobs, ranks)
        plan.fill(order, preempt=self._args.preempt, head_of_line=self._args.head_of_line)
        if self._args.preempt and type(self).falls_behind_in is not JobOrder.falls_behind_in:
            waiting = np.unique(ranks[plan.waiting])
            for row in np.flatnonzero(plan.sizes).tolist():
                for rank in waiting[waiting.searchsorted(ranks[row]) :][:1].tolist():
                    if (wait_s := self.falls_behind_in(jobs.pod(row), jobs.ran_s.item(row), rank)) is not None:
                        plan.wake_at(plan.now_s + max(wait_s, 1e-6))

    def _job_ranks(self, plan: JobPlan, jobs: JobTable) -> Any:
        """Return all ranks, asking again for those whose run time has changed."""
        ranks, ranked_at = plan.memory("rank"), plan.memory("ranked at", np.nan)
        stale = ((ranked_at != jobs.ran_s) | self.order_changes) & (plan.waiting | self._args.preempt)
        for row in stale.nonzero()[0].tolist():
            rank: Any = self.rank(jobs.pod(row), jobs.ran_s.item(row))
            if isinstance(rank, tuple | list | str):  # sortable, but does not fit in a column
                keys = [self.rank(jobs.pod(each), ran_s) for each, ran_s in enumerate(jobs.ran_s.tolist())]
                return np.unique(np.fromiter(keys, dtype=object), return_inverse=True)[1]
            ranks[row], ranked_at[row] = float(rank), jobs.ran_s[row]
        return ranks

    def _job_order(self, plan: JobPlan, jobs: JobTable, ranks: FloatArray) -> IntArray:
        if has_method(self, "queue_sort_key") and not self._args.preempt:
            keys = [self.queue_sort_key(jobs.pod(row), round(time * SECOND)) for row, time in enumerate(jobs.submit_s)]
            return np.array(sorted(range(len(jobs)), key=keys.__getitem__))
        return np.lexsort((~jobs.running, ranks, -jobs.priority))

    # -- pod-level hooks of earlier releases, which subclasses may extend -----------------------------------

    @retired
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[Any, ...]:
        """Sort by priority, rank and submission time."""
        return (-pod.priority, self.rank(pod, 0.0), queued_at)

    @retired
    def events_to_register(self) -> Sequence[EventToRegister]:
        """Register no events."""
        return ()

    @retired
    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Accept the pod, whose job has been admitted."""
        return None

    @retired
    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Preempt nothing."""
        return Status.unschedulable()

    @retired
    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing."""
