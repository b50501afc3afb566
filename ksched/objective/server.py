"""A worker process. It loads the workloads once and forks for each candidate, so none inherits another's state."""

from __future__ import annotations

import gc
import os
import resource
import signal
import sys
import tempfile
import traceback
from contextlib import suppress
from importlib import import_module
from multiprocessing.connection import Connection, Pipe, wait
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from ksched.errors import KschedError
from ksched.experiments.time_limit import alarm, plugin_location, too_slow
from ksched.objective.outcome import Candidate, Outcome, Problem

if TYPE_CHECKING:
    from ksched.objective.judge import Judge

_GRACE_S = 1.0
"""Time for a candidate to say where it was when it reached the time limit."""
_MAX_ERROR = 2000
_MAX_SHARING = 100
"""Candidates after which a shared process is replaced, since it keeps the modules of each."""


def serve(client: Connection) -> None:
    """Answer a problem with its import notes or its error, then each candidate with an outcome or an error text."""
    problem: Problem = client.recv()
    os.chdir(problem.folder)
    sys.path[:] = problem.import_path
    from ksched.experiments.worker_process import start_small
    from ksched.objective.judge import Judge

    import_module("ksched.framework.configure.snapshots")  # once here, and not in every fork
    start_small()
    try:
        judge = Judge(problem)
    except KschedError as error:
        client.send(error)
        return
    gc.collect()
    gc.freeze()  # a collection in a child would copy every page
    client.send(judge.notes)
    child = _Child(judge, problem, client)
    try:
        while (candidate := client.recv()) is not None:
            with tempfile.TemporaryDirectory(prefix="ksched-", ignore_cleanup_errors=True) as scratch:
                folder = Path(scratch).resolve()
                answer = child.measure(candidate, folder)
            client.send(answer.replace(f"{folder}{os.sep}", "")[:_MAX_ERROR] if isinstance(answer, str) else answer)
    finally:
        child.stop()


class _Child:
    """The fork in which candidates run. It ends with its candidate, unless the problem lets them share it."""

    def __init__(self, judge: Judge, problem: Problem, client: Connection) -> None:
        self._judge, self._problem, self._client = judge, problem, client
        self._pid = self._served = 0

    def measure(self, candidate: Candidate, folder: Path) -> Outcome | str:
        """Return a candidate's outcome or error text. An error is always that of a fresh process."""
        if not self._pid:
            self._start()
        answer: Outcome | str | None = None
        with suppress(OSError):
            self._connection.send((candidate, folder))
        ready = wait([self._connection, self._client], self._problem.time_limit_s + _GRACE_S)
        if self._client in ready:  # it sends nothing while it waits, except to stop
            raise EOFError
        with suppress(EOFError, OSError):
            answer = self._connection.recv() if ready else too_slow(self._problem.time_limit_s)
        self._served += 1
        if isinstance(answer, Outcome):
            if self._problem.isolate or self._served == _MAX_SHARING:
                self.stop()
            return answer
        code = self.stop()
        if self._served > 1:
            return self.measure(candidate, folder)
        return answer or (f"the candidate ended its process with exit code {code}" if code >= 0 else _crashed(-code))

    def _start(self) -> None:
        self._connection, theirs = Pipe()
        if (pid := os.fork()) == 0:
            self._client.close()
            self._connection.close()
            _measure_candidates(self._judge, self._problem, theirs)
        self._pid, self._served = pid, 0
        theirs.close()
        with suppress(OSError):
            os.setpgid(pid, pid)

    def stop(self) -> int:
        """Kill it, with any process that a candidate started, and return its exit code."""
        pid, self._pid = self._pid, 0
        if not pid:
            return 0
        self._connection.close()
        with suppress(OSError):
            os.killpg(pid, signal.SIGKILL)
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def _measure_candidates(judge: Judge, problem: Problem, server: Connection) -> NoReturn:
    def answer(value: Outcome | str) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        for stream in (sys.stdout, sys.stderr):
            with suppress(Exception):
                stream.flush()
        server.send(value)

    def fail(message: str) -> NoReturn:
        answer(message)
        os._exit(0)

    try:
        from ksched.experiments.worker import describe

        os.setpgid(0, 0)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        _limit_memory(problem.memory_limit)
        while task := server.recv():
            try:
                with alarm(problem.time_limit_s, fail):
                    answer(judge.judge(*task))
            except BaseException as error:
                if isinstance(error, MemoryError) or isinstance(error.__cause__, MemoryError):
                    place = plugin_location(traceback.extract_tb((error.__cause__ or error).__traceback__))
                    fail(f"the candidate exceeded the memory limit of {problem.memory_limit / 2**20:,.0f} MiB{place}")
                fail(describe(error))
    finally:
        os._exit(1)


def _limit_memory(size: int) -> None:
    """Allow ``size`` more bytes than this process has now. Only Linux reports and enforces that."""
    with suppress(OSError, ValueError):
        used = int(Path("/proc/self/statm").read_text().split()[5]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_DATA, (used + size, used + size))


def _crashed(number: int) -> str:
    cause = ", which may mean that the machine ran out of memory" if number == signal.SIGKILL else ""
    return f"the candidate's process was ended by signal {number} ({signal.strsignal(number)}){cause}"


if __name__ == "__main__":
    with suppress(EOFError, ConnectionError):
        serve(Connection(int(sys.argv[1])))
