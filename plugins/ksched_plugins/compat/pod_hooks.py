"""The pod-level hooks that job policies had in earlier releases, for subclasses to extend through ``super()``.

The job level does their work, so they accept every pod and enable no extension point.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from ksched.framework import Action, ClusterEvent, Cycle, EventToRegister, JobPlan, JobTable, PostFilterResult, Status
from ksched.framework.events import POD
from ksched.framework.protocols import PreemptionHelper, retired
from ksched.tables import PodView
from ksched.tables.arrays import IntArray
from ksched.units import SECOND


class _FilterHooks:
    @retired
    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Accept the pod."""
        return None

    @retired
    def post_filter(self, cycle: Cycle, pod: PodView, helper: PreemptionHelper) -> PostFilterResult | Status:
        """Preempt nothing."""
        return Status.unschedulable()


class OrderHooks(_FilterHooks):
    """The hooks of the queue policies."""

    @retired
    def events_to_register(self) -> Sequence[EventToRegister]:
        """Register no events."""
        return ()

    @retired
    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing."""


class AccountingHooks:
    """The hooks of policies that follow each owner's allocation."""

    @retired
    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Accept the pod."""
        return None

    @retired
    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing."""

    @retired
    def pod_gone(self, pod: PodView, now: int) -> None:
        """Do nothing."""


class QuotaHooks(_FilterHooks, AccountingHooks):
    """The hooks of Kueue."""

    @retired
    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry the pods that a subclass rejected when another pod ends."""
        return (EventToRegister(ClusterEvent(POD, Action.DELETE)),)

    @retired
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
