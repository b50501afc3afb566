"""The consensus state machine of one member (etcd: raft/raft.go; Ongaro and Ousterhout, "In Search of an
Understandable Consensus Algorithm").

It does no I/O and has no clock: messages and ticks go in, messages and things to be made durable come out (collected
by ``RawNode``). This module holds the state, the rules about terms and the changes of role; what a role does with a
message is in ``follower``, ``election`` and ``leader``.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from ksched.cluster.etcd.raft import election, follower, leader
from ksched.cluster.etcd.raft.errors import InvariantViolated
from ksched.cluster.etcd.raft.log import MemoryStorage, RaftLog
from ksched.cluster.etcd.raft.messages import (
    NONE,
    Entry,
    HardState,
    Message,
    MessageType,
    ReadState,
    Role,
)
from ksched.cluster.etcd.raft.progress import ProgressTracker


@dataclass(slots=True, frozen=True, kw_only=True)
class RaftConfig:
    """Defaults are those of an etcd 3.5 server with its tick of 100 ms. A leader sends heartbeats at every tick.

    An election starts after ``election_tick`` to ``2 * election_tick - 1`` ticks without a leader.
    ``applied`` is the last entry the state machine already holds at a restart. ``max_size_per_message`` bounds the
    bytes of one append and of the entries handed out to be applied at once, ``max_inflight_messages`` the appends that
    may be on their way to a follower.
    """

    id: int
    election_tick: int = 10
    applied: int = 0
    max_size_per_message: int = 1024 * 1024
    max_inflight_messages: int = 512
    check_quorum: bool = True
    pre_vote: bool = True


# Promises: they say that something is in this member's log, or what it voted, and so go out when that is durable.
_AFTER_SYNC = frozenset({MessageType.APP_RESP, MessageType.VOTE_RESP, MessageType.PRE_VOTE_RESP})
# Messages whose term is not simply the sender's: votes set their own, forwarded requests have none.
_OWN_TERM = frozenset(
    {
        MessageType.VOTE,
        MessageType.VOTE_RESP,
        MessageType.PRE_VOTE,
        MessageType.PRE_VOTE_RESP,
        MessageType.PROP,
        MessageType.READ_INDEX,
    }
)
_STEP_OF_ROLE = {
    Role.FOLLOWER: follower.step,
    Role.CANDIDATE: follower.step_candidate,
    Role.PRE_CANDIDATE: follower.step_candidate,
    Role.LEADER: leader.step,
}


class Raft:
    """Everything one member knows. Changed by ``step`` and ``tick`` and the calls of ``RawNode`` only.

    ``randrange(n)`` draws from 0 to n - 1, once per change of role or term, for the election timeout.
    ``election_elapsed`` counts ticks.
    """

    def __init__(self, config: RaftConfig, storage: MemoryStorage, randrange: Callable[[int], int]) -> None:
        self.config = config
        self.id = config.id
        self._randrange = randrange
        self.log = RaftLog(storage)
        self.tracker = ProgressTracker(config.max_inflight_messages)
        self.term = 0
        self.vote = NONE
        self.lead = NONE
        self.role = Role.FOLLOWER
        self.messages: list[Message] = []
        self.messages_after_sync: list[Message] = []
        self.read_states: list[ReadState] = []
        self.reads = leader.ReadIndexQueue()
        self.postponed_reads: list[Message] = []
        # The last conf change in the log may be here; until it is applied no other is taken.
        self.pending_conf_index = 0
        self.election_elapsed = 0

        hard_state, configuration = storage.initial_state()
        self.tracker.switch(configuration, self.log.last_index())
        self._load(hard_state)
        if config.applied:
            self.log.applied_to(config.applied)
        self.become_follower(self.term, NONE)

    def _load(self, state: HardState) -> None:
        if state == HardState():
            return
        if not self.log.committed <= state.commit <= self.log.last_index():
            raise InvariantViolated(
                f"{self.id:x} state.commit {state.commit} is out of range "
                f"[{self.log.committed}, {self.log.last_index()}]"
            )
        self.log.committed = state.commit
        self.term = state.term
        self.vote = state.vote

    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    def send(self, m: Message) -> None:
        """Queues a new message with its sender and term; it is changed in place, so the caller must not keep it."""
        if not m.sender:
            m.sender = self.id
        if m.type not in _OWN_TERM:
            m.term = self.term
        if m.type in _AFTER_SYNC:
            self.messages_after_sync.append(m)
        else:
            self.messages.append(m)

    # Time

    def tick(self) -> None:
        """One tick of the member's clock passes."""
        self.election_elapsed += 1
        if self.role is Role.LEADER:
            self._tick_leader()
        elif self.election_elapsed >= self.randomized_election_timeout and self.promotable():
            self.election_elapsed = 0
            self.campaign()

    def _tick_leader(self) -> None:
        if self.election_elapsed >= self.config.election_tick:
            self.election_elapsed = 0
            if self.config.check_quorum:
                leader.check_quorum(self)
                if self.role is not Role.LEADER:
                    return
        leader.broadcast_heartbeat(self)

    def campaign(self) -> None:
        kind = election.Campaign.PRE_ELECTION if self.config.pre_vote else election.Campaign.ELECTION
        election.hup(self, kind)

    def promotable(self) -> bool:
        """Whether the member may become leader: a voter of its configuration, with no snapshot half taken."""
        return self.id in self.tracker.configuration.voters and self.log.unstable.snapshot is None

    # Roles

    def _reset(self, term: int) -> None:
        if self.term != term:
            self.term = term
            self.vote = NONE
        self.lead = NONE
        self.election_elapsed = 0
        self.randomized_election_timeout = self.config.election_tick + self._randrange(self.config.election_tick)
        self.tracker.reset(self.id, self.log.last_index())
        self.pending_conf_index = 0
        self.reads = leader.ReadIndexQueue()

    def become_follower(self, term: int, lead: int) -> None:
        self._reset(term)
        self.lead = lead
        self.role = Role.FOLLOWER

    def become_pre_candidate(self) -> None:
        """Asks whether it would be elected; its term and vote stay as they are, so no other member's term rises."""
        self._must_not_be(Role.LEADER)
        self.tracker.votes = {}
        self.lead = NONE
        self.role = Role.PRE_CANDIDATE

    def become_candidate(self) -> None:
        self._must_not_be(Role.LEADER)
        self._reset(self.term + 1)
        self.vote = self.id
        self.role = Role.CANDIDATE

    def become_leader(self) -> None:
        self._must_not_be(Role.FOLLOWER)
        self._reset(self.term)
        self.lead = self.id
        self.role = Role.LEADER
        progress = self.tracker.progress[self.id]
        progress.become_replicate()
        progress.recent_active = True
        # There may be a conf change among the entries not yet committed; not to look for it is simpler.
        self.pending_conf_index = self.log.last_index()
        # An entry of the own term, without which earlier ones could not be committed.
        self.append([Entry()])

    def _must_not_be(self, role: Role) -> None:
        if self.role is role:
            raise InvariantViolated(f"invalid transition from {role}")

    # Messages

    def step(self, m: Message) -> None:
        """Takes one message. Raises ``ProposalDropped`` for a proposal that goes nowhere."""
        if m.term:
            if m.term > self.term:
                if self._in_lease(m):
                    return
                self._meet_higher_term(m)
            elif m.term < self.term:
                self._meet_lower_term(m)
                return
        if m.type in election.RESPONSE_TO:
            election.handle_vote_request(self, m)
        else:
            _STEP_OF_ROLE[self.role](self, m)

    def _in_lease(self, m: Message) -> bool:
        """Whether to ignore a candidate because our leader was heard of lately (dissertation, section 4.2.3)."""
        if m.type not in election.RESPONSE_TO or m.context is election.Campaign.TRANSFER:
            return False
        return self.config.check_quorum and self.lead != NONE and self.election_elapsed < self.config.election_tick

    def _meet_higher_term(self, m: Message) -> None:
        # A pre-vote carries the next term, which has not begun. A refusal carries the voter's own.
        if m.type is MessageType.PRE_VOTE or (m.type is MessageType.PRE_VOTE_RESP and not m.reject):
            return
        self.become_follower(m.term, m.sender if m.type in follower.FROM_LEADER else NONE)

    def _meet_lower_term(self, m: Message) -> None:
        config = self.config
        if m.type in (MessageType.HEARTBEAT, MessageType.APP) and (config.check_quorum or config.pre_vote):
            # A leader behind us cannot know it: our vote requests are ignored in its lease, or we made none. The
            # answer's term deposes it, and ends the standstill.
            self.send(Message(MessageType.APP_RESP, m.sender))
        elif m.type is MessageType.PRE_VOTE:
            # Answered, because a candidate that waits for silent voters might never catch up with their term.
            self.send(Message(MessageType.PRE_VOTE_RESP, m.sender, term=self.term, reject=True))

    # Log

    def append(self, proposed: Sequence[Entry]) -> None:
        """Adds entries to the leader's log."""
        term = self.term
        last_index = self.log.last_index()
        entries = [
            Entry(term, index, entry.type, entry.data, entry.size)
            for index, entry in enumerate(proposed, last_index + 1)
        ]
        self.log.append(entries)
        # The leader acknowledges to itself like any other, when the entries are durable.
        self.send(Message(MessageType.APP_RESP, self.id, index=last_index + len(entries)))

    def maybe_commit(self) -> bool:
        """Commits what a quorum has, if that ends in an entry of this term."""
        return self.log.maybe_commit(self.tracker.committed(), self.term)

    def committed_in_current_term(self) -> bool:
        return self.log.matches(self.log.committed, self.term)
