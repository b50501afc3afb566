"""The consensus core of an etcd member: Raft without I/O, clock or chance of its own. Start at ``RawNode``."""

from __future__ import annotations

from ksched.cluster.etcd.raft.configuration import ConfChange, ConfChangeSingle, ConfChangeType, Configuration
from ksched.cluster.etcd.raft.errors import (
    Compacted,
    ConfChangeRefused,
    InvariantViolated,
    PeerNotFound,
    ProposalDropped,
    RaftError,
    SnapshotOutOfDate,
)
from ksched.cluster.etcd.raft.log import MemoryStorage
from ksched.cluster.etcd.raft.messages import (
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    ReadState,
    Role,
    Snapshot,
    SoftState,
)
from ksched.cluster.etcd.raft.raft import RaftConfig
from ksched.cluster.etcd.raft.raw_node import RawNode, Ready

__all__ = [
    "Compacted",
    "ConfChange",
    "ConfChangeRefused",
    "ConfChangeSingle",
    "ConfChangeType",
    "Configuration",
    "Entry",
    "EntryType",
    "HardState",
    "InvariantViolated",
    "MemoryStorage",
    "Message",
    "MessageType",
    "PeerNotFound",
    "ProposalDropped",
    "RaftConfig",
    "RaftError",
    "RawNode",
    "ReadState",
    "Ready",
    "Role",
    "Snapshot",
    "SnapshotOutOfDate",
    "SoftState",
]
