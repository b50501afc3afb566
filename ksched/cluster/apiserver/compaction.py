"""Periodic compaction of etcd by the api-server (storage/etcd3/compact.go).

Every interval it compacts to the revision that was current an interval ago, so clients always have at least that
long to catch up. Rounds in which nothing was written are not stepped: the timer runs only while there is something
to compact, on the same grid of times.

Where no message takes time no client can be behind, and the past is of use only to a reader that asks for it. Then
compaction also comes after a number of writes: ten minutes of a busy cluster are millions of objects.
"""

from __future__ import annotations

from ksched.cluster.apiserver.cacher import Cacher
from ksched.cluster.etcd.ops import Compact
from ksched.cluster.etcd.server import Etcd
from ksched.cluster.priorities import PERIODIC
from ksched.sim.kernel import Kernel

_REVISIONS = 1 << 13
"""So many are always there; compaction by number comes at twice as many."""


class Compactor:
    """Keeps history from growing for ever. An ``interval`` (ns) of 0 keeps all of it.

    ``instant``: whether messages between the api-server and its clients take no time.
    """

    def __init__(self, kernel: Kernel, etcd: Etcd, interval: int, *, instant: bool = False) -> None:
        self._kernel = kernel
        self._etcd = etcd
        self._cachers: list[Cacher] = []
        self._interval = interval
        self._seen = 0  # the revision noted by the round before, 0 for none
        self._armed = False
        self._instant = instant

    def include(self, cacher: Cacher) -> None:
        """A kind is served from this cache."""
        self._cachers.append(cacher)
        if self._interval:
            cacher.on_change += (self._changed,)
            if self._instant:
                cacher.on_trim = self._limit

    def _changed(self) -> None:
        # While the timer runs, further changes need not be noticed.
        for cacher in self._cachers:
            cacher.on_change = tuple(notify for notify in cacher.on_change if notify != self._changed)
        self._arm()

    def _arm(self) -> None:
        if self._armed:
            return
        self._armed = True
        round_number = self._kernel.now // self._interval + 1
        self._kernel.call_background(round_number * self._interval, self._round, priority=PERIODIC)

    def _round(self) -> None:
        self._armed = False
        target, current = self._seen, self._etcd.store.revision
        self._seen = current
        if target > max(self._etcd.store.compact_revision, 1):
            self._compact(target)
        if current > target:
            self._arm()
        else:
            for cacher in self._cachers:
                cacher.on_change += (self._changed,)

    def _limit(self) -> None:
        """Compact when there are too many revisions."""
        if self._etcd.is_instant:
            store = self._etcd.store
            if store.revision - store.compact_revision >= 2 * _REVISIONS:
                self._compact(store.revision - _REVISIONS)

    def _compact(self, target: int) -> None:
        def done(response: object, error: Exception | None) -> None:
            if error is None:
                for cacher in self._cachers:
                    cacher.expire(target)

        self._etcd.submit(Compact(target), done)
