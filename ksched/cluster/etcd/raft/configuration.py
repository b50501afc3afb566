"""The members of a cluster, their quorums, and changes of the membership (etcd: raft/quorum, raft/confchange).

One voter changes at a time (Ongaro, "Consensus: Bridging Theory and Practice", section 4.1), so there are no joint
configurations.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from ksched.cluster.etcd.raft.errors import ConfChangeRefused

# Encoded bytes of one change: tags, length, type and the ten bytes of a random 64-bit member id.
_CHANGE_BYTES = 15


class ConfChangeType(Enum):
    ADD_NODE = 0
    REMOVE_NODE = 1
    UPDATE_NODE = 2
    ADD_LEARNER_NODE = 3


@dataclass(slots=True, frozen=True)
class ConfChangeSingle:
    type: ConfChangeType
    member: int


@dataclass(slots=True, frozen=True)
class ConfChange:
    """Changes to be made together, as written to the log (etcd: raftpb.ConfChangeV2). ``context`` is the caller's."""

    changes: tuple[ConfChangeSingle, ...]
    context: Any = None

    @property
    def size(self) -> int:
        """Encoded bytes."""
        return _CHANGE_BYTES * len(self.changes)


# An index or size no log reaches.
NO_LIMIT = (1 << 64) - 1


class VoteResult(Enum):
    PENDING = "VotePending"
    LOST = "VoteLost"
    WON = "VoteWon"


@dataclass(slots=True, frozen=True)
class Configuration:
    """The membership at one point of the log (etcd: raftpb.ConfState). A learner is never a voter."""

    voters: frozenset[int] = frozenset()
    learners: frozenset[int] = frozenset()

    def members(self) -> frozenset[int]:
        return self.voters | self.learners

    def committed_index(self, acked: Mapping[int, int]) -> int:
        """The highest index that a majority has acknowledged; a voter not in ``acked`` counts as 0."""
        if not self.voters:
            return NO_LIMIT
        indexes = sorted([acked.get(voter, 0) for voter in self.voters])
        return indexes[(len(indexes) - 1) // 2]

    def vote_result(self, votes: Mapping[int, bool]) -> VoteResult:
        """Return whether the vote is won, pending or lost. Without voters it is won."""
        granted = sum(1 for voter in self.voters if votes.get(voter))
        missing = sum(1 for voter in self.voters if voter not in votes)
        majority = len(self.voters) // 2 + 1
        if granted >= majority or not self.voters:
            return VoteResult.WON
        return VoteResult.PENDING if granted + missing >= majority else VoteResult.LOST

    def changed(self, changes: Iterable[ConfChangeSingle]) -> Configuration:
        """The configuration after changes of at most one voter, and any number of learners."""
        voters, learners = set(self.voters), set(self.learners)
        for change in changes:
            # etcd puts member 0 into a change that it decided not to make after all.
            if change.member == 0 or change.type is ConfChangeType.UPDATE_NODE:
                continue
            voters.discard(change.member)
            learners.discard(change.member)
            if change.type is ConfChangeType.ADD_NODE:
                voters.add(change.member)
            elif change.type is ConfChangeType.ADD_LEARNER_NODE:
                learners.add(change.member)
        if not voters:
            raise ConfChangeRefused("removed all voters")
        if len(voters ^ self.voters) > 1:
            raise ConfChangeRefused("more than one voter changed without entering joint config")
        return Configuration(frozenset(voters), frozenset(learners))
