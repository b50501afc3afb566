"""RemovePodsViolatingNodeAffinity: pods on nodes whose labels changed after placement."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import numpy as np
from pydantic import Field

from ksched.framework.descheduling import DeschedulingCycle
from ksched.objects import NodeAffinity
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray
from ksched_plugins.descheduler.eligible import eligible, matching
from ksched_plugins.descheduler.selection import SelectingArgs
from ksched_plugins.kubernetes.node_selection import term_matches

AffinityType = Literal[
    "requiredDuringSchedulingIgnoredDuringExecution", "preferredDuringSchedulingIgnoredDuringExecution"
]
_REQUIRED: AffinityType = "requiredDuringSchedulingIgnoredDuringExecution"


class NodeAffinityArgs(SelectingArgs):
    """``nodeAffinityType``: whether required or preferred node affinity counts, or both."""

    node_affinity_type: tuple[AffinityType, ...] = Field((_REQUIRED,), min_length=1)

    def upstream_errors(self) -> list[str]:
        """List what upstream's validation objects to."""
        return [] if "node_affinity_type" in self.model_fields_set else ["nodeAffinityType must be set"]


class RemovePodsViolatingNodeAffinity:
    """Evicts pods whose node violates their required node affinity, or is not the one that they prefer most."""

    name = "RemovePodsViolatingNodeAffinity"
    Args = NodeAffinityArgs

    def __init__(self, args: NodeAffinityArgs | None = None) -> None:
        self._args = args or NodeAffinityArgs()

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select violating pods that fit on some node, evaluating each distinct spec once."""
        for kind in self._args.node_affinity_type:
            violating: dict[object, BoolArray] = {}
            for row, name in enumerate(nodes.names.tolist()):
                for pod in filter(self._args.selects, cycle.pods_on(name)):
                    if pod.info not in violating:
                        violating[pod.info] = _violating(kind, pod, nodes)
                    # For a preference, upstream is satisfied if the pod fits on its own node.
                    if violating[pod.info][row] and (
                        (kind != _REQUIRED and eligible(pod, nodes)[row] and not nodes.unschedulable[row])
                        or cycle.fits(pod).any()
                    ):
                        yield pod


def _violating(kind: AffinityType, pod: PodView, nodes: NodeView) -> BoolArray:
    """Return the nodes that the pod should leave, bool[n]. A nodeSelector only counts beside required affinity."""
    rules = (pod.spec.affinity and pod.spec.affinity.node_affinity) or NodeAffinity()
    if kind == _REQUIRED:
        return ~matching(pod, nodes) & (rules.required_during_scheduling_ignored_during_execution is not None)
    weights = np.zeros(len(nodes), dtype=np.int64)
    for term in rules.preferred_during_scheduling_ignored_during_execution:
        if term.weight and term.preference is not None:
            weights += term.weight * term_matches(term.preference, nodes)
    worse: BoolArray = weights < weights.max()
    return worse
