"""The checks that a request must pass before etcd executes it (server/etcdserver/api/v3rpc/key.go)."""

from __future__ import annotations

from collections.abc import Sequence

from ksched.cluster.etcd.errors import (
    duplicate_key,
    empty_key,
    lease_provided,
    too_many_operations,
    value_provided,
)
from ksched.cluster.etcd.ops import DeleteRange, Operation, Put, Txn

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
