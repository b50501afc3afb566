"""Virtual time as Kubernetes writes it: RFC 3339, whole seconds, UTC."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from ksched.common.times import DATE_FORMAT, format_timestamp
from ksched.sim.kernel import SECOND, Kernel

EPOCH = "2025-01-01T00:00:00Z"
"""The date of virtual time 0. Any date would do; results never show it."""

_TO_MINUTES = len("2025-01-01T00:00:")
_SECONDS = [f"{second:02}Z" for second in range(60)]


class Clock:
    """Reads the kernel's time as text, and text back as nanoseconds."""

    def __init__(self, kernel: Kernel, epoch: str = EPOCH) -> None:
        self.kernel = kernel
        self._epoch = datetime.strptime(epoch, DATE_FORMAT).replace(tzinfo=UTC)
        # Cache: the texts of the last minute formatted, and its first second.
        self._since = 0
        self._texts: list[str] = []
        self._unix_epoch = int(self._epoch.timestamp()) * SECOND
        self._last_moment = 0

    def timestamp(self) -> str:
        """The current time, truncated to seconds as metav1.Time is."""
        second = self.kernel.now // SECOND
        into = second - self._since
        return self._texts[into] if 0 <= into < len(self._texts) else self.format(second)

    def micro_timestamp(self) -> str:
        """The current time with microseconds, as metav1.MicroTime is."""
        return self.timestamp().replace("Z", f".{self.kernel.now % SECOND // 1000:06}Z")

    def moment(self) -> int:
        """Nanoseconds since 1970, never the same twice: a real clock moves on between two readings."""
        self._last_moment = max(self.kernel.now + self._unix_epoch, self._last_moment + 1)
        return self._last_moment

    def format(self, second: int) -> str:
        """The text of a time given in seconds since the start."""
        into = second - self._since
        if into < 0:  # of something that began before; the minute that is now stays at hand
            return format_timestamp(self._epoch + timedelta(seconds=second))
        if into >= len(self._texts):
            into = (self._epoch.second + second) % 60
            self._since = second - into
            minute = (self._epoch + timedelta(seconds=self._since)).isoformat()[:_TO_MINUTES]
            self._texts = [minute + seconds for seconds in _SECONDS]
        return self._texts[into]

    def parse(self, text: str) -> int:
        """Nanoseconds since the start of a time as :meth:`timestamp` writes it."""
        moment = datetime.fromisoformat(text)
        return int((moment - self._epoch).total_seconds()) * SECOND
