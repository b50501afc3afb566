"""The leader's view of every member, and the votes of an election (etcd: raft/tracker)."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from enum import nonmember

from ksched.cluster.etcd.raft.configuration import Configuration, VoteResult
from ksched.cluster.etcd.raft.errors import InvariantViolated
from ksched.cluster.etcd.raft.messages import Named


class ProgressState(Named):
    """PROBE: where the follower's log ends is not known, one message at a time finds out. REPLICATE: messages are
    streamed ahead of their acknowledgement. SNAPSHOT: nothing is sent until the follower has taken the snapshot."""

    PROBE = 0
    REPLICATE = 1
    SNAPSHOT = 2

    prefix = nonmember("State")


@dataclass(slots=True)
class Progress:
    """What the leader knows of a follower. Always ``match < next``; entries between are on their way.

    ``inflights`` has the last index of each append that is not acknowledged yet, at most ``max_inflight`` of them.
    ``paused`` holds appends back until the next answer: in PROBE after one message, in REPLICATE when the window of
    inflight messages is full. ``recent_active`` is what check-quorum counts. ``sent_commit`` is the highest commit
    index on its way; it goes back when messages are known to be lost.
    """

    next: int
    max_inflight: int
    inflights: deque[int] = field(default_factory=deque)
    match: int = 0
    sent_commit: int = 0
    state: ProgressState = ProgressState.PROBE
    pending_snapshot: int = 0
    recent_active: bool = False
    paused: bool = False

    def _become(self, state: ProgressState) -> None:
        self.paused = False
        self.pending_snapshot = 0
        self.state = state
        self.inflights.clear()

    def become_probe(self) -> None:
        """Starts to look for the end of the follower's log, behind a snapshot that is known to have arrived."""
        # 0 unless a snapshot was on its way.
        arrived = self.pending_snapshot
        self._become(ProgressState.PROBE)
        self.next = max(self.match, arrived) + 1
        self.sent_commit = min(self.sent_commit, self.next - 1)

    def become_replicate(self) -> None:
        self._become(ProgressState.REPLICATE)
        self.next = self.match + 1

    def become_snapshot(self, index: int) -> None:
        self._become(ProgressState.SNAPSHOT)
        self.pending_snapshot = index
        self.next = index + 1
        self.sent_commit = index

    def sent_entries(self, count: int) -> None:
        """Notes that ``count`` entries, from ``next`` on, went out in one message."""
        if self.state is ProgressState.REPLICATE:
            if count:
                self.next += count
                self.inflights.append(self.next - 1)
            # A message beyond the window is a probe: the stream rests until there is an answer.
            self.paused = self.window_full()
        elif self.state is ProgressState.PROBE:
            # An empty probe does not pause: it only carries the commit index.
            if count:
                self.paused = True
        else:
            raise InvariantViolated(f"sending append in unhandled state {self.state}")

    def window_full(self) -> bool:
        return len(self.inflights) >= self.max_inflight

    def free_to(self, index: int) -> None:
        """Forgets the appends whose last entry is at or before ``index``."""
        while self.inflights and self.inflights[0] <= index:
            self.inflights.popleft()

    def can_bump_commit(self, commit: int) -> bool:
        """Whether sending ``commit`` could tell the follower more than what is already on its way."""
        return commit > self.sent_commit and self.sent_commit < self.next - 1

    def maybe_update(self, index: int) -> bool:
        """Takes an acknowledgement up to ``index``; False if it says nothing new."""
        if index <= self.match:
            return False
        self.match = index
        self.next = max(self.next, index + 1)
        self.paused = False
        return True

    def maybe_decrease_to(self, rejected: int, hint: int) -> bool:
        """Probes again after a refused append behind ``rejected``; logs may match at ``hint``. False if it is stale."""
        if self.state is ProgressState.REPLICATE:
            if rejected <= self.match:
                return False
            self.become_probe()
            return True
        # Probes go out one at a time, so a refusal of anything but the last one is old.
        if self.next - 1 != rejected:
            return False
        self.next = max(min(rejected, hint + 1), self.match + 1)
        self.sent_commit = min(self.sent_commit, self.next - 1)
        self.paused = False
        return True

    def is_paused(self) -> bool:
        return self.paused or self.state is ProgressState.SNAPSHOT

    def __str__(self) -> str:
        text = f"{self.state} match={self.match} next={self.next}"
        if self.is_paused():
            text += " paused"
        if self.pending_snapshot:
            text += f" pendingSnap={self.pending_snapshot}"
        if not self.recent_active:
            text += " inactive"
        if self.inflights:
            text += f" inflight={len(self.inflights)}"
            if self.window_full():
                text += "[full]"
        return text


class ProgressTracker:
    """The configuration, a ``Progress`` per member of it (ascending by id), and each member's vote."""

    __slots__ = ("_max_inflight", "configuration", "progress", "votes")

    def __init__(self, max_inflight: int) -> None:
        self.configuration = Configuration()
        self.progress: dict[int, Progress] = {}
        self.votes: dict[int, bool] = {}
        self._max_inflight = max_inflight

    def switch(self, configuration: Configuration, last_index: int) -> None:
        """Takes over a configuration. New members are probed from ``last_index``."""
        self.configuration = configuration
        # A new member counts as active, or check-quorum could depose the leader before it had a chance to answer.
        self.progress = {
            member: self.progress.get(member) or Progress(max(last_index, 1), self._max_inflight, recent_active=True)
            for member in sorted(configuration.members())
        }

    def reset(self, own_id: int, last_index: int) -> None:
        """Forgets everything known of the others, as a member does whenever its role or term changes."""
        self.votes = {}
        for member in self.progress:
            self.progress[member] = Progress(last_index + 1, self._max_inflight)
        if own_id in self.progress:
            self.progress[own_id].match = last_index

    def committed(self) -> int:
        """The highest index that a quorum has in its log."""
        return self.configuration.committed_index({member: p.match for member, p in self.progress.items()})

    def quorum_active(self) -> bool:
        """Whether a quorum was heard of since the flags were last cleared."""
        active = {member: p.recent_active for member, p in self.progress.items()}
        return self.configuration.vote_result(active) is VoteResult.WON
