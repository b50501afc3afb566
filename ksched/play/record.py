"""The recorded history of a scenario. Times are virtual, in ns."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from ksched.features.faults.injector import FaultRecord

Spells = list[tuple[int, int | None]]
"""Time intervals; the last may be open."""


@dataclass
class PodRecord:
    """One pod. A time is None if its event did not happen."""

    key: str
    workload: str
    """The name of its Deployment, Job or other owner; without one, its own."""
    requests: Mapping[str, int]
    created_ns: int
    node: str | None = None
    bound_ns: int | None = None
    started_ns: int | None = None
    ended_ns: int | None = None
    waited_for: str = ""
    """The scheduler's last failure message."""


@dataclass
class NodeRecord:
    """One node."""

    name: str
    capacity: Mapping[str, int]
    remarks: tuple[str, ...]
    """Its custom labels and taints."""
    present: Spells = field(default_factory=list)
    """When the node existed."""
    down: Spells = field(default_factory=list)
    """When its machine was off."""


class Request(NamedTuple):
    """A request to a Service, and the pod that answered it, if any."""

    at_ns: int
    name: str
    pod: str | None


@dataclass
class Record:
    """The history of one cluster."""

    title: str
    span_ns: int
    nodes: dict[str, NodeRecord]
    pods: dict[str, PodRecord]
    """By uid, in the order of their creation."""
    marks: list[tuple[int, str]] = field(default_factory=list)
    """The time and title of each step."""
    requests: list[Request] = field(default_factory=list)
    faults: list[FaultRecord] = field(default_factory=list)

    def calls(self) -> dict[str, list[Request]]:
        """Group the requests by caller and Service, keyed by a summary of their outcomes."""
        by_name: dict[str, list[Request]] = {}
        for request in self.requests:
            by_name.setdefault(request.name, []).append(request)
        return {
            f"{name}: {len(requests)} requests, {sum(one.pod is None for one in requests)} lost": requests
            for name, requests in by_name.items()
        }
