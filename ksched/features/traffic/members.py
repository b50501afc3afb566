"""Resolve the names in calls to a trace's jobs, and give plugins and Services their pods."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, get_args

import numpy as np

from ksched.common.nouns import count, first_of
from ksched.common.warning_record import CALL_READING, Rank, WarningRecord
from ksched.errors import InputError, nearest
from ksched.features.traffic.options import Call, Unit
from ksched.features.traffic.topology import Topology
from ksched.features.traffic.weights import traffic_of
from ksched.objects import Pod
from ksched.objects.core.networking import Service
from ksched.objects.job_identity import job_name
from ksched.objects.wellknown import APP_LABEL, DEFAULT_NAMESPACE
from ksched.tables.network import Dependency, JobKey, Link
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.recorded.recorded_sizing import recorded_owners
from ksched.traces.replaying.pod_metadata import label_text
from ksched.traces.replaying.pod_templates import with_pods
from ksched.traces.replaying.replay import Arrival, Replay
from ksched.traces.replaying.specs import object_name
from ksched.traces.times import first_submission, recorded_stays, services
from ksched.traces.trace import column, workload_rows

WORKLOAD_LABEL = "ksched.dev/service"
"""Label with the name of a workload that calls or is called by its own name and not by its app."""
PORT = 80


class Members:
    """The names in calls: an ``app``, or else a job or service by its name, with or without ``namespace/``.

    Attributes:
        jobs: The jobs of each name that the trace has.
        external: The other names that have a site, which are outside the cluster.
        unknown: The other names in the calls that are left out.
        calls: The remaining calls. Only outside clients have a ``zone``, and only external callees a ``called_zone``.
        traffic: The bytes or requests per second of each.
    """

    def __init__(self, trace: Trace, calls: Sequence[Call], unit: Unit | None = None) -> None:
        self._trace = trace
        self._keys, by_app, by_name = _index(trace)
        self._apps = set(by_app)
        self.jobs: dict[str, list[JobKey]] = {}
        for name in dict.fromkeys(name for call in calls for name in (call.caller, call.called) if name is not None):
            if jobs := by_app.get(name) or _only_one(name, by_name.get(name, {}), trace.where):
                self.jobs[name] = jobs
        self.calls: list[Call] = []
        self._dropped: list[Call] = []
        kept = []
        for call in calls:
            if located := self._locate_ends(call):
                self.calls.append(located)
                kept.append(call)
            else:
                self._dropped.append(call)
        self.external = self._other_names(kept)
        self.unknown = self._other_names(self._dropped)
        self.traffic = traffic_of(self.calls, unit)
        self._spellings = [*by_app, *by_name]
        if self.unknown and not self.calls:
            guess = nearest(self.unknown[0], self._spellings)
            hint = f"did you mean {guess!r}?" if guess else f"it has names such as {first_of(list(by_name), 3)}"
            problem = f"traffic: the trace has no workload or app called {self.unknown[0]!r}"
            raise InputError(problem, where=trace.where, hint=hint)
        self._names: defaultdict[str, list[str]] = defaultdict(list)
        for name, own in self.jobs.items():
            for _, job in own:
                self._names[job].append(name)
        self._calls_of: defaultdict[str | None, list[tuple[Call, float]]] = defaultdict(list)
        for call, traffic in zip(self.calls, self.traffic, strict=True):
            for side in {call.caller, call.called}:
                self._calls_of[side].append((call, traffic))

    def _locate_ends(self, call: Call) -> Call | None:
        """Give a call's site to the end that is outside the cluster; None if the call has to be left out."""
        has_caller = call.caller in self.jobs
        has_callee = call.called in self.jobs
        # A mesh exports the zones of both ends, but that of a pod is for the policy to decide.
        changes: dict[str, str | None] = dict.fromkeys(("zone", "caller_zone", "called_zone"))
        if has_caller and has_callee:
            if call.zone is not None:
                problem = f"traffic: the call from {call.caller} to {call.called} has a zone, but both are workloads"
                raise InputError(problem, hint="leave it out: only clients and callees outside the cluster have a zone")
        elif has_caller and (call.called_zone or call.zone):
            changes["called_zone"] = call.called_zone or call.zone
        elif has_callee and (call.caller is None or call.caller_zone or call.zone):
            changes["caller"] = None
            changes["zone"] = call.zone or call.caller_zone
        else:
            return None
        return call.model_copy(update=changes)

    def _other_names(self, calls: Iterable[Call]) -> list[str]:
        names = dict.fromkeys(name for call in calls for name in (call.caller, call.called))
        return [name for name in names if name is not None and name not in self.jobs]

    def pod_jobs(self) -> dict[int, str]:
        """Return the job of each row of the trace's ``pods`` that calls or is called."""
        names = {name for call in self.calls for name in (call.caller, call.called) if name is not None}
        jobs = {job for name in names for job in self.jobs.get(name, ())}
        keys = (self._keys[workload] for workload in workload_rows(self._trace).tolist())
        return {row: key[1] for row, key in enumerate(keys) if key in jobs}

    def of(self, pod: Pod) -> list[str]:
        """Return the names that select this pod."""
        return self._names.get(job_name(pod), [])

    def dropped_share(self) -> str:
        """State the share of the requests that is left out, and that of the bytes if some of those are."""
        shares = []
        for unit in get_args(Unit):
            dropped = sum(traffic_of(self._dropped, unit))
            if dropped:
                shares.append(f"{100 * dropped / (dropped + sum(traffic_of(self.calls, unit))):.3g}% of the {unit}")
        return " and ".join(shares) or "no calls"

    def describe_external(self) -> Iterator[WarningRecord]:
        """Name the ends outside the cluster, and warn of those that may be misspelt workloads."""
        if self.external:
            text = f"calls: outside the cluster: {first_of(self.external, 5)}"
            yield WarningRecord(CALL_READING, text, rank=Rank.NOTE)
        uncalled = [name for name in self._spellings if name not in self.jobs]
        for name in self.external:
            if guess := nearest(name, uncalled):
                text = f"calls: {name} is no workload, so it stays at its site; the nearest name is {guess}"
                yield WarningRecord("external-service", text, name)
                return

    def warnings(self) -> tuple[str, ...]:
        """Warn about ignored calls."""
        if not self.unknown:
            return ()
        names = ", ".join(self.unknown[:3]) + (", ..." if len(self.unknown) > 3 else "")
        text = (
            f"traffic: calls of {count(len(self.unknown), 'workload', ',')} ({self.dropped_share()}) "
            f"are left out, the trace has none of that name: {names}"
        )
        if guess := nearest(self.unknown[0], self._spellings):
            text += f"; the nearest name is {guess}"
        return (text,)

    # -- what plugins read ----------------------------------------------------------------------------------

    def links(self, job: JobKey, now: int, topology: Topology) -> tuple[Sequence[JobKey], Sequence[Link]]:
        """Return the jobs of a job's service, and that service's calls at a time, summed by peer."""
        names = self._names.get(job[1], ())
        links: dict[str, Link] = {}
        for name in names:
            for call, traffic in self._calls_of[name]:
                is_outgoing = call.caller == name
                peer = call.called if is_outgoing else call.caller
                is_over = call.end is not None and now >= call.end
                if now < call.begin or is_over or not (peer or call.zone):
                    continue
                key = peer or f"clients in {call.zone}"
                if call.called_zone:
                    key = f"{peer} in {call.called_zone}"
                link = links.get(key)
                if link is None:
                    site = topology.external_site(call)
                    link = Link(key, self.jobs.get(key, ()), 0.0, 0.0, 0.0, call.zone or "", site)
                outgoing = link.outgoing + call.rate * is_outgoing
                incoming = link.incoming + call.rate * (call.called == name)
                links[key] = Link(key, link.jobs, link.traffic + traffic, outgoing, incoming, link.zone, link.external)
        return (self.jobs[names[0]] if names else [job]), list(links.values())

    def call_graph(self) -> list[Dependency]:
        """List the jobs at both ends of each call. An end outside the cluster has none."""
        calls = (call for call in self.calls if call.rate > 0)
        return [(self.jobs.get(call.caller or "", []), self.jobs.get(call.called, [])) for call in calls]

    def wanted_replicas(self) -> WantedReplicas:
        """Read from the trace how many replicas each job wants."""
        return WantedReplicas(self._trace, self._keys)

    # -- Services -------------------------------------------------------------------------------------------

    def _label(self, name: str) -> dict[str, str]:
        if name in self._apps:
            return {APP_LABEL: label_text(name)}
        return {WORKLOAD_LABEL: label_text(self.jobs[name][0][1])}

    def marked(self, replay: Replay) -> Replay:
        """Label the pods of named workloads in the replay, so that Services can select them."""
        labels = {key: self._label(name) for name, keys in self.jobs.items() if name not in self._apps for key in keys}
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
            namespace, *others = dict.fromkeys(namespace for namespace, _ in self.jobs[name])
            if others or self.jobs[name][0][1].startswith("daemonset/"):
                if skips_others:
                    continue
                problem = (
                    f"traffic: {name!r} is a DaemonSet or spans namespaces, so the full model has no Service for it"
                )
                raise InputError(problem, hint="name other workloads, or leave out the faults and delays")
            protocols = sorted({call.protocol for call in ways_to})
            given = {
                "type": "NodePort" if any(call.caller is None for call in ways_to) else "ClusterIP",
                "selector": self._label(name),
                "ports": [{"name": one.lower(), "port": PORT, "protocol": one} for one in protocols],
                **spec,
            }
            # A history has Services of its own, which may have these names.
            own_name = f"called-{number}" if is_cluster(self._trace) else object_name(name, number)
            metadata = {"name": own_name, "namespace": namespace}
            by_name[name] = Service.model_validate({"metadata": metadata, "spec": given})
        return by_name


_ByName = dict[str, dict[str, list[JobKey]]]
"""For each spelling, the jobs of each service that it may mean."""


def _index(trace: Trace) -> tuple[list[JobKey], dict[str, list[JobKey]], _ByName]:
    """Return the job of each row of ``workloads``, the jobs of each app, and those of each name."""
    rows = workload_rows(trace)
    owned = {rows.item(owner.pod_rows[0]): (job, owner) for job, owner in recorded_owners(trace).items()}
    has_namespace = services(trace) | is_cluster(trace)
    keys = []
    by_app: dict[str, list[JobKey]] = {}
    by_name: _ByName = {}
    for row, workload in enumerate(trace.workloads.select(["name", "workload_id", "app"]).to_pylist()):
        key = DEFAULT_NAMESPACE, object_name(workload["name"], workload["workload_id"])
        spellings = [workload["name"] or key[1]]
        if row in owned:
            job, owner = owned[row]
            key = (owner.namespace if has_namespace[row] else DEFAULT_NAMESPACE), job
            spellings = [f"{owner.namespace}/{owner.name}", owner.name, *spellings]
        keys.append(key)
        for spelling in {*spellings, key[1]}:
            by_name.setdefault(spelling, {}).setdefault(spellings[0], []).append(key)
        if workload["app"] is not None:
            by_app.setdefault(workload["app"], []).append(key)
    return keys, by_app, dict(sorted(by_name.items()))


def _only_one(name: str, candidates: Mapping[str, list[JobKey]], where: str) -> list[JobKey]:
    if len(candidates) > 1:
        hint = f"write one of {first_of(sorted(candidates), 3)}"
        raise InputError(f"traffic: several services are called {name!r}", where=where, hint=hint)
    return next(iter(candidates.values()), [])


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
