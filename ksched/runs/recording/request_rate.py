"""Detect that an ideal scheduler or controller sent requests faster than upstream's rate limit allows."""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.client import TokenBucket
from ksched.cluster.controllers.config import ClientLimit
from ksched.common.accounting.arrays import Groups, floats
from ksched.framework.configure.configuration import ClientRateLimit
from ksched.sim.kernel import SECOND
from ksched.tables.arrays import FloatArray

_NOTABLE_DELAY = SECOND
_NOTABLE_SHARE = 0.1
"""Of the mean wait."""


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


def controller_warnings(replicas: pa.Table, *, starts_recorded: bool) -> tuple[str, ...]:
    """Warn if the controllers' rate limit would lengthen the mean wait by a second and a tenth, or more."""
    replicas = replicas.select(["job", "t_submit_us", "t_end_us", "nominal_s", "wait_s"])
    if starts_recorded:  # those pods exist already
        replicas = replicas.filter(floats(replicas["t_submit_us"]) > 0)
    if not len(replicas):
        return ()
    limit = ClientLimit()
    waits = np.nan_to_num(floats(replicas["wait_s"]))
    # A pod that waits for resources anyway loses nothing by being created later.
    added = np.maximum(_creation_delays(replicas, limit) - waits, 0).mean()
    if added < max(_NOTABLE_DELAY / SECOND, _NOTABLE_SHARE * waits.mean()):
        return ()
    return (
        f"pods were created faster than the controllers' rate limit allows ({limit.qps:g} requests a second, "
        f"{limit.burst} at once), so real waits would be longer; `cluster: {{preset: realistic}}` applies the limit",
    )


def _creation_delays(replicas: pa.Table, limit: ClientLimit) -> FloatArray:
    """Estimate how long each pod would wait for a token of the Job or the ReplicaSet controller (s).

    A pod takes one request at its creation and one at its end, and its owner writes two statuses each time.
    """
    jobs = Groups.of(replicas["job"])
    tokens = 1 + 2 / jobs.sizes[jobs.codes]
    submitted = floats(replicas["t_submit_us"]) / 1e6
    ended = np.fmin(floats(replicas["t_end_us"]) / 1e6, submitted.max())
    is_service = np.isnan(floats(replicas["nominal_s"]))
    delays = np.zeros(len(replicas))
    for own in (is_service, ~is_service):
        times = np.concatenate([submitted[own], ended[own]])
        order = np.argsort(times, kind="stable")
        cost = np.tile(tokens[own], 2)[order] / limit.qps
        # Lindley's recursion, as a running maximum.
        slack = times[order] - (np.cumsum(cost) - cost)
        backlog = np.empty(len(times))
        backlog[order] = np.maximum.accumulate(slack) - slack
        delays[own] = backlog[: np.count_nonzero(own)] - limit.burst / limit.qps
    return delays
