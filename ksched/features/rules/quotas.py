"""Record the tables ``quotas`` and ``job_queues``, against which a report checks the pods of any policy."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol, cast

import pyarrow as pa

from ksched.framework.configure import registry
from ksched.framework.protocols import is_shipped
from ksched.objects import CPU, MEMORY, PODS
from ksched.objects.gpu import GPU_MILLI
from ksched.runs.feature import Setup
from ksched.runs.recording.pod_log import PodLog
from ksched.tables import PodView
from ksched.traces.kubernetes.recorded import recorded_queues

_KUEUE = "Kueue"
_COLUMNS = {CPU: "cpu_milli", MEMORY: "memory_b", GPU_MILLI: "gpu_milli", PODS: "pods"}
_LIMITS = pa.schema({"owner": pa.string(), "queue": pa.string(), "resource": pa.string(), "limit": pa.int64()})
_JOBS = pa.schema({"job": pa.string(), "queue": pa.string()})
_LARGEST = 2**63 - 1


class QuotaModel(Protocol):
    """The part of the plugin Kueue that interprets its configuration."""

    def queue_of(self, pod: PodView) -> str | None:
        """Return the ClusterQueue whose quota a pod needs."""

    def limits(self, resource: str) -> Iterator[tuple[str, list[str], int]]:
        """Yield the owner, the queues and the amount of each limit."""


def quota_model(setup: Setup) -> QuotaModel | None:
    """Return the policy's quotas, or else those of the trace. The instance takes no part in scheduling."""
    assert setup.scheduler is not None
    for profile in setup.scheduler.profiles:
        for plugin in profile.plugins():
            if plugin.name == _KUEUE and is_shipped(plugin.cls):
                return cast(QuotaModel, plugin.make(profile.args.get(_KUEUE)))
    if setup.is_timed and (manifests := recorded_queues(setup.trace())):
        return cast(QuotaModel, registry.find(_KUEUE).make({"manifests": manifests, "localQueueDefaulting": False}))
    return None


class QuotaLog:
    """Notes the queue of each job that arrives."""

    def __init__(self, model: QuotaModel, pods: PodLog) -> None:
        self._model = model
        self._queues: dict[str, str | None] = {}
        pods.on_add.append(self._added)

    def _added(self, pod: PodView) -> None:
        if pod.job not in self._queues:
            self._queues[pod.job] = self._model.queue_of(pod)

    def tables(self) -> dict[str, pa.Table]:
        """Build both tables."""
        limits = [
            {"owner": owner, "queue": queue, "resource": column, "limit": min(limit, _LARGEST)}
            for resource, column in _COLUMNS.items()
            for owner, queues, limit in self._model.limits(resource)
            for queue in queues
        ]
        jobs = [{"job": job, "queue": queue} for job, queue in self._queues.items() if queue is not None]
        return {"quotas": pa.Table.from_pylist(limits, _LIMITS), "job_queues": pa.Table.from_pylist(jobs, _JOBS)}
