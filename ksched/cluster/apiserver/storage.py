"""The api-server's use of etcd (apiserver pkg/storage/etcd3): conditional writes, object sizes and compaction."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver import errors
from ksched.cluster.apiserver.cacher import Cacher
from ksched.cluster.apiserver.deletion import Remove
from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.apiserver.registry import Resource
from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.ops import Compact, DeleteIf, IfResponse, KeyValue, PutIf, Range, RangeResponse
from ksched.cluster.etcd.server import Etcd
from ksched.cluster.priorities import PERIODIC
from ksched.objects.machinery.base import IdentityCache, jsonable
from ksched.sim.kernel import Kernel

Change = Callable[[Any], Any]
"""Makes the new object of the current one; returning it unchanged writes nothing. May raise ApiError."""


class Update(NamedTuple):
    """A read-modify-write operation in progress."""

    etcd: Etcd
    sizes: Sizes
    resource: Resource
    key: bytes
    name: str
    change: Change
    then: Then
    cacher: Cacher

    def read(self) -> None:
        self.etcd.submit(Range(self.key), self._read_answer)

    def _read_answer(self, response: RangeResponse | None, error: EtcdError | None) -> None:
        if response is None:
            self.then(None, storage_error(error))
        else:
            self._overtaken(response.kvs[0] if response.kvs else None)

    def attempt(self, current: Any, fresh: bool) -> None:
        etcd, sizes, _, key, _, change, then, _ = self
        try:
            new = change(current)
        except ApiError as error:
            if fresh:
                then(None, error)
            else:
                self.read()
            return
        if new is current:
            if fresh:
                then(current, None)
            else:
                self.read()
            return
        revision = int(current.metadata.resource_version)
        if type(new) is Remove:
            etcd.submit(DeleteIf(key, revision), partial(self._removed, new.last))
            return
        etcd.submit(PutIf(key, new, revision, sizes.of(new)), self._committed)

    def _overtaken(self, found: KeyValue | None) -> None:
        """Retry on the result of a write that came first."""
        if found is None:
            self.then(None, errors.not_found(self.resource.name, self.name))
        else:
            self.attempt(found.value, True)

    def _committed(self, response: IfResponse | None, error: EtcdError | None) -> None:
        if response is None:
            self.then(None, storage_error(error))
        elif response.succeeded and response.current is not None:
            self.then(response.current.value, None)
        else:
            self._overtaken(response.current)

    def _removed(self, last: Any, response: IfResponse | None, error: EtcdError | None) -> None:
        if response is None:
            self.then(None, storage_error(error))
        elif response.succeeded:
            self.then(self.cacher.removed(last, response.revision), None)
        else:
            self._overtaken(response.current)


def storage_error(error: EtcdError | None) -> ApiError:
    """Convert the error of an operation that etcd did not carry out."""
    assert error is not None
    return ApiError(500, "InternalError", error.message)


class DryRun:
    """Replaces etcd in a dry run: reads go through, conditional writes are only checked (dryrun.go)."""

    def __init__(self, etcd: Etcd) -> None:
        self._etcd = etcd

    def submit(self, op: Any, then: Callable[[Any, EtcdError | None], object]) -> None:
        """Answer an operation without storing anything."""
        if not isinstance(op, PutIf | DeleteIf):
            self._etcd.submit(op, then)
            return

        def checked(response: RangeResponse | None, error: EtcdError | None) -> None:
            if response is None:
                then(None, error)
                return
            current = response.kvs[0] if response.kvs else None
            succeeded = (current.mod_revision if current is not None else 0) == op.expected_revision
            if succeeded and isinstance(op, PutIf):
                current = KeyValue(op.key, op.value, response.revision, response.revision, 1, 0, op.size)
            then(IfResponse(response.revision, succeeded, current), None)

        self._etcd.submit(Range(op.key), checked)


_WITHOUT_TEXTS = 250 + 900
"""Typical sizes in bytes of metadata without labels and annotations, and of a status."""
_AROUND_TWO_TEXTS = 6
"""The JSON punctuation of one label or annotation: quotes, a colon and a comma."""
_SPECS_KEPT = 1 << 14
"""About the number of bound pods in a large run, since a bound spec includes its node."""

# Shared by all clusters of the process: they have pods of the same specs.
_ENCODED: IdentityCache[Any, int] = IdentityCache()


class Sizes:
    """Estimates the sizes of objects in etcd without encoding each one.

    A spec is encoded once, metadata is summed from its parts, and a status has a typical size for its kind. The
    estimate serves only etcd's request limit and database size.
    """

    def __init__(self) -> None:
        self.specs: IdentityCache[Any, int] = IdentityCache(_SPECS_KEPT)
        """Callers that add a field to a spec store the new size here, to save an encoding."""

    def of(self, obj: Any) -> int:
        """Estimated length in bytes of the object's JSON."""
        meta = obj.metadata
        size = _WITHOUT_TEXTS
        for key, text in meta.annotations.items():
            size += len(key) + len(text) + _AROUND_TWO_TEXTS
        for key, text in meta.labels.items():
            size += len(key) + len(text) + _AROUND_TWO_TEXTS
        spec = getattr(obj, "spec", None)
        if spec is None:
            return size
        known = self.specs.entries.get(id(spec))
        return size + (self.of_spec(spec) if known is None else known[1])

    def of_spec(self, spec: Any) -> int:
        """Length in bytes of a spec's JSON."""
        known = self.specs.get(spec)
        if known is None:
            known = _ENCODED.get(spec) or _ENCODED.put(spec, _encoded(spec))
            self.specs.put(spec, known)
        return known


def _encoded(spec: Any) -> int:
    return len(json.dumps(jsonable(spec), separators=(",", ":")))


_REVISIONS = 1 << 13
"""The number of revisions that are always kept; compaction starts at twice as many."""


class Compactor:
    """Periodic compaction of etcd (storage/etcd3/compact.go). An ``interval`` (ns) of 0 keeps all history.

    Each round compacts to the revision of the previous one, so clients have at least one interval to catch up. The
    timer runs only while there is something to compact, at the same multiples of the interval.

    If messages are ``instant``, no client can fall behind. Compaction then also follows a fixed number of writes,
    because ten minutes of a busy cluster hold millions of objects.
    """

    def __init__(self, kernel: Kernel, etcd: Etcd, interval: int, *, instant: bool = False) -> None:
        self._kernel = kernel
        self._etcd = etcd
        self._cachers: list[Cacher] = []
        self._interval = interval
        self._seen = 0  # the revision noted by the round before, 0 for none
        self._armed = False
        self._instant = instant

    def include(self, cacher: Cacher) -> None:
        """Register the watch cache of a kind."""
        self._cachers.append(cacher)
        if self._interval:
            cacher.on_change += (self._changed,)
            if self._instant:
                cacher.on_trim = self._limit

    def _changed(self) -> None:
        # While the timer runs, further changes need not be noticed.
        for cacher in self._cachers:
            cacher.on_change = tuple(notify for notify in cacher.on_change if notify != self._changed)
        self._arm()

    def _arm(self) -> None:
        if self._armed:
            return
        self._armed = True
        round_number = self._kernel.now // self._interval + 1
        self._kernel.call_background(round_number * self._interval, self._round, priority=PERIODIC)

    def _round(self) -> None:
        self._armed = False
        target, current = self._seen, self._etcd.store.revision
        self._seen = current
        if target > max(self._etcd.store.compact_revision, 1):
            self._compact(target)
        if current > target:
            self._arm()
        else:
            for cacher in self._cachers:
                cacher.on_change += (self._changed,)

    def _limit(self) -> None:
        """Compact when there are too many revisions."""
        if self._etcd.is_instant:
            store = self._etcd.store
            if store.revision - store.compact_revision >= 2 * _REVISIONS:
                self._compact(store.revision - _REVISIONS)

    def _compact(self, target: int) -> None:
        def done(response: object, error: Exception | None) -> None:
            if error is None:
                for cacher in self._cachers:
                    cacher.expire(target)

        self._etcd.submit(Compact(target), done)
