"""Real time for the event kernel: what is due happens as the wall clock passes, one decision at a time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from ksched.cluster.priorities import SCHEDULE
from ksched.common.times import format_timestamp
from ksched.sim.kernel import SECOND, Kernel, Timer

_LONGEST_RUSH = SECOND // 20
_SHARE_OF_OTHERS = 0.1
_LONGEST_PAUSE_S = 0.5


class RealKernel(Kernel):
    """A kernel in which scheduling cycles take the time that they really take.

    Otherwise a backlog would be one endless instant, and bindings and timers would wait for its end.
    """

    def __init__(self) -> None:
        super().__init__()
        self.began = time.monotonic_ns()
        self._news = asyncio.Event()

    def real_time(self) -> int:
        """Return the time that has really passed (ns). ``now`` is that of the latest event."""
        return time.monotonic_ns() - self.began

    def call_at(self, time: int, fn: Callable[..., object], *args: Any, priority: int = 0) -> Timer:
        """Schedule a call; a step of the scheduler comes after all that is due by now."""
        return super().call_at(
            max(time, self.real_time()) if priority == SCHEDULE else time, fn, *args, priority=priority
        )

    def call(self, function: Callable[..., object], *args: Any) -> None:
        """Hand in something from outside: call ``function(*args)`` now, and let happen what follows from it."""
        self._catch_up()
        function(*args)
        self._news.set()

    async def run_forever(self) -> None:
        """Let time pass.

        The kernel may stop itself after an event that took long. A request needs many turns of the event loop, so
        under a backlog the other tasks get a share of the time, and not only a turn.
        """
        busy_ns = 0
        while True:
            self._news.clear()
            began = self.real_time()
            self.drain(until=began)
            busy_ns += self.real_time() - began
            wait_s = self._catch_up()
            if wait_s == 0 and busy_ns < _LONGEST_RUSH:
                await asyncio.sleep(0)
                continue
            if wait_s == 0:
                await asyncio.sleep(min(_SHARE_OF_OTHERS * busy_ns / SECOND, _LONGEST_PAUSE_S))
            else:
                with suppress(TimeoutError):
                    async with asyncio.timeout(wait_s):
                        await self._news.wait()
            busy_ns = 0

    def _catch_up(self) -> float | None:
        """Set the kernel's time to now, or to that of an event still to come by now; seconds until the next event."""
        now, upcoming = self.real_time(), self.next_time()
        if upcoming is not None and upcoming <= now:
            return 0
        self.now = max(self.now, now)
        return None if upcoming is None else (upcoming - now) / SECOND


def micro_time(seconds: float) -> str:
    """Format seconds since 1970 as a MicroTime, with six decimals."""
    return format_timestamp(datetime.fromtimestamp(seconds, UTC), micro=True)
