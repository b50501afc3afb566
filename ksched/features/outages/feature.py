"""Count each service's wanted and ready replicas over time: the table ``availability``."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import TYPE_CHECKING, cast

import pyarrow as pa

from ksched.objects import Pod
from ksched.objects.job_identity import job_name
from ksched.objects.machinery.meta import condition_of
from ksched.runs.feature import Feature
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import FinalPods
from ksched.traces.analysis.traits import has_services
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster
    from ksched.runs.builder import AssembledCluster
    from ksched.runs.recording.recorder import Recorder

_SCHEMA = pa.schema({"job": pa.string(), **dict.fromkeys(("t_from_us", "t_to_us", "wanted", "ready"), pa.int64())})


class OutagesFeature(Feature[None]):
    """Follows the processes of services. The api-server shows a crashed node's pods as ready for another minute."""

    @property
    def is_enabled(self) -> bool:
        if not self.setup.is_timed:
            return False
        if self.setup.traits is not None:
            return self.setup.traits.has_services
        return has_services(self.setup.trace())

    def needs_full_model(self) -> str | None:
        return "faults change the readiness of services" if self.setup.options.has_faults else None

    def leaves_table_loop(self) -> str | None:
        return None

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        self._kernel = cluster.kernel
        self._wanted: defaultdict[str, Counter[int]] = defaultdict(Counter)
        self._ready: defaultdict[str, Counter[int]] = defaultdict(Counter)
        """Each service's changes by time (us)."""
        self._running: dict[str, str] = {}
        """The service of each pod whose process runs, by uid."""
        self._is_marked_ready: dict[str, bool] = {}
        """The condition of those that have been reported as ready."""
        recorder.ledger.on_submitted.append(self._submitted)
        recorder.ledger.progress.on_service_started = self._started
        recorder.ledger.progress.on_service_stopped = self._stopped
        if self.setup.options.has_faults:  # only then can a running pod's node become unreachable
            cast("AssembledCluster", cluster).pod_observers.changed.append(self._pod_changed)

    def _submitted(self, arrival: Arrival) -> None:
        if arrival.run_ns[0] is not None:
            return
        now = self._kernel.now
        changes = self._wanted[job_name(pods_of(arrival.objects[0]))]
        changes[now // 1000] += len(arrival.indexes)
        if (end := arrival.deletion_time(now)) is not None:
            changes[max(end, now) // 1000] -= len(arrival.indexes)

    def _started(self, pod: Pod) -> None:
        if (job := job_name(pod)) in self._wanted:
            self._running[pod.metadata.uid or ""] = job
            self._count(job, 1)

    def _stopped(self, uid: str) -> None:
        job = self._running.pop(uid, None)
        if job is not None and self._is_marked_ready.pop(uid, True):
            self._count(job, -1)

    def _pod_changed(self, pod: Pod, t_us: int) -> None:
        uid = pod.metadata.uid or ""
        if uid not in self._running:
            return
        condition = condition_of(pod.status.conditions, "Ready")
        is_ready = condition is not None and condition.status == "True" and not pod.metadata.deletion_timestamp
        if is_ready or uid in self._is_marked_ready:
            self._count(self._running[uid], is_ready - self._is_marked_ready.get(uid, True))
            self._is_marked_ready[uid] = is_ready

    def _count(self, job: str, change: int) -> None:
        self._ready[job][self._kernel.now // 1000] += change

    def fill(self, pods: FinalPods) -> None:
        rows = pods.is_deleted_by_trace.nonzero()[0]
        times_us = (column[rows] // 1000 for column in (pods.created_ns, pods.runs.started_ns, pods.runs.ended_ns))
        jobs = pods.workloads.take(rows).to_pylist()
        for job, created, started, ended in zip(jobs, *(column.tolist() for column in times_us), strict=True):
            _add_stay(self._wanted[job], created, ended)
            if started != NEVER:
                _add_stay(self._ready[job], started, ended)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        rows = [
            dict(zip(_SCHEMA.names, (job, *stretch), strict=True))
            for job in sorted(self._wanted)
            for stretch in _stretches(self._wanted[job], self._ready[job], end_ns // 1000)
        ]
        return {"availability": pa.Table.from_pylist(rows, _SCHEMA)}


FEATURE = OutagesFeature


def _add_stay(changes: Counter[int], begin_us: int, end_us: int) -> None:
    changes[begin_us] += 1
    if end_us != NEVER:  # otherwise the horizon came first
        changes[end_us] -= 1


def _stretches(wanted: Counter[int], ready: Counter[int], end_us: int) -> Iterator[tuple[int, int, int, int]]:
    """Sum a service's changes. The time until its first replica is ready is a wait, and no outage."""
    times = sorted(time for time in {*wanted, *ready} if time < end_us and (wanted[time] or ready[time]))
    wanted_now = 0
    ready_now = 0
    has_started = False
    for begin, end in pairwise([*times, end_us]):
        wanted_now += wanted[begin]
        ready_now += ready[begin]
        has_started |= ready_now > 0
        if has_started and wanted_now:
            yield begin, end, wanted_now, min(ready_now, wanted_now)
