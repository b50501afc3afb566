"""Resolve the names in calls to a trace's pods and their Services."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

import pyarrow.compute as pc

from ksched.errors import InputError, nearest
from ksched.features.traffic.options import Call
from ksched.objects import Pod
from ksched.objects.core.networking import Service
from ksched.objects.wellknown import APP_LABEL, DEFAULT_NAMESPACE
from ksched.traces import Trace
from ksched.traces.pod_metadata import label_text
from ksched.traces.pod_templates import with_pods
from ksched.traces.replay import Arrival, Replay
from ksched.traces.specs import object_name

WORKLOAD_LABEL = "ksched.dev/service"
"""Label with the name of a workload that calls or is called by its own name and not by its app."""
PORT = 80


class Members:
    """The names in ``calls``: applications, which pods have as label ``app``, else workloads, by name."""

    def __init__(self, trace: Trace, calls: Iterable[Call]) -> None:
        named = dict.fromkeys(name for call in calls for name in (call.caller, call.called) if name is not None)
        apps = set(pc.unique(trace.workloads["app"].cast("string")).to_pylist()) - {None}
        ids = trace.workloads["workload_id"].to_pylist()
        by_name: dict[str, int] = {}
        if not named.keys() <= apps:
            for name, number in zip(trace.workloads["name"].cast("string").to_pylist(), ids, strict=True):
                by_name[object_name(name, number)] = number
        self._labels: dict[tuple[str, str], str] = {}
        """The name that each pod label maps to."""
        self._marked: dict[int, str] = {}
        """Label of the pods of a workload, by its number."""
        self.unknown: list[str] = []
        for name in named:
            if name in apps:
                self._labels[APP_LABEL, label_text(name)] = name
            elif name in by_name:
                self._marked[by_name[name]] = name
                self._labels[WORKLOAD_LABEL, name] = name
            else:
                self.unknown.append(name)
        if named and len(self.unknown) == len(named):
            guess = nearest(self.unknown[0], [*apps, *by_name])
            raise InputError(
                f"traffic: the trace has no workload or app called {self.unknown[0]!r}",
                where=trace.where,
                hint=f"did you mean {guess!r}?"
                if guess
                else "name them as the columns workload or app of the trace do",
            )

    def has(self, call: Call) -> bool:
        """Test whether the trace has both sides of a call."""
        return call.called not in self.unknown and call.caller not in self.unknown

    def of(self, pod: Pod) -> list[str]:
        """Return the names that select this pod."""
        labels = pod.metadata.labels
        found = (self._labels.get((key, labels[key])) for key in (APP_LABEL, WORKLOAD_LABEL) if key in labels)
        return [name for name in found if name is not None]

    def warnings(self) -> tuple[str, ...]:
        """Warn about ignored calls."""
        if not self.unknown:
            return ()
        names = ", ".join(self.unknown[:3]) + (", ..." if len(self.unknown) > 3 else "")
        return (
            f"traffic: calls of {len(self.unknown):,} workloads are left out, the trace has none of that name: {names}",
        )

    def marked(self, replay: Replay) -> Replay:
        """Label the pods of named workloads in the replay, so that Services can select them."""
        return replay.changed(self._mark) if self._marked else replay

    def _mark(self, arrival: Arrival) -> Arrival:
        name = self._marked.get(arrival.workload_id)
        if name is None:
            return arrival

        def labelled(pod: Any) -> dict[str, Any]:
            return {"metadata": pod.metadata.replaced(labels=pod.metadata.labels | {WORKLOAD_LABEL: name})}

        return replace(arrival, objects=tuple(with_pods(obj, labelled) for obj in arrival.objects))

    def services(self, calls: Iterable[Call], spec: Mapping[str, Any]) -> dict[str, Service]:
        """Build a Service for each called workload; ``spec`` holds extra fields for all of them."""
        labels = {name: label for label, name in self._labels.items()}
        ways: dict[str, list[Call]] = {}
        for call in calls:
            ways.setdefault(call.called, []).append(call)
        by_name: dict[str, Service] = {}
        for number, (name, ways_to) in enumerate(ways.items()):
            key, value = labels[name]
            protocols = sorted({call.protocol for call in ways_to})
            given = {
                "type": "NodePort" if any(call.caller is None for call in ways_to) else "ClusterIP",
                "selector": {key: value},
                "ports": [{"name": one.lower(), "port": PORT, "protocol": one} for one in protocols],
                **spec,
            }
            metadata = {"name": object_name(name, number), "namespace": DEFAULT_NAMESPACE}
            by_name[name] = Service.model_validate({"metadata": metadata, "spec": given})
        return by_name
