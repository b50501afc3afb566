"""A thread that ends the process when a plugin blocks the event loop.

Hooks run on the loop that also handles signals, and Python cannot interrupt a call safely.
"""

from __future__ import annotations

import asyncio
import faulthandler
import os
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from types import FrameType
from typing import Self

from ksched.framework.diagnostics.mistakes import hooks
from ksched.live.leadership import RENEW_DEADLINE_S
from ksched.tables import PodView

BLOCKED_S = RENEW_DEADLINE_S
"""How long one call may block the loop. A leader that schedules nothing must not keep its lease."""
STOP_S = 3.0
"""How long a signal waits for a hook to return."""
_BACKSTOP_S = 2.0
"""This much later faulthandler ends the process. It also works while compiled code holds the interpreter's lock."""
_TICK_S = 0.25
_STDERR = 2


class Watchdog:
    """Watches the running loop within ``with``, which must be entered on the main thread.

    SIGTERM cancels the current task. While the loop is blocked, a signal ends the process. ``warn`` gets the stack.
    """

    def __init__(self, warn: Callable[[str], object]) -> None:
        self._warn = warn
        self._consequence: str | None = None
        """Why a blocked loop ends the process; None while it is only reported."""
        self._before_exit: Callable[[], object] | None = None
        self._beat_at = time.monotonic()
        self._exit_stack = ExitStack()

    def __enter__(self) -> Self:
        stack = self._exit_stack
        self._loop = asyncio.get_running_loop()
        self._task = asyncio.current_task()

        # Python's own handlers wait for the main thread. The number of a signal is written to this socket at once.
        receiving, sending = socket.socketpair()
        stack.enter_context(receiving)
        thread = threading.Thread(target=self._watch, args=(receiving,), name="watchdog", daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.enter_context(sending)  # closing it ends the thread
        sending.setblocking(False)
        stack.callback(signal.set_wakeup_fd, signal.set_wakeup_fd(sending.fileno()))
        stack.callback(signal.signal, signal.SIGTERM, signal.signal(signal.SIGTERM, self._terminate))

        self._beat()
        stack.callback(faulthandler.cancel_dump_traceback_later)
        stack.callback(lambda: self._next_beat.cancel())
        return self

    def __exit__(self, *error: object) -> None:
        self._exit_stack.close()

    def liveness(self) -> str | None:
        """Report a loop that has been blocked for ``BLOCKED_S``."""
        seconds = time.monotonic() - self._beat_at
        if seconds < BLOCKED_S:
            return None
        return f"a call has not returned for {seconds:.0f} s"

    @contextmanager
    def exiting(self, consequence: str, before_exit: Callable[[], object] | None = None) -> Iterator[None]:
        """End the process with status 1 if the loop is blocked for ``BLOCKED_S``, and give this reason.

        The watchdog's thread calls ``before_exit`` before it ends the process, also after a signal.
        """
        self._before_exit = before_exit
        self._beat_at = time.monotonic()
        self._consequence = consequence
        self._set_backstop()
        try:
            yield
        finally:
            self._consequence = None
            self._before_exit = None

    def _terminate(self, number: int, frame: FrameType | None) -> None:
        assert self._task is not None
        faulthandler.dump_traceback_later(STOP_S + _BACKSTOP_S, exit=True, file=_STDERR)
        self._loop.call_soon_threadsafe(self._task.cancel)

    def _beat(self) -> None:
        self._beat_at = time.monotonic()
        self._set_backstop()
        self._next_beat = self._loop.call_later(_TICK_S, self._beat)

    def _set_backstop(self) -> None:
        if self._consequence is None:
            faulthandler.cancel_dump_traceback_later()
        else:
            faulthandler.dump_traceback_later(BLOCKED_S + _BACKSTOP_S, exit=True, file=_STDERR)

    # -- the thread -----------------------------------------------------------------------------------------

    def _watch(self, signals: socket.socket) -> None:
        signals.settimeout(_TICK_S)
        signalled_at = None
        reported_beat = None
        last_hook = None
        while True:
            with suppress(TimeoutError):
                numbers = signals.recv(64)
                if not numbers:
                    return
                if signalled_at is None and (signal.SIGTERM in numbers or signal.SIGINT in numbers):
                    signalled_at = time.monotonic()
            # One decision calls several hooks, and each has the whole time.
            hook = _running_hook() if time.monotonic() - self._beat_at > 2 * _TICK_S else last_hook
            if signalled_at is None and last_hook is not None and hook is not last_hook:
                self._beat_at = time.monotonic()
                self._set_backstop()
            last_hook = hook
            beat_at = self._beat_at
            now = time.monotonic()
            if signalled_at is not None and now - max(beat_at, signalled_at) >= STOP_S:
                self._exit("exiting, as the process was told to stop")
            if now - beat_at < BLOCKED_S:
                continue
            if self._consequence is not None:
                self._exit(f"exiting, as {self._consequence}")
            if beat_at != reported_beat:
                reported_beat = beat_at
                self._report("nothing is decided until it does")

    def _report(self, outcome: str) -> None:
        frame = sys._current_frames()[threading.main_thread().ident or 0]
        culprit, stack = blocking_call(frame)
        seconds = time.monotonic() - self._beat_at
        self._warn(f"{culprit} has not returned for {seconds:.0f} s; {outcome}\n{stack}")

    def _exit(self, outcome: str) -> None:
        try:
            self._report(outcome)
            if self._before_exit is not None:
                self._before_exit()
        finally:
            os._exit(1)  # an ordinary exit would wait for the main thread


def _running_hook() -> FrameType | None:
    """Return the outermost call of a hook in the main thread; None if it is in none."""
    innermost = sys._current_frames()[threading.main_thread().ident or 0]
    calls = [frame for frame, _ in traceback.walk_stack(innermost) if frame.f_code.co_name in hooks()]
    return calls[-1] if calls else None


def blocking_call(innermost: FrameType) -> tuple[str, str]:
    """Name the hook that a thread is in, and format the stack from there on; all of it if the thread is in no hook."""
    frames = [frame for frame, _ in traceback.walk_stack(innermost)]
    culprit = "a call"
    depth = len(frames)
    for position, frame in enumerate(frames):
        named = _hook_of(frame)
        if named is not None:
            culprit = named
            depth = position + 1
    return culprit, "".join(traceback.format_stack(innermost, limit=depth)).rstrip()


def _hook_of(frame: FrameType) -> str | None:
    """Describe a frame that is a hook of a plugin."""
    code = frame.f_code
    if not code.co_argcount or code.co_name not in hooks():
        return None
    variables = frame.f_locals
    name = getattr(type(variables.get(code.co_varnames[0])), "name", None)
    if not isinstance(name, str):
        return None
    return f"plugin {name}: {code.co_name}{_pod_of(frame)}"


def _pod_of(frame: FrameType | None) -> str:
    """Name the pod that a frame or its callers work on. That of a node-local plugin has no name."""
    while frame is not None:
        pod = frame.f_locals.get("pod")
        if type(pod) is PodView:
            return f" for pod {pod.key}"
        frame = frame.f_back
    return ""
