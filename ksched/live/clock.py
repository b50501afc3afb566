"""Real time for the event kernel: what is due happens as the wall clock passes, one decision at a time."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from ksched.common.times import format_timestamp
from ksched.sim.kernel import SECOND, Kernel


class RealClock:
    """Moves ``kernel``. Whatever comes from outside is handed in with :meth:`call`.

    The kernel may stop itself after an event that took long: other tasks, such as the renewal of a lease, have their
    turn then.
    """

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._began = time.monotonic_ns() - kernel.now
        self._news = asyncio.Event()

    def call(self, function: Callable[..., object], *args: Any) -> None:
        """Call ``function(*args)`` now, and let happen what follows from it."""
        self._catch_up()
        function(*args)
        self._news.set()

    async def run(self) -> None:
        """Let time pass, for ever."""
        while True:
            self._news.clear()
            self._kernel.drain(until=self._now())
            wait_s = self._catch_up()
            if wait_s == 0:
                await asyncio.sleep(0)
                continue
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    await self._news.wait()

    def _catch_up(self) -> float | None:
        """Set the kernel's time to now, or to that of an event still to come by now; seconds until the next event."""
        now, upcoming = self._now(), self._kernel.next_time()
        if upcoming is not None and upcoming <= now:
            return 0
        self._kernel.now = max(self._kernel.now, now)
        return None if upcoming is None else (upcoming - now) / SECOND

    def _now(self) -> int:
        return time.monotonic_ns() - self._began


# Times as the api writes them.
def micro_time(seconds: float) -> str:
    """Format seconds since 1970 as a MicroTime, with six decimals."""
    return format_timestamp(datetime.fromtimestamp(seconds, UTC), micro=True)
