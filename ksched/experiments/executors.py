"""Where runs are computed: in this process, or in processes of this machine (a Dask cluster: see dask_cluster)."""

from __future__ import annotations

import multiprocessing
import os
import threading
from abc import abstractmethod
from contextlib import AbstractContextManager, suppress
from functools import partial
from multiprocessing.connection import Connection, wait
from typing import Any

from ksched.errors import InputError
from ksched.experiments.worker import OnProgress, Task, at_most_every
from ksched.experiments.worker_process import SPAWN, begin_worker
from ksched.runs.run_spec import RunOutcome

_POLL_S = 0.2
_REPORT_EVERY_S = 0.2
_START_FAILURES_ALLOWED = 2

PROCESSES = "processes"


class Executor(AbstractContextManager["Executor"]):
    """Does tasks. Leaving its context stops runs that are not finished; they can be computed again."""

    @abstractmethod
    def room(self) -> list[str]:
        """For every task it takes now, the group of the run that was done there before ("" for none).

        Few on purpose: what waits, waits in the runner.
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
        """Stop the unfinished runs."""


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
    """One fresh process per job, each given one run at a time.

    A pool of concurrent.futures breaks as a whole when one of its processes dies and cannot say which task killed it;
    here the death of a process costs its own run only.
    """

    def __init__(self, jobs: int) -> None:
        self._idle: list[_Process] = []
        self._busy: dict[Connection, _Process] = {}
        self._jobs = jobs
        self._start_failures = 0

    def room(self) -> list[str]:
        """The idle processes, and those that were not needed so far."""
        unborn = self._jobs - len(self._busy) - len(self._idle)
        return [process.group for process in self._idle] + [""] * unborn

    def submit(self, task: Task) -> None:
        """Give the task to the idle process that did one of its group, to any idle one, or to a new one."""
        self._idle.sort(key=lambda process: process.group == task.spec.group)
        process = self._idle.pop() if self._idle else _Process()
        process.start(task)
        self._busy[process.connection] = process

    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Read what the processes say."""
        outcomes = []
        for connection in wait(list(self._busy), timeout=_POLL_S):
            assert isinstance(connection, Connection)
            process = self._busy[connection]
            try:
                message = connection.recv()
            except (EOFError, OSError):
                outcomes.append(self._lost(process))
                continue
            if isinstance(message, tuple):
                self._start_failures = 0
                process.ready = True
                on_progress(*message)
            elif isinstance(message, Exception):
                raise message
            else:
                self._idle.append(self._busy.pop(connection))
                outcomes.append(message)
        return outcomes

    def _lost(self, process: _Process) -> RunOutcome:
        del self._busy[process.connection]
        process.kill()
        if not process.ready:
            self._start_failures += 1
            if self._start_failures > _START_FAILURES_ALLOWED:
                raise InputError(
                    "worker processes crashed during start-up",
                    hint="see their output above, or use -j 1 to run in this process",
                )
        return RunOutcome(process.run_id, "lost")

    def __exit__(self, *_: object) -> None:
        for process in (*self._idle, *self._busy.values()):
            process.kill()


class _Process:
    """A worker process and the line to it."""

    def __init__(self) -> None:
        self.connection, theirs = SPAWN.Pipe()
        self._process = SPAWN.Process(target=_serve, args=(theirs,), daemon=True)
        self._process.start()
        theirs.close()  # so that its death is the end of the line
        self.ready = False
        self.run_id = ""
        self.group = ""

    def start(self, task: Task) -> None:
        self.run_id, self.group = task.spec.run_id, task.spec.group
        with suppress(OSError):  # it died idle; the read that follows says so
            self.connection.send(task)

    def kill(self) -> None:
        self._process.kill()
        self._process.join()
        self.connection.close()


def _serve(connection: Connection) -> None:
    """Life of a worker process: tasks in; progress, outcomes and errors out, until the line ends."""
    threading.Thread(target=_die_with_parent, daemon=True).start()
    begin_worker()
    report = at_most_every(_REPORT_EVERY_S, partial(_send, connection))
    while True:
        try:
            task = connection.recv()
        except EOFError:
            return
        message: Any
        _send(connection, task.spec.run_id, 0, 1)  # so that a death from now on costs this run only
        try:
            message = task(report)
        except Exception as error:
            message = error
        connection.send(message)


def _send(connection: Connection, *message: Any) -> None:
    with suppress(OSError):  # the parent is gone, and this process ends in a moment
        connection.send(message)


def _die_with_parent() -> None:
    # What this process computes can be computed again; its claim must not outlive the sweep it belongs to.
    parent = multiprocessing.parent_process()
    if parent is not None:
        parent.join()
        os._exit(1)


def make_executor(name: str, jobs: int) -> Executor:
    """Create an executor: "processes" with ``jobs`` workers (1: in this process), or "dask://HOST:PORT"."""
    if name == PROCESSES:
        return Processes(jobs) if jobs > 1 else ThisProcess()
    scheme, _, address = name.partition("://")
    if scheme == "dask" and address:
        from ksched.experiments.dask_cluster import DaskCluster

        return DaskCluster(address)
    raise InputError(f"there is no executor {name!r}", where="--executor", hint=f"use {PROCESSES} or dask://HOST:PORT")
