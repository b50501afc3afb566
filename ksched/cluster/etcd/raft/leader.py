"""What a leader does with a message: it keeps the followers' logs in step and confirms reads (etcd: raft/raft.go).

Linearizable reads need no log entry (Ongaro's dissertation, section 6.4; etcd: raft/read_only.go). A leader notes its
commit index when a read arrives and may answer once a quorum has acknowledged a heartbeat sent later: then it still was
the leader when the read came. Reads are numbered, and a heartbeat carries the number of the last one, so one round of
heartbeats confirms all reads before it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft.errors import Compacted, InvariantViolated, ProposalDropped
from ksched.cluster.etcd.raft.messages import NONE, Entry, EntryType, Message, MessageType, ReadState
from ksched.cluster.etcd.raft.progress import Progress, ProgressState

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft


def step(raft: Raft, m: Message) -> None:
    if m.type is MessageType.PROP:
        propose(raft, m.entries)
    elif m.type is MessageType.READ_INDEX:
        _handle_read(raft, m)
    elif (progress := raft.tracker.progress.get(m.sender)) is not None:
        if m.type is MessageType.APP_RESP:
            handle_append_response(raft, m, progress)
        elif m.type is MessageType.HEARTBEAT_RESP:
            handle_heartbeat_response(raft, m, progress)


def check_quorum(raft: Raft) -> None:
    """Steps down unless a quorum was heard of since the last check (dissertation, section 6.2)."""
    if not raft.tracker.quorum_active():
        raft.become_follower(raft.term, NONE)
    for member, progress in raft.tracker.progress.items():
        if member != raft.id:
            progress.recent_active = False


def propose(raft: Raft, entries: Sequence[Entry]) -> None:
    """Writes the entries (term and index left open) to the log and sends them out, or raises ``ProposalDropped``."""
    if not entries:
        raise InvariantViolated(f"{raft.id:x} stepped empty MsgProp")
    # A leader that was removed takes nothing new.
    if raft.id not in raft.tracker.progress:
        raise ProposalDropped
    raft.append(_check_conf_changes(raft, entries))
    broadcast_append(raft)


def _check_conf_changes(raft: Raft, entries: Sequence[Entry]) -> Sequence[Entry]:
    """The entries, with an empty one in place of each conf change that may not be made now.

    The check is by position in the log and so may refuse too much: a change is pending until it is applied here.
    """
    checked = entries
    for position, entry in enumerate(entries):
        if entry.type is EntryType.NORMAL:
            continue
        if raft.pending_conf_index > raft.log.applied:
            checked = [*checked[:position], Entry(), *checked[position + 1 :]]
        else:
            raft.pending_conf_index = raft.log.last_index() + position + 1
    return checked


def broadcast_append(raft: Raft, *, even_empty: bool = True) -> None:
    """Sends every follower the entries it lacks, or with ``even_empty`` at least the commit index."""
    for member in raft.tracker.progress:
        if member != raft.id:
            send_append(raft, member, even_empty=even_empty)


def send_append(raft: Raft, to: int, *, even_empty: bool = True) -> bool:
    """Send the next entries, or a snapshot if they were compacted. Return whether a message was sent.

    An append without entries is sent only with ``even_empty``.
    """
    progress = raft.tracker.progress[to]
    if progress.is_paused():
        return False
    log = raft.log
    next_index = progress.next
    if not even_empty and next_index > log.last_index():
        return False
    try:
        previous_term = log.term(next_index - 1)
    except Compacted:
        return _send_snapshot(raft, to, progress)
    if progress.state is ProgressState.REPLICATE and progress.window_full():
        # An empty append finds out whether the inflight ones were lost.
        entries: Sequence[Entry] = ()
    else:
        entries = log.entries(next_index, raft.config.max_size_per_message)
    if not entries and not even_empty:
        return False
    raft.send(
        Message(
            MessageType.APP,
            to,
            index=next_index - 1,
            log_term=previous_term,
            entries=entries,
            commit=log.committed,
        )
    )
    progress.sent_entries(len(entries))
    progress.sent_commit = log.committed
    return True


def _send_snapshot(raft: Raft, to: int, progress: Progress) -> bool:
    if not progress.recent_active:
        return False
    snapshot = raft.log.snapshot()
    if not snapshot.index:
        raise InvariantViolated("need non-empty snapshot")
    progress.become_snapshot(snapshot.index)
    raft.send(Message(MessageType.SNAP, to, snapshot=snapshot))
    return True


def handle_append_response(raft: Raft, m: Message, progress: Progress) -> None:
    """A follower, or the leader's own storage, has (or refuses) entries."""
    progress.recent_active = True
    if m.reject:
        _handle_rejection(raft, m, progress)
        return
    index = m.index
    # An acknowledgement without news can still end probing: the follower's log is where we thought it was.
    probed = progress.state is ProgressState.PROBE and progress.match == index
    if not progress.maybe_update(index) and not probed:
        return
    if progress.state is ProgressState.REPLICATE:
        progress.free_to(index)
    elif progress.state is ProgressState.PROBE:
        progress.become_replicate()
    elif progress.match + 1 >= raft.log.first_index():
        # Whichever snapshot the follower took, our log reaches it again.
        progress.become_probe()
        progress.become_replicate()
    # What is not above the commit index cannot move it.
    if index > raft.log.committed and raft.maybe_commit():
        _release_postponed_reads(raft)
        broadcast_append(raft)
    elif m.sender != raft.id and progress.can_bump_commit(raft.log.committed):
        send_append(raft, m.sender)
    if m.sender == raft.id:
        return
    # Room in the window may let several messages go.
    while send_append(raft, m.sender, even_empty=False):
        pass


def _handle_rejection(raft: Raft, m: Message, progress: Progress) -> None:
    """Handle a rejected append. The follower's hint saves probing each index in turn: the leader's entries with a
    term above the hint's cannot be in the follower's log."""
    hint = m.reject_hint
    if m.log_term:
        hint, _ = raft.log.find_conflict_by_term(hint, m.log_term)
    if progress.maybe_decrease_to(m.index, hint):
        send_append(raft, m.sender)


def handle_heartbeat_response(raft: Raft, m: Message, progress: Progress) -> None:
    progress.recent_active = True
    progress.paused = False
    # With a full window this sends an empty append, which recovers from the loss of all that was inflight.
    if progress.match < raft.log.last_index() or progress.state is ProgressState.PROBE:
        send_append(raft, m.sender)
    if m.context:
        _acknowledge_reads(raft, m.sender, m.context)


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


def _handle_read(raft: Raft, m: Message) -> None:
    if len(raft.tracker.configuration.voters) == 1:
        _answer_read(raft, m, raft.log.committed)
    elif not raft.committed_in_current_term():
        # Until an entry of its own term is committed, a leader does not know how far the cluster has committed.
        raft.postponed_reads.append(m)
    else:
        _start_read(raft, m)


def _release_postponed_reads(raft: Raft) -> None:
    """Starts the reads that waited for the first commit of the term, once there is one."""
    if raft.postponed_reads and raft.committed_in_current_term():
        requests, raft.postponed_reads = raft.postponed_reads, []
        for request in requests:
            _start_read(raft, request)


def _acknowledge_reads(raft: Raft, member: int, read: int) -> None:
    """``member`` has answered a heartbeat that was sent after the read of this number came."""
    reads = raft.reads
    reads.acked[member] = max(read, reads.acked.get(member, 0))
    for _ in range(raft.tracker.configuration.committed_index(reads.acked) - reads.confirmed):
        reads.confirmed += 1
        _answer_read(raft, *reads.waiting.popleft())


def _start_read(raft: Raft, m: Message) -> None:
    raft.reads.waiting.append((m, raft.log.committed))
    raft.reads.acked[raft.id] = raft.reads.last_read()
    broadcast_heartbeat(raft)


def _answer_read(raft: Raft, request: Message, index: int) -> None:
    if request.sender in (NONE, raft.id):
        raft.read_states.append(ReadState(index, request.context))
    else:
        raft.send(Message(MessageType.READ_INDEX_RESP, request.sender, index=index, context=request.context))
