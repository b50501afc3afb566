"""Follow the nodes of a cluster's history: when they join, how they change, and how they leave."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any

from ksched.objects import Node
from ksched.objects.manifests import parse
from ksched.objects.wellknown import NODE_POOL_LABEL
from ksched.traces.kubernetes.cluster_record import ClusterRecord, RecordedPod, seconds
from ksched.traces.kubernetes.departures import NodeLife
from ksched.traces.kubernetes.node_rows import node_differences, usable_node
from ksched.traces.kubernetes.reduction import Json, at
from ksched.traces.kubernetes.states import disruption_annotations, node_essence, node_state
from ksched.traces.schema import NodeEventKind

Manifest = Mapping[str, Any]


@dataclass(slots=True)
class _Node:
    """A node's states, each with its time, and the times at which it joined and left, alternately."""

    steps: list[float]
    states: list[tuple[float, Json]] = field(default_factory=list)
    created: float = 0

    @property
    def is_there(self) -> bool:
        return len(self.steps) % 2 == 1


class NodeHistory:
    """The nodes of a history that starts at ``begin``. ``has_older`` is whether one existed before."""

    def __init__(self, begin: float) -> None:
        self.has_older = False
        self._begin = begin
        self._latest = begin
        self._nodes: dict[str, _Node] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._nodes

    def state(self, name: str) -> Json | None:
        """Return the latest state of a node."""
        node = self._nodes.get(name)
        return node.states[-1][1] if node and node.states else None

    def update(self, time: float, manifest: Manifest, *, joined: float | None = None) -> None:
        """Apply a state of a node. ``joined`` is when it was created, if this is its first state."""
        name, state = manifest["metadata"]["name"], node_state(manifest)
        node = self._nodes.get(name)
        if node is None:
            first = seconds(manifest["metadata"].get("creationTimestamp")) if joined is None else joined
            is_new = first > self._begin or (joined is not None and first == self._begin)
            node = self._nodes[name] = _Node([min(first, time) if is_new else -math.inf], created=first)
            self.has_older |= not is_new
        elif joined is not None and not node.is_there:
            time = max(joined, node.steps[-1])
            node.steps.append(time)
        elif not node.is_there and manifest["metadata"].get("deletionTimestamp"):
            node.steps[-1] = max(time, node.steps[-1])  # a finalizer holds the node while Karpenter drains it
        self._latest = max(self._latest, time)
        has_size = "allocatable" in state["status"] or "capacity" in state["status"]
        if has_size and (not node.states or node_essence(state) != node_essence(node.states[-1][1])):
            parse(state, lenient=True)
            node.states.append((time, state))

    def delete(self, time: float, name: str) -> None:
        """Remove a node."""
        node = self._nodes.get(name)
        if node is not None and node.is_there:
            node.steps.append(max(time, node.steps[-1], self._begin))
            self._latest = max(self._latest, time)

    def with_changed_protections(self) -> Iterator[str]:
        """Name the nodes whose annotations for autoscalers changed."""
        for name, node in self._nodes.items():
            annotations = [disruption_annotations(state) for _, state in node.states]
            if any(later != annotations[0] for later in annotations):
                yield name

    def rows(self, record: ClusterRecord) -> tuple[list[tuple[Node, Json]], list[Json]]:
        """Return the arguments ``nodes`` and ``node_events`` of :meth:`ClusterRecord.trace`, and note node details."""
        nodes = []
        events: list[Json] = []
        pods = _pods_by_node(record.pods)
        observed_until = max([self._latest, *(pod.end or pod.start or pod.submit for pod in record.pods)])
        for name, node in self._nodes.items():
            states = _parsed_states(node)
            if not states:
                continue
            lives = list(_lives(node, pods[name], observed_until))
            times = {}
            if node.steps[0] >= self._begin:
                times["join"] = node.steps[0]
            if not node.is_there:
                times["leave"] = node.steps[-1]
                record.node_details[name]["departure"] = lives[-1].departure().value
            if node.created > 0 and NODE_POOL_LABEL in states[-1].metadata.labels:  # only Karpenter's nodes expire
                record.node_details[name]["created"] = round(node.created)
            if provisioning := lives[0].provisioning():
                record.node_details[name].update(provisioning)
            nodes.append((states[0], times))
            events += [{"node": name, **event} for event in _node_events(node, states, lives)]
        events.sort(key=lambda event: event["time"])
        return nodes, events


def _pods_by_node(pods: Sequence[RecordedPod]) -> defaultdict[str, list[RecordedPod]]:
    """Group the pods that a drain would evict."""
    by_node = defaultdict(list)
    for pod in pods:
        if pod.node and at(json.loads(pod.metadata), "owner.kind") not in ("DaemonSet", "Node"):
            by_node[pod.node].append(pod)
    return by_node


def _lives(node: _Node, pods: Sequence[RecordedPod], observed_until: float) -> Iterator[NodeLife]:
    """Yield a life for each time that a node of this name joined."""
    previous_end = -math.inf
    for begin, end in zip_longest(node.steps[::2], node.steps[1::2], fillvalue=math.inf):
        specs = [(time, state["spec"]) for time, state in node.states if begin <= time <= end]
        own = [pod for pod in pods if pod.start is not None and previous_end <= pod.start < end]
        yield NodeLife(begin, end, specs, own, observed_until)
        previous_end = end


def _node_events(node: _Node, states: Sequence[Node], lives: Sequence[NodeLife]) -> Iterator[Json]:
    """Yield a node's events. At one instant, a drain comes after its cordon."""
    for life, left, returned in zip(lives, node.steps[1::2], node.steps[2::2], strict=False):
        yield {"time": left, "kind": NodeEventKind.REMOVE, "value": life.departure().value}
        yield {"time": returned, "kind": NodeEventKind.ADD}
    for (time, _), old, new in zip(node.states[1:], states, states[1:], strict=False):
        yield from ({"time": time, **change} for change in node_differences(old, new))
    for life in lives:
        yield from life.events()


def _parsed_states(node: _Node) -> list[Node]:
    """Parse a node's states. A trace cannot add a resource, so one from a device plugin counts from the start."""
    later: Json = {}
    parsed = []
    for _, state in reversed(node.states):
        status = state["status"]
        later = later | (status.get("allocatable") or status["capacity"])
        parsed.append(usable_node(Node.model_validate({**state, "status": {**status, "allocatable": later}})))
    return parsed[::-1]
