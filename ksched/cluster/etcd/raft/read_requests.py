"""Linearizable reads without a log entry (Ongaro's dissertation, section 6.4; etcd: raft/read_only.go).

A leader notes its commit index when a read arrives and may answer once a quorum has acknowledged a heartbeat sent
later: then it still was the leader when the read came. Reads are numbered, and a heartbeat carries the number of the
last one, so one round of heartbeats confirms all reads before it.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft.messages import NONE, Message, MessageType, ReadState

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft


@dataclass(slots=True)
class ReadIndexQueue:
    """The reads of one term of leadership that are ``waiting`` for a quorum, each with its commit index.

    ``confirmed``: how many were confirmed before the first that waits. ``acked``: up to which one each member has
    acknowledged.
    """

    waiting: deque[tuple[Message, int]] = field(default_factory=deque)
    confirmed: int = 0
    acked: dict[int, int] = field(default_factory=dict)

    def last_read(self) -> int:
        """The number of the last read that waits; 0 if none does."""
        return self.confirmed + len(self.waiting) if self.waiting else 0


def broadcast_heartbeat(raft: Raft) -> None:
    """Sends every member a heartbeat with the number of the last read that waits to be confirmed.

    The commit index is cut to what the follower is known to have: its log may end before it.
    """
    last_read = raft.reads.last_read()
    committed = raft.log.committed
    for member, progress in raft.tracker.progress.items():
        if member != raft.id:
            commit = min(progress.match, committed)
            raft.send(Message(MessageType.HEARTBEAT, member, commit=commit, context=last_read))
            progress.sent_commit = commit


def handle(raft: Raft, m: Message) -> None:
    if len(raft.tracker.configuration.voters) == 1:
        _answer(raft, m, raft.log.committed)
    elif not raft.committed_in_current_term():
        # Until an entry of its own term is committed, a leader does not know how far the cluster has committed.
        raft.postponed_reads.append(m)
    else:
        _start(raft, m)


def release_postponed(raft: Raft) -> None:
    """Starts the reads that waited for the first commit of the term, once there is one."""
    if raft.postponed_reads and raft.committed_in_current_term():
        requests, raft.postponed_reads = raft.postponed_reads, []
        for request in requests:
            _start(raft, request)


def acknowledge(raft: Raft, member: int, read: int) -> None:
    """``member`` has answered a heartbeat that was sent after the read of this number came."""
    reads = raft.reads
    reads.acked[member] = max(read, reads.acked.get(member, 0))
    for _ in range(raft.tracker.configuration.committed_index(reads.acked) - reads.confirmed):
        reads.confirmed += 1
        _answer(raft, *reads.waiting.popleft())


def _start(raft: Raft, m: Message) -> None:
    raft.reads.waiting.append((m, raft.log.committed))
    raft.reads.acked[raft.id] = raft.reads.last_read()
    broadcast_heartbeat(raft)


def _answer(raft: Raft, request: Message, index: int) -> None:
    if request.sender in (NONE, raft.id):
        raft.read_states.append(ReadState(index, request.context))
    else:
        raft.send(Message(MessageType.READ_INDEX_RESP, request.sender, index=index, context=request.context))
