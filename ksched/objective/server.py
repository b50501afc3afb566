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
from multiprocessing.connection import Connection, Pipe, wait
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, NoReturn

from ksched.errors import KschedError
from ksched.objective.outcome import Candidate, Outcome, Problem

if TYPE_CHECKING:
    from ksched.objective.judge import Judge

_GRACE_S = 1.0
"""Time for a candidate to say where it was when it reached the time limit."""
_MAX_ERROR = 2000
_PACKAGE = str(Path(__file__).parents[1]) + os.sep


def serve(client: Connection) -> None:
    """Answer a problem with its import notes or its error, then each candidate with an outcome or an error text."""
    problem: Problem = client.recv()
    os.chdir(problem.folder)
    sys.path[:] = problem.import_path
    from ksched.experiments.worker_process import start_small
    from ksched.objective.judge import Judge

    start_small()
    try:
        judge = Judge(problem)
    except KschedError as error:
        client.send(error)
        return
    gc.collect()
    gc.freeze()  # a collection in a child would copy every page
    client.send(judge.notes)
    while (candidate := client.recv()) is not None:
        with tempfile.TemporaryDirectory(prefix="ksched-", ignore_cleanup_errors=True) as scratch:
            folder = Path(scratch).resolve()
            answer = _in_child(judge, problem, candidate, folder, client)
        client.send(answer.replace(f"{folder}{os.sep}", "")[:_MAX_ERROR] if isinstance(answer, str) else answer)


def _in_child(judge: Judge, problem: Problem, candidate: Candidate, folder: Path, client: Connection) -> Outcome | str:
    answers, answer_to = Pipe(duplex=False)
    if (child := os.fork()) == 0:
        client.close()
        _judge(judge, problem, candidate, folder, answer_to)
    answer_to.close()
    answer: Outcome | str | None = None
    try:
        with suppress(OSError):
            os.setpgid(child, child)
        ready = wait([answers, client], problem.time_limit_s + _GRACE_S)
        if client in ready:  # it sends nothing while it waits, except to stop
            raise EOFError
        with suppress(EOFError, OSError):
            answer = answers.recv() if ready else _too_slow(problem)
    finally:
        answers.close()
        with suppress(OSError):
            os.killpg(child, signal.SIGKILL)  # with any process that the candidate started
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if answer is not None:
        return answer
    return f"the candidate ended its process with exit code {code}" if code >= 0 else _crashed(-code)


def _judge(judge: Judge, problem: Problem, candidate: Candidate, folder: Path, answer_to: Connection) -> NoReturn:
    def answer(value: Outcome | str) -> NoReturn:
        signal.setitimer(signal.ITIMER_REAL, 0)
        for stream in (sys.stdout, sys.stderr):
            with suppress(Exception):
                stream.flush()
        answer_to.send(value)
        os._exit(0)

    def time_out(number: int, frame: FrameType | None) -> None:
        answer(_too_slow(problem) + _innermost_own(traceback.extract_stack(frame)))

    try:
        from ksched.experiments.worker import describe

        os.setpgid(0, 0)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        _limit_memory(problem.memory_limit)
        signal.signal(signal.SIGALRM, time_out)
        signal.setitimer(signal.ITIMER_REAL, problem.time_limit_s)
        try:
            answer(judge.judge(candidate, folder))
        except BaseException as error:
            if isinstance(error, MemoryError) or isinstance(error.__cause__, MemoryError):
                place = _innermost_own(traceback.extract_tb((error.__cause__ or error).__traceback__))
                answer(f"the candidate exceeded the memory limit of {problem.memory_limit / 2**20:,.0f} MiB{place}")
            answer(describe(error))
    finally:
        os._exit(1)


def _limit_memory(size: int) -> None:
    """Allow ``size`` more bytes than this process has now. Only Linux reports and enforces that."""
    with suppress(OSError, ValueError):
        used = int(Path("/proc/self/statm").read_text().split()[5]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_DATA, (used + size, used + size))


def _too_slow(problem: Problem) -> str:
    return f"the candidate exceeded the time limit of {problem.time_limit_s:g} s"


def _crashed(number: int) -> str:
    cause = ", which may mean that the machine ran out of memory" if number == signal.SIGKILL else ""
    return f"the candidate's process was ended by signal {number} ({signal.strsignal(number)}){cause}"


def _innermost_own(frames: traceback.StackSummary) -> str:
    """Locate the innermost frame of the code that ksched called last; nothing if it was in ksched itself."""
    last = max((index for index, frame in enumerate(frames) if frame.filename.startswith(_PACKAGE)), default=-1)
    called = [frame for frame in frames[last + 1 :] if frame.filename == frames[last + 1].filename]
    return f" in {called[-1].name} ({Path(called[-1].filename).name}:{called[-1].lineno})" if called else ""


if __name__ == "__main__":
    with suppress(EOFError, ConnectionError):
        serve(Connection(int(sys.argv[1])))
