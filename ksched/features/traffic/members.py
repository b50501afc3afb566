"""Resolve the names in calls to a trace's jobs, and give plugins and Services their pods."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from ksched.common.nouns import count, first_of
from ksched.errors import InputError, nearest
from ksched.features.traffic.options import Call, traffic_of
from ksched.objects import Pod
from ksched.objects.core.networking import Service
from ksched.objects.job_identity import job_name
from ksched.objects.wellknown import APP_LABEL, DEFAULT_NAMESPACE
from ksched.tables.network import JobKey, Link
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
        unknown: The other names.
        calls: Those between known names.
    """

    def __init__(self, trace: Trace, calls: Sequence[Call]) -> None:
        self._trace = trace
        self._keys, by_app, by_name = _index(trace)
        self._apps = set(by_app)
        self.jobs: dict[str, list[JobKey]] = {}
        self.unknown: list[str] = []
        for name in dict.fromkeys(name for call in calls for name in (call.caller, call.called) if name is not None):
            if jobs := by_app.get(name) or _only_one(name, by_name.get(name, {}), trace.where):
                self.jobs[name] = jobs
            else:
                self.unknown.append(name)
        self.calls = [
            call for call in calls if call.called in self.jobs and (call.caller is None or call.caller in self.jobs)
        ]
        self._given_rate = sum(call.rate for call in calls)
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
        for call, traffic in zip(self.calls, traffic_of(self.calls), strict=True):
            for side in {call.caller, call.called}:
                self._calls_of[side].append((call, traffic))

    def of(self, pod: Pod) -> list[str]:
        """Return the names that select this pod."""
        return self._names.get(job_name(pod), [])

    def warnings(self) -> tuple[str, ...]:
        """Warn about ignored calls."""
        if not self.unknown:
            return ()
        names = ", ".join(self.unknown[:3]) + (", ..." if len(self.unknown) > 3 else "")
        percent = 100 * (1 - sum(call.rate for call in self.calls) / self._given_rate)
        text = (
            f"traffic: calls of {count(len(self.unknown), 'workload', ',')} ({percent:.3g}% of the requests) "
            f"are left out, the trace has none of that name: {names}"
        )
        if guess := nearest(self.unknown[0], self._spellings):
            text += f"; the nearest name is {guess}"
        return (text,)

    # -- what plugins read ----------------------------------------------------------------------------------

    def links(self, job: JobKey, now: int) -> tuple[Sequence[JobKey], Sequence[Link]]:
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
                link = links.get(key) or Link(key, self.jobs.get(key, ()), 0.0, 0.0, 0.0, call.zone or "")
                outgoing = link.outgoing + call.rate * is_outgoing
                incoming = link.incoming + call.rate * (call.called == name)
                links[key] = Link(key, link.jobs, link.traffic + traffic, outgoing, incoming, link.zone)
        return (self.jobs[names[0]] if names else [job]), list(links.values())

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
