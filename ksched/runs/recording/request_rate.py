"""Detect that an ideal scheduler sent requests faster than kube-scheduler's rate limit allows."""

from __future__ import annotations

from ksched.cluster.apiserver.client import TokenBucket
from ksched.framework.configure.configuration import ClientRateLimit
from ksched.sim.kernel import SECOND

_NOTABLE_DELAY = SECOND


class RequestRate:
    """Counts bindings, evictions and status updates against the limit of ``instances`` schedulers, if there is one."""

    def __init__(self, limit: ClientRateLimit | None = None, instances: int = 1) -> None:
        self._limit = limit
        self._bucket = (
            TokenBucket(-1, 0) if limit is None else TokenBucket(limit.qps * instances, limit.burst * instances)
        )
        self._is_exceeded = False

    def sent(self, time_ns: int, requests: int = 1) -> None:
        """Count requests."""
        self._is_exceeded |= self._bucket.take(time_ns, requests) >= _NOTABLE_DELAY

    def warnings(self) -> tuple[str, ...]:
        """Warn if the limit would have delayed a request by a second or more."""
        if self._limit is None or not self._is_exceeded:
            return ()
        return (
            f"pods were scheduled faster than kube-scheduler's rate limit allows ({self._limit.qps:g} requests a "
            f"second, {self._limit.burst} at once), so real waits can differ; `cluster: {{preset: realistic}}` "
            "applies the limit",
        )
