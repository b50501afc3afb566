"""The modelled api-server for callers that wait: its callbacks as awaitables, its clock as fast as told."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Any, Protocol

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.cluster import Cluster
from ksched.sim.kernel import SECOND, Kernel

# How fast virtual time passes for clients from outside: as real time does, faster, or only while a client waits.
_STEPS_AT_ONCE = 2_000
"""So many events are handled before other requests get their turn."""
_SHORTEST_SLEEP = 0.001


class Pace(Protocol):
    """Moves a kernel's time."""

    def settle(self) -> None:
        """Let everything happen that is due by now."""

    def now(self) -> float:
        """Seconds by the clock that a client's timeouts follow."""

    async def wait(self, seconds: float) -> None:
        """Let so much time pass."""

    async def wait_for_change(self, seconds: float) -> None:
        """Wait for :meth:`changed`, at most so long."""

    def changed(self) -> None:
        """Something has come that a client waits for."""


class InProcess:
    """For a single caller in the same process: time passes while the caller waits, and then at once."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._changed = False

    def settle(self) -> None:
        self._kernel.drain(until=self._kernel.now)

    def now(self) -> float:
        return self._kernel.now / SECOND

    async def wait(self, seconds: float) -> None:
        self._kernel.run(self._kernel.now + int(seconds * SECOND))

    async def wait_for_change(self, seconds: float) -> None:
        until = self._kernel.now + int(seconds * SECOND)
        self._changed = False
        while not self._changed and self._kernel.drain(until=until, most=1):
            pass
        if not self._changed:
            self._kernel.run(until)

    def changed(self) -> None:
        self._changed = True


class _Served:
    """What the paces of a server share: clients' timeouts run by the wall clock, and many wait at once."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._news = asyncio.Event()

    def now(self) -> float:
        return time.monotonic()

    async def wait(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def wait_for_change(self, seconds: float) -> None:
        news = self._news
        try:
            async with asyncio.timeout(seconds):  # wait_for of Python 3.11 can lose a cancellation
                await news.wait()
        except TimeoutError:
            return

    def changed(self) -> None:
        self._news.set()
        self._news = asyncio.Event()


class RealTime(_Served):
    """``factor`` virtual seconds pass in each second of real time."""

    def __init__(self, kernel: Kernel, factor: float = 1) -> None:
        super().__init__(kernel)
        self._factor = factor
        self._started = time.monotonic()
        self._since = kernel.now
        self._asked = asyncio.Event()

    def settle(self) -> None:
        """What is due now happens at once; what this makes due later wakes :meth:`run`."""
        self._kernel.now = max(self._kernel.now, min(self._target(), self._next_time()))
        self._kernel.drain(until=self._kernel.now)
        self._asked.set()

    async def run(self) -> None:
        """Let time pass, for as long as the server runs."""
        while True:
            while self._kernel.drain(until=self._target(), most=_STEPS_AT_ONCE) == _STEPS_AT_ONCE:
                await asyncio.sleep(0)
            self._kernel.now = max(self._kernel.now, min(self._target(), self._next_time()))
            self._asked.clear()
            wait = (self._next_time() - self._target()) / SECOND / self._factor
            try:
                async with asyncio.timeout(max(wait, _SHORTEST_SLEEP)):
                    await self._asked.wait()
            except TimeoutError:
                continue

    def _target(self) -> int:
        return self._since + int((time.monotonic() - self._started) * self._factor * SECOND)

    def _next_time(self) -> int:
        upcoming = self._kernel.next_time()
        return self._target() + 3600 * SECOND if upcoming is None else upcoming


class WhileWaiting(_Served):
    """Time passes only while a client waits for an answer or a change, and then until nothing is left to happen."""

    def __init__(self, kernel: Kernel) -> None:
        super().__init__(kernel)
        self._waiting = 0
        self._asked = asyncio.Event()

    def settle(self) -> None:
        self._kernel.drain(until=self._kernel.now)
        self._asked.set()

    async def wait_for_change(self, seconds: float) -> None:
        self._waiting += 1
        self._asked.set()
        try:
            await super().wait_for_change(seconds)
        finally:
            self._waiting -= 1

    async def run(self) -> None:
        """Let time pass while a client waits."""
        while True:
            while self._waiting and self._kernel.pending:
                self._kernel.drain(most=1)
                await asyncio.sleep(0)
            self._asked.clear()
            await self._asked.wait()


class Backend:
    """Asks the api-server of ``cluster``."""

    def __init__(self, cluster: Cluster, pace: Pace | None = None) -> None:
        self.cluster = cluster
        self.api = cluster.api
        self.pace = pace or InProcess(cluster.kernel)

    def writing(self, *, dry_run: bool) -> ApiServer:
        """The api-server for a request that changes something, or that is answered as if it did."""
        return self.api.dry_run() if dry_run else self.api

    async def ask(self, verb: Callable[..., object], *args: Any) -> Any:
        """The result of ``verb(*args, then)``. Raises ApiError."""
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
