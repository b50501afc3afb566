"""Scripted crashes, partitions and elections that each exercise one rule of Raft.

Random faults reach these states too rarely. Scenarios are deterministic and use the swarm's checks.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Literal, NamedTuple

from ksched.cluster.etcd.config import endpoint
from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.member import Member
from ksched.cluster.etcd.ops import Put, Range, Request, Response
from ksched.cluster.etcd.raft import Message, MessageType
from ksched.cluster.etcd.raft.progress import Progress
from ksched.cluster.etcd.server import Etcd, EtcdConfig
from ksched.sim.delays import Constant
from ksched.sim.disk import DiskConfig
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND, Kernel
from ksched.sim.network import LinkQuality
from ksched.sim.streams import Streams
from ksched.testing.verify.etcd_clients import KEYS, ClientCall
from ksched.testing.verify.etcd_invariants import Invariants
from ksched.testing.verify.etcd_swarm import check_end
from ksched.testing.verify.swarm import Violation

_KEY = KEYS[0]
_SETTLE_TIME = 50 * MILLISECOND
_RECOVERY_TIME = 30 * MINUTE


class _ScriptedCluster:
    """A cluster whose clocks are so slow that members act only as scripted.

    ``members`` are their ids, that of the first leader first. A message takes a millisecond, and so does a sync.
    """

    def __init__(self, size: Literal[3, 5], max_append_bytes: int = 1024 * 1024) -> None:
        self.kernel = Kernel()
        config = EtcdConfig(
            members=size,
            peers=LinkQuality(delay=Constant(value=MILLISECOND)),
            disk=DiskConfig(sync=Constant(value=MILLISECOND)),
            heartbeat=MINUTE,
            election=5 * MINUTE,
            max_append_bytes=max_append_bytes,
            stepped=True,
        )
        self.etcd = Etcd(self.kernel, Streams(0), config)
        self.invariants = Invariants(self.kernel)
        self.etcd.group.observers.append(self.invariants)
        leader = self.etcd.leader()
        self.members = [leader, *(member for member in self.etcd.group.members if member != leader)]
        self._calls: list[ClientCall] = []
        self._logical_clock = count()

    # -- what members and the network do ----------------------------------------------------------------------

    def wait(self) -> None:
        """Run until all messages in flight have arrived or been lost."""
        self.kernel.run(self.kernel.now + _SETTLE_TIME)

    def wait_until(self, holds: Callable[[], bool]) -> bool:
        """Run until ``holds()`` is true; return False on timeout."""
        end = self.kernel.now + _SETTLE_TIME
        while not holds():
            at = self.kernel.next_time()
            if at is None or at > end:
                return False
            self.kernel.step()
        return True

    def split(self, *groups: list[int]) -> None:
        """Partition the network into ``groups``."""
        self.etcd.heal()
        self.etcd.partition(*groups)

    def begin_anew(self, member: int) -> None:
        """Crash a member if it is up, and start it again."""
        if self._member(member).up:
            self.etcd.crash(member)
        self.etcd.restart(member)

    def elect(self, member: int) -> None:
        """Make a member campaign, as in a leadership transfer, until it leads."""
        for _ in range(3):
            take_over = Message(MessageType.TIMEOUT_NOW, member)
            self.etcd.group.network.send("scenario", endpoint(member), take_over)
            if self.wait_until(lambda: self._member(member).leads):
                return
            # An unsuccessful candidate would wait for its slow clock.
            self.begin_anew(member)
        raise Violation("schedule", f"member {member} cannot be elected")

    def last_index(self, member: int) -> int:
        """Return a member's last log index."""
        return self._member(member).node.raft.log.last_index()

    def progress(self, leader: int, follower: int) -> Progress:
        """Return a leader's replication progress for a follower."""
        return self._member(leader).node.raft.tracker.progress[follower]

    def _member(self, member: int) -> Member:
        return self.etcd.group.members[member]

    # -- what clients do --------------------------------------------------------------------------------------

    def write(self, member: int) -> None:
        """Write a new value through a member."""
        value = b"%d" % len(self._calls)
        self._submit(("write", value), Put(_KEY, value), member)

    def read(self, member: int) -> ClientCall:
        """Ask a member for a linearizable read."""
        return self._submit(("read",), Range(_KEY), member)

    def _submit(self, request: tuple[object, ...], op: Request, member: int) -> ClientCall:
        call = ClientCall(next(self._logical_clock), (_KEY, *request), op)
        self._calls.append(call)

        def note(response: Response, error: EtcdError | None) -> None:
            if error is None:
                call.answered(next(self._logical_clock), response)

        self.etcd.submit(op, note, member=member)
        return call

    # -- the end ----------------------------------------------------------------------------------------------

    def end(self) -> None:
        """Repair all faults and check etcd's guarantees."""
        self.etcd.heal()
        for member in self.members:
            self.etcd.restart(member)
        self.kernel.run(self.kernel.now + _RECOVERY_TIME)
        last = self.read(self.etcd.leader() or self.members[0])
        self.kernel.run(self.kernel.now + SECOND)
        if last.end is None:
            raise Violation("recovery", "the cluster does not serve although nothing is wrong with it any more")
        check_end(self.etcd, self.invariants, self._calls, [])


def _repeated_vote_request() -> None:
    """Crash a voter before it learns the election result, so that only its disk holds its vote."""
    scene = _ScriptedCluster(3)
    late, early, voter = scene.members
    scene.begin_anew(late)
    scene.split([early, voter], [late])
    scene.elect(early)
    scene.begin_anew(voter)
    scene.split([early], [voter, late])
    scene.elect(late)
    scene.end()


def _on_a_majority_and_not_committed() -> None:
    """Reproduce figure 8 of the Raft paper, (a) to (d); appends carry one entry each, to stop between two."""
    scene = _ScriptedCluster(5, max_append_bytes=1)
    s1, s2, s3, s4, s5 = scene.members
    scene.split([s1, s2], [s3, s4, s5])
    scene.write(s1)
    scene.wait()
    old = scene.last_index(s1)

    scene.elect(s5)
    # Isolate it before it replicates its entry, which it keeps.
    scene.etcd.isolate(s5)
    scene.wait()
    scene.etcd.crash(s5)

    scene.begin_anew(s1)
    scene.split([s1, s2, s3], [s4, s5])
    scene.elect(s1)
    if not scene.wait_until(lambda: scene.progress(s1, s3).match == old):
        raise Violation("schedule", "the old entry does not come to a majority")
    scene.etcd.isolate(s1)
    scene.wait()

    scene.etcd.crash(s1)
    scene.etcd.restart(s5)
    scene.split([s1], [s2], [s3, s4, s5])
    scene.elect(s5)
    scene.write(s5)
    scene.wait()
    scene.end()


def _a_long_tail_of_its_own() -> None:
    """Check that a follower never commits a divergent log tail.

    The old leader has shared entries that it does not know to be committed, followed by entries of its own. An
    append from before that tail, with a commit index past its start, does not confirm it. Raft allows such an
    append; to force one, the new leader is made to probe from the last acknowledged index.
    """
    scene = _ScriptedCluster(3, max_append_bytes=1)
    stranded, leader, third = scene.members
    scene.etcd.cut(leader, stranded)
    scene.etcd.cut(third, stranded)
    scene.write(stranded)
    scene.write(stranded)
    scene.wait()
    scene.split([stranded], [leader, third])
    for _ in range(3):
        scene.write(stranded)
    scene.elect(leader)
    for _ in range(3):
        scene.write(leader)
    scene.wait()
    scene.etcd.heal()
    scene.progress(leader, stranded).become_probe()
    scene.write(leader)
    scene.wait()
    scene.end()


def _a_read_from_a_stranded_leader() -> None:
    """Read from a stale leader that has not seen its successor's writes."""
    scene = _ScriptedCluster(3)
    stranded, leader, third = scene.members
    scene.write(stranded)
    scene.wait()
    scene.split([stranded], [leader, third])
    scene.elect(leader)
    scene.write(leader)
    scene.wait()
    scene.read(stranded)
    scene.wait()
    scene.end()


class Scenario(NamedTuple):
    """``play`` raises Violation, or InvariantViolated, if ``claim`` or an etcd guarantee is violated."""

    claim: str
    play: Callable[[], None]


SCENARIOS = (
    Scenario("a member that voted, died and is asked again in the same term has one vote", _repeated_vote_request),
    Scenario("an old entry that a majority has can still be replaced", _on_a_majority_and_not_committed),
    Scenario("a long tail that only one member has is never applied", _a_long_tail_of_its_own),
    Scenario("a leader that missed its successor's election serves no reads", _a_read_from_a_stranded_leader),
)
