"""Starting a campaign, and voting in one.

Sources: etcd, raft/raft.go; Raft paper, section 5.2; pre-vote: dissertation, section 9.6.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from ksched.cluster.etcd.raft.configuration import NO_LIMIT
from ksched.cluster.etcd.raft.messages import EntryType, Message, MessageType, Role

if TYPE_CHECKING:
    from ksched.cluster.etcd.raft.raft import Raft


class Campaign(Enum):
    PRE_ELECTION = "CampaignPreElection"
    ELECTION = "CampaignElection"
    # Forced by TIMEOUT_NOW: voters do not hold their leader's lease against the candidate.
    TRANSFER = "CampaignTransfer"


RESPONSE_TO = {
    MessageType.VOTE: MessageType.VOTE_RESP,
    MessageType.PRE_VOTE: MessageType.PRE_VOTE_RESP,
}


def hup(raft: Raft, campaign: Campaign) -> None:
    """Campaigns, if the member is in a position to: not before it has applied every committed conf change."""
    if raft.role is not Role.LEADER and raft.promotable():
        unapplied = raft.log.next_committed(NO_LIMIT)
        if all(entry.type is EntryType.NORMAL for entry in unapplied):
            campaign_for(raft, campaign)


def campaign_for(raft: Raft, campaign: Campaign) -> None:
    """Becomes a candidate of the kind and asks every voter for its vote."""
    if campaign is Campaign.PRE_ELECTION:
        raft.become_pre_candidate()
        request, term = MessageType.PRE_VOTE, raft.term + 1
    else:
        raft.become_candidate()
        request, term = MessageType.VOTE, raft.term
    index, log_term = raft.log.last_entry()
    context = campaign if campaign is Campaign.TRANSFER else None
    for voter in sorted(raft.tracker.configuration.voters):
        if voter == raft.id:
            # The own vote counts when it is durable, so it takes the way of all answers.
            raft.send(Message(RESPONSE_TO[request], voter, term=term))
            continue
        raft.send(Message(request, voter, term=term, index=index, log_term=log_term, context=context))


def handle_vote_request(raft: Raft, m: Message) -> None:
    """Grants or refuses a vote or pre-vote. Learners vote, too: the candidate may know a newer configuration."""
    may_vote = (
        raft.vote == m.sender
        or (not raft.vote and not raft.lead)
        or (m.type is MessageType.PRE_VOTE and m.term > raft.term)
    )
    granted = may_vote and raft.log.is_up_to_date(m.index, m.log_term)
    if not granted:
        raft.send(Message(RESPONSE_TO[m.type], m.sender, term=raft.term, reject=True))
        return
    # The term of the request: for a pre-vote it is ahead of ours, and the candidate ignores what is behind its own.
    raft.send(Message(RESPONSE_TO[m.type], m.sender, term=m.term))
    if m.type is MessageType.VOTE:
        raft.election_elapsed = 0
        raft.vote = m.sender
