"""The plans of subclasses of ``LeastAttainedService`` that extend the pod-level hooks of ksched 0.2.0."""

from __future__ import annotations

from functools import wraps

from ksched._compat.deprecation import added_to
from ksched.framework import JobPlan, JobTable
from ksched.framework.protocols import has_method, is_shipped
from ksched.tables import NodeView
from ksched_plugins.queues.job_order import JobOrder
from ksched_plugins.queues.least_attained_service import LeastAttainedService

_plan_jobs = LeastAttainedService.plan_jobs


@added_to(LeastAttainedService)
class _LeastAttainedService(LeastAttainedService):
    @wraps(_plan_jobs)
    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        extends_hooks = not is_shipped(self) and (has_method(self, "queue_sort_key") or has_method(self, "pre_enqueue"))
        (JobOrder.plan_jobs if extends_hooks else _plan_jobs)(self, plan, jobs, nodes)
