"""The base of job policies that rank each job by itself, with head-of-line blocking and preemption."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ClassVar

import numpy as np
from pydantic import Field

from ksched.common.first_use import OnFirstUse
from ksched.framework import JobPlan, JobTable
from ksched.framework.diagnostics.plugin_watch import observe_rank
from ksched.framework.jobs.columns import Row
from ksched.framework.protocols import is_shipped
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, FloatArray, IntArray
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.subclasses import refuse_sort_key

PREEMPT = "a waiting job may preempt running jobs that rank below it"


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
    _rank_job: Callable[[Row], float] | None = None
    """Returns :meth:`rank` of a waiting job from its row, for a standing order. It is not used for subclasses."""
    _ranks_by_estimates = False

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        refuse_sort_key(cls, "override rank(self, pod, ran_s)")

    def __init__(self, args: OrderArgs) -> None:
        self._args = args

    @property
    def cluster_wide_state(self) -> bool:
        """Whether the policy blocks or preempts jobs, for which it has to know all of them."""
        return self._args.head_of_line or self._args.preempt

    @OnFirstUse
    def _only_starts(self) -> bool:
        return is_shipped(self) and not (self._args.preempt or self.order_changes)

    def rank(self, pod: PodView, ran_s: float) -> float:
        """Return the job's rank, smallest first; ``ran_s`` is its run time over all attempts."""
        raise NotImplementedError

    def falls_behind_in(self, pod: PodView, ran_s: float, rank: float) -> float | None:
        """Return the seconds until a running job ranks behind pending jobs of ``rank``; None for never."""
        return None

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if self._only_starts:
            plan.only_starts += 1
            if self._rank_job is not None and plan.follow_ranks(self._rank_job):
                if self._ranks_by_estimates:
                    plan.planner.store.read_estimates()
                plan.fill_in_order(False, self._args.head_of_line)
                return
        if np.count_nonzero(plan.waiting):
            ranks = self._job_ranks(plan, jobs)
            wins_ties = jobs.running
            if not self._args.preempt and plan.preempts_by_priority:
                wins_ties = wins_ties & plan.waiting  # a job may grow first, but a victim queues behind older ones
            self._fill(plan, plan.priority_first(np.lexsort((~wins_ties, ranks))))
            self._wake_when_outranked(plan, jobs, ranks)

    def _wake_when_outranked(self, plan: JobPlan, jobs: JobTable, ranks: FloatArray) -> None:
        """Ask for a plan at the time when a running job falls behind a waiting one."""
        if not self._args.preempt or type(self).falls_behind_in is JobOrder.falls_behind_in:
            return
        waiting = np.unique(ranks[plan.waiting])
        for row in np.flatnonzero(plan.sizes).tolist():
            for rank in waiting[waiting.searchsorted(ranks[row]) :][:1].tolist():
                wait_s = self.falls_behind_in(jobs.pod(row), self._run_times(jobs).item(row), rank)
                if wait_s is not None:
                    plan.wake_at(plan.now_s + max(wait_s, 1e-6))

    def _run_times(self, jobs: JobTable) -> FloatArray:
        """Return the ``ran_s`` that jobs are ranked with."""
        return jobs.ran_s

    def _rank_column(self, plan: JobPlan, jobs: JobTable) -> FloatArray | None:
        """Return :meth:`rank` of all jobs as an array expression, if there is one. It is not used for subclasses."""
        return None

    def _job_ranks(self, plan: JobPlan, jobs: JobTable) -> Any:
        """Return all ranks. A job that neither waits nor can be preempted keeps its last one."""
        column = self._rank_column(plan, jobs) if is_shipped(self) else None
        if column is None:
            return self._ask_for_ranks(plan, jobs)
        if self._args.preempt:
            return column
        ranks = plan.memory("rank")
        np.copyto(ranks, column, where=self._contenders(plan, jobs))
        return ranks

    def _contenders(self, plan: JobPlan, jobs: JobTable) -> BoolArray:
        """Return the jobs whose ranks matter. A victim competes for other nodes in the plan that preempts it."""
        if self._args.preempt:
            return np.ones(len(jobs), dtype=np.bool_)
        contenders = plan.waiting
        if plan.preempts_by_priority and contenders.any():
            contenders |= jobs.priority < jobs.priority[contenders].max()
        return contenders

    def _ask_for_ranks(self, plan: JobPlan, jobs: JobTable) -> Any:
        """Call :meth:`rank` for the jobs whose run time has changed."""
        ranks = plan.memory("rank")
        ranked_at = plan.memory("ranked at", np.nan)
        stale = ((ranked_at != self._run_times(jobs)) | self.order_changes) & self._contenders(plan, jobs)
        for row in stale.nonzero()[0].tolist():
            rank: Any = self.rank(jobs.pod(row), self._run_times(jobs).item(row))
            if isinstance(rank, tuple | list | str):  # sortable, but does not fit in a column
                keys = [self.rank(jobs.pod(each), ran_s) for each, ran_s in enumerate(self._run_times(jobs).tolist())]
                observe_rank(self, "rank", keys)
                return np.unique(np.fromiter(keys, dtype=object), return_inverse=True)[1]
            observe_rank(self, "rank", rank)
            ranks[row] = float(rank)
            ranked_at[row] = self._run_times(jobs)[row]
        return ranks

    def _fill(self, plan: JobPlan, order: IntArray) -> None:
        count = 1 if self.order_changes else None  # a start may change the other ranks
        plan.fill(order, preempt=self._args.preempt, head_of_line=self._args.head_of_line, count=count)
        if count:
            plan.repeat()
