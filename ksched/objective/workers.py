"""The worker processes of one objective, as its caller sees them."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe, wait

from ksched.errors import InputError
from ksched.objective.outcome import CALLER, Candidate, Outcome, Problem

_EXIT_S = 2
# Threads do not survive a fork, and one candidate is to use one core.
_ENVIRONMENT = {"OPENBLAS_NUM_THREADS": "1", "ARROW_DEFAULT_MEMORY_POOL": "system"}


class _Worker:
    """A subprocess, since the daemon processes of Dask and of pools may not have children of ``multiprocessing``."""

    def __init__(self, problem: Problem) -> None:
        self.connection, theirs = Pipe()
        self.is_ready = False
        self.notes: list[str] = []
        command = [sys.executable, "-P", "-m", "ksched.objective.server", str(theirs.fileno())]
        environment = os.environ | _ENVIRONMENT | {"PYTHONPATH": os.pathsep.join(problem.import_path)}
        with theirs:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()], env=environment, start_new_session=True
            )
        self.stop = weakref.finalize(self, _stop, self.connection, process, os.getpid())
        self.connection.send(problem)

    def await_start(self) -> None:
        """Raise InputError if the workloads cannot be loaded or the baseline fails."""
        if not self.is_ready:
            try:
                answer = self.connection.recv()
            except (EOFError, OSError):
                answer = InputError("a worker process crashed during start-up", where=CALLER, hint="see its output")
            if isinstance(answer, Exception):
                raise answer
            self.is_ready, self.notes = True, answer


def _stop(connection: Connection, process: subprocess.Popen[bytes], owner: int) -> None:
    if os.getpid() == owner:
        with suppress(OSError):
            connection.send(None)  # a fork of this process may hold the connection open
        connection.close()
        with suppress(subprocess.TimeoutExpired):
            process.wait(_EXIT_S)
        process.kill()
        process.wait()


class Workers:
    """Starts workers as they are needed, and keeps them until it is closed or collected. Threads may share it."""

    def __init__(self, problem: Problem) -> None:
        self._problem, self._owner = problem, os.getpid()
        self._idle: list[_Worker] = []
        self._lock = threading.Lock()

    def start(self) -> list[str]:
        """Start one worker, wait until it is ready, and return the notes of the workloads' import."""
        worker = self._take()
        try:
            worker.await_start()
        except BaseException:
            worker.stop()
            raise
        self._idle.append(worker)
        return worker.notes

    def _take(self) -> _Worker:
        with self._lock:
            if self._owner != os.getpid():  # forked: those workers answer the parent
                self._owner, self._idle = os.getpid(), []
            while self._idle:
                if not (worker := self._idle.pop()).connection.poll():  # an idle one is readable only if it died
                    return worker
        return _Worker(self._problem)

    def answers(self, candidates: Iterable[tuple[int, Candidate]], jobs: int) -> Iterator[tuple[int, Outcome | str]]:
        """Yield each candidate's number with its outcome or error text, in the order in which they finish."""
        busy: dict[Connection, tuple[_Worker, int, Candidate]] = {}
        try:
            for number, candidate in candidates:
                worker = self._take()
                busy[worker.connection] = worker, number, candidate
                if worker.is_ready:
                    worker.connection.send(candidate)
                while len(busy) >= jobs:
                    yield from self._collect(busy)
            while busy:
                yield from self._collect(busy)
        finally:
            for worker, _, _ in busy.values():
                worker.stop()

    def _collect(self, busy: dict[Connection, tuple[_Worker, int, Candidate]]) -> Iterator[tuple[int, Outcome | str]]:
        for connection in wait(list(busy)):
            assert isinstance(connection, Connection)
            worker, number, candidate = busy[connection]
            if not worker.is_ready:
                worker.await_start()
                connection.send(candidate)
                continue
            try:
                answer = connection.recv()
                self._idle.append(worker)
            except (EOFError, OSError):
                worker.stop()
                answer = "the worker process died during this candidate (out of memory, or killed)"
            del busy[connection]
            yield number, answer

    def close(self) -> None:
        """Stop the idle workers."""
        with self._lock:
            idle, self._idle = self._idle, []
        for worker in idle:
            worker.stop()
