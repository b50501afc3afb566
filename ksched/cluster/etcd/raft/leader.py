"""What a leader does with a message (etcd: raft/raft.go, stepLeader)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft import read_requests, replication
from ksched.cluster.etcd.raft.errors import InvariantViolated, ProposalDropped
from ksched.cluster.etcd.raft.messages import NONE, Entry, EntryType, Message, MessageType

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft


def step(raft: Raft, m: Message) -> None:
    if m.type is MessageType.PROP:
        propose(raft, m.entries)
    elif m.type is MessageType.READ_INDEX:
        read_requests.handle(raft, m)
    elif (progress := raft.tracker.progress.get(m.sender)) is not None:
        if m.type is MessageType.APP_RESP:
            replication.handle_append_response(raft, m, progress)
        elif m.type is MessageType.HEARTBEAT_RESP:
            replication.handle_heartbeat_response(raft, m, progress)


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
    replication.broadcast_append(raft)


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
