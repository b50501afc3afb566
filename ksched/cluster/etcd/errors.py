"""Errors etcd answers with, and the checks that a request must pass before it is executed at all.

gRPC code and text are as clients see them (api/v3rpc/rpctypes/error.go; checks: server/etcdserver/api/v3rpc/key.go).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from ksched.cluster.etcd.ops import DeleteRange, Operation, Put, Txn

INVALID_ARGUMENT = 3
NOT_FOUND = 5
FAILED_PRECONDITION = 9
OUT_OF_RANGE = 11
UNAVAILABLE = 14


class EtcdError(Exception):
    """A refused request; nothing was written. ``code`` is the gRPC status code."""

    def __init__(self, code: int, message: str) -> None:
        self.code = code
        self.message = f"etcdserver: {message}"
        super().__init__(code, self.message)

    def __reduce__(self) -> tuple[type[EtcdError], tuple[int, str]]:
        return EtcdError, (self.code, self.message.removeprefix("etcdserver: "))


empty_key = partial(EtcdError, INVALID_ARGUMENT, "key is not provided")
key_not_found = partial(EtcdError, INVALID_ARGUMENT, "key not found")
value_provided = partial(EtcdError, INVALID_ARGUMENT, "value is provided")
lease_provided = partial(EtcdError, INVALID_ARGUMENT, "lease is provided")
too_many_operations = partial(EtcdError, INVALID_ARGUMENT, "too many operations in txn request")
duplicate_key = partial(EtcdError, INVALID_ARGUMENT, "duplicate key given in txn request")
request_too_large = partial(EtcdError, INVALID_ARGUMENT, "request is too large")
compacted = partial(EtcdError, OUT_OF_RANGE, "mvcc: required revision has been compacted")
future_revision = partial(EtcdError, OUT_OF_RANGE, "mvcc: required revision is a future revision")
lease_not_found = partial(EtcdError, NOT_FOUND, "requested lease not found")
lease_exists = partial(EtcdError, FAILED_PRECONDITION, "lease already exists")
lease_ttl_too_large = partial(EtcdError, OUT_OF_RANGE, "too large lease TTL")
timed_out = partial(EtcdError, UNAVAILABLE, "request timed out")
timed_out_after_leader_failure = partial(
    EtcdError, UNAVAILABLE, "request timed out, possibly due to previous leader failure"
)
no_leader = partial(EtcdError, UNAVAILABLE, "no leader")
leader_changed = partial(EtcdError, UNAVAILABLE, "leader changed")
server_stopped = partial(EtcdError, UNAVAILABLE, "server stopped")
member_not_found = partial(EtcdError, NOT_FOUND, "member not found")


MAX_TXN_OPS = 128


def check_put(op: Put) -> None:
    """Raise EtcdError when the put contradicts itself."""
    if not op.key:
        raise empty_key()
    if op.ignore_value and op.value not in (None, b""):
        raise value_provided()
    if op.ignore_lease and op.lease:
        raise lease_provided()


def check_txn(txn: Txn) -> None:
    """Raise EtcdError when the txn is too long, names an empty key or writes one key twice."""
    _check_operations(txn, MAX_TXN_OPS)
    _check_writes(txn.success)
    _check_writes(txn.failure)


def _check_operations(txn: Txn, allowed: int) -> None:
    longest = max(len(txn.compare), len(txn.success), len(txn.failure))
    if longest > allowed:
        raise too_many_operations()
    for compare in txn.compare:
        if not compare.key:
            raise empty_key()
    for branch in (txn.success, txn.failure):
        for op in branch:
            if isinstance(op, Txn):
                _check_operations(op, allowed - longest)
            elif isinstance(op, Put):
                check_put(op)
            elif not op.key:
                raise empty_key()


def _is_deleted(key: bytes, deletes: list[DeleteRange]) -> bool:
    # As etcd: a delete "from key on" (range_end 0x00) is taken for an empty interval and collides with nothing.
    return any(key == op.key if op.range_end is None else op.key <= key < op.range_end for op in deletes)


def _check_writes(branch: Sequence[Operation]) -> tuple[set[bytes], list[DeleteRange]]:
    puts: set[bytes] = set()
    deletes = [op for op in branch if type(op) is DeleteRange]
    for op in branch:
        if type(op) is Txn:
            then_puts, then_deletes = _check_writes(op.success)
            else_puts, else_deletes = _check_writes(op.failure)
            # The two branches exclude each other, so they may write the same key.
            inner = then_puts | else_puts
            if inner & puts or any(_is_deleted(key, deletes) for key in inner):
                raise duplicate_key()
            puts |= inner
            deletes += then_deletes + else_deletes
    for op in branch:
        if type(op) is Put:
            if op.key in puts or _is_deleted(op.key, deletes):
                raise duplicate_key()
            puts.add(op.key)
    return puts, deletes
