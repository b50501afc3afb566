"""A disk as a log sees it: records are appended, and safe once a sync that began later has ended.

A loss of power takes what was not synced: a part of it, drawn at random, may have reached the disk all the same, in
order, and the record behind that part may be there in pieces. A process that merely dies loses nothing it has
appended, because the operating system holds it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from pydantic import Field

from ksched.common.options import Options
from ksched.sim.delays import Constant, Delay, Sampler
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams

TORN = object()
"""The marker read in place of a partly written record."""


class DiskConfig(Options):
    """``sync``: duration of an fsync. ``torn``: probability that a power loss tears the first lost record."""

    sync: Delay = Constant()
    torn: float = Field(default=0.5, ge=0, le=1)


class Disk:
    """One append-only log on a disk of its own. ``name`` names its random streams."""

    def __init__(
        self, kernel: Kernel, streams: Streams, name: str, config: DiskConfig | None = None, *, priority: int = 0
    ) -> None:
        self.config = config or DiskConfig()
        self._kernel = kernel
        self._streams = streams
        self._name = name
        self._priority = priority
        self._sync = Sampler(self.config.sync, streams, f"{name}/sync")
        self._records: list[Any] = []
        self._synced = 0
        self._forgotten = 0
        self._busy_until = 0
        # Number of crashes: a sync that began before the last one never calls back.
        self._life = 0

    def set_sync(self, sync: Delay | None) -> None:
        """Override the sync duration; None restores the configured one."""
        self._sync = Sampler(sync or self.config.sync, self._streams, f"{self._name}/sync")

    def append(self, *records: Any) -> None:
        """Write ``records`` behind the last one, without making them safe."""
        self._records += records

    def sync(self, then: Callable[..., object], *args: Any) -> None:
        """Make everything appended so far safe, then call ``then(*args)``. Syncs are done one after the other.

        A sync that takes no time calls back before it returns.
        """
        taken = self._sync()
        if taken == 0 and self._busy_until <= self._kernel.now:
            self._synced = len(self._records)
            then(*args)
            return
        self._busy_until = max(self._kernel.now, self._busy_until) + taken
        end = self._forgotten + len(self._records)
        self._kernel.call_at(self._busy_until, self._end_sync, self._life, end, then, args, priority=self._priority)

    def _end_sync(self, life: int, end: int, then: Callable[..., object], args: tuple[Any, ...]) -> None:
        if life == self._life:
            self._synced = max(self._synced, min(end - self._forgotten, len(self._records)))
            then(*args)

    def settle(self) -> None:
        """Make everything appended so far safe without a sync; for a log that exists when the simulation begins."""
        self._synced = len(self._records)

    def records(self) -> Sequence[Any]:
        """Return all records, in the order written; the last may be ``TORN``."""
        return self._records

    def cut(self, length: int) -> None:
        """Drop all records but the first ``length``, as the repair of a torn log does."""
        del self._records[length:]
        self._synced = min(self._synced, length)

    def forget(self, count: int) -> None:
        """Drop the first ``count`` records, as old segments of a log are deleted; none may be unsynced.

        ValueError if one is.
        """
        if count > self._synced:
            raise ValueError(f"cannot forget {count} records: only {self._synced} are synced")
        del self._records[:count]
        self._synced -= count
        self._forgotten += count

    def crash(self, *, power_loss: bool = True) -> None:
        """Crash the process. With ``power_loss``, only a random part of the unsynced records survives."""
        self._life += 1
        self._busy_until = 0
        unsynced = len(self._records) - self._synced
        if power_loss and unsynced:
            rng = self._streams.generator(f"{self._name}/loss")
            kept = int(rng.integers(unsynced + 1))
            torn = kept < unsynced and rng.random() < self.config.torn
            del self._records[self._synced + kept :]
            if torn:
                self._records.append(TORN)
        self._synced = len(self._records)
