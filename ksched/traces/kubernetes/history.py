"""Turn the changes of a cluster's pods and nodes into a trace. Audit logs and recordings share these rules.

- A pod is submitted when it is created and starts when it is bound. One that is older than the history is submitted at
  its beginning.
- It ends when its containers finished, or else with the last step of its deletion, since it holds its node until the
  kubelet has stopped it. A pod that is deleted while pending never ran.
- Pods are identified by their uids, because a StatefulSet reuses names.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ksched.errors import InputError
from ksched.traces.kubernetes.cluster_record import ClusterRecord, RecordedPod, seconds
from ksched.traces.kubernetes.node_history import NodeHistory
from ksched.traces.kubernetes.reduction import at, has_restricting_volumes, namespace_of
from ksched.traces.kubernetes.states import (
    END_STATES,
    bound_at,
    disruption_of,
    finished_at,
    requests_of,
)
from ksched.traces.trace import Trace

Manifest = Mapping[str, Any]
_RESOLUTION_S = 2
"""Objects have timestamps in whole seconds, so the time of an event that is this close to one is more precise."""


def dated(time: float, stamp: float) -> float:
    """Return when a change that was observed at ``time`` happened, given the object's own ``stamp`` or NaN."""
    return stamp if abs(time - stamp) > _RESOLUTION_S else time


@dataclass(slots=True)
class _Pod:
    """A pod's row. Its end can still move until it ``is_closed``."""

    row: RecordedPod
    uid: str | None
    created: float
    requests: int
    is_closed: bool = False


class History:
    """The pods and nodes of a cluster from ``begin`` to ``end``, in Unix seconds. Memory grows with their number.

    The changes of each object must arrive in order. ``has_older`` is whether one existed before the first of them.
    """

    def __init__(self, begin: float, record: ClusterRecord) -> None:
        self.record = record
        self.begin = self.end = begin
        self.drops: Counter[str] = Counter()
        self.has_older = False
        self._by_uid: dict[str, _Pod] = {}
        self._by_name: dict[tuple[str, str], _Pod] = {}
        self._all: list[_Pod] = []
        self._bindings: dict[tuple[str, str], tuple[float, str | None]] = {}
        """Those of pods that are not known yet."""
        self.nodes = NodeHistory(begin)

    # -- pods -------------------------------------------------------------------------------------------------

    def knows(self, manifest: Manifest) -> bool:
        """Return whether this pod or node has appeared."""
        if manifest.get("kind") == "Node":
            return manifest["metadata"]["name"] in self.nodes
        return self._find(manifest) is not None

    def _find(self, manifest: Manifest) -> _Pod | None:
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

    def _add(self, manifest: Manifest, submit: float, *, pinned: bool) -> _Pod:
        key, meta = _key(manifest), manifest["metadata"]
        if wrong := [label for label, value in (meta.get("labels") or {}).items() if not isinstance(value, str)]:
            raise InputError(f"Pod: metadata.labels.{wrong[0]}: must be a string")
        if (earlier := self._by_name.get(key)) is not None:  # a name is free only when its pod is gone
            self._end(earlier, min(submit, earlier.row.end or submit), earlier.row.state or "killed")
            earlier.is_closed = True
        row, created = self.record.add_pod(manifest, submit, pinned=pinned), seconds(meta.get("creationTimestamp"))
        pod = _Pod(row, meta.get("uid"), created if created < submit else submit, hash(repr(requests_of(manifest))))
        self._by_name[key] = pod
        self._all.append(pod)
        if pod.uid:
            self._by_uid[pod.uid] = pod
        if (binding := self._bindings.pop(key, None)) and binding[0] > submit - _RESOLUTION_S:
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
        row, phase = pod.row, at(manifest, "status.phase")
        if row.start is None and (node := at(manifest, "spec.nodeName")):
            row.start, row.node = max(dated(time, bound_at(manifest)), row.submit), node
        if (requests := requests_of(manifest)) and hash(repr(requests)) != pod.requests:
            self.record.warn("resized-pods", "pods that were resized in place keep their first requests")
        row.disruption = disruption_of(manifest) or row.disruption
        was_deleted = row.end is not None
        if phase in END_STATES or (is_deletion and not row.restarts and _has_stopped(manifest)):
            is_stopped = was_deleted or (row.restarts and phase == "Succeeded") or phase not in END_STATES
            finished = finished_at(manifest)
            is_held = is_deletion and row.restarts and is_stopped
            is_plausible = finished > (row.start or row.submit) - _RESOLUTION_S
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

    def _end(self, pod: _Pod, time: float, state: str) -> None:
        row = pod.row
        row.end, row.state = max(time, row.start or row.submit), "pending" if row.start is None else state
        pod.is_closed = row.start is None

    # -- the trace --------------------------------------------------------------------------------------------

    def unknown_nodes(self) -> list[str]:
        """List the nodes that pods ran on, and that never appeared with their size."""
        return sorted(name for name in {pod.row.node for pod in self._all} if name and not self.nodes.state(name))

    def trace(self, name: str, manifest: Manifest) -> Trace:
        """Build the trace, with these fields in its manifest."""
        if self._bindings:
            self.drops["bindings of pods whose creation is not in the log"] += len(self._bindings)
        nodes, events = self.nodes.rows(self.record)
        if nodes and (names := self.unknown_nodes()):
            text = f"Nodes that pods ran on are missing ({len(names):,}, such as {names[0]})"
            self.record.warn("missing-nodes", text, count=len(names), names=names)
        self.record.pods = [pod.row for pod in sorted(self._all, key=self._order)]
        facts = {**manifest, "drops": dict(self.drops)}
        return self.record.trace(nodes, name=name, manifest=facts, node_events=events, end=self.end)

    def _order(self, pod: _Pod) -> tuple[float, bool, bool, float]:
        """Submit the initial pods that were running first, and of those the ones that few nodes may suit."""
        row = pod.row
        if pod.created >= self.begin or row.submit > self.begin:
            return row.submit, True, True, row.submit
        is_free = row.spec.keys().isdisjoint(("nodeSelector", "affinity")) and not has_restricting_volumes(row.spec)
        return row.submit, row.start != row.submit, is_free, pod.created


def _key(manifest: Manifest) -> tuple[str, str]:
    return namespace_of(manifest), manifest["metadata"].get("name") or ""


def _has_stopped(pod: Manifest) -> bool:
    statuses = at(pod, "status.containerStatuses")
    return bool(statuses) and all(at(status, "state.terminated") for status in statuses)
