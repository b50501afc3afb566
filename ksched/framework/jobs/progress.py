"""Write a job's progress to its row. That of a running job comes from whatever executes its pods."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING

from ksched.framework.jobs.speeds import JobSpeeds
from ksched.objects import CPU
from ksched.tables import NodeTable, PodView
from ksched.tables.run_times import Execution, Executor, expected_execution
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.framework.jobs.store import Job


class JobProgress:
    """Keeps the columns ``ran_s``, ``service`` and ``done_s`` of the job table, and their rates.

    Attributes:
        executor: That of a replay. A real cluster reports no progress, so a job is assumed to keep its nodes' speed.
        unstarted: The jobs with a pod that has a node but no process yet. Their rows hold only for one instant.
    """

    def __init__(self, table: NodeTable, speeds: JobSpeeds) -> None:
        self.executor: Executor | None = None
        self.unstarted: dict[Job, None] = {}
        self._table = table
        self._speeds = speeds

    def write(self, job: Job, now: int) -> None:
        """Add the progress at the rates that held until now, and then set the new rates."""
        row = job.row
        placed = len(job.nodes)
        row.add_progress(now)
        # A job that has yet to run here may replace one that a crash has ended.
        if (job.was_interrupted or not row.ran_s) and not (placed and row.ran_s_rate):
            self._set_back(job)
        row.since = now
        row.works_since = now
        row.ran_s_rate = placed > 0
        row.service_rate = placed and placed * service_rate(job.template)
        row.done_s_rate = job.curve.at(placed / row.pods) if job.curve else placed > 0
        self.unstarted.pop(job, None)
        if self.executor is not None or (placed and self._speeds.differ):
            self._follow_pods(job, now)

    def _follow_pods(self, job: Job, now: int) -> None:
        """Let a job progress like its own pod that is expected to end last, or like all of them if they take turns."""
        row = job.row
        own_pods = [uid for uid in job.nodes if uid not in job.workers]
        if not own_pods:
            return
        # The pods of a job that can shrink take turns, so each does only a share of its work.
        share = len(own_pods) / row.pods if job.submitted else 1
        executions = [self._execution(job, uid, row.done_s_rate / share, now) for uid in own_pods]
        last = max(executions, key=_lateness(row.expected_s))
        row.works_since = last.works_from_ns
        if job.submitted:
            row.done_s_rate = sum(execution.speed for execution in executions) / row.pods
        else:
            row.done_s_rate = last.speed
            row.done_s = last.done_s

    def _execution(self, job: Job, uid: str, size_factor: float, now: int) -> Execution:
        pod = job.pods.get(uid, job.template)
        done_s = job.row.done_s
        if self.executor is not None:
            if (execution := self.executor.execution(uid)) is not None:
                return execution
            self.unstarted[job] = None
            done_s = self.executor.head_start_s(pod)
        expected = expected_execution(pod, self._table, job.nodes[uid], done_s, now)
        return expected._replace(speed=expected.speed * size_factor)

    def _set_back(self, job: Job) -> None:
        """Follow what an interrupted job has kept, as after a crash, until it runs again."""
        if not (job.is_charged or job.curve) and job.pods and self.executor is not None:
            job.row.done_s = min(map(self.executor.head_start_s, job.pods.values()))
            job.saved_s = max(job.row.done_s, job.saved_s)
        if job.nodes:
            job.is_charged = False


def _lateness(work_s: float) -> Callable[[Execution], tuple[float, ...]]:
    """Return a key that orders pods by their expected ends. Without an estimate, the slowest is the last."""

    def key(execution: Execution) -> tuple[float, ...]:
        left_s = (work_s - execution.done_s) / execution.speed if execution.speed else inf
        return execution.works_from_ns / SECOND + left_s, -execution.speed, -execution.done_s

    return key


def service_rate(pod: PodView) -> float:
    """Return a pod's GPUs, or its cores if it requests no GPU."""
    return (pod.gpu.total_milli if pod.gpu is not None else pod.requests.get(CPU, 0)) / 1000
