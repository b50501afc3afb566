"""Connect the demand of containers to the kubelets, the run-time model and a metrics server, and record its tables."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.metrics import MetricsServer
from ksched.cluster.kubelet.execution.series import NEVER
from ksched.cluster.kubelet.execution.usage import Replica, Usage
from ksched.cluster.kubelet.node.pressure import usable_memory
from ksched.common.warning_record import WarningRecord
from ksched.features.usage.accounts import Accounts, Wanted
from ksched.features.usage.demand import Demands, is_service
from ksched.features.usage.history import UsageHistory
from ksched.features.usage.options import UsageOptions
from ksched.objects import CPU, MEMORY, Node, allocatable_amounts
from ksched.objects.job_identity import job_name
from ksched.objects.resources import lasting_containers
from ksched.runs.feature import Feature, Setup
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.tables.unknown_names import UnknownNames
from ksched.tables.usage_history import showing
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival
from ksched.traces.times import starts_late


class UsageFeature(Feature[UsageOptions]):
    """Takes usage from the trace or draws it, and shows it to policies through a metrics server."""

    key, options_type = "usage", UsageOptions | None
    description = "the resources that pods use, as opposed to those they request"

    def needs_full_model(self) -> str | None:
        return None if self.setup.is_timed else "usage is set in a replay without times"

    def attach(self, cluster: Cluster) -> None:
        options = self.options
        self._cluster = cluster
        self._demands = Demands(self.setup, options, cluster.api.admission.submitted_specs)
        self._usage = cluster.processes.usage = Usage(cluster.kernel, self._demands)
        shown = self._usage
        if self.setup.replay is None:  # only manifests have workloads that declare a load
            from ksched.features.usage.declared_loads import DeclaredLoads  # which loads their controllers

            shown = DeclaredLoads(cluster, self._usage).shown
        self._metrics = MetricsServer(shown, options.scrape, options.window, is_warm=options.warm_start)
        self._history = self._usage.history = UsageHistory(shown, self._demands)
        self._starts_late = self.setup.replay is not None and starts_late(self.setup.trace())
        if self._starts_late:
            self._history.add_recorded_pods(0)
        self._first_submissions: dict[str, int] = {}
        self._samples: list[int] = []
        self._wanted: list[Wanted] = []
        for scheduler in cluster.schedulers:
            scheduler.cache.table.metrics = self._metrics
        cluster.api.observe(Node, self._node_changed)
        cluster.kubelets.on_silence.append(self._metrics.set_reachable)
        self._usage.on_pressure = self._check_memory
        if cluster.processes.work is not None:
            cluster.processes.work.follow(self._usage)

    def _node_changed(self, event: WatchEvent) -> None:
        node = event.object
        amounts = {} if event.type == DELETED else allocatable_amounts(node.status)
        self._metrics.set_size(node.name, amounts.get(CPU, 0), amounts.get(MEMORY, 0))
        if amounts:
            self._demands.node_memory[node.name] = amounts.get(MEMORY, 0)
        usable = usable_memory(node, self._cluster.config.kubelet.eviction_memory)
        self._usage.loads[MEMORY].watch(node.name, self._usage.check_memory, NEVER if usable is None else usable)

    def _check_memory(self, node: str) -> None:
        if kubelet := self._cluster.kubelets.by_node.get(node):
            kubelet.eviction.usage_changed()

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing(self._history)

    def transform(self, source: Source) -> Source:
        if source.replay is None:
            return source
        self._demands.predecessors = source.predecessors
        return source._replace(replay=source.replay.changed(self._demands.expect))

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, bool]:
        assert setup.scheduler is not None
        sized_without_risk = setup.scheduler.sets_requests and cluster.processes.usage is None
        return {"lacked_usage": sized_without_risk}

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        recorder.on_sample.append(lambda t_us: self._samples.append(cluster.kernel.now))
        self._demands.ledger = recorder.ledger
        if recorder.ledger is not None:
            recorder.ledger.on_submitted.append(self._submitted)

    def _submitted(self, arrival: Arrival) -> None:
        template = pods_of(arrival.objects[0])
        if not is_service(template.spec):
            return
        now = self._cluster.kernel.now
        end = NEVER if arrival.delete_ns is None else arrival.delete_ns
        if arrival.after:  # its deletion has waited for its dependencies too
            end += now - arrival.time_ns
        job = job_name(template)
        for number in arrival.indexes:
            replica = Replica(arrival.workload, number, job, "", "", template.spec)
            self._wanted.append(Wanted(replica, now, end))
            # From then on, the past is what the replay has seen.
            if self._first_submissions.setdefault(job, now) == now and not self._starts_late:
                self._add_earlier_samples(replica, now)

    def _add_earlier_samples(self, replica: Replica, now: int) -> None:
        for container in lasting_containers(replica.spec):
            for resource in (CPU, MEMORY):
                if demand := self._demands.recorded(replica, container, resource, now, 0):
                    self._history.add_earlier(resource, replica, demand)

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        is_measured = self._demands.is_measured
        if self.options.draws or is_measured.all():
            return ()
        missing = np.count_nonzero(~is_measured)
        text = f"{missing:,} of {len(is_measured):,} pods have no measured usage, and use all of their requests"
        return [WarningRecord("unmeasured-usage", text)]

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        samples = [time for time in self._samples if time <= end_ns]
        return Accounts(self._usage, self._metrics.sizes, samples or [end_ns]).tables(self._demands, self._wanted)


FEATURE = UsageFeature
