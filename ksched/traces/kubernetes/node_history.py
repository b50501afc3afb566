"""Follow the nodes of a cluster's history: when they join, how they change, and how they leave."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from ksched.objects import Node
from ksched.objects.manifests import parse
from ksched.traces.kubernetes.cluster_record import ClusterRecord, seconds
from ksched.traces.kubernetes.node_rows import node_differences, usable_node
from ksched.traces.kubernetes.reduction import Json
from ksched.traces.kubernetes.states import node_essence, node_state
from ksched.traces.schema import NodeEventKind

Manifest = Mapping[str, Any]


@dataclass(slots=True)
class _Node:
    """A node's states, each with its time, and the times at which it joined and left, alternately."""

    steps: list[float]
    states: list[tuple[float, Json]] = field(default_factory=list)

    @property
    def is_there(self) -> bool:
        return len(self.steps) % 2 == 1


class NodeHistory:
    """The nodes of a history that starts at ``begin``. ``has_older`` is whether one existed before."""

    def __init__(self, begin: float) -> None:
        self.has_older = False
        self._begin = begin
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
            node = self._nodes[name] = _Node([min(first, time) if is_new else -math.inf])
            self.has_older |= not is_new
        elif joined is not None and not node.is_there:
            time = max(joined, node.steps[-1])
            node.steps.append(time)
        has_size = "allocatable" in state["status"] or "capacity" in state["status"]
        if has_size and (not node.states or node_essence(state) != node_essence(node.states[-1][1])):
            parse(state, lenient=True)
            node.states.append((time, state))

    def delete(self, time: float, name: str) -> None:
        """Remove a node."""
        node = self._nodes.get(name)
        if node is not None and node.is_there:
            node.steps.append(max(time, node.steps[-1], self._begin))

    def _node_events(self, name: str, node: _Node, states: list[Node]) -> Iterator[Json]:
        for number, time in enumerate(node.steps[1 : None if node.is_there else -1]):
            yield {"node": name, "time": time, "kind": NodeEventKind.ADD if number % 2 else NodeEventKind.REMOVE}
        for (time, _), old, new in zip(node.states[1:], states, states[1:], strict=False):
            yield from ({"node": name, "time": time, **change} for change in node_differences(old, new))

    def rows(self, record: ClusterRecord) -> tuple[list[tuple[Node, Json]], list[Json]]:
        """Return the arguments ``nodes`` and ``node_events`` of :meth:`ClusterRecord.trace`."""
        nodes = []
        events: list[Json] = []
        for name, node in self._nodes.items():
            if states := _parsed_states(node):
                life = {"join": node.steps[0]} if node.steps[0] >= self._begin else {}
                nodes.append((states[0], life if node.is_there else life | {"leave": node.steps[-1]}))
                events += self._node_events(name, node, states)
        events.sort(key=lambda event: event["time"])
        return nodes, events


def _parsed_states(node: _Node) -> list[Node]:
    """Parse a node's states. A trace cannot add a resource, so one from a device plugin counts from the start."""
    later: Json = {}
    parsed = []
    for _, state in reversed(node.states):
        status = state["status"]
        later = later | (status.get("allocatable") or status["capacity"])
        parsed.append(usable_node(Node.model_validate({**state, "status": {**status, "allocatable": later}})))
    return parsed[::-1]
