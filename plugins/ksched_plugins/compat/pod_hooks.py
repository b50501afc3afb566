"""The pod-level hooks that job policies had in earlier releases, for subclasses to extend through ``super()``.

The job level does their work, so they accept every pod and enable no extension point.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any, TypeVar, cast

import numpy as np

from ksched._compat.deprecation import is_called_by_ksched, warn
from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, JobPlan, JobTable, PostFilterResult, Status
from ksched.framework.events import POD
from ksched.framework.protocols import PreemptionHelper, retired
from ksched.tables import PodView
from ksched.tables.arrays import IntArray
from ksched.units import SECOND

_Method = TypeVar("_Method", bound=Callable[..., Any])


def former_hook(method: _Method) -> _Method:
    """Mark a hook that enables no extension point, and warn when a subclass calls it."""

    @wraps(method)
    def call(*args: Any, **kwargs: Any) -> Any:
        if not is_called_by_ksched():
            warn(f"the inherited {method.__name__} of a job policy", "plan_jobs, or rank in a queue policy")
        return method(*args, **kwargs)

    return retired(cast(_Method, call))


class _FilterHooks:
    @former_hook
    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Accept the pod."""
        return None

    @former_hook
    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Preempt nothing."""
        return Status.unschedulable()


class OrderHooks(_FilterHooks):
    """The hooks of the queue policies."""

    @former_hook
    def events_to_register(self) -> Sequence[EventToRegister]:
        """Register no events."""
        return ()

    @former_hook
    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing."""


class AccountingHooks:
    """The hooks of policies that follow each owner's allocation."""

    @former_hook
    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Accept the pod."""
        return None

    @former_hook
    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing."""

    @former_hook
    def pod_gone(self, pod: PodView, now: int) -> None:
        """Do nothing."""


class QuotaHooks(_FilterHooks, AccountingHooks):
    """The hooks of Kueue."""

    @former_hook
    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry the pods that a subclass rejected when another pod ends."""
        return (EventToRegister(ClusterEvent(POD, Action.DELETE)),)

    @former_hook
    def pre_enqueue(self, pod: PodView) -> Status | None:
        """Accept the pod."""
        return None


def order_by_key(policy: Any, plan: JobPlan, jobs: JobTable) -> IntArray:
    """Sort the rows that wait by a subclass's ``queue_sort_key`` of their first pod."""
    rows = np.flatnonzero(plan.waiting | (plan.sizes == 0)).tolist()
    keys = {row: policy.queue_sort_key(jobs.pod(row), round(jobs.submit_s.item(row) * SECOND)) for row in rows}
    return np.array(sorted(rows, key=keys.__getitem__), dtype=np.intp)


def start_next_by_key(policy: Any, plan: JobPlan, jobs: JobTable) -> None:
    """Start one job and ask for another plan, because the subclass's hooks may change its keys with each start."""
    plan.fill(order_by_key(policy, plan, jobs), count=1)
    plan.repeat()
