"""Keep a job from waiting for ever because its policy believes that it has started.

A start that a plan confirmed is dropped if it rests on a guess (:mod:`.guesses`), or if its capacity is gone by its
turn. Most policies then decide again, and may well decide otherwise. One that keeps its own queue never asks again.
The two look alike until the policy leaves the cluster idle while the job waits. From then on ksched *keeps* starts: it
asks for the dropped ones itself, before each call. A replay starts again, so that this holds from the beginning.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ksched.common.plugin_warnings import about_plugin
from ksched.common.warning_record import WarningRecord
from ksched.errors import PluginError
from ksched.framework.jobs.fitting import fit_job
from ksched.framework.jobs.states import WAITING
from ksched.framework.plugin_record import PluginRecord

if TYPE_CHECKING:
    from ksched.framework.jobs.plan import JobPlan
    from ksched.framework.jobs.store import Job, JobStore

_REMEDY = "Read what has started from jobs.running, and remember no start while plan.is_tentative"


class ForgottenStart(PluginError):
    """A policy did not ask again for a dropped start, so the run has to be repeated with starts kept."""


class ConfirmedStarts:
    """The starts that were confirmed to the user's policies and have not happened yet.

    Attributes:
        keeps: Whether ksched asks for dropped starts itself.
        can_repeat_run: Whether the caller of the run handles :class:`ForgottenStart`.
    """

    def __init__(self, policies: Sequence[PluginRecord], store: JobStore) -> None:
        self.keeps = False
        self.can_repeat_run = False
        self._policies = {policy.name for policy in policies if not policy.is_shipped}
        self._store = store
        self._changes = store.states.confirmed

    def start_again(self, plan: JobPlan) -> None:
        """Plan the dropped starts of the policy whose turn it is, in their order, as far as they fit."""
        for job in self._dropped():
            change = self._changes[job]
            if change.policy is not plan.policy:
                continue
            row = self._store.columns.position(job.row)
            size = min(max(len(change.placement.rows), job.min_size), job.row.max_size)
            has_own_nodes = change.limits is not None and len(change.limits) == plan.capacity.table.n
            if has_own_nodes and not plan.has_domains:
                fit_job(plan, row, size, change.limits, devices=change.devices)
            else:
                fit_job(plan, row, size)

    def follow(self, plan: JobPlan) -> bool:
        """Note the starts of a plan before any is cut off, and return whether keeping starts begins now.

        Raises:
            ForgottenStart: It would begin now, and the run can be repeated.
        """
        if not self._policies or (plan.knows_nodes and not self._changes):  # such starts are not dropped
            return False
        if self._changes:
            self._forget_reconsidered(plan)
        for row, change in plan.changes.items():
            job = self._store.rows[row].job
            if not change.placement.rows:
                self._changes.pop(job, None)
            elif not job.nodes and change.policy.name in self._policies:
                self._changes[job] = change
        if plan.changes or plan.rejections or self.keeps or not self._changes or not self._stays_idle(plan):
            return False
        for job in self._dropped():
            if plan.waiting[self._store.columns.position(job.row)]:
                self._begin_keeping(plan, job)
                return True
        return False

    def _forget_reconsidered(self, plan: JobPlan) -> None:
        """Forget the starts that the policy has asked for again in vain: it knows that those jobs wait."""
        for job in self._dropped():
            row = self._store.columns.position(job.row)
            if row in plan.changes:
                continue
            if row in plan.refused or plan.follows_ranks or (plan.given_order is not None and row in plan.given_order):
                del self._changes[job]

    def _stays_idle(self, plan: JobPlan) -> bool:
        """Return whether nothing runs, and the policy waits neither for capacity nor for a time of its own."""
        waits_for_time = plan.wake_ns is not None and not plan.guesses.begins_round
        is_blocked = bool(plan.refused or self._store.states.stalled) or plan.blocked is not None
        return not (waits_for_time or is_blocked or plan.sizes.any())

    def _begin_keeping(self, plan: JobPlan, job: Job) -> None:
        if self.can_repeat_run:
            warning = self._warning(job, "The run was repeated with such jobs started as soon as they fit")
            raise ForgottenStart(warning.text)
        self.keeps = True
        plan.planner.warn(self._warning(job, f"From {plan.now_s:g} s on, such jobs start as soon as they fit"))

    def warnings(self) -> Iterator[WarningRecord]:
        """Name a job that still waits after a dropped start, at the end of a run whose cluster was never idle."""
        if not self.keeps and (dropped := self._dropped()):
            yield self._warning(dropped[0], "The job was still waiting at the end")

    def _dropped(self) -> list[Job]:
        return [job for job in self._changes if job.state is WAITING and job.row.is_listed]

    def _warning(self, job: Job, outcome: str) -> WarningRecord:
        return about_plugin(
            self._changes[job].policy.name,
            f"the confirmed start of job {job.template.job} was dropped, since it depended on where other jobs "
            f"landed, and the policy did not ask again. {outcome}. {_REMEDY}",
        )
