"""What a follower or a candidate does with a message (etcd: raft/raft.go, stepFollower and stepCandidate)."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft import election, leader
from ksched.cluster.etcd.raft.configuration import VoteResult
from ksched.cluster.etcd.raft.errors import ProposalDropped
from ksched.cluster.etcd.raft.messages import NONE, Message, MessageType, ReadState, Role, Snapshot

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft

# Only the leader of a term sends these in it.
FROM_LEADER = frozenset({MessageType.APP, MessageType.HEARTBEAT, MessageType.SNAP})


def step(raft: Raft, m: Message) -> None:
    if m.type in FROM_LEADER:
        raft.election_elapsed = 0
        raft.lead = m.sender
    handle = _HANDLERS.get(m.type)
    if handle is not None:
        handle(raft, m)


def _handle_append(raft: Raft, m: Message) -> None:
    log = raft.log
    if m.index < log.committed:
        raft.send(Message(MessageType.APP_RESP, m.sender, index=log.committed))
        return
    last_new = log.maybe_append(m.index, m.log_term, m.entries, m.commit)
    if last_new is not None:
        raft.send(Message(MessageType.APP_RESP, m.sender, index=last_new))
        return
    # The last place where the logs may still agree: behind it our terms are above the leader's.
    hint, hint_term = log.find_conflict_by_term(min(m.index, log.last_index()), m.log_term)
    raft.send(
        Message(
            MessageType.APP_RESP,
            m.sender,
            index=m.index,
            log_term=hint_term,
            reject=True,
            reject_hint=hint,
        )
    )


def _handle_heartbeat(raft: Raft, m: Message) -> None:
    raft.log.commit_to(m.commit)
    raft.send(Message(MessageType.HEARTBEAT_RESP, m.sender, context=m.context))


def _handle_snapshot(raft: Raft, m: Message) -> None:
    """Replaces log and configuration by the snapshot, if there is a need and a place for it."""
    log, snapshot = raft.log, m.snapshot or Snapshot()
    if snapshot.index > log.committed and raft.id in snapshot.configuration.members():
        if log.matches(snapshot.index, snapshot.term):
            log.commit_to(snapshot.index)
        else:
            log.restore(snapshot)
            raft.tracker.switch(snapshot.configuration, log.last_index())
    raft.send(Message(MessageType.APP_RESP, m.sender, index=log.committed))


def _handle_timeout_now(raft: Raft, m: Message) -> None:
    # Without pre-vote: the member was asked to, so this is no return from a partition.
    election.hup(raft, election.Campaign.TRANSFER)


def _forward_proposal(raft: Raft, m: Message) -> None:
    if not raft.lead:
        raise ProposalDropped
    raft.send(replace(m, to=raft.lead))


def _forward_read(raft: Raft, m: Message) -> None:
    if raft.lead:
        raft.send(replace(m, to=raft.lead))


def _handle_read_response(raft: Raft, m: Message) -> None:
    raft.read_states.append(ReadState(m.index, m.context))


_HANDLERS = {
    MessageType.APP: _handle_append,
    MessageType.HEARTBEAT: _handle_heartbeat,
    MessageType.SNAP: _handle_snapshot,
    MessageType.TIMEOUT_NOW: _handle_timeout_now,
    MessageType.PROP: _forward_proposal,
    MessageType.READ_INDEX: _forward_read,
    MessageType.READ_INDEX_RESP: _handle_read_response,
}


def step_candidate(raft: Raft, m: Message) -> None:
    """A leader of this term ends the candidacy. Of answers only those to the present campaign count."""
    own_response = MessageType.PRE_VOTE_RESP if raft.role is Role.PRE_CANDIDATE else MessageType.VOTE_RESP
    if m.type is own_response:
        _count_vote(raft, m)
    elif m.type in FROM_LEADER:
        raft.become_follower(m.term, m.sender)
        step(raft, m)
    elif m.type is MessageType.PROP:
        raise ProposalDropped


def _count_vote(raft: Raft, m: Message) -> None:
    # The first vote of a member counts.
    raft.tracker.votes.setdefault(m.sender, not m.reject)
    result = raft.tracker.configuration.vote_result(raft.tracker.votes)
    if result is VoteResult.LOST:
        raft.become_follower(raft.term, NONE)
    elif result is VoteResult.WON:
        if raft.role is Role.PRE_CANDIDATE:
            election.campaign_for(raft, election.Campaign.ELECTION)
        else:
            raft.become_leader()
            leader.broadcast_append(raft)
