"""etcd's errors, with the gRPC code and text that clients see (api/v3rpc/rpctypes/error.go)."""

from __future__ import annotations

from functools import partial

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
