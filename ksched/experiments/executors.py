"""Where runs are computed: in this process, or in processes of this machine (a Dask cluster: see dask_cluster)."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from abc import abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from statistics import median

from ksched.common.pool import Pool, Worker
from ksched.errors import InputError
from ksched.experiments.worker import OnProgress, Task, at_most_every, record_failure
from ksched.experiments.worker_process import prepare_for_runs
from ksched.runs.run_spec import RunOutcome

_REPORT_EVERY_S = 0.2

PROCESSES = "processes"
WORKER_START_S = 1.5
"""About how long a new worker imports modules before its first run."""


class Executor(AbstractContextManager["Executor"]):
    """Executes tasks, for any number of sweeps. Its workers take seconds to start, and last until its context ends."""

    def expect(self, runs: int, seconds_each: float) -> None:
        """Learn how many runs a sweep will submit, and how long each may take."""

    def without_time_limit(self) -> AbstractContextManager[None]:
        """Let the runs that are submitted within the context take any time."""
        return nullcontext()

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

    @abstractmethod
    def cancel(self, cause: object = None) -> None:
        """Drop the submitted runs, because of the exception ``cause``.

        A run that has started is either killed, and can be computed again, or finishes and stores its result.
        """

    def __exit__(self, *exception: object) -> None:
        self.cancel(exception[1])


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
        return [task(at_most_every(_REPORT_EVERY_S, on_progress))]

    def cancel(self, cause: object = None) -> None:
        """Forget the waiting task."""
        self._waiting = None


class Processes(Executor):
    """Gives one run at a time to each of ``jobs`` workers. A run fails if it takes longer than ``time_limit_s``."""

    def __init__(self, jobs: int, time_limit_s: float | None = None) -> None:
        self._pool = Pool(prepare_for_runs)
        self._busy: dict[Worker, Task] = {}
        self.jobs = jobs
        self._time_limit_s = time_limit_s

    @contextmanager
    def without_time_limit(self) -> Iterator[None]:
        """Suspend the time limit."""
        time_limit_s = self._time_limit_s
        self._time_limit_s = None
        try:
            yield
        finally:
            self._time_limit_s = time_limit_s

    def room(self) -> list[str]:
        """The idle workers, and those that were not needed so far."""
        idle = self._pool.affinities()
        return idle + [""] * (self.jobs - len(self._busy) - len(idle))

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

    def cancel(self, cause: object = None) -> None:
        """Kill the busy workers."""
        try:
            if isinstance(cause, KeyboardInterrupt):
                self._note_places(cause)
        finally:
            while self._busy:
                self._busy.popitem()[0].kill()

    def __exit__(self, *exception: object) -> None:
        try:
            self.cancel(exception[1])
        finally:
            self._pool.__exit__(*exception)

    def _note_places(self, interruption: KeyboardInterrupt) -> None:
        """Add where the workers are in the user's code, which may hang."""
        for worker in self._busy:
            worker.dismiss()
        for worker in self._busy:
            if place := worker.location():
                interruption.add_note(place)
                return


class WorkersIfWorthwhile(Executor):
    """Does the tasks here, until the work that is left of a sweep would pay for starting ``jobs`` workers."""

    def __init__(self, jobs: int) -> None:
        self._jobs = jobs
        self._current: ThisProcess | Processes = ThisProcess()
        self._left = 0
        self._seconds: list[float] = []
        self._notice = CrashNotice()

    def expect(self, runs: int, seconds_each: float) -> None:
        """Start the workers at once, if they pay by that estimate."""
        self._left = runs
        self._seconds = []  # the runs of an earlier sweep may have had another size
        self._choose(seconds_each)

    def _choose(self, seconds_each: float) -> None:
        jobs = worthwhile_jobs(self._left, seconds_each, self._jobs)
        if jobs == 1:
            return
        if isinstance(self._current, ThisProcess):
            self._current = Processes(jobs)
        else:
            self._current.jobs = max(self._current.jobs, jobs)

    def room(self) -> list[str]:
        """Those of the executor in use."""
        return self._current.room()

    def submit(self, task: Task) -> None:
        """Pass it on."""
        if isinstance(self._current, ThisProcess):
            self._notice.set(task.spec.axes)
        self._current.submit(task)

    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Measure a run that is done here, and decide again."""
        if not isinstance(self._current, ThisProcess):
            return self._current.completed(on_progress)
        started = time.monotonic()
        outcomes = self._current.completed(on_progress)
        self._notice.clear()
        self._seconds.append(time.monotonic() - started)
        self._left -= len(outcomes)
        # The first run also imports modules, so only a longer time is evidence.
        if sum(self._seconds) > WORKER_START_S / 2:
            self._choose(median(self._seconds))
        return outcomes

    def cancel(self, cause: object = None) -> None:
        """Pass it on. This process has not died in a run that raised an exception."""
        self._notice.clear()
        self._current.cancel(cause)

    def __exit__(self, *exception: object) -> None:
        self._notice.close()
        self._current.__exit__(*exception)


def worthwhile_jobs(tasks: int, seconds_each: float, jobs: int) -> int:
    """Return how many of ``jobs`` workers to use for some tasks; 1 if they would save less time than they cost."""
    jobs = min(jobs, tasks)
    if jobs < 2 or tasks * seconds_each * (1 - 1 / jobs) < WORKER_START_S:
        return 1
    return jobs


class CrashNotice:
    """A small process that names the run during which this one has died, which nothing here could report."""

    _PROGRAM = (
        "import signal, sys; signal.signal(signal.SIGINT, signal.SIG_IGN); "
        "sys.stderr.write(''.join(sys.stdin.readlines()[-1:]).lstrip())"
    )

    def __init__(self) -> None:
        self._process: subprocess.Popen[str] | None = None

    def set(self, axes: Mapping[str, str]) -> None:
        """Note that a run begins."""
        if self._process is None:
            command = [sys.executable, "-I", "-S", "-X", "utf8", "-c", self._PROGRAM]
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, encoding="utf-8", bufsize=1)
        run = " ".join(f"{axis}={value}" for axis, value in axes.items())
        self._write(
            f"error: the process died during the run {run} (it crashed, ran out of memory, or was killed). The "
            "finished runs are kept. Repeat the command with -j 2 (jobs=2), so that only such runs fail."
        )

    def clear(self) -> None:
        """Note that it has ended."""
        self._write("")

    def _write(self, line: str) -> None:
        if self._process is not None and self._process.stdin is not None:
            with suppress(OSError):  # the runs need not stop if somebody has ended it
                self._process.stdin.write(f"{line}\n")

    def close(self) -> None:
        """End the process."""
        if self._process is not None:
            self._process.kill()
            self._process.communicate()
        self._process = None


def _execute(task: Task, context: None, report: OnProgress) -> RunOutcome:
    report(task.spec.run_id, 0, 1)
    return task(at_most_every(_REPORT_EVERY_S, report))


def make_executor(name: str, jobs: int | None, time_limit_s: float | None = None) -> Executor:
    """Create an executor: "processes" with ``jobs`` workers, or "dask://HOST:PORT", which has no time limit.

    A single worker is this process, unless it may have to be stopped for the time limit. Without ``jobs``, there
    is one for each CPU if the runs take long enough.
    """
    if name == PROCESSES and jobs is None and time_limit_s is None:
        return WorkersIfWorthwhile(default_jobs())
    if name == PROCESSES:
        jobs = jobs or default_jobs()
        return Processes(jobs, time_limit_s) if jobs > 1 or time_limit_s is not None else ThisProcess()
    scheme, _, address = name.partition("://")
    if scheme == "dask" and address:
        from ksched.experiments.dask_cluster import DaskCluster

        return DaskCluster(address)
    raise InputError(f"there is no executor {name!r}", where="--executor", hint=f"use {PROCESSES} or dask://HOST:PORT")
