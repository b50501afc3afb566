"""Where runs are computed: in this process, or in processes of this machine (a Dask cluster: see dask_cluster)."""

from __future__ import annotations

import os
from abc import abstractmethod
from contextlib import AbstractContextManager
from functools import partial

from ksched.common.pool import Pool, Worker
from ksched.errors import InputError
from ksched.experiments.worker import OnProgress, Task, at_most_every, record_failure
from ksched.experiments.worker_process import prepare_for_runs
from ksched.runs.run_spec import RunOutcome

_REPORT_EVERY_S = 0.2

PROCESSES = "processes"


class Executor(AbstractContextManager["Executor"]):
    """Executes tasks.

    Leaving its context cancels the runs that have not started. One that has started is either killed, and can be
    computed again, or finishes and stores its result.
    """

    @abstractmethod
    def room(self) -> list[str]:
        """List the free places, each as the group of the run that was done there last ("" for none).

        The runner keeps all other tasks, so that it can give each worker runs of the trace that it has loaded.
        """

    @abstractmethod
    def submit(self, task: Task) -> None:
        """Take a task."""

    @abstractmethod
    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Return the outcomes since the last call, waiting briefly if there are none.

        A task whose process died is an outcome "lost". Raises what a task raised: results that cannot be written.
        """

    def __exit__(self, *_: object) -> None:
        """Cancel the runs that have not started."""


def default_jobs() -> int:
    """Return one worker for every CPU this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


class ThisProcess(Executor):
    """Does one task at a time, here."""

    def __init__(self) -> None:
        self._waiting: Task | None = None
        self._group = ""

    def room(self) -> list[str]:
        """One place, when idle."""
        return [] if self._waiting else [self._group]

    def submit(self, task: Task) -> None:
        """Keep it until :meth:`completed` is called."""
        self._waiting = task

    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Do the waiting task."""
        if self._waiting is None:
            return []
        task, self._waiting = self._waiting, None
        self._group = task.spec.group
        return [task(on_progress)]


class Processes(Executor):
    """Gives one run at a time to each of ``jobs`` workers. A run fails if it takes longer than ``time_limit_s``."""

    def __init__(self, jobs: int, time_limit_s: float | None = None) -> None:
        self._pool = Pool(prepare_for_runs)
        self._busy: dict[Worker, Task] = {}
        self._jobs, self._time_limit_s = jobs, time_limit_s

    def room(self) -> list[str]:
        """The idle workers, and those that were not needed so far."""
        idle = self._pool.affinities()
        return idle + [""] * (self._jobs - len(self._busy) - len(idle))

    def submit(self, task: Task) -> None:
        """Give the task to the idle worker that did one of its group, to any idle one, or to a new one."""
        work = partial(_execute, task)
        self._busy[self._pool.submit(work, time_limit_s=self._time_limit_s, affinity=task.spec.group)] = task

    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Read what the workers say."""
        outcomes = []
        for worker, reply in self._pool.wait(self._busy, on_progress):
            task = self._busy.pop(worker)
            if reply.error is not None:
                raise reply.error
            if reply.is_expired:
                record_failure(task.spec, task.store, reply.failure, f"{reply.failure}\n")
            status = RunOutcome(task.spec.run_id, "failed" if reply.is_expired else "lost", reply.failure)
            outcomes.append(status if reply.failure else reply.value)
        return outcomes

    def __exit__(self, *exception: object) -> None:
        while self._busy:
            self._busy.popitem()[0].kill()
        self._pool.__exit__(*exception)


def _execute(task: Task, context: None, report: OnProgress) -> RunOutcome:
    report(task.spec.run_id, 0, 1)
    return task(at_most_every(_REPORT_EVERY_S, report))


def make_executor(name: str, jobs: int, time_limit_s: float | None = None) -> Executor:
    """Create an executor: "processes" with ``jobs`` workers, or "dask://HOST:PORT", which has no time limit.

    A single worker is this process, unless it may have to be stopped for the time limit.
    """
    if name == PROCESSES:
        return Processes(jobs, time_limit_s) if jobs > 1 or time_limit_s is not None else ThisProcess()
    scheme, _, address = name.partition("://")
    if scheme == "dask" and address:
        from ksched.experiments.dask_cluster import DaskCluster

        return DaskCluster(address)
    raise InputError(f"there is no executor {name!r}", where="--executor", hint=f"use {PROCESSES} or dask://HOST:PORT")
