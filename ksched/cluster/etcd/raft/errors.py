"""What can go wrong in the consensus core. Messages are those of go.etcd.io/raft/v3, which clients of etcd see."""

from __future__ import annotations


class RaftError(Exception):
    """Base of what a caller of the core is expected to handle."""


class ProposalDropped(RaftError):
    """The proposal was not taken: no leader is known, or the leader was removed."""

    def __init__(self) -> None:
        super().__init__("raft proposal dropped")


class PeerNotFound(RaftError):
    """A response came from a member that is not in the configuration."""

    def __init__(self) -> None:
        super().__init__("raft: cannot step as peer not found")


class Compacted(RaftError):
    """The entry asked for lies before the start of the log."""

    def __init__(self) -> None:
        super().__init__("requested index is unavailable due to compaction")


class Unavailable(RaftError):
    """The entry asked for lies behind the end of the log."""

    def __init__(self) -> None:
        super().__init__("requested entry at index is unavailable")


class SnapshotOutOfDate(RaftError):
    """The snapshot is not newer than the one the storage already has."""

    def __init__(self) -> None:
        super().__init__("requested index is older than the existing snapshot")


class ConfChangeRefused(RaftError):
    """A membership change that would break an invariant of the configuration."""


class InvariantViolated(AssertionError):
    """The core's own state contradicts itself, or its contract was broken. Going on could lose data."""
