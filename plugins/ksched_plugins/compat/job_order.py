"""The pod-level hooks that ``JobOrder`` had in ksched 0.2.0, and the plans of subclasses that extend them."""

from __future__ import annotations

from typing import Any

import numpy as np

from ksched._compat.deprecation import added_to
from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray, IntArray
from ksched_plugins.compat.pod_hooks import OrderHooks, former_hook, order_by_key
from ksched_plugins.queues.job_order import JobOrder


@added_to(JobOrder)
class _JobOrder(OrderHooks, JobOrder):
    post_filter_args = ("preempt", "headOfLine")
    """Switches that are off in a profile that names the policy at its former extension points, except PostFilter."""

    def _plan_with_pod_hooks(self, plan: JobPlan, jobs: JobTable) -> None:
        if has_method(self, "pre_enqueue") and plan.waiting.any():
            for pod in (pod for row in jobs.changed.tolist() for pod in jobs.record(row).held_back()):
                self.pre_enqueue(pod)  # type: ignore[attr-defined]  # a subclass may prepare its ranks there
        if not has_method(self, "queue_sort_key"):
            self._plan_by_rank(plan, jobs)
        elif plan.waiting.any() and not self._args.preempt:
            self._fill(plan, self._order_by_key(plan, jobs))
        elif plan.waiting.any():
            self._preempt_by_rank(plan, jobs, ranks := self._job_ranks(plan, jobs))
            self._wake_when_outranked(plan, jobs, ranks)

    @former_hook
    def queue_sort_key(self, pod: PodView, queued_at: int) -> tuple[Any, ...]:
        """Sort by priority, rank and submission time."""
        rank = self.rank(pod, getattr(self, "_ran_s", {}).get(pod.uid, 0.0))
        return (-pod.priority, rank, pod.pod.metadata.creation_timestamp or "", pod.gang or "", queued_at)

    def _order_by_key(self, plan: JobPlan, jobs: JobTable) -> IntArray:
        ran_s = self._run_times(jobs)
        self._ran_s = {jobs.pod(row).uid: ran_s.item(row) for row in np.flatnonzero(ran_s).tolist()}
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
