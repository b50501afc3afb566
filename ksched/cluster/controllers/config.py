"""Controller options, with upstream's defaults."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field, NonNegativeFloat, NonNegativeInt, PositiveInt

from ksched.common.options import Options
from ksched.sim.delays import Duration
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND

# Upstream's constants that the direct path shares with the controllers.
MAX_PODS_PER_SYNC = 500
MAX_UNCOUNTED = 500
TRACKING_FINALIZER = "batch.kubernetes.io/job-tracking"
POD_COLLECTION_PERIOD = 20 * SECOND
NODE_QUARANTINE = 40 * SECOND
"""The time a node must be missing before its pods are collected."""


class ClientLimit(Options):
    """The rate limit of each controller's API client.

    ``qps``: requests a second (kube-controller-manager's --kube-api-qps). ``burst``: requests that it may send at once
    (--kube-api-burst).
    """

    qps: float = Field(20, ge=0.001, allow_inf_nan=False)
    burst: PositiveInt = 30


class ControllersConfig(Options):
    """Constants of kube-controller-manager.

    ``enabled``: whether it runs at all; without it only bare pods make sense. ``workers``: syncs of one controller
    under way at once. ``garbage_collector_workers``: concurrent syncs of the garbage collector. ``base_delay``: initial
    per-item retry back-off. ``max_delay``: maximum per-item retry back-off; a Job's is always from 1 s to 1 min.
    ``qps``: a controller's retries per second;
    ``client`` limits its requests. ``burst``: retries that a controller may make at once. ``job_sync_batch``: how long
    the Job controller waits after a pod event for more of them; if unset, it waits upstream's 1 s, but replaces a pod
    that a policy has stopped or moved at once. ``job_backoff``: a Job's initial back-off after failed
    pods. ``job_max_backoff``: a Job's maximum back-off. ``burst_replicas``: creations or deletions one ReplicaSet sync
    may make. ``expectations_timeout``: after this long a controller stops waiting for events it expected.
    ``provisioning``: how long it takes to make a volume. ``node_monitor_period``: interval of node health checks.
    ``node_monitor_grace_period``: a node that has not renewed its lease for so long is Unknown.
    ``node_startup_grace_period``: a new node that has not reported for so long is Unknown. ``node_eviction_rate``:
    failing nodes per second and zone whose pods are evicted. ``unhealthy_zone_threshold``: the share of failing nodes
    that makes a zone unhealthy. ``secondary_node_eviction_rate``: replaces ``node_eviction_rate`` in an unhealthy zone.
    ``large_cluster_size_threshold``: unhealthy zones with at most this many nodes evict nothing. ``terminated_pods``:
    when more pods than this have ended the oldest are removed (0: never), which changes no result and keeps memory
    small. ``client``: limit the requests of each controller, its events included, as upstream does; by default there is
    no limit.
    """

    enabled: bool = True
    workers: PositiveInt = 5
    garbage_collector_workers: PositiveInt = 20
    base_delay: Duration = 5 * MILLISECOND
    max_delay: Duration = 1000 * SECOND
    qps: PositiveInt = 10
    burst: PositiveInt = 100
    job_sync_batch: Duration | None = None
    job_backoff: Duration = 10 * SECOND
    job_max_backoff: Duration = 10 * MINUTE
    burst_replicas: PositiveInt = 500
    expectations_timeout: Duration = 5 * MINUTE
    provisioning: Duration = 0
    node_monitor_period: Annotated[Duration, Field(gt=0)] = 5 * SECOND
    node_monitor_grace_period: Duration = 50 * SECOND
    node_startup_grace_period: Duration = 1 * MINUTE
    node_eviction_rate: NonNegativeFloat = 0.1
    secondary_node_eviction_rate: NonNegativeFloat = 0.01
    unhealthy_zone_threshold: NonNegativeFloat = 0.55
    large_cluster_size_threshold: NonNegativeInt = 50
    terminated_pods: NonNegativeInt = 12_500
    # Omitted if unset, so that stored configurations stay unchanged.
    client: ClientLimit | None = Field(default=None, exclude_if=lambda limit: limit is None)

    @property
    def job_batch_period(self) -> int:
        """How long the Job controller collects events (ns)."""
        return SECOND if self.job_sync_batch is None else self.job_sync_batch

    @property
    def replaces_at_once(self) -> bool:
        """Whether the Job controller skips that period after the loss of a pod that causes no back-off."""
        return not self.job_sync_batch
