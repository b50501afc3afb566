"""The recorder: a passive observer of the api-server and the scheduler that builds the result tables.

It listens at the api-server's own watch cache. So it sees every change at the moment it is committed, without the
latency of clients, and costs the simulated cluster nothing.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.cluster.apiserver.cacher import ADDED, DELETED, MODIFIED, WatchEvent
from ksched.framework import Decision
from ksched.objects import Node
from ksched.runs.jobs.ledger import JobLedger
from ksched.runs.recording.columns import ROWS, TableFile, integers
from ksched.runs.recording.decision_log import DecisionLog
from ksched.runs.recording.failure_log import FailureLog
from ksched.runs.recording.node_log import NodeLog
from ksched.runs.recording.pod_log import Ints, PodLog
from ksched.runs.recording.probes import Probe, probe_table
from ksched.runs.recording.request_rate import RequestRate
from ksched.runs.recording.samples import GPU, RESOURCES, Shape, StateSampler
from ksched.tables import NodeTable
from ksched.traces import Trace
from ksched.traces.edit.resampling import undrawn_names
from ksched.traces.replaying.specs import object_names
from ksched.traces.times import first_submission
from ksched.traces.trace import column, valid

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster


class SampleLog:
    """Table ``samples``: the state of the cluster at some moments of the run."""

    def __init__(self, sampler: StateSampler) -> None:
        self._sampler = sampler
        self._counts = {name: array("q") for name in _COUNTS}

    def append(self, counts: Mapping[str, int]) -> None:
        """Take a sample now."""
        for name in _COUNTS:
            self._counts[name].append(counts[name])
        self._sampler.sample()

    def to_arrow(self, demand: Ints) -> pa.Table:
        """Return the table ``samples``. ``demand``: see PodLog.demand."""
        states = self._sampler.states()
        columns = {"seq": pa.array(np.arange(len(states.capacity)))}
        columns |= {name: integers(column) for name, column in self._counts.items()}
        capacities = states.capacity
        arrived = np.zeros(capacities.shape)
        np.divide(demand[self._counts["arrived_pods"]], capacities, out=arrived, where=capacities != 0)
        for i, resource in enumerate(RESOURCES):
            columns[f"arrived_{resource}"] = pa.array(arrived[:, i])
        for measure in ("allocated", "imbalance", "stranded"):
            for i, resource in enumerate(RESOURCES):
                columns[f"{measure}_{resource}"] = pa.array(getattr(states, measure)[:, i])
        columns["stranded_disk"] = pa.array(states.stranded_disk, mask=np.isnan(states.stranded_disk))
        return pa.table(columns)


_COUNTS = ("t_us", "arrived_pods", "pending_pods", "running_pods", "scheduled_pods", "failed_pods")


class Recorder:
    """Fills the result tables of one run; with a ``folder``, long ones are written there incrementally."""

    def __init__(
        self,
        cluster: AssembledCluster,
        table: NodeTable,
        shapes: Mapping[Shape, int],
        probes: Mapping[str, Probe] = MappingProxyType({}),
        folder: Path | None = None,
        *,
        decisions: str = "counted",
        requests: RequestRate | None = None,
        takes_samples: bool = True,
    ) -> None:
        self._folder = folder
        self._kernel = cluster.kernel
        self._table = table
        self.pods = PodLog()
        self.nodes = NodeLog()
        self.decisions = DecisionLog(self._file("decisions"), decisions)
        self.requests = requests or RequestRate()
        self.keeps_decisions = decisions != "none"
        """Whether scheduling attempts get rows. Otherwise they are only counted."""
        self.failures = FailureLog(self.decisions, self.pods, self.requests)
        self.samples = SampleLog(StateSampler(table, shapes))
        self.takes_samples = takes_samples
        """Whether a timed replay is sampled periodically, and not only at its end."""
        self._last_sample = (-1, 0, 0)
        self._probes = probes
        self._probed = array("q")
        """Number of arrived pods at each probe sample."""
        self._last_probe = (-1, 0, 0)
        self._final_nodes: pa.Table | None = None
        self.ledger: JobLedger | None = None
        """The jobs of a run that follows the trace's clock."""
        self.on_sample: list[Callable[[int], object]] = []
        """Called with the time of each sample (us)."""
        self.failed = 0
        """Pods given up after a failed attempt (inflate)."""
        self.arrives_when_tried = False
        """Whether a pod counts as arrived at its first scheduling attempt (untimed modes) instead of at creation."""
        cluster.pod_observers.added.append(self.pods.added)
        cluster.pod_observers.changed.append(self.pods.changed)
        cluster.pod_observers.deleted.append(self.pods.deleted)
        cluster.pod_observers.succeeded.append(self.pods.succeeded)
        cluster.pod_observers.purged.append(self.pods.purged)
        cluster.api.observe(Node, self._node_changed)

    @property
    def now_us(self) -> int:
        """Virtual time in microseconds."""
        return self._kernel.now // 1000

    @property
    def arrived(self) -> int:
        """Number of pods that have arrived."""
        return self.pods.tried if self.arrives_when_tried else len(self.pods)

    def _node_changed(self, event: WatchEvent) -> None:
        t_us = self._kernel.now // 1000
        if event.type == ADDED:
            self.nodes.added(event.object, t_us)
        elif event.type == DELETED:
            self.nodes.deleted(event.object, t_us)
            self.pods.node_deleted(event.object.name, t_us)
        elif event.type == MODIFIED:
            self.nodes.changed(event.object, t_us)

    def decided(self, decision: Decision) -> None:
        """Record a scheduling attempt."""
        if decision.node is None:
            self.failures.record(decision)
            return
        if self.keeps_decisions:
            self.decisions.append(decision)
        else:
            self.decisions.attempts += 1
        self.requests.sent(decision.time_ns)
        self.pods.attempted(decision.pod, decision.attempt, None)
        if decision.attempt > 1:
            self.failures.placed(decision.pod.uid)

    def count_bindings(self, count: int) -> None:
        """Count first attempts that found nodes, in a timed replay that keeps no decisions."""
        self.decisions.attempts += count
        self.requests.sent(self._kernel.now, count)

    def finish(self) -> None:
        """Take the final sample, unless it would repeat the last one. The cluster may be released afterwards."""
        if self._last_sample != (self.now_us, self.decisions.attempts, self.pods.running):
            self.sample()
        self._final_nodes = self.nodes.to_arrow(self._table, self.pods.preferred_labels())

    def sample(self) -> None:
        """Measure the cluster now."""
        self._last_sample = (self.now_us, self.decisions.attempts, self.pods.running)
        counts = {
            "t_us": self.now_us,
            "arrived_pods": self.arrived,
            "pending_pods": self.pods.pending,
            "running_pods": self.pods.running,
            "scheduled_pods": self.pods.scheduled,
            "failed_pods": self.failed,
        }
        self.samples.append(counts)
        for listener in self.on_sample:
            listener(self.now_us)
        self.probe()

    def probe(self) -> None:
        """Sample the probes, unless nothing has changed since their last sample."""
        if not self._probes:
            return
        arrived = self.arrived
        moment = (self._kernel.now // 1000, self.decisions.attempts, arrived)
        if moment != self._last_probe:
            self._last_probe = moment
            self._probed.append(arrived)
            for probe in self._probes.values():
                probe.note()

    def _file(self, table: str) -> TableFile | None:
        return None if self._folder is None else TableFile(self._folder / f"{table}.parquet")

    def store_pods(self, pods: pa.Table) -> pa.Table | TableFile:
        """Release the pod log, and write its table now if the run has a folder."""
        vars(self.pods).clear()
        file = self._file("pods")
        if file is None:
            return pods
        for start in range(0, len(pods), ROWS):
            file.append(pods[start : start + ROWS].combine_chunks())
        file.close()
        return file

    def preferred_scores(self) -> set[str]:
        """Name the default scores for which the run's pods or nodes state a preference, after :meth:`finish`."""
        scores = set(self.pods.preferences.scores)
        if self.nodes.versions.has_soft_taints:
            scores.add("TaintToleration")
        return scores

    def tables(self, original_names: pa.Table, *, can_end: bool) -> dict[str, pa.Table | TableFile]:
        """Return the result tables by name, after :meth:`finish`. The arguments are those of PodLog.to_arrow."""
        demand = self.pods.demand(as_tried=self.arrives_when_tried)
        events = self.failures.finish()
        tables = {
            "pods": self.pods.to_arrow(self.nodes.versions, original_names, can_end=can_end),
            "nodes": self._final_nodes,
            "samples": self.samples.to_arrow(demand),
            **{name: probe_table(probe, self._probed, demand[:, GPU]) for name, probe in self._probes.items()},
        }
        if self.keeps_decisions:
            tables["decisions"] = self.decisions.finished()
            tables["events"] = events
        return tables


def original_names(trace: Trace) -> pa.Table:
    """List the jobs whose name in a replay is not that of the trace: it was invalid, or a draw repeated the job."""
    table = pa.table({"job": object_names(trace), "original_job": undrawn_names(trace)})
    return table.filter(pc.not_equal(table["job"], table["original_job"]))


_SUBMITTERS = ("user", "tenant", "queue")


def submitter_table(trace: Trace) -> pa.Table | None:
    """Build the table ``submitters``, one row per workload; None if the trace has no submitters or deadlines.

    Deadlines are virtual time of a replay by the trace's own times.
    """
    workloads = trace.workloads
    if all(workloads.column(name).null_count == workloads.num_rows for name in (*_SUBMITTERS, "deadline")):
        return None
    deadlines = np.maximum(column(workloads, "deadline") - first_submission(trace), 0)
    named = {name: pc.cast(workloads.column(name), "string").combine_chunks() for name in _SUBMITTERS}
    return pa.table(
        {
            "workload": object_names(trace),
            **{name: texts.dictionary_encode() for name, texts in named.items()},
            "t_deadline_us": pa.array(deadlines, pa.int64(), mask=~valid(workloads, "deadline")),
        }
    )
