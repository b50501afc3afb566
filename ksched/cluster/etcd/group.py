"""The members of one etcd cluster, the network between them, and their clocks."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import count

from ksched.cluster.etcd.clock import RaftClock
from ksched.cluster.etcd.config import EtcdConfig
from ksched.cluster.etcd.member import ClusterContext, Member, Observer
from ksched.cluster.etcd.raft import (
    Configuration,
    HardState,
    Message,
    Snapshot,
)
from ksched.cluster.etcd.store import Store
from ksched.cluster.priorities import DELIVERY
from ksched.errors import InputError
from ksched.sim.kernel import Kernel
from ksched.sim.network import Network
from ksched.sim.streams import Streams


class Group:
    """A cluster that begins in agreement: all members up, one leader, the given state applied by all.

    ``applied`` is how many entries the log would have had if it had been written from ``since`` (ns) on: one of the
    first leader, and one per request. ``state_changed(member)`` is called when a member sees another leader, role or
    membership. The ``clock`` must be woken before anything is done to a member or a link.
    """

    def __init__(
        self,
        kernel: Kernel,
        streams: Streams,
        config: EtcdConfig,
        store: Store,
        *,
        applied: int,
        since: int,
        state_changed: Callable[[Member], object],
    ) -> None:
        self.observers: list[Observer] = []
        self.network = Network(kernel, streams, "etcd/peers", config.peers, priority=DELIVERY)
        self.members: dict[int, Member] = {}
        self._state_changed = state_changed
        ids = range(1, config.members + 1)
        self._around = ClusterContext(
            kernel,
            streams,
            self.network,
            config,
            Configuration(frozenset(ids)),
            count(1),
            self._changed,
            self.observers,
        )
        for member in ids:
            self.members[member] = Member(self._around, member)
        self.clock = RaftClock(kernel, streams, self.network, config, self.members)
        leader = int(streams.generator("etcd/first-leader").integers(config.members)) + 1
        self._begin(store, applied, since, leader)

    def _begin(self, store: Store, applied: int, since: int, leader: int) -> None:
        """Bring all members to the state after an undisturbed election at ``since`` and the requests that followed."""
        # The empty entry of the new leader stands in for the last request's: then terms and indexes come out right.
        snapshot = Snapshot(applied - 1, 1, self._around.initial, store)
        for member in self.members.values():
            if snapshot.index:
                member.wal.save_snapshot(snapshot, HardState())
            member.disk.settle()
            member.start()
            member.last_contact = since
        self.members[leader].node.campaign()
        messages: deque[Message] = deque()
        while True:
            for member in self.members.values():
                messages += member.settle()
            if not messages:
                break
            while messages:
                message = messages.popleft()
                self.members[message.to].node.step(message)
        self.clock.begin(leader, since)

    # -- members ----------------------------------------------------------------------------------------------

    def leader(self) -> Member | None:
        """The member that leads in the highest term, if any leads."""
        leaders = [member for member in self.members.values() if member.leads]
        return max(leaders, key=lambda member: member.node.raft.term, default=None)

    def member(self, member: int) -> Member:
        """InputError for an id that is no member's."""
        if member not in self.members:
            known = ", ".join(str(other) for other in self.members)
            raise InputError(f"no member {member}", where="etcd", hint=f"There are {known}.")
        return self.members[member]

    def _changed(self, member: Member) -> None:
        self.clock.wake()
        if not member.up:
            self.clock.stop(member.id)
        self._state_changed(member)

    def add(self) -> Member:
        """A new member, with an empty disk, that is not started."""
        new = max(self.members) + 1
        self.members[new] = Member(self._around, new)
        return self.members[new]

    def start(self, member: Member) -> None:
        """A member that is down starts from its disk."""
        if not member.up:
            self.clock.wake()
            member.start()
            self.clock.start(member.id)
