"""Calls the job policies of a profile."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable
from typing import TYPE_CHECKING, Any

import numpy as np

from ksched.framework.diagnostics.mistakes import wrong_answer
from ksched.framework.jobs.basis import PlanBasis
from ksched.framework.jobs.confirmed_starts import ConfirmedStarts
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import JobTable
from ksched.tables import NODE

if TYPE_CHECKING:
    from ksched.framework.framework import Framework

AWAITS_TURN = "waiting for free capacity or for its turn"


class JobPlanner(PlanBasis):
    """Asks for plans, and remembers what the last one has promised."""

    def __init__(self, framework: Framework) -> None:
        super().__init__(framework)
        self._promises_only_starts = False
        self._promises_to_block = False
        self._had_holds = False
        self._feasible: dict[tuple[int, ...], tuple[int, int]] = {}
        """The version of the nodes at which pods of these shapes were found to fit in an empty cluster."""
        self.confirmed = ConfirmedStarts(framework.at["jobs"], self.store)
        self.release_ns = 0
        """The next call of the admission policies, at which they may release the jobs that they hold; 0 for never."""
        self._earlier_rounds: dict[Hashable, int] = {}
        self._admitting = [policy for policy in self.policies if policy.job_stage == "admit"]

    def plan(self, now: int) -> tuple[JobPlan, JobTable]:
        """Bring the jobs and the room up to date, and call the policies."""
        if self.leaving:
            self.leaving = {uid: pod for uid, pod in self.leaving.items() if pod.expires > now}
        if self.owners is not None:
            self.owners.refresh()
        self.store.renew_quorums()
        self.store.sync(now)
        self.reset_room()
        plan = self.call_policies(now)
        self.note_table()
        return plan, plan.jobs

    def call_policies(self, now: int) -> JobPlan:
        """Return their plan for the present jobs and room. Without jobs, they are not called."""
        self._now = now
        store = self.store
        jobs = JobTable(store, now)
        plan = JobPlan(self, jobs, now)
        nodes = self.nodes
        self._earlier_rounds = self.rounds
        policies = self.policies
        if not store.rows:
            policies = []
        elif not nodes.n:
            policies = self._admitting
            if self.allocates:  # the other policies have yet to see these jobs
                store.changed |= jobs.changed_jobs
        for policy in policies:
            plan.policy = policy
            if self.confirmed.keeps:
                self.confirmed.start_again(plan)
            rounds = self.rounds
            memories = len(plan.memories)
            sizes = policy.call("plan_jobs", plan, jobs, nodes)
            if self.rounds is not rounds:
                plan.guesses.begins_round = True
                plan.guesses.counts_round |= len(plan.memories) > memories
            if sizes is not None:
                _apply_sizes(plan, jobs, sizes)
            if policy in self._admitting:
                self.release_ns = (plan.wake_ns or 0) if plan.has_holds else 0
        if self._topology is not None and plan.policy is self._topology is self.policies[-1]:
            plan.fill(plan.order)
        if plan.memories:
            for key, values in plan.memories.items():
                store.columns.write_own(key, values)
        self._promises_only_starts = plan.only_starts == len(self.policies)
        self._promises_to_block = plan.follows_ranks and plan.blocked is not None and not self.backfills
        return plan

    def may_change(self) -> bool:
        """Return whether a plan could do anything after arrivals and ends. The last one may have ruled that out."""
        store = self.store
        if not self._promises_only_starts or store.stalled or store.preempts_by_priority:
            return True
        room = self.room
        if not room.fitting & room.wanted:
            return False
        if not self._promises_to_block or store.queue.irregular:
            return True
        first = store.queue.entries[0][-1].kind
        return first is None or bool(room.fitting & first.bit)

    def newly_waiting(self, plan: JobPlan) -> list[tuple[int, int]]:
        """List the rows that a plan leaves waiting for a new reason, each with the number of that reason."""
        jobs = plan.jobs
        had_holds = self._had_holds
        self._had_holds = plan.has_holds
        if plan.has_holds or had_holds:
            is_new = (plan.sizes < jobs.pods) & (jobs.columns.read("reported") != plan.reasons)
            if plan.rejections:
                is_new[list(plan.rejections)] = False
            rows = is_new.nonzero()[0]
            return list(zip(rows.tolist(), plan.reasons[rows].tolist(), strict=True))
        # The other jobs waited for their turn in the last plan too.
        changes = plan.changes
        waiting = []
        if not plan.knows_nodes:
            for row in changes:
                job = self.store.rows[row]
                if job.reported and plan.size_of(row) < job.pods:
                    waiting.append((row, 0))
        for job in jobs.changed_jobs:
            if job.size < job.pods and job.reported and job.is_listed:
                row = bisect_left(jobs.columns.ids, job.id)
                if row not in changes:
                    waiting.append((row, 0))
        waiting.sort()
        return waiting

    def reason_to_wait(self, code: int, shapes: list[int], min_size: int) -> tuple[str, str]:
        """Return the policy and the message for a job with such pods that waits, given the number of its hold or 0."""
        if code:
            return self.reasons.values[code - 1]
        capacity = self.capacity
        plugin = self.policies[-1].name
        shapes = shapes[:min_size]
        if len(shapes) < min_size:
            return plugin, f"{len(shapes)} of the {min_size} pods that start together exist"
        key = tuple(shapes)
        version = (capacity.table.structure, capacity.table.logs[NODE].position)
        if self._feasible.get(key) != version:
            empty = capacity.free_with_devices(empty=True)
            if len(capacity.fit(shapes, empty)) < len(shapes):
                return plugin, f"even in an empty cluster, {capacity.shortage(shapes, empty)}"
            self._feasible[key] = version
        return plugin, AWAITS_TURN

    def repeat_plan(self, plan: JobPlan) -> None:
        """Let the policies decide again about what was cut from their plan, as if they had not seen it."""
        self.reopen_rounds()
        self.store.changed |= plan.jobs.changed_jobs

    def reopen_rounds(self) -> None:
        """Let the rounds that began with the last plan begin again, because its starts did not go as planned."""
        self.rounds = self._earlier_rounds


def _apply_sizes(plan: JobPlan, jobs: JobTable, sizes: Any) -> None:
    """Plan the size that a policy returned for each job. True stands for the submitted size."""
    if not isinstance(sizes, np.ndarray) or sizes.shape != (len(jobs),) or sizes.dtype.kind not in "biu":
        expected = f"None, bool[{len(jobs)}] or int[{len(jobs)}]"
        error = wrong_answer(plan.policy, "plan_jobs", sizes, expected, "return nothing, or a size for each job")
        if isinstance(sizes, list):  # as an array, the rows that fill returns would be taken for sizes
            error.hint = "remove the return: plan.fill has already started its jobs; sizes must be a NumPy array"
        raise error
    sizes = np.where(sizes, jobs.pods, 0) if sizes.dtype.kind == "b" else sizes.copy()
    is_held = (plan.size_limits < jobs.max_size) | (plan.size_limits < jobs.min_size)
    rows = np.flatnonzero((sizes != plan.sizes) & ~(is_held & (sizes > plan.size_limits)))
    plan.suspend(rows[sizes[rows] < plan.sizes[rows]])
    for row in rows[np.lexsort((-jobs.request("cpu")[rows], -jobs.gpus[rows]))]:
        if sizes[row]:
            plan.run(row, sizes.item(row))
