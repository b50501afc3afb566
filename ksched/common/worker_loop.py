"""The life of a worker process: it prepares once, and then executes tasks within their limits.

This module imports no library, so that a worker can set its environment before NumPy and Arrow start their threads.
"""

from __future__ import annotations

import gc
import mmap
import multiprocessing
import os
import pickle
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

READY, STARTED, PROGRESS, RETURNED, RAISED, EXPIRED, EXITED = range(7)
"""The kinds of message that a worker sends, each with a value and whether the worker ends after it."""
_WATCH_S = 0.1
_PACKAGE = Path(__file__).parents[1]
_CRASHED, _RETIRED, _STOPPED = range(3)
"""How a fork ended."""


class Rules(NamedTuple):
    """How the workers of a pool execute tasks.

    Attributes:
        tasks_per_process: After how many tasks a process is replaced, as it is after an error; None for never. On Linux
            the replacement is a fork of the prepared process, unless that has threads or has run user code.
        memory_limit: The bytes that tasks may allocate. Only Linux enforces it.
        environment: Variables to set before anything is imported.
    """

    tasks_per_process: int | None = None
    memory_limit: int | None = None
    environment: Mapping[str, str] = {}


class Prepared(NamedTuple):
    """What a worker's preparation returns: the ``context`` of its tasks, and whether it has run the user's code."""

    context: Any = None
    has_run_user_code: bool = False


Report = Callable[..., None]
Task = Callable[[Any, Report], Any]
"""Called with the worker's context, and a function that passes its arguments on to the caller as progress."""


def too_slow(seconds: float) -> str:
    """Build the error message for a candidate that exceeded its time limit."""
    return f"the candidate exceeded the time limit of {seconds:g} s"


def plugin_location(frames: traceback.StackSummary) -> str:
    """Locate the innermost frame of the code that ksched called last; nothing if it was in ksched itself."""
    last = max((index for index, frame in enumerate(frames) if _PACKAGE in Path(frame.filename).parents), default=-1)
    called = [frame for frame in frames[last + 1 :] if frame.filename == frames[last + 1].filename]
    return f" in {called[-1].name} ({Path(called[-1].filename).name}:{called[-1].lineno})" if called else ""


def serve(caller: Connection, rules: Rules, prepare: bytes) -> None:
    """Call the pickled function ``prepare``, and execute tasks until the connection ends."""
    os.environ.update(rules.environment)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the caller handles Ctrl-C
    multiprocessing.current_process().daemon = False  # or tasks could not start processes
    if sys.platform != "win32":
        os.setsid()  # so that whatever a task starts can be killed with it
    try:
        prepared: Prepared = pickle.loads(prepare)()
    except Exception as error:
        caller.send((RAISED, error, True))
        return
    caller.send((READY, None, False))
    if rules.tasks_per_process is not None and not prepared.has_run_user_code and _can_fork():
        _fork_for_tasks(caller, rules, prepared.context)
    else:
        _TaskLoop(caller, rules, prepared.context).run()


def _can_fork() -> bool:
    """A fork has none of the other threads, but keeps their locks. On macOS, system libraries make it unsafe too."""
    with suppress(OSError):
        return sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
    return False


def _fork_for_tasks(caller: Connection, rules: Rules, context: Any) -> None:
    """Keep one fork at a time, which uses the connection, and report it if it dies."""
    if sys.platform == "win32":
        raise NotImplementedError
    gc.collect()
    gc.freeze()  # a collection in a fork would copy every page
    ending = mmap.mmap(-1, 1)
    while ending[0] != _STOPPED:
        ending[0] = _CRASHED
        if (pid := os.fork()) == 0:
            try:
                os.setpgid(0, 0)
                _TaskLoop(caller, rules, context, ending).run()
            finally:
                os._exit(1)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        kill_group(pid)
        if ending[0] == _CRASHED:
            try:
                caller.send((EXITED, code, False))
            except OSError:
                return


def kill_group(pid: int) -> None:
    """Kill the process group that a process leads. Windows has none."""
    if sys.platform != "win32":
        with suppress(OSError):
            os.killpg(pid, signal.SIGKILL)


class _TaskLoop:
    """Executes tasks in the main thread. A second thread watches the time limit and the caller's process."""

    def __init__(self, caller: Connection, rules: Rules, context: Any, ending: mmap.mmap | None = None) -> None:
        self._caller, self._rules, self._context, self._ending = caller, rules, context, ending
        self._parent, self._main = os.getppid(), threading.get_ident()
        self._sending = threading.RLock()
        self._limit: tuple[float, float] | None = None
        """The running task's deadline and time limit."""

    def run(self) -> NoReturn:
        threading.Thread(target=self._watch, daemon=True).start()
        if self._rules.memory_limit is not None:
            _limit_memory(self._rules.memory_limit)
        served = 0
        while True:
            try:
                task, seconds = self._caller.recv()
            except (EOFError, OSError):
                self._end(_STOPPED)
            served += 1
            self._send(STARTED, (os.getpid(), served))
            self._limit = None if seconds is None else (time.monotonic() + seconds, seconds)
            try:
                kind, value = RETURNED, pickle.loads(task)(self._context, self._report)
            except Exception as error:
                kind, value = RAISED, error
            with self._sending:
                self._limit = None
                self._send(kind, value, is_last=kind == RAISED or served == self._rules.tasks_per_process)

    def _report(self, *progress: object) -> None:
        self._send(PROGRESS, progress)

    def _send(self, kind: int, value: object, *, is_last: bool = False) -> None:
        with self._sending:
            for stream in (sys.stdout, sys.stderr) if kind not in (STARTED, PROGRESS) else ():
                with suppress(Exception):
                    stream.flush()
            try:
                self._caller.send((kind, value, is_last and self._ending is None))
            except OSError:
                self._end(_STOPPED)
            if is_last:
                self._end(_RETIRED)

    def _watch(self) -> None:
        caller = multiprocessing.parent_process()
        # What this process computes can be computed again; its claims must not outlive the caller.
        while caller is not None and caller.is_alive() and os.getppid() == self._parent:
            time.sleep(_WATCH_S)
            with self._sending:
                if self._limit is not None and time.monotonic() > self._limit[0]:
                    place = plugin_location(traceback.extract_stack(sys._current_frames()[self._main]))
                    self._send(EXPIRED, too_slow(self._limit[1]) + place, is_last=True)
        self._end(_STOPPED)

    def _end(self, how: int) -> NoReturn:
        if self._ending is not None:
            self._ending[0] = how
        os._exit(0)


def _limit_memory(size: int) -> None:
    """Allow ``size`` more bytes than this process has now."""
    if sys.platform == "linux":
        import resource

        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            used = int(Path("/proc/self/statm").read_text().split()[5]) * resource.getpagesize()
            resource.setrlimit(resource.RLIMIT_DATA, (used + size, used + size))
