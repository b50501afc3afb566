"""Evict the running pods that a plugin wants replaced, so that their successors get new requests."""

from __future__ import annotations

from bisect import insort
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.cluster.priorities import PERIODIC
from ksched.features.right_sizing.admission import Sizer
from ksched.framework.extensions.requests import ask_replacements
from ksched.framework.plugin_record import PluginRecord
from ksched.objects.job_identity import job_name
from ksched.objects.protection import Protection, protections
from ksched.runs.jobs import interruptions
from ksched.runs.jobs.ledger import Attempt, JobLedger
from ksched.sim.kernel import SECOND, Kernel
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival

if TYPE_CHECKING:
    from ksched.cluster.cluster import Cluster

_HONOURED = (Protection.OF_NODE, Protection.ANNOTATED, Protection.HAD_NO_CONTROLLER, Protection.LOCAL_DATA)
"""As for a job policy's moves."""


class _Placed(NamedTuple):
    attempt: Attempt
    pod: PodView
    since: int

    @property
    def is_running(self) -> bool:
        replica = self.attempt.replica
        return replica is not None and replica.is_open and replica.active is self.attempt


class Workload:
    """The :class:`~ksched.framework.extensions.requests.RunningWorkload` of one job."""

    def __init__(self, kernel: Kernel) -> None:
        self.replicas = 0
        self.scheduler_name = ""
        self._kernel = kernel
        self._placed: list[_Placed] = []

    def _add(self, attempt: Attempt) -> None:
        pod = PodView(attempt.pod)
        self.scheduler_name = pod.scheduler_name
        placed = _Placed(attempt, pod, self._kernel.now)
        insort(self._placed, placed, key=lambda other: (other.since, other.attempt.row))

    def _running(self) -> list[_Placed]:
        self._placed = [placed for placed in self._placed if placed.is_running]
        return self._placed

    @property
    def pods(self) -> tuple[PodView, ...]:
        return tuple(placed.pod for placed in self._running())

    @property
    def running_s(self) -> FloatArray:
        return np.array([(self._kernel.now - placed.since) / SECOND for placed in self._running()])


class Replacements:
    """Shows each workload to the plugins that replace pods, at their intervals, ``until`` a time (ns)."""

    def __init__(self, cluster: Cluster, ledger: JobLedger, sizer: Sizer, until: float) -> None:
        self._kernel = cluster.kernel
        self._until = until
        self._port = cluster.connect_scaler("right-sizing")
        self._sizer = sizer
        self._workloads: dict[str, Workload] = {}
        self._asked: dict[str, str] = {}
        """The plugin behind each eviction that is under way, by the pod's uid."""
        self._idle = [(name, one) for name, plugins in sizer.plugins.items() for one in plugins if replaces_pods(one)]
        """The profiles and plugins without a next round, since there was no workload."""
        ledger.on_submitted.append(self._submitted)
        ledger.on_closed.append(self._closed)
        ledger.on_bound.append(self._bound)
        self._other_cause = ledger.explain_eviction
        ledger.explain_eviction = self._cause

    def _submitted(self, arrival: Arrival) -> None:
        job = job_name(pods_of(arrival.objects[0]))
        self._workloads.setdefault(job, Workload(self._kernel)).replicas += len(arrival.run_ns)
        while self._idle:
            self._schedule(*self._idle.pop(0))

    def _closed(self, arrival: Arrival) -> None:
        job = job_name(pods_of(arrival.objects[0]))
        self._workloads[job].replicas -= 1
        if not self._workloads[job].replicas:
            del self._workloads[job]

    def _bound(self, attempt: Attempt) -> None:
        if workload := self._workloads.get(job_name(attempt.pod)):
            workload._add(attempt)

    def _schedule(self, profile: str, plugin: PluginRecord) -> None:
        interval = round(plugin.replace_every_s * SECOND)
        time = (self._kernel.now // interval + 1) * interval
        if time <= self._until:
            self._kernel.call_background(time, self._round, profile, plugin, priority=PERIODIC)

    def _round(self, profile: str, plugin: PluginRecord) -> None:
        if not self._workloads:
            self._idle.append((profile, plugin))
            return
        pods = []
        if self._sizer.is_active:
            own = [workload for workload in self._workloads.values() if workload.scheduler_name == profile]
            pods = ask_replacements(plugin, *own)
        for pod in pods:
            if self._may_evict(pod):
                self._asked[pod.uid] = plugin.name
                self._sizer.renew(pod)
                # One after the other, as in a rollout.
                answered = partial(self._answered, pod.uid)
                self._kernel.call_later(0, self._port.evict, pod.pod, answered, priority=PERIODIC)
        self._schedule(profile, plugin)

    def _may_evict(self, pod: PodView) -> bool:
        if pod.uid in self._asked or protections(pod.pod, _HONOURED):
            return False
        # Its successor would not get what the plugin wants, and would be evicted in turn.
        return self._sizer.is_free(pod)

    def _answered(self, uid: str, result: object, error: Exception | None) -> None:
        plugin = self._asked.pop(uid)
        if error is None:  # otherwise a disruption budget has refused, and the plugin may ask again
            self._sizer.counts[plugin, "replaced"] += 1

    def _cause(self, uid: str) -> interruptions.Interruption:
        return interruptions.RESIZING if uid in self._asked else self._other_cause(uid)


def replaces_pods(plugin: PluginRecord) -> bool:
    """Return whether a plugin is to be asked for replacements."""
    return "replace_pods" in plugin.hooks and plugin.replace_every_s > 0
