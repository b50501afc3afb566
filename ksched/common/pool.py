"""The pool of worker processes, as its caller sees it. It works alike on Linux, macOS and Windows.

A pool of concurrent.futures breaks as a whole when one of its processes dies, and cannot stop a task. Here a crash or a
time limit costs that task only.
"""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from multiprocessing.connection import wait
from multiprocessing.context import SpawnContext, SpawnProcess
from multiprocessing.util import Finalize
from types import ModuleType
from typing import Any, NamedTuple, Self, TypeVar

from ksched.common import worker_loop
from ksched.common.process_tree import kill_tree
from ksched.common.worker_loop import (
    EXITED,
    EXPIRED,
    LOCATED,
    PROGRESS,
    RAISED,
    READY,
    STARTED,
    Countdown,
    Prepared,
    Report,
    Rules,
    Task,
)
from ksched.errors import InputError

Key = TypeVar("Key")
_POLL_S = 0.2
_GRACE_S = 1.0
"""Time for a worker to say where it was when it reached the time limit."""
_INTERRUPTED_EXIT_S = 0.3
_LOCATE_S = 1.0
_starting = threading.Lock()


class _Process(SpawnProcess):
    def start(self) -> None:
        """Start the process without importing the user's script, and also from a daemon such as a Dask worker.

        Tasks use no function of that script. Importing one without ``if __name__ == "__main__":`` would start its
        experiment again in every process.
        """
        with _starting:
            current, script = multiprocessing.current_process(), sys.modules["__main__"]
            is_daemon = current.daemon
            sys.modules["__main__"], current.daemon = ModuleType("__main__"), False
            try:
                super().start()
            finally:
                sys.modules["__main__"], current.daemon = script, is_daemon


class _Context(SpawnContext):
    Process = _Process


SPAWN = _Context()
"""The multiprocessing context of all worker processes."""


class Reply(NamedTuple):
    """The end of a task.

    Attributes:
        value: What it returned.
        error: What it raised.
        failure: Why it did neither: it ``is_expired``, or its process died.
        is_first: Whether its process had executed no other task.
    """

    value: Any = None
    error: Exception | None = None
    failure: str = ""
    is_expired: bool = False
    is_first: bool = True


class Worker:
    """A worker process and the connection to it. ``affinity`` is that of its last task."""

    def __init__(self, prepare: bytes, rules: Rules) -> None:
        self.connection, theirs = SPAWN.Pipe()
        self.affinity = ""
        self._process = SPAWN.Process(target=worker_loop.serve, args=(theirs, rules, prepare), daemon=True)
        self._process.start()
        theirs.close()  # so that its death ends the connection
        self._is_ready, self._is_first = False, True
        self._waiting: tuple[bytes, float | None] | None = None
        self._seconds: float | None = None
        self._limit: Countdown | None = None
        self._busy_pids: list[int] = []
        self._is_exiting = False
        # Unlike weakref.finalize, this is certain to run before multiprocessing terminates its daemons at exit.
        self.stop = Finalize(self, _stop, (self._process, self.connection, self._busy_pids), exitpriority=0)
        """Call it to let the worker exit, and wait for that. A busy one is killed."""

    @property
    def is_active(self) -> bool:
        """Whether the worker is neither exiting nor stopped."""
        return not self._is_exiting and self.stop.still_active()

    def dismiss(self) -> None:
        """Ask an idle worker to exit, without waiting for it."""
        self._is_exiting = True
        _dismiss(self.connection)

    def join(self, seconds: float) -> None:
        """Wait for the worker to exit, for at most ``seconds``."""
        self._process.join(seconds)

    def kill(self) -> None:
        """End the worker at once, with its subprocesses."""
        if self.stop.still_active():
            _kill(self._process, self._busy_pids)
            self.stop()

    def submit(self, task: Task, seconds: float | None) -> None:
        """Send a task as soon as the worker is ready. Its time limit counts from when it starts."""
        self._waiting = (pickle.dumps(task), seconds)
        self._seconds = seconds
        self._limit = None
        self._send_waiting()

    def _send_waiting(self) -> None:
        if self._is_ready and self._waiting is not None:
            with suppress(OSError):  # it died idle, as the next read shows
                self.connection.send(self._waiting)
            self._waiting = None

    def is_usable(self) -> bool:
        """Return whether an idle worker can take a task. If it is ready, it sends nothing unless it died."""
        try:
            return self.is_active and not (self._is_ready and self.connection.poll())
        except OSError:
            return False

    def read(self, on_progress: Report) -> Reply | None:
        """Handle the next message. Raise InputError, or the error of its preparation, if the worker cannot start."""
        try:
            kind, value, is_last = self.connection.recv()
        except (EOFError, OSError):
            self._process.join(_GRACE_S)
            kind, value, is_last = EXITED, self._process.exitcode, True
            if self._busy_pids not in ([], [self._process.pid]):
                value = None  # not the fork that had the task, but its parent
            self._busy_pids.clear()  # they have ended, so their numbers may be reused
        self._is_exiting = is_last
        if is_last and kind in (EXPIRED, EXITED):
            self.kill()
        if not self._is_ready and kind != READY:
            hint = "see their output above, or use -j 1 to run in this process"
            raise value if kind == RAISED else InputError("worker processes crashed during start-up", hint=hint)
        if kind == READY:
            self._is_ready = True
            self._send_waiting()
        elif kind == STARTED:
            self._busy_pids[:], self._is_first = value[:1], value[1] == 1
            self._limit = None if self._seconds is None else Countdown(self._seconds + _GRACE_S)
        elif kind == PROGRESS:
            on_progress(*value)
        else:
            self._busy_pids.clear()
            if kind in (EXPIRED, EXITED):
                return Reply(None, None, value if kind == EXPIRED else _death(value), kind == EXPIRED, self._is_first)
            return Reply(None, value, is_first=self._is_first) if kind == RAISED else Reply(value)
        return None

    def location(self) -> str:
        """Wait briefly for a worker that was dismissed during a task to say where that is."""
        deadline = time.monotonic() + _LOCATE_S
        with suppress(EOFError, OSError, pickle.UnpicklingError):  # the interruption may have torn a message
            while self._busy_pids and self.connection.poll(max(deadline - time.monotonic(), 0)):
                kind, value, _ = self.connection.recv()
                if kind == LOCATED:
                    return str(value)
        return ""

    def overdue(self) -> Reply | None:
        """Kill a worker whose task is past its limit and lets no other thread run."""
        if self._seconds is None or self._limit is None or not self._limit.is_over():
            return None
        self.kill()
        return Reply(failure=worker_loop.too_slow(self._seconds), is_expired=True, is_first=self._is_first)


def _dismiss(connection: Any) -> None:
    # Closing the connection would not do: a fork of this process may hold a copy of it.
    with suppress(OSError):
        connection.send(None)


def _stop(process: SpawnProcess, connection: Any, busy_pids: list[int]) -> None:
    try:
        if not busy_pids and process.is_alive():
            _dismiss(connection)
            process.join(worker_loop.EXIT_S)
    finally:
        _kill(process, busy_pids)
        connection.close()


def _kill(process: SpawnProcess, busy_pids: list[int]) -> None:
    if process.pid is not None and process.is_alive():
        kill_tree(process.pid)
        process.kill()
    else:
        for pid in set(busy_pids) - {process.pid}:  # a fork that has outlived its parent
            kill_tree(pid)
    busy_pids.clear()
    process.join()


def _death(code: int | None) -> str:
    if code is None:
        return "the worker process died during this candidate (out of memory, or killed)"
    if code >= 0:
        return f"the candidate ended its process with exit code {code}"
    cause = ", which may mean that the machine ran out of memory" if code == -9 else ""
    return f"the candidate's process was ended by signal {-code} ({signal.strsignal(-code)}){cause}"


class Pool:
    """Starts workers as they are needed, and keeps them until it is closed or collected. Threads may share it.

    Args:
        prepare: Called once in each worker. It and the tasks must be picklable.
        rules: How the workers execute tasks.
    """

    def __init__(self, prepare: Callable[[], Prepared], rules: Rules | None = None) -> None:
        self._prepare, self._rules = pickle.dumps(prepare), rules or Rules()
        self._idle: list[Worker] = []
        self._exiting: list[Worker] = []
        self._lock, self._owner = threading.Lock(), os.getpid()

    def affinities(self) -> list[str]:
        """List those of the idle workers."""
        return [worker.affinity for worker in self._idle]

    def submit(self, task: Task, *, time_limit_s: float | None = None, affinity: str = "") -> Worker:
        """Give a task to an idle worker, preferably one that had a task of this ``affinity``, or to a new one."""
        with self._lock:
            self._forget_inherited()
            self._idle = sorted(filter(Worker.is_usable, self._idle), key=lambda one: one.affinity == affinity)
            worker = self._idle.pop() if self._idle else None
        worker = worker or Worker(self._prepare, self._rules)
        worker.affinity = affinity
        worker.submit(task, time_limit_s)
        return worker

    def _forget_inherited(self) -> None:
        """Drop the workers after a fork of this process, since they answer its parent."""
        if self._owner != os.getpid():
            self._owner = os.getpid()
            self._idle = []
            self._exiting = []

    def wait(self, busy: Iterable[Worker], on_progress: Report = lambda *_: None) -> list[tuple[Worker, Reply]]:
        """Wait briefly, and return the workers whose tasks have ended. They are idle again."""
        workers = list(busy)
        readable = wait([worker.connection for worker in workers], _POLL_S) if workers else ()
        replies = {one: one.read(on_progress) if one.connection in readable else one.overdue() for one in workers}
        ended = [(worker, reply) for worker, reply in replies.items() if reply is not None]
        with self._lock:
            self._idle += [worker for worker, _ in ended if worker.is_active]
            self._exiting += [worker for worker, _ in ended if not worker.is_active]
            # A worker exits while its replacement starts, and is collected when that one has ended too.
            while ended and len(self._exiting) > len(workers):
                self._exiting.pop(0).stop()
        return ended

    def map(
        self, tasks: Iterable[tuple[Key, Task]], jobs: int, time_limit_s: float | None = None
    ) -> Iterator[tuple[Key, Reply]]:
        """Execute tasks on ``jobs`` workers, and yield each one's key and reply as it ends.

        A task that fails in a process that others have used is repeated, so an error is that of a fresh process.
        """
        busy: dict[Worker, tuple[Key, Task]] = {}
        waiting = iter(tasks)
        try:
            while True:
                while len(busy) < jobs and (following := next(waiting, None)) is not None:
                    busy[self.submit(following[1], time_limit_s=time_limit_s)] = following
                if not busy:
                    return
                for (key, task), reply in [(busy.pop(worker), reply) for worker, reply in self.wait(busy)]:
                    if reply.is_first:
                        yield key, reply
                    else:
                        busy[self.submit(task, time_limit_s=time_limit_s)] = key, task
        finally:
            for worker in busy:
                worker.kill()

    def close(self, *, is_interrupted: bool = False) -> None:
        """Let the idle workers exit, and wait for them; only briefly after Ctrl-C."""
        with self._lock:
            self._forget_inherited()
            workers = [*self._idle, *self._exiting]
            self._idle = []
            self._exiting = []
        deadline = time.monotonic() + (_INTERRUPTED_EXIT_S if is_interrupted else worker_loop.EXIT_S)
        try:
            for worker in workers:
                worker.dismiss()
            for worker in workers:
                worker.join(max(deadline - time.monotonic(), 0))
        finally:
            for worker in workers:
                worker.kill()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        self.close(is_interrupted=isinstance(error, KeyboardInterrupt))
