"""Virtual time as Kubernetes writes it: RFC 3339, whole seconds, UTC."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from ksched.common.times import DATE_FORMAT, EPOCH, virtual_time
from ksched.sim.kernel import SECOND, Kernel

_DAY = 86_400
_MINUTES = [f"T{hour:02}:{minute:02}:" for hour in range(24) for minute in range(60)]
_SECONDS = [f"{second:02}Z" for second in range(60)]


class Clock:
    """Reads the kernel's time as text, and text back as nanoseconds."""

    def __init__(self, kernel: Kernel, epoch: str = EPOCH) -> None:
        self.kernel = kernel
        self._epoch = datetime.strptime(epoch, DATE_FORMAT).replace(tzinfo=UTC)
        self._into_day = int(self._epoch.timestamp()) % _DAY
        self._dates: dict[int, str] = {}
        self._second, self._text = 0, self.format(0)
        self._unix_epoch = int(self._epoch.timestamp()) * SECOND
        self._last_moment = 0

    def timestamp(self) -> str:
        """The current time, truncated to seconds as metav1.Time is."""
        second = self.kernel.now // SECOND
        if second != self._second:
            self._second, self._text = second, self.format(second)
        return self._text

    def micro_timestamp(self) -> str:
        """The current time with microseconds, as metav1.MicroTime is."""
        return self.timestamp().replace("Z", f".{self.kernel.now % SECOND // 1000:06}Z")

    def moment(self) -> int:
        """Nanoseconds since 1970, never the same twice: a real clock moves on between two readings."""
        self._last_moment = max(self.kernel.now + self._unix_epoch, self._last_moment + 1)
        return self._last_moment

    def format(self, second: int) -> str:
        """The text of a time given in seconds since the start."""
        day, second = divmod(second + self._into_day, _DAY)
        date = self._dates.get(day)
        if date is None:
            date = self._dates[day] = (self._epoch.date() + timedelta(days=day)).isoformat()
        return f"{date}{_MINUTES[second // 60]}{_SECONDS[second % 60]}"

    def parse(self, text: str) -> int:
        """Nanoseconds since the start of a time as :meth:`timestamp` writes it."""
        return virtual_time(text, self._epoch)
