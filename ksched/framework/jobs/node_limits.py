"""The filter through which a job plan restricts the nodes of its pods."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from functools import partial
from operator import ne
from typing import NamedTuple

import numpy as np

from ksched.framework.cycle import Cycle
from ksched.framework.events import NODE, POD, Action, ClusterEvent, EventToRegister
from ksched.framework.protocols import Reject
from ksched.framework.status import Status
from ksched.objects import Node
from ksched.tables import NodeTable, NodeView, PodView
from ksched.tables.arrays import BoolArray

_SKIP = Status.skip()
Labels = tuple[tuple[str, str], ...]
"""Node labels as sorted pairs of key and value."""


def has_labels(node: Node, labels: Labels) -> bool:
    """Return whether a node has all of these labels."""
    return all(node.metadata.labels.get(key) == value for key, value in labels)


class NodeLimits(NamedTuple):
    """How many of the pods ``uids`` each named node may receive."""

    counts: dict[str, int]
    uids: list[str]
    table: NodeTable
    devices: dict[str, list[tuple[int, ...]]] | None = None
    """The GPU devices for each pod that a node receives, in turn."""

    def devices_on(self, node: str, pod: PodView) -> tuple[int, ...] | None:
        """Return the planned devices for a pod that is about to get a node, if they are free."""
        if not self.devices or pod.gpu is None:
            return None
        unused = list(self.devices.get(node, ()))
        for uid in self.uids:
            if uid != pod.uid and self.table.node_of(uid) == node and self.table.devices_of(uid) in unused:
                unused.remove(self.table.devices_of(uid))
        free = self.table.devices.free_on(self.table.index[node])
        for devices in unused:
            if len(devices) == pod.gpu.count and all(free[device] >= pod.gpu.milli for device in devices):
                return devices
        return None

    def exhausted(self) -> BoolArray:
        """Return the nodes that may receive no more of them, bool[nodes]."""
        left = dict(self.counts)
        index = self.table.index
        for node in map(self.table.node_of, self.uids):
            if node in left:
                left[node] -= 1
        mask = np.ones(self.table.n, dtype=np.bool_)
        mask[[index[node] for node, count in left.items() if count > 0 and node in index]] = False
        return mask


class PlannedNodes:
    """Keeps pods on the nodes that the job policy allows. Profiles with a job policy get it automatically."""

    name = "PlannedNodes"
    skips_unconcerned_pods = True

    def __init__(self) -> None:
        self.limits: dict[str, NodeLimits] = {}
        """By uid."""
        self.labels: dict[str, Labels] = {}
        """The labels that a pod's node must have, by uid."""

    def concerns(self, pod: PodView) -> bool:
        """Return whether a plan restricts the pod's nodes."""
        return pod.uid in self.limits or pod.uid in self.labels

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when a node is added or relabelled, or a pod leaves its node.

        A binding must not count: a gang that preempts in vain would be retried as soon as its victim's replacement is
        bound, and preempt that too.
        """
        nodes = ClusterEvent(NODE, Action.ADD | Action.UPDATE_NODE_LABEL)
        return EventToRegister(nodes), EventToRegister(ClusterEvent(POD, Action.DELETE))

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        return None if self.concerns(pod) else _SKIP

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        rejects = []
        for key, value in self.labels.get(pod.uid, ()):
            lacking = nodes.per_label(key, partial(ne, value), np.bool_)
            reason = f"node(s) lacked the label {key}={value} that the pod was admitted for"
            rejects.append(Reject(lacking, reason, resolvable=False))
        if pod.uid in self.limits:
            exhausted = nodes.of_rows(self.limits[pod.uid].exhausted())
            rejects.append(Reject(exhausted, "node(s) were excluded by the job policy's plan", resolvable=False))
        return rejects

    def sign_pod(self, pod: PodView) -> Hashable | None:
        return None if pod.uid in self.limits else self.labels.get(pod.uid, ())
