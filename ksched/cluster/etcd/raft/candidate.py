"""What a candidate or pre-candidate does with a message (etcd: raft/raft.go, stepCandidate)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft import election, follower, replication
from ksched.cluster.etcd.raft.configuration import VoteResult
from ksched.cluster.etcd.raft.errors import ProposalDropped
from ksched.cluster.etcd.raft.messages import NONE, Message, MessageType, Role

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft


def step(raft: Raft, m: Message) -> None:
    """A leader of this term ends the candidacy. Of answers only those to the present campaign count."""
    own_response = MessageType.PRE_VOTE_RESP if raft.role is Role.PRE_CANDIDATE else MessageType.VOTE_RESP
    if m.type is own_response:
        _count_vote(raft, m)
    elif m.type in follower.FROM_LEADER:
        raft.become_follower(m.term, m.sender)
        follower.step(raft, m)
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
            replication.broadcast_append(raft)
