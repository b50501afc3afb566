"""Turn the changes of a cluster's objects into a trace. Recordings, audit logs and Prometheus share these rules.

- A pod is submitted when it is created and starts when it is bound. One that is older than the history is submitted at
  its beginning.
- It ends when its containers finished, or else with the last step of its deletion, since it holds its node until the
  kubelet has stopped it. A pod that is deleted while pending never ran.
- Pods are identified by their uids, because a StatefulSet reuses names.

:mod:`ksched.traces.kubernetes.history_jobs` then makes jobs of the pods.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from ksched.common import nouns
from ksched.common.times import unix_timestamp
from ksched.errors import InputError
from ksched.objects import PodDisruptionBudget
from ksched.objects.wellknown import COMPLETION_INDEX
from ksched.traces.kubernetes.attempts import ObservedPod
from ksched.traces.kubernetes.cluster_record import ClusterRecord, seconds
from ksched.traces.kubernetes.fixed_values import FixedValues, marks_of
from ksched.traces.kubernetes.history_jobs import HistoryJobs
from ksched.traces.kubernetes.measurements import Measured
from ksched.traces.kubernetes.node_history import NodeHistory
from ksched.traces.kubernetes.queue_lifetimes import TIMED_KINDS
from ksched.traces.kubernetes.queueing_kinds import KUEUE_CONFIGURATION, NODE_POOL, SUBMISSIONS, GroupKind
from ksched.traces.kubernetes.reduction import at, namespace_of
from ksched.traces.kubernetes.states import (
    END_STATES,
    RESOLUTION_S,
    as_member,
    bound_at,
    dated,
    disruption_of,
    finished_at,
    requests_of,
)
from ksched.traces.kubernetes.submissions import Links, Submissions
from ksched.traces.schema import JOB_HISTORY_VERSION
from ksched.traces.trace import Trace

Manifest = Mapping[str, Any]


class History:
    """The pods and nodes of a cluster from ``begin`` to ``end``, in Unix seconds. Memory grows with their number.

    The changes of each object must arrive in order. ``has_older`` is whether one existed before the first of them.
    """

    def __init__(self, begin: float, record: ClusterRecord) -> None:
        self.record = record
        self.begin = self.end = begin
        self.drops: Counter[str] = Counter()
        self.has_older = False
        self._by_uid: dict[str, ObservedPod] = {}
        self._by_name: dict[tuple[str, str], ObservedPod] = {}
        self._all: list[ObservedPod] = []
        self._bindings: dict[tuple[str, str], tuple[float, str | None]] = {}
        """Those of pods that are not known yet."""
        self._fixed = FixedValues()
        self.nodes = NodeHistory(begin)
        self.submissions = Submissions()

    # -- pods -------------------------------------------------------------------------------------------------

    def knows(self, manifest: Manifest) -> bool:
        """Return whether this pod, node or submission has appeared."""
        if manifest.get("kind") == "Node":
            return manifest["metadata"]["name"] in self.nodes
        if GroupKind.of(manifest) in SUBMISSIONS:
            return self.submissions.find(manifest) is not None
        return self._find(manifest) is not None

    def _find(self, manifest: Manifest) -> ObservedPod | None:
        uid = manifest["metadata"].get("uid")
        found = self._by_uid.get(uid) or self._by_name.get(_key(manifest))
        return None if found is None or (uid and found.uid and uid != found.uid) else found

    def create_pod(self, time: float, manifest: Manifest) -> None:
        """Add a pod as it was created."""
        if manifest["metadata"].get("uid") not in self._by_uid:
            pod = self._add(manifest, max(time, self.begin), pinned=True)
            if node := at(manifest, "spec.nodeName"):
                pod.row.start, pod.row.node = pod.row.submit, node

    def find_pod(self, time: float, manifest: Manifest) -> None:
        """Add a pod whose creation was not observed, unless it is known or had ended before the history began."""
        if self._find(manifest) is not None:
            return
        if at(manifest, "status.phase") in END_STATES and not finished_at(manifest) > self.begin:
            return
        created = seconds(manifest["metadata"].get("creationTimestamp"))
        row = self._add(manifest, min(created, time) if created > self.begin else self.begin, pinned=False).row
        if not created > self.begin:
            self.has_older = True
            self.record.changes["there before the history began: run times are what was left"] += 1
        if row.start is None and (node := at(manifest, "spec.nodeName")):
            bound = bound_at(manifest)
            row.start, row.node = max(min(bound, time), row.submit) if bound > row.submit else row.submit, node

    def _add(self, manifest: Manifest, submit: float, *, pinned: bool) -> ObservedPod:
        key, meta = _key(manifest), manifest["metadata"]
        if wrong := [label for label, value in (meta.get("labels") or {}).items() if not isinstance(value, str)]:
            raise InputError(f"Pod: metadata.labels.{wrong[0]}: must be a string")
        if (earlier := self._by_name.get(key)) is not None:  # a name is free only when its pod is gone
            self._end(earlier, min(submit, earlier.row.end or submit), earlier.row.state or "killed")
            earlier.is_closed = True
        row = self.record.add_pod(as_member(manifest), submit, pinned=pinned)
        stamp = seconds(meta.get("creationTimestamp"))
        is_older = stamp < submit == self.begin and not pinned
        created = stamp if is_older else submit
        index = (meta.get("annotations") or {}).get(COMPLETION_INDEX) or (meta.get("labels") or {}).get(
            COMPLETION_INDEX
        )
        requests = hash(repr(requests_of(manifest)))
        pod = ObservedPod(row, meta.get("uid"), created, requests, Links.of(manifest), index, marks_of(manifest))
        self._by_name[key] = pod
        self._all.append(pod)
        if pod.uid:
            self._by_uid[pod.uid] = pod
        if (binding := self._bindings.pop(key, None)) and binding[0] > submit - RESOLUTION_S:
            row.start, row.node = max(binding[0], submit), binding[1]
        return pod

    def bind_pod(self, time: float, manifest: Manifest, node: str | None) -> None:
        """Start a pod. Only the metadata of ``manifest`` is read."""
        pod = self._find(manifest)
        if pod is None or (pod.is_closed and not manifest["metadata"].get("uid")):
            self._bindings[_key(manifest)] = time, node
        elif not pod.is_closed:
            pod.row.start, pod.row.node = max(time, pod.row.submit), node

    def update_pod(self, time: float, manifest: Manifest, *, is_deletion: bool = False) -> None:
        """Apply a later state of a known pod, which may have only the fields that changed."""
        pod = self._find(manifest)
        if pod is None or pod.is_closed:
            return
        pod.links = pod.links.completed(manifest)
        row, phase = pod.row, at(manifest, "status.phase")
        if row.start is None and (node := at(manifest, "spec.nodeName")):
            row.start, row.node = max(dated(time, bound_at(manifest)), row.submit), node
        if (requests := requests_of(manifest)) and hash(repr(requests)) != pod.requests:
            self._fixed.note("resized-pods", "/".join(_key(manifest)))
            row.measured = (Measured(row.name, is_resized=True),)
        is_whole = "apiVersion" in manifest
        if is_whole and marks_of(manifest) != pod.marks:
            self._fixed.note("changed-pods", "/".join(_key(manifest)))
        row.disruption = disruption_of(manifest) or row.disruption
        was_deleted = row.end is not None
        if phase in END_STATES or (is_deletion and not row.restarts and _has_stopped(manifest)):
            is_stopped = was_deleted or (row.restarts and phase == "Succeeded") or phase not in END_STATES
            finished = finished_at(manifest)
            is_held = is_deletion and row.restarts and is_stopped
            is_plausible = finished > (row.start or row.submit) - RESOLUTION_S
            end = dated(time, finished) if is_plausible and not is_held else time
            self._end(pod, end, "killed" if is_stopped else END_STATES[phase])
            pod.is_closed = True
        elif is_deletion or manifest["metadata"].get("deletionTimestamp"):
            self._end(pod, max(time, row.end or time), "killed")

    def delete_namespace(self, time: float, namespace: str) -> None:
        """Delete all pods of a namespace."""
        for (own, _), pod in self._by_name.items():
            if own == namespace and pod.row.end is None:
                self._end(pod, time, "killed")

    def _end(self, pod: ObservedPod, time: float, state: str) -> None:
        row = pod.row
        row.end, row.state = max(time, row.start or row.submit), "pending" if row.start is None else state
        pod.stopped = min(pod.stopped, row.end)
        pod.is_closed = row.start is None

    # -- other objects ----------------------------------------------------------------------------------------

    def update_object(self, time: float, manifest: Manifest, *, is_creation: bool) -> None:
        """Apply a state of any other object. Queues keep their lifetimes, and budgets also their earlier specs."""
        objects = self.record.objects
        if old := objects.find(manifest):
            self._fixed.compare_object(old, manifest)
        objects.add(manifest)
        created = seconds(at(manifest, "metadata.creationTimestamp"))
        if is_creation:
            created = dated(time, created)
        if GroupKind.of(manifest) in KUEUE_CONFIGURATION:
            objects.kueue.lifetimes.create(created, manifest)
            objects.kueue.lifetimes.see(time, manifest)
        elif GroupKind.of(manifest) == NODE_POOL:
            objects.node_pools.create(created, manifest)
        elif manifest["kind"] == PodDisruptionBudget.KIND:
            self.record.budgets.update(created if is_creation else time, manifest, created)

    def delete_object(self, time: float, manifest: Manifest) -> None:
        """Note that such an object is gone. Only its kind, namespace and name are read."""
        if manifest["kind"] == PodDisruptionBudget.KIND:
            self.record.budgets.delete(time, manifest)
        elif manifest["kind"] == NODE_POOL.kind:
            self.record.objects.node_pools.delete(manifest)
        elif manifest["kind"] in TIMED_KINDS:
            self.record.objects.kueue.lifetimes.delete(time, manifest)

    # -- the trace --------------------------------------------------------------------------------------------

    def unknown_nodes(self) -> list[str]:
        """List the nodes that pods ran on, and that never appeared with their size."""
        return sorted(name for name in {pod.row.node for pod in self._all} if name and not self.nodes.state(name))

    def trace(self, name: str, manifest: Manifest) -> Trace:
        """Build the trace, with these fields in its manifest. This ends the history."""
        if self._bindings:
            self.drops["bindings of pods whose creation is not in the log"] += len(self._bindings)
        nodes, events = self.nodes.rows(self.record)
        if nodes and (names := self.unknown_nodes()):
            text = f"Nodes that pods ran on are missing ({len(names):,}, such as {names[0]})"
            self.record.warn("missing-nodes", text, count=len(names), names=names)
        for node in self.nodes.with_changed_protections():
            self._fixed.note("changed-nodes", node)
        for pool in self.record.objects.node_pools.changed_since(self.begin):
            self._fixed.note("changed-node-pools", pool)
        self._fixed.warn(self.record)
        HistoryJobs(self.record, self.submissions, self.begin).convert(self._all)
        self._forget_objects()
        facts = {**manifest, "drops": dict(self.drops), "importer_version": JOB_HISTORY_VERSION}
        return self.record.trace(nodes, name=name, manifest=facts, node_events=events, end=self.end)

    def _forget_objects(self) -> None:
        """Free their memory for the tables."""
        self.submissions = Submissions()
        self._by_uid.clear()
        self._by_name.clear()
        self._all.clear()


def gap_warning(subject: str, gaps: Iterable[tuple[float, float]]) -> str:
    """Describe the times in which a cluster was not observed. ``subject`` begins the sentence."""
    spans: list[tuple[float, float]] = []
    for since, until in sorted(gaps):
        if spans and since <= spans[-1][1]:
            since, until = spans[-1][0], max(until, spans.pop()[1])
        spans.append((since, until))
    longest = sorted(sorted(spans, key=lambda span: span[0] - span[1])[:3])
    named = ", ".join(f"{until - since:,.0f} s from {unix_timestamp(since)}" for since, until in longest)
    return (
        f"{subject} {nouns.count(len(spans), 'gap')} ({'the longest: ' if spans[3:] else ''}{named}): "
        "pods that came and went within one may be missing, and the times of deletions in it are estimates"
    )


def _key(manifest: Manifest) -> tuple[str, str]:
    return namespace_of(manifest), manifest["metadata"].get("name") or ""


def _has_stopped(pod: Manifest) -> bool:
    statuses = at(pod, "status.containerStatuses")
    return bool(statuses) and all(at(status, "state.terminated") for status in statuses)
