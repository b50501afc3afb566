"""Connect a trace's dependencies to the run-time model and to the policies, and record ``workflow_jobs``."""

from __future__ import annotations

from contextlib import AbstractContextManager
from functools import cached_property

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.work import Ran
from ksched.common.accounting.arrays import US_PER_S
from ksched.features.workflows.audit import WorkStart, audit_inputs
from ksched.features.workflows.inputs import InputTimes
from ksched.objects import ObjectMeta, Pod
from ksched.runs.feature import Feature
from ksched.runs.jobs.least_times import earliest_ends_us
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.tables import PodView
from ksched.tables.run_times import showing_inputs
from ksched.traces.edit.jobs import together
from ksched.traces.replaying.dependencies import dependencies, has_dependencies
from ksched.traces.replaying.pod_templates import pods_of
from ksched.traces.replaying.replay import Arrival
from ksched.traces.replaying.specs import object_name
from ksched.traces.trace import column


class WorkflowFeature(Feature[None]):
    """Takes part in a timed replay of a trace with dependencies."""

    @property
    def is_enabled(self) -> bool:
        if not self.setup.is_timed:
            return False
        return has_dependencies(self.setup.trace()) if self.setup.traits is None else self.setup.traits.has_dependencies

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        self._graph = dependencies(self.setup.trace())
        self._inputs = InputTimes(self._graph)
        self._arrivals_us: dict[str, int] = {}
        self._starts: list[WorkStart] = []

    def transform(self, source: Source) -> Source:
        assert source.replay is not None
        return source._replace(replay=source.replay.changed(self._register, only_annotates=True))

    def _register(self, arrival: Arrival) -> Arrival:
        self._inputs.workload_ids[arrival.workload] = arrival.workload_id
        self._arrivals_us.setdefault(arrival.workload, arrival.time_ns // 1000)
        return arrival

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing_inputs(self._inputs)

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        ledger = recorder.ledger
        assert ledger is not None
        ledger.on_awaited_ended.append(self._inputs.ended)
        self._graphs = [one.jobs.planner.store.graph for one in cluster.schedulers if one.jobs is not None]
        if self._graphs:
            ledger.on_held.append(self._held)
        work = cluster.processes.work
        if work is not None:
            work.input_ready_ns = self._inputs.ready_ns
            work.on_stop += [self._inputs.ran, self._note_start]

    @cached_property
    def _rows(self) -> dict[int, int]:
        """The row of each workload in the trace, by its ID."""
        ids = column(self.setup.trace().workloads, "workload_id")
        return {number: row for row, number in enumerate(ids.tolist())}

    @cached_property
    def _names(self) -> dict[int, str]:
        names = self.setup.trace().workloads["name"].to_pylist()
        return {number: object_name(names[row], number) for number, row in self._rows.items()}

    def _held(self, arrival: Arrival) -> None:
        """Show a job that waits for others to the job policies, by a pod like those that it will have."""
        template = pods_of(arrival.objects[0])
        metadata = ObjectMeta(
            name=arrival.workload,
            namespace="default",
            uid=f"held-{arrival.workload}",
            labels=template.metadata.labels,
            annotations=template.metadata.annotations,
        )
        pod = PodView(Pod(metadata=metadata, spec=template.spec))
        edges = self._graph.edges_into(arrival.workload_id)
        transfers_s = {self._names[source]: transfer_us / US_PER_S for source, transfer_us in edges}
        for graph in self._graphs:
            graph.hold(self._names[arrival.workload_id], pod, len(arrival.run_ns), transfers_s)

    def _note_start(self, ran: Ran) -> None:
        if ran.work:
            self._starts.append(WorkStart(ran.pod.workload, ran.node, (ran.begin + ran.added) // 1000))

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        trace = self.setup.trace()
        arrivals_us = {name: time_us for name, time_us in self._arrivals_us.items() if time_us <= end_ns // 1000}
        rows = [self._rows[self._inputs.workload_ids[name]] for name in arrivals_us]
        columns = {
            "workload": pa.array(list(arrivals_us), pa.string()),
            "workflow": pa.array(together(trace.workloads)[rows], pa.int64()),
            "t_arrival_us": pa.array(list(arrivals_us.values()), pa.int64()),
            "t_earliest_end_us": pa.array(earliest_ends_us(trace)[rows], pa.int64()),
        }
        return {"workflow_jobs": pa.table(columns)}

    def tables_of_pods(self, pods: pa.Table, end_ns: int) -> dict[str, pa.Table]:
        audit_inputs(pods, self._starts, self._inputs.workload_ids, self._graph)
        return {}


FEATURE = WorkflowFeature
