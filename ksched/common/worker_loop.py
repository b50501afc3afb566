"""The life of a worker process: it prepares once, and then executes tasks within their limits.

This module imports no library, so that a worker can set its environment before NumPy and Arrow start their threads.
"""

from __future__ import annotations

import atexit
import gc
import io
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

from ksched.common.garbage import raise_collection_threshold
from ksched.common.process_tree import adopt_orphans, kill_descendants
from ksched.common.user_frames import plugin_place
from ksched.errors import NO_DEBUGGER

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

READY, STARTED, PROGRESS, RETURNED, RAISED, EXPIRED, EXITED, LOCATED = range(8)
"""The kinds of message that a worker sends, each with a value and whether the worker ends after it."""
EXIT_S = 5.0
"""Time for a worker to exit, after which it is killed."""
_WATCH_S = 0.1
_LONGEST_IDLE_S = 0.5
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


class Countdown:
    """A time limit that does not run while this process is stopped, as by Ctrl-Z. Poll it several times a second."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self._elapsed = 0.0
        self._wall = time.monotonic()
        self._cpu = time.process_time()

    def is_over(self) -> bool:
        """Return whether the time is used up."""
        wall = time.monotonic()
        cpu = time.process_time()
        # A long gap between two polls, in which no thread computed, was a stop.
        self._elapsed += min(wall - self._wall, cpu - self._cpu + _LONGEST_IDLE_S)
        self._wall = wall
        self._cpu = cpu
        return self._elapsed > self.seconds


def too_slow(seconds: float) -> str:
    """Build the error message for a candidate that exceeded its time limit."""
    return f"the candidate exceeded the time limit of {seconds:g} s"


def plugin_location(frames: traceback.StackSummary) -> str:
    """Locate the innermost frame of the code that ksched called last; nothing if it was in ksched itself."""
    last = max((index for index, frame in enumerate(frames) if _PACKAGE in Path(frame.filename).parents), default=-1)
    called = [frame for frame in frames[last + 1 :] if frame.filename == frames[last + 1].filename]
    return f" in {called[-1].name} ({Path(called[-1].filename).name}:{called[-1].lineno})" if called else ""


def serve(caller: Connection, rules: Rules, prepare: bytes) -> None:
    """Call the pickled function ``prepare``, and execute tasks until the caller sends None or is gone."""
    os.environ.update(rules.environment)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the caller handles Ctrl-C
    multiprocessing.current_process().daemon = False  # or tasks could not start processes
    adopt_orphans()
    atexit.register(kill_descendants)  # before the handlers of tasks, so that it runs after them
    if not os.environ.get("PYTHONBREAKPOINT"):  # it may name a remote debugger
        sys.breakpointhook = _refuse_breakpoint
    raise_collection_threshold()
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
        flush_files()


def _refuse_breakpoint(*args: object, **kwargs: object) -> NoReturn:
    raise RuntimeError(NO_DEBUGGER)


def _can_fork() -> bool:
    """A fork has none of the other threads, but keeps their locks. On macOS, system libraries make it unsafe too."""
    with suppress(OSError):
        return sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1
    return False


def _fork_for_tasks(caller: Connection, rules: Rules, context: Any) -> NoReturn:
    """Keep one fork at a time, which uses the connection, and report it if it dies."""
    if sys.platform == "win32":
        raise NotImplementedError
    flush_files()  # or a fork could write their buffers again
    gc.collect()
    gc.freeze()  # a collection in a fork would copy every page
    ending = mmap.mmap(-1, 1)
    while ending[0] != _STOPPED:
        ending[0] = _CRASHED
        if (pid := os.fork()) == 0:
            try:
                _TaskLoop(caller, rules, context, ending).run()
                os._exit(0)
            finally:
                os._exit(1)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        kill_descendants()
        if ending[0] == _CRASHED:
            try:
                caller.send((EXITED, code, False))
            except OSError:
                break
    # No code of the user has run here, so there is nothing to gain from Python's slow teardown.
    atexit._run_exitfuncs()
    os._exit(0)


class _TaskLoop:
    """Executes tasks in the main thread. A second thread watches the time limit and the caller's process.

    A fork has an ``ending``, in which it tells its parent how it ended.
    """

    def __init__(self, caller: Connection, rules: Rules, context: Any, ending: mmap.mmap | None = None) -> None:
        self._caller = caller
        self._rules = rules
        self._context = context
        self._is_busy = False
        self._ending = ending
        self._fork_exit = None if ending is None else ForkExit()
        self._parent = os.getppid()
        self._main = threading.get_ident()
        self._sending = threading.RLock()
        self._limit: Countdown | None = None

    def run(self) -> None:
        """Execute tasks until this process is to exit."""
        threading.Thread(target=self._watch, daemon=True).start()
        if self._rules.memory_limit is not None:
            _limit_memory(self._rules.memory_limit)
        for served, (task, seconds) in enumerate(iter(self._receive, None), 1):
            self._send(STARTED, (os.getpid(), served))
            self._limit = None if seconds is None else Countdown(seconds)
            self._is_busy = True
            kind, value = self._execute(task)
            is_last = kind == RAISED or served == self._rules.tasks_per_process
            if is_last:
                self._finish_fork()  # before the reply, so that the time limit covers exit handlers
            with self._sending:
                self._limit = None
                self._is_busy = False
                self._send(kind, value, is_last=is_last)
            if is_last:
                self._set_ending(_RETIRED)
                return
        self._set_ending(_STOPPED)
        self._finish_fork()

    def _receive(self) -> Any:
        try:
            return self._caller.recv()
        except (EOFError, OSError):
            return None

    def _execute(self, task: bytes) -> tuple[int, object]:
        try:
            return RETURNED, pickle.loads(task)(self._context, self._report)
        except Exception as error:
            return RAISED, error

    def _finish_fork(self) -> None:
        if self._fork_exit is not None:
            with suppress(MemoryError, OSError):  # the task may have used up the memory or the descriptors
                self._fork_exit.run()

    def _report(self, *progress: object) -> None:
        self._send(PROGRESS, progress)

    def _send(self, kind: int, value: object, *, is_last: bool = False) -> None:
        with self._sending:
            if kind not in (STARTED, PROGRESS):
                flush_output()
            try:
                self._caller.send((kind, value, is_last and self._ending is None))
            except OSError:
                self._abort()

    def _watch(self) -> None:
        caller = multiprocessing.parent_process()
        # What this process computes can be computed again; its claims must not outlive the caller.
        while caller is not None and caller.is_alive() and os.getppid() == self._parent:
            time.sleep(_WATCH_S)
            with self._sending:
                if self._limit is not None and self._limit.is_over():
                    self._expire(self._limit.seconds)
                if self._is_busy and self._caller.poll():  # only an interrupted caller writes during a task
                    self._is_busy = False
                    self._send(LOCATED, plugin_place(sys._current_frames()[self._main]))
        self._abort()

    def _expire(self, seconds: float) -> NoReturn:
        """Report the time limit. The task is still running, so only another process can end all that it starts."""
        place = plugin_location(traceback.extract_stack(sys._current_frames()[self._main]))
        self._send(EXPIRED, too_slow(seconds) + place, is_last=True)
        if self._ending is not None:
            self._set_ending(_RETIRED)
            os._exit(0)
        time.sleep(EXIT_S)  # the caller kills this process meanwhile
        self._abort()

    def _set_ending(self, how: int) -> None:
        if self._ending is not None:
            self._ending[0] = how

    def _abort(self) -> NoReturn:
        """End at once, with all subprocesses, because the caller is gone."""
        self._set_ending(_STOPPED)
        try:
            kill_descendants()
        finally:
            os._exit(0)


def _limit_memory(size: int) -> None:
    """Allow ``size`` more bytes than this process has now."""
    if sys.platform == "linux":
        import resource

        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
            used = int(Path("/proc/self/statm").read_text().split()[5]) * resource.getpagesize()
            resource.setrlimit(resource.RLIMIT_DATA, (used + size, used + size))


def flush_output() -> None:
    """Flush standard output and standard error."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()


def flush_files() -> None:
    """Flush all open files. Python's exit may close one in a reference cycle without writing its buffer."""
    for file, _ in _writable_files():
        with suppress(Exception):
            file.flush()


class ForkExit:
    """The exit of a fork, on Linux. Create it right after forking.

    Python's own exit would run the parent's handlers and write its buffers again, and takes longer than a short task.
    """

    def __init__(self) -> None:
        atexit._clear()
        self._inherited = _descriptors()

    def run(self) -> None:
        """Call the exit handlers that the fork has registered, and close the files that it has opened."""
        atexit._run_exitfuncs()
        # Looking for file objects copies every page of the parent, so it is done only if there can be any.
        if opened := _descriptors() - self._inherited:
            for file, descriptor in _writable_files():
                if descriptor in opened:
                    with suppress(Exception):
                        file.close()
        flush_output()


def _descriptors() -> set[int]:
    folder = "/proc/self/fd"
    # The listing includes its own descriptor, which is closed by the time of the test.
    return {int(name) for name in os.listdir(folder) if os.path.lexists(f"{folder}/{name}")}


def _writable_files() -> list[tuple[Any, int]]:
    """List the file objects with their descriptors, each before those that it writes to."""
    objects = gc.get_objects()
    file_classes = {cls for cls in set(map(type, objects)) if hasattr(cls, "fileno") and issubclass(cls, io.IOBase)}
    files = []
    for file in (obj for obj in objects if type(obj) in file_classes):
        with suppress(Exception):  # it is closed, or in memory
            if file.writable():
                files.append((file, file.fileno()))
    return sorted(files, key=lambda entry: _layer(entry[0]))


def _layer(file: object) -> int:
    """Number the layers of a file from the outside: text, compression, buffer, and the raw file."""
    if isinstance(file, io.TextIOBase):
        return 0
    if isinstance(file, io.BufferedWriter | io.BufferedRandom):
        return 2
    return 3 if isinstance(file, io.RawIOBase) else 1
