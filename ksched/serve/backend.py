"""An asyncio interface to the simulated API server, and the pacing of virtual time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.cluster import Cluster
from ksched.sim.kernel import SECOND, Kernel

_STEPS_AT_ONCE = 2_000
"""Number of events processed before yielding to other requests."""
_SHORTEST_SLEEP = 0.001


async def wait_for_event(event: asyncio.Event, seconds: float) -> None:
    """Wait until ``event`` is set, at most ``seconds``."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):  # wait_for of Python 3.11 can lose a cancellation
            await event.wait()


class Pace:
    """Base of the strategies for advancing virtual time, with wall-clock timeouts and concurrent waiters."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._change = asyncio.Event()
        self._wakeup = asyncio.Event()
        """Set by a request, which may have scheduled events."""

    def settle(self) -> None:
        """Process all events that are due."""
        self._kernel.drain(until=self._kernel.now)
        self._wakeup.set()

    def now(self) -> float:
        """Return the time in seconds on the clock used for client timeouts."""
        return time.monotonic()

    async def wait(self, seconds: float) -> None:
        """Wait for ``seconds``."""
        await asyncio.sleep(seconds)

    async def wait_for_change(self, seconds: float) -> None:
        """Wait for :meth:`changed`, at most ``seconds``."""
        await wait_for_event(self._change, seconds)

    def changed(self) -> None:
        """Wake the clients that wait for a change."""
        self._change.set()
        self._change = asyncio.Event()


class InProcess(Pace):
    """Pacing for a single in-process caller: time jumps ahead whenever the caller waits."""

    def now(self) -> float:
        return self._kernel.now / SECOND

    async def wait(self, seconds: float) -> None:
        self._kernel.run(self._kernel.now + int(seconds * SECOND))

    async def wait_for_change(self, seconds: float) -> None:
        until, change = self._kernel.now + int(seconds * SECOND), self._change
        while not change.is_set() and self._kernel.drain(until=until, most=1):
            pass
        if not change.is_set():
            self._kernel.run(until)


class RealTime(Pace):
    """``factor`` virtual seconds pass in each second of real time."""

    def __init__(self, kernel: Kernel, factor: float = 1) -> None:
        super().__init__(kernel)
        self._factor = factor
        self._started = time.monotonic()
        self._since = kernel.now

    def settle(self) -> None:
        """Process due events and wake :meth:`run` for those that they schedule."""
        self._kernel.now = max(self._kernel.now, min(self._target(), self._next_time()))
        super().settle()

    async def run(self) -> None:
        """Advance time until the server stops."""
        while True:
            while self._kernel.drain(until=self._target(), most=_STEPS_AT_ONCE) == _STEPS_AT_ONCE:
                await asyncio.sleep(0)
            self._kernel.now = max(self._kernel.now, min(self._target(), self._next_time()))
            self._wakeup.clear()
            wait = (self._next_time() - self._target()) / SECOND / self._factor
            await wait_for_event(self._wakeup, max(wait, _SHORTEST_SLEEP))

    def _target(self) -> int:
        return self._since + int((time.monotonic() - self._started) * self._factor * SECOND)

    def _next_time(self) -> int:
        upcoming = self._kernel.next_time()
        return self._target() + 3600 * SECOND if upcoming is None else upcoming


class WhileWaiting(Pace):
    """Pacing that advances time only while a client waits, until no event is pending."""

    def __init__(self, kernel: Kernel) -> None:
        super().__init__(kernel)
        self._waiting = 0

    async def wait_for_change(self, seconds: float) -> None:
        self._waiting += 1
        self._wakeup.set()
        try:
            await super().wait_for_change(seconds)
        finally:
            self._waiting -= 1

    async def run(self) -> None:
        """Advance time while a client waits."""
        while True:
            while self._waiting and self._kernel.pending:
                self._kernel.drain(most=1)
                await asyncio.sleep(0)
            self._wakeup.clear()
            await self._wakeup.wait()


class Backend:
    """Awaitable access to the API server of ``cluster``."""

    def __init__(self, cluster: Cluster, pace: Pace | None = None) -> None:
        self.cluster = cluster
        self.api = cluster.api
        self.pace = pace or InProcess(cluster.kernel)

    def writing(self, *, dry_run: bool) -> ApiServer:
        """Return the API server for a write, or its dry-run view."""
        return self.api.dry_run() if dry_run else self.api

    async def ask(self, verb: Callable[..., object], *args: Any) -> Any:
        """Call ``verb(*args, callback)`` and return its result, or raise its ApiError."""
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

        def then(result: Any, error: ApiError | None) -> None:
            if answer.cancelled():
                return
            if error is None:
                answer.set_result(result)
            else:
                answer.set_exception(error)

        verb(*args, then)
        self.pace.settle()
        return await answer
