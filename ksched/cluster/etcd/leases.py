"""When leases expire (etcd: server/lease/lessor.go, the primary lessor).

Only the leader keeps expiry times. A new leader does not know of renewals, so it gives every lease its full time again.
Upstream looks for expired leases every ``check`` nanoseconds; here only the check that finds one is run.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ksched.cluster.etcd.ops import LeaseGrant, LeaseRevoke, Request
from ksched.cluster.etcd.store import Lease
from ksched.cluster.priorities import DELIVERY
from ksched.sim.kernel import SECOND, Kernel, Timer

RETRY = 3 * SECOND
"""Time after which a revocation without effect is retried (etcd: expiredLeaseRetryInterval)."""


class Lessor:
    """Calls ``revoke(lease_id)`` when a lease has expired, until its revocation is :meth:`applied`."""

    def __init__(self, kernel: Kernel, check: int, revoke: Callable[[int], object]) -> None:
        self._revoke = revoke
        self._kernel = kernel
        self._check = check
        self._deadlines: dict[int, int] = {}
        self._timers: dict[int, Timer] = {}

    def start(self, lease_id: int, ttl: int, extend: int = 0) -> None:
        """Let the lease expire ``ttl`` seconds, and ``extend`` nanoseconds, from now on."""
        deadline = self._kernel.now + ttl * SECOND + extend
        self._deadlines[lease_id] = deadline
        self._look(lease_id, deadline)

    def renew(self, lease: Lease | None) -> int:
        """Give a lease its full time again; its ttl in seconds, 0 when it is unknown or its time is up."""
        if lease is None or self._deadlines.get(lease.id, -1) <= self._kernel.now:
            return 0
        self.start(lease.id, lease.ttl)
        return lease.ttl

    def applied(self, op: Request) -> None:
        """Follow a request that the store has accepted."""
        if type(op) is LeaseGrant:
            self.start(op.id, op.ttl)
        elif type(op) is LeaseRevoke and self._deadlines.pop(op.id, None) is not None:
            self._timers.pop(op.id).cancel()

    def remaining(self, lease_id: int) -> int:
        """Whole seconds left; -1 when there is no such lease here."""
        deadline = self._deadlines.get(lease_id)
        return -1 if deadline is None else max(deadline - self._kernel.now, 0) // SECOND

    def promote(self, ttls: Mapping[int, int], extend: int) -> None:
        """Take over as the leader: every lease gets its full time, and the time an election takes on top."""
        for lease_id, ttl in ttls.items():
            self.start(lease_id, ttl, extend)

    def adopt(self, other: Lessor) -> None:
        """Take over the leases of another clock with the time they have left."""
        for lease_id, deadline in other._deadlines.items():
            self._deadlines[lease_id] = deadline
            self._look(lease_id, deadline)
        other.demote()

    def demote(self) -> None:
        """This member stopped being the leader: cancel all timers."""
        for timer in self._timers.values():
            timer.cancel()
        self._timers, self._deadlines = {}, {}

    def _look(self, lease_id: int, earliest: int) -> None:
        timer = self._timers.get(lease_id)
        if timer is not None:
            timer.cancel()
        check = self._check
        at = -(-earliest // check) * check if check else earliest
        self._timers[lease_id] = self._kernel.call_at(
            max(at, self._kernel.now), self._found, lease_id, priority=DELIVERY
        )

    def _found(self, lease_id: int) -> None:
        self._look(lease_id, self._kernel.now + RETRY)
        self._revoke(lease_id)
