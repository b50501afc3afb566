"""Fill a cluster with pods that never end. Each is tried once, so none needs a queue or an object."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import Then
from ksched.cluster.priorities import SCHEDULE
from ksched.framework.decide.evaluation import Rejected
from ksched.runs.direct.loop.failures import explained
from ksched.runs.direct.loop.placement import Placer, has_reserve_plugins
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.direct.pod_row import PodRow, SharedByPods
from ksched.runs.drivers import Inflate
from ksched.tables import Memo, PodView, SpecInfo
from ksched.traces.replaying.replay import Arrival, ArrivalPods, RowMetadata

if TYPE_CHECKING:
    from ksched.runs.direct.cluster import DirectCluster


class FillLoop(Inflate):
    """Decides each pod at its arrival."""

    cluster: DirectCluster

    def begin(self) -> None:
        (self._framework,) = self.cluster.scheduler.frameworks.values()
        self._placer = Placer(self.cluster.scheduler)
        self._reserves: Memo[SpecInfo, bool] = Memo()
        """Whether Reserve plugins act on the pods of a spec."""
        super().begin()

    def _submit(self, arrival: Arrival, then: Then | None = None) -> None:
        self.kernel.call_at(self.kernel.now, self._decide, arrival, priority=SCHEDULE)
        self._count_submission()

    def _decide(self, arrival: Arrival) -> None:
        """Create a pod, and bind or delete it."""
        now_us = self.kernel.now // 1000
        pod = self._pod_of(arrival)
        self.recorder.pods.add(pod, now_us)
        choice = self._placer.choose(pod)
        if isinstance(choice, Rejected):
            decision = explained(self._framework, choice, self.recorder)
        else:
            decision = self._placer.decision(choice)
            devices = self._placer.reserve(pod, choice, has_reserve_plugins=self._reserves[pod.info])
            self._placer.bind(pod, choice.row, devices)
            self.cluster.scheduler.events.row_bound(pod)
        for listener in self.cluster.scheduler.on_decision:
            listener(decision)
        self.recorder.pods.settled(pod, now_us)

    def _drop(self, pod: PodView) -> None:
        """Leave a pod that has no object to :meth:`_decide`."""

    def _pod_of(self, arrival: Arrival) -> PodRow:
        (given,) = arrival.objects
        template = ArrivalPods(RowMetadata(given.metadata.labels, given.metadata.annotations), given.spec, True, None)
        objects = self.cluster.row_objects
        admitted = objects.admitted(template, arrival)
        if admitted is None:
            leave_table_loop("admission depends on more than the pods' templates")
        pod = _LastingPod(SharedByPods(template, admitted, objects.build), arrival, self.cluster.api.names.uid())
        pod.created_ns = self.kernel.now
        if pod.info not in self._reserves:
            if pod.scheduler_name != self._framework.profile.scheduler_name:
                leave_table_loop("pods name another scheduler")
            self._reserves[pod.info] = has_reserve_plugins(self._framework, pod)
        return pod


class _LastingPod(PodRow):
    """The one bare pod of an arrival."""

    def __init__(self, submission: SharedByPods, arrival: Arrival, uid: str) -> None:
        (given,) = arrival.objects
        self.submission = submission
        self.info = submission.admitted.info
        self.gpu = self.info.gpu
        self.name = given.name
        self.key = given.key
        self.uid = uid
        self.workload = self.job = arrival.workload
        (self.index,) = arrival.indexes
