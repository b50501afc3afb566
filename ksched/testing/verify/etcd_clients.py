"""Test clients that send random requests to etcd and record their timing and responses.

Every value is written once, so that a read identifies the write it saw.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import count
from typing import Any

import numpy as np

from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.ops import (
    FROM_KEY,
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    Range,
    Txn,
    WatchBatch,
)
from ksched.cluster.etcd.server import Etcd
from ksched.sim.kernel import MILLISECOND, Kernel
from ksched.testing.verify.linearizability import Operation

KEYS = (b"a", b"b", b"c")
_TIMEOUT = 1_200 * MILLISECOND
_THINKING_TIME = 25 * MILLISECOND


@dataclass(slots=True)
class ClientCall:
    """One request. ``call`` and ``end`` are logical times; ``end`` None: the outcome is not known.

    ``request`` is in the terms of ``linearizability.Operation``, with the key first; ``op`` is what etcd was sent.
    """

    call: int
    request: tuple[Any, ...]
    op: Any
    local: bool = False
    end: int | None = None
    result: Any = None
    revision: int = 0

    def answered(self, moment: int, response: Any) -> None:
        """Record the response and its logical time."""
        self.end = moment
        self.revision = response.revision
        self.result = _result(self.request, response)

    def operation(self) -> Operation:
        return Operation(self.call, self.end, self.request[1:], self.result)


@dataclass(slots=True)
class Watched:
    """A watch and the batches it received. ``start`` 0 means from its creation; ``member`` None means any."""

    start: int
    prev_kv: bool
    member: int | None
    batches: list[WatchBatch]


class Clients:
    """``number`` clients of ``etcd``, each with one request at a time, and some watches."""

    def __init__(self, kernel: Kernel, etcd: Etcd, rng: np.random.Generator, number: int) -> None:
        self.calls: list[ClientCall] = []
        self.watched: list[Watched] = []
        self.active = True
        self._kernel = kernel
        self._etcd = etcd
        self._rng = rng
        self._logical_clock = count()
        self._values = count(1)
        self._leases = count(1000)
        # The last value each client read per key, for compare-and-set.
        self._seen: list[dict[bytes, Any]] = [{} for _ in range(number)]
        for client in range(number):
            self._think(client)
        for _ in range(2):
            self.watch()

    def watch(self) -> None:
        """Watch everything, from some revision that has been or from now on, at a member or at any."""
        rng = self._rng
        revision = self._etcd.store.revision
        start = int(rng.integers(revision + 2))
        watched = Watched(start, bool(rng.integers(2)), self._member(), [])
        self.watched.append(watched)
        self._etcd.watch(
            watched.batches.append,
            FROM_KEY,
            FROM_KEY,
            start_revision=start,
            prev_kv=watched.prev_kv,
            member=watched.member,
        )

    def read_all(self) -> None:
        """Read every key once more, through the leader; without one the reads stay unanswered."""
        for key in KEYS:
            self._submit(len(self._seen) - 1, (key, "read"), Range(key), self._etcd.leader(), False)

    # -- one client -------------------------------------------------------------------------------------------

    def _member(self) -> int | None:
        """Pick a member, or None (any member) half of the time."""
        members = list(self._etcd.group.members)
        return members[int(self._rng.integers(len(members)))] if self._rng.random() < 0.5 else None

    def _think(self, client: int) -> None:
        pause = int(self._rng.exponential(_THINKING_TIME))
        self._kernel.call_later(pause, self._next, client)

    def _next(self, client: int) -> None:
        if not self.active:
            return
        rng = self._rng
        key = KEYS[int(rng.integers(len(KEYS)))]
        value = b"%d" % next(self._values)
        kind, member = rng.random(), self._member()
        if kind < 0.35:
            self._submit(client, (key, "write", value), Put(key, value), member, False)
        elif kind < 0.6:
            self._submit(client, (key, "read"), Range(key), member, rng.random() < 0.25)
        elif kind < 0.8:
            old = self._seen[client].get(key)
            self._submit(client, (key, "cas", old, value), _compare_and_set(key, old, value), member, False)
        elif kind < 0.9:
            self._submit(client, (key, "write", None), DeleteRange(key), member, False)
        elif kind < 0.95:
            self._lease_something(client, value)
        elif kind < 0.98:
            self._etcd.submit(Compact(max(self._etcd.store.revision - 5, 1)), lambda response, error: None)
            self._think(client)
        else:
            self.watch()
            self._think(client)

    def _lease_something(self, client: int, value: bytes) -> None:
        """Put a key of this client's own on a lease without keep-alives."""
        lease = next(self._leases)

        def granted(response: Any, error: EtcdError | None) -> None:
            if error is None:
                self._etcd.submit(Put(b"lease/%d" % lease, value, lease=lease), lambda response, error: None)

        self._etcd.lease_grant(1, granted, lease)
        self._think(client)

    def _submit(self, client: int, request: tuple[Any, ...], op: Any, member: int | None, local: bool) -> None:
        call = ClientCall(next(self._logical_clock), request, op, local)
        self.calls.append(call)
        impatience = self._kernel.call_later(_TIMEOUT, self._think, client)

        def answer(response: Any, error: EtcdError | None) -> None:
            if not impatience.pending:
                return
            impatience.cancel()
            if error is None:
                call.answered(next(self._logical_clock), response)
                if request[1] == "read":
                    self._seen[client][request[0]] = call.result
            self._think(client)

        self._etcd.submit(op, answer, member=member, serializable=local)


def _compare_and_set(key: bytes, old: bytes | None, new: bytes) -> Txn:
    if old is None:
        compare = Compare(key, CompareTarget.CREATE, CompareResult.EQUAL, 0)
    else:
        compare = Compare(key, CompareTarget.VALUE, CompareResult.EQUAL, old)
    return Txn((compare,), (Put(key, new),))


def _result(request: tuple[Any, ...], response: Any) -> Any:
    if request[1] == "read":
        return response.kvs[0].value if response.kvs else None
    return response.succeeded if request[1] == "cas" else None
