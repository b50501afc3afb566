"""The calls between a trace's jobs, and the Services that a replay puts in front of the callees."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.common.nouns import first_of
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.features.traffic.call_graph import CallGraph
from ksched.features.traffic.directory import Directory, Workload
from ksched.features.traffic.options import Call, Unit
from ksched.objects import Pod
from ksched.objects.core.networking import Service
from ksched.objects.job_identity import job_name
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.tables.input_use import note_use
from ksched.tables.network import JobKey
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import daemons, is_cluster, origins_of, recorded_services
from ksched.traces.own_columns import own_columns
from ksched.traces.recorded.recorded_sizing import recorded_owners
from ksched.traces.replaying.pod_metadata import label_text
from ksched.traces.replaying.pod_templates import with_pods
from ksched.traces.replaying.replay import Arrival, Replay
from ksched.traces.replaying.specs import object_name
from ksched.traces.table_reader.usual_columns import is_alias
from ksched.traces.table_reader.vocabulary import MEANINGS
from ksched.traces.times import first_submission, recorded_stays, services
from ksched.traces.trace import column, workload_rows

WORKLOAD_LABEL = "ksched.dev/service"
"""Label with the name of a workload that calls or is called by its own name and not by its app."""
PORT = 80


class Members(CallGraph):
    """The call graph of a trace. Raises InputError if no call matches it.

    Attributes:
        replicas: For each name that means only some pods of its jobs, the job and index of those.
    """

    def __init__(self, trace: Trace, calls: Sequence[Call], unit: Unit | None = None, *, is_timed: bool = True) -> None:
        self._trace = trace
        workloads = list(_workloads(trace, is_timed=is_timed))
        self._keys = [workload.job for workload in workloads]
        directory = Directory(workloads, recorded_services(trace), trace.where)
        super().__init__(directory, calls, unit)
        if self.unknown and not self.calls:
            guess = directory.nearest(self.unknown[0])
            hint = f"did you mean {guess!r}?" if guess else f"it has names such as {first_of(directory.names, 3)}"
            problem = f"traffic: the trace has no Service, workload or app called {self.unknown[0]!r}"
            raise InputError(problem, where=trace.where, hint=hint)
        self.replicas: dict[str, set[tuple[str, int]]] = {}
        self._relabelled: list[str] = []
        for name, target in self._targets.items():
            if target.is_partial:
                selected, others = self._split_replicas(name)
                self.replicas[name] = selected
                if selected & others:
                    self._relabelled.append(name)

    def _split_replicas(self, name: str) -> tuple[set[tuple[str, int]], set[tuple[str, int]]]:
        """Return the replicas of a name's jobs that have a pod with its labels, and those that have one without."""
        jobs = set(self.jobs[name])
        workloads = workload_rows(self._trace)
        indexes = column(self._trace.pods, "index")
        is_own = np.array([key in jobs for key in self._keys])
        selector = self._label(name)
        selected = set()
        others = set()
        for row in np.flatnonzero(is_own[workloads]).tolist():
            origin = origins_of(self._trace).of(row)
            replica = self._keys[workloads.item(row)][1], indexes.item(row)
            if origin is not None and selector.items() <= origin.labels.items():
                selected.add(replica)
            else:
                others.add(replica)
        return selected, others

    def describe_services(self) -> Iterator[WarningRecord]:
        yield from super().describe_services()
        for name in self._relabelled:
            text = f"calls: the replicas of {name} change over time, but each counts for the whole run"
            yield WarningRecord("changing-service", text, name)

    def pod_jobs(self) -> dict[int, str]:
        """Return the job of each row of the trace's ``pods`` that calls or is called."""
        names = {name for call in self.calls for name in (call.caller, call.called) if name is not None}
        jobs = {job for name in names for job in self.jobs.get(name, ())}
        keys = (self._keys[workload] for workload in workload_rows(self._trace).tolist())
        return {row: key[1] for row, key in enumerate(keys) if key in jobs}

    def job_names(self) -> list[str]:
        """Return the job of each row of the trace's ``pods``."""
        return [self._keys[workload][1] for workload in workload_rows(self._trace).tolist()]

    def of(self, pod: Pod) -> list[str]:
        """Return the names that select this pod."""
        names = self._names.get((pod.namespace, job_name(pod)), [])
        labels = pod.metadata.labels.items()
        return [name for name in names if name not in self.replicas or self._label(name).items() <= labels]

    def wanted_replicas(self) -> WantedReplicas:
        """Read from the trace how many replicas each job wants."""
        return WantedReplicas(self._trace, self._keys)

    # -- Services -------------------------------------------------------------------------------------------

    def _label(self, name: str) -> dict[str, str]:
        target = self._targets[name]
        return dict(target.selector or {WORKLOAD_LABEL: label_text(target.jobs[0][1])})

    def marked(self, replay: Replay) -> Replay:
        """Label the pods of named workloads in the replay, so that Services can select them."""
        unselected = [name for name, target in self._targets.items() if target.selector is None]
        labels = {key: self._label(name) for name in unselected for key in self.jobs[name]}
        by_id = dict(zip(column(self._trace.workloads, "workload_id").tolist(), self._keys, strict=True))

        def mark(arrival: Arrival) -> Arrival:
            added = labels.get(by_id[arrival.workload_id]) if arrival.workload_id in by_id else None
            if added is None:
                return arrival

            def labelled(pod: Any) -> dict[str, Any]:
                return {"metadata": pod.metadata.replaced(labels=pod.metadata.labels | added)}

            return replace(arrival, objects=tuple(with_pods(obj, labelled) for obj in arrival.objects))

        return replay.changed(mark) if labels else replay

    def services(self, spec: Mapping[str, Any], *, skips_others: bool = False) -> dict[str, Service]:
        """Build a Service for each called workload; ``spec`` holds extra fields for all of them.

        Raise InputError for a name that no Service can select, unless it ``skips_others``.
        """
        ways: dict[str, list[Call]] = {}
        for call in self.calls:
            if call.called_zone is None:
                ways.setdefault(call.called, []).append(call)
        by_name: dict[str, Service] = {}
        for number, (name, ways_to) in enumerate(ways.items()):
            if skips_others and self._targets[name].is_pod:  # its Service would stop the spreading of that pod
                continue
            namespace, *others = dict.fromkeys(namespace for namespace, _ in self.jobs[name])
            is_daemon_set = self.jobs[name][0][1].startswith("daemonset/")
            if others or (is_daemon_set and self._targets[name].selector is None):
                if skips_others:
                    continue
                problem = (
                    f"traffic: {name!r} is a DaemonSet or spans namespaces, so the full model has no Service for it"
                )
                raise InputError(problem, hint="name other workloads, or leave out the faults and delays")
            protocols = sorted({call.protocol for call in ways_to})
            is_exposed = any(call.caller is None for call in ways_to)
            rules = self.rules(name, spec)
            given = {
                "type": "NodePort" if is_exposed else "ClusterIP",
                "selector": self._label(name),
                "ports": [{"name": one.lower(), "port": PORT, "protocol": one} for one in protocols],
                **rules.spec(is_exposed=is_exposed),
                **spec,
            }
            # A history has Services of its own, which may have these names.
            own_name = f"called-{number}" if is_cluster(self._trace) else object_name(name, number)
            metadata = {"name": own_name, "namespace": namespace, "annotations": rules.annotations}
            by_name[name] = Service.model_validate({"metadata": metadata, "spec": given})
        return by_name


def _workloads(trace: Trace, *, is_timed: bool) -> Iterator[Workload]:
    """Describe each row of ``workloads``."""
    rows = workload_rows(trace)
    owned = {rows.item(owner.pod_rows[0]): (job, owner) for job, owner in recorded_owners(trace).items()}
    has_namespace = services(trace) | is_cluster(trace)
    daemon_of = {rows.item(daemon.row): daemon for daemon in daemons(trace)}
    origins = origins_of(trace)
    unread = _unread_services(trace)
    for row, workload in enumerate(trace.workloads.select(["name", "workload_id", "app"]).to_pylist()):
        key = DEFAULT_NAMESPACE, object_name(workload["name"], workload["workload_id"])
        names = [workload["name"] or key[1]]
        if row in unread:
            names.insert(0, unread[row])
        labels = []
        if row in owned:
            job, owner = owned[row]
            key = (owner.namespace if has_namespace[row] else DEFAULT_NAMESPACE), job
            names = [f"{owner.namespace}/{owner.name}", owner.name, *names]
            examples = {origins.code.item(pod): pod for pod in owner.pod_rows}.values()
            labels = [origin.labels for origin in map(origins.of, examples) if origin is not None]
        if row in daemon_of:
            daemon = daemon_of[row]
            daemon_set = daemon.daemon_set
            # The replay's mode may differ from the trace's own.
            key = daemon_set.namespace, (daemon.job if is_timed else daemon.workload)
            if row not in owned:  # a DaemonSet of another namespace has the same job
                names = [daemon_set.key, daemon_set.name, *names]
                labels = [daemon_set.spec.template.metadata.labels]
        yield Workload(key, names, labels, workload["app"])


def _unread_services(trace: Trace) -> dict[int, str]:
    """Return, by row of ``workloads``, the names in an own column such as ``service`` that no job or app has.

    The import reads such a column only beside usage, but calls show as well what it means.
    """
    for header, cells in own_columns(trace.pods).items():
        if pa.types.is_string(cells.type) and is_alias(header, MEANINGS["service"]):
            note_use("jobs", header)
            taken = {"", None, *trace.workloads["name"].to_pylist(), *trace.workloads["app"].to_pylist()}
            names = zip(workload_rows(trace).tolist(), cells.to_pylist(), strict=True)
            return {row: name for row, name in names if name not in taken}
    return {}


class WantedReplicas:
    """How many replicas each job wants over time, by the trace. It is asked only about the present."""

    def __init__(self, trace: Trace, keys: Sequence[JobKey]) -> None:
        self._changes: defaultdict[JobKey, tuple[list[int], list[int]]] = defaultdict(lambda: ([], []))
        zero_us = first_submission(trace)
        # A job's recorded end would reveal its run time.
        ends = np.where(services(trace)[workload_rows(trace)], recorded_stays(trace.pods)[1], np.iinfo(np.int64).max)
        lives: dict[tuple[int, int], tuple[int, int]] = {}
        columns = (workload_rows(trace), column(trace.pods, "index"), column(trace.pods, "t_submit"), ends)
        for row, index, begin_us, end_us in zip(*(values.tolist() for values in columns), strict=True):
            first_us, _ = lives.get((row, index), (begin_us, 0))
            lives[row, index] = first_us, end_us
        for (row, _), life in lives.items():
            for times, time_us in zip(self._changes[keys[row]], life, strict=True):
                times.append(1000 * (time_us - zero_us))
        for begins, own_ends in self._changes.values():
            begins.sort()
            own_ends.sort()

    def at(self, now: int, jobs: Iterable[JobKey]) -> int:
        """Count the replicas of some jobs at a time (ns)."""
        changes = (self._changes[job] for job in jobs)
        return sum(bisect_right(begins, now) - bisect_right(ends, now) for begins, ends in changes)

    def in_all(self, jobs: Iterable[JobKey]) -> int:
        """Count all their replicas, as a snapshot submits them."""
        return sum(len(self._changes[job][0]) for job in jobs)
