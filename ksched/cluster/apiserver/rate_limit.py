"""Client-side rate limiting, as client-go applies it (flowcontrol.NewTokenBucketRateLimiter)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.sim.kernel import SECOND, Kernel

_WRITES = frozenset({"create", "update", "update_status", "patch", "delete", "bind", "evict"})


class TokenBucket:
    """Allows ``burst`` requests at once and ``qps`` a second after that, in order. A negative ``qps`` allows all."""

    def __init__(self, qps: float, burst: int) -> None:
        self._interval = round(SECOND / qps) if qps > 0 else 0
        self._capacity = burst * self._interval
        self._full_at = 0

    def take(self, now: int, requests: int = 1) -> int:
        """Reserve tokens at time ``now``, and return how long the last of the requests has to wait (ns)."""
        full_at = self._full_at = (self._full_at if self._full_at > now else now) + requests * self._interval
        wait = full_at - self._capacity - now
        return wait if wait > 0 else 0


class RateLimitedClient:
    """A :class:`Client` whose writes wait for a token. Informers are not limited."""

    def __init__(self, client: Client, kernel: Kernel, bucket: TokenBucket) -> None:
        self._client = client
        self._kernel = kernel
        self._bucket = bucket

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._client, name)
        return partial(self._send, found) if name in _WRITES else found

    def _send(self, verb: Callable[..., object], *args: Any, **options: Any) -> None:
        if wait := self._bucket.take(self._kernel.now):
            self._kernel.call_later(wait, partial(verb, *args, **options))
        else:
            verb(*args, **options)
