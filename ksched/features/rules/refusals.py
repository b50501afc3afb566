"""Record the table ``refusals``: the pods that a policy dropped while a cluster was being filled, although they fitted.

More pods arrive than the cluster holds. A policy that turned away the awkward ones would leave nearly nothing idle,
without placing any pod better.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

import pyarrow as pa

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision, Framework, load_configuration
from ksched.runs.feature import Setup
from ksched.runs.recording.pod_log import PodLog

_WITH_GPU_DEVICES = {"profiles": [{"plugins": {"multiPoint": {"enabled": [{"name": "GpuShare"}]}}}]}


class RefusalLog:
    """Asks the default filters about each pod that another plugin rejects."""

    def __init__(self, setup: Setup, schedulers: Iterable[Scheduler], pods: PodLog) -> None:
        assert setup.scheduler is not None
        self._pods = pods
        self._fitted: dict[int, str] = {}
        """By row, the pods that had a feasible node and might not be bound."""
        (profile,) = load_configuration(_WITH_GPU_DEVICES, kubernetes=setup.scheduler.kubernetes.name).profiles
        for scheduler in schedulers:
            reference = Framework(profile, scheduler.cache.table, objects=scheduler.objects)
            scheduler.on_decision.append(partial(self._decided, scheduler, reference))

    def _decided(self, scheduler: Scheduler, reference: Framework, decision: Decision) -> None:
        pod = decision.pod
        framework = scheduler.frameworks[pod.scheduler_name]
        if decision.node is not None:
            may_be_refused = framework.permits or scheduler.cache.table.node_of(pod.uid) is None
        elif decision.plugins and decision.plugins <= framework.shipped & reference.shipped:
            may_be_refused = False
        else:
            may_be_refused = reference.schedule(pod).node is not None
        if may_be_refused and (row := self._pods.row(pod.uid)) is not None:
            self._fitted[row] = pod.key

    def tables(self) -> dict[str, pa.Table]:
        """Build the table, unless it is empty."""
        refused = [key for row, key in sorted(self._fitted.items()) if self._pods.binding(row) is None]
        return {"refusals": pa.table({"pod": refused})} if refused else {}
