"""Random fault injection for an etcd cluster."""

from __future__ import annotations

import numpy as np

from ksched.cluster.etcd.member import Member, Observer
from ksched.cluster.etcd.raft import Role, SoftState
from ksched.cluster.etcd.server import Etcd
from ksched.sim.delays import Uniform
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel
from ksched.sim.network import LinkQuality

_MAX_MEMBERS = 7


class FaultInjector(Observer):
    """Injects member and link faults at random intervals until :meth:`end`.

    It also observes roles, to crash members during elections, when bugs are most likely to show.
    """

    def __init__(self, kernel: Kernel, etcd: Etcd, rng: np.random.Generator, mean_pause: int) -> None:
        self.events = 0
        self._kernel = kernel
        self._etcd = etcd
        self._rng = rng
        self._mean_pause = mean_pause
        # Members come and go only in some histories: more members make the worst interleavings rarer.
        self._kinds = self._KINDS + ((FaultInjector._add, FaultInjector._remove) if rng.random() < 0.25 else ())
        self._active = True
        etcd.group.observers.append(self)
        self._schedule_next()

    def end(self) -> None:
        """Repair all faults and stop injecting new ones."""
        self._active = False
        self._etcd.heal()
        for member in list(self._etcd.group.members):
            self._etcd.resume(member)
            self._etcd.restart(member)

    def role_changed(self, member: Member, state: SoftState) -> None:
        if not self._active or state.role is Role.PRE_CANDIDATE:
            return
        if state.role is Role.LEADER and self._rng.random() < 0.3:
            # Crash the new leader while it is replicating its log.
            self._kernel.call_later(self._within(20 * MILLISECOND), self._crash_and_restart, member.id)
        elif self._rng.random() < 0.2:
            self._kernel.call_later(self._within(4 * MILLISECOND), self._crash_briefly)

    def _schedule_next(self) -> None:
        self._kernel.call_later(int(self._rng.exponential(self._mean_pause)), self._inject)

    def _inject(self) -> None:
        if not self._active:
            return
        self.events += 1
        kinds = self._kinds
        kinds[int(self._rng.integers(len(kinds)))](self)
        self._schedule_next()

    def _pick_member(self) -> int:
        members = list(self._etcd.group.members)
        leader = self._etcd.group.leader()
        if leader is not None and self._rng.random() < 0.4:
            return leader.id
        return members[int(self._rng.integers(len(members)))]

    def _within(self, longest: int) -> int:
        return int(self._rng.integers(longest))

    def _crash(self) -> None:
        member = self._pick_member()
        if self._etcd.group.members[member].up:
            self._etcd.crash(member, power_loss=bool(self._rng.random() < 0.7))

    def _crash_briefly(self) -> None:
        """Crash a member and restart it in time to be asked for its vote again."""
        self._crash_and_restart(self._pick_member(), 15 * MILLISECOND)

    def _crash_and_restart(self, member: int, longest: int = 60 * MILLISECOND) -> None:
        if self._active and self._etcd.group.members[member].up:
            self._etcd.crash(member)
            self._kernel.call_later(self._within(longest), self._etcd.restart, member)

    def _black_out(self) -> None:
        """Cut the power to all members."""
        for member in list(self._etcd.group.members):
            self._crash_and_restart(member, 100 * MILLISECOND)

    def _restart(self) -> None:
        for member in list(self._etcd.group.members):
            self._etcd.restart(member)

    def _pause(self) -> None:
        member = self._pick_member()
        self._etcd.pause(member)
        self._kernel.call_later(self._within(1500 * MILLISECOND), self._etcd.resume, member)

    def _isolate(self) -> None:
        self._etcd.isolate(self._pick_member())

    def _strand(self) -> None:
        """Isolate and pause the leader so that it misses its successor's election."""
        leader = self._etcd.group.leader()
        if leader is not None:
            self._etcd.isolate(leader.id)
            self._etcd.pause(leader.id)
            self._kernel.call_later(300 * MILLISECOND + self._within(SECOND), self._etcd.resume, leader.id)

    def _cut(self) -> None:
        source, target = self._pick_member(), self._pick_member()
        if source != target:
            self._etcd.cut(source, target)

    def _split(self) -> None:
        members = [int(member) for member in self._rng.permutation(list(self._etcd.group.members))]
        at = int(self._rng.integers(len(members)))
        self._etcd.partition(members[:at], members[at:])

    def _disturb(self) -> None:
        quality = LinkQuality(
            delay=Uniform(low=0, high=self._within(60 * MILLISECOND)),
            loss=float(self._rng.random() * 0.3),
            duplicate=float(self._rng.random() * 0.3),
            reorder=float(self._rng.random() * 0.3),
            detour=Uniform(low=0, high=300 * MILLISECOND),
        )
        self._etcd.disturb(quality)

    def _heal(self) -> None:
        self._etcd.heal()

    def _add(self) -> None:
        """Add a member unless the limit is reached."""
        if len(self._etcd.group.members) < _MAX_MEMBERS:
            self._etcd.add_member(lambda response, error: None)

    def _remove(self) -> None:
        leader = self._etcd.group.leader()
        if leader is not None and len(leader.node.raft.tracker.configuration.voters) > 2:
            self._etcd.remove_member(self._pick_member(), lambda response, error: None)

    _KINDS = (
        _crash,
        _crash,
        _crash_briefly,
        _crash_briefly,
        _black_out,
        _restart,
        _restart,
        _restart,
        _pause,
        _isolate,
        _strand,
        _cut,
        _split,
        _disturb,
        _heal,
        _heal,
    )
