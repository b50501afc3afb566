"""TaintToleration: NoSchedule and NoExecute taints reject, PreferNoSchedule taints cost score.

Upstream: pkg/scheduler/framework/plugins/tainttoleration/taint_toleration.go
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence

import numpy as np

from ksched.framework import (
    DEFAULT_FEATURES,
    Action,
    ClusterEvent,
    Cycle,
    DefaultNormalizer,
    EventToRegister,
    Features,
    Reject,
)
from ksched.framework.events import NODE, TARGET_POD
from ksched.objects import Node, Taint, Toleration, find_untolerated, tolerates
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array

HARD_EFFECTS = ("NoSchedule", "NoExecute")
SOFT_EFFECT = "PreferNoSchedule"

_CONDITIONS = {
    "node.kubernetes.io/not-ready": "the node must become ready: its kubelet reports that it is not",
    "node.kubernetes.io/unreachable": "the node must be reachable: its kubelet no longer reports",
    "node.kubernetes.io/unschedulable": "uncordon the node",
    "node.kubernetes.io/memory-pressure": "the node is short of memory",
    "node.kubernetes.io/disk-pressure": "the node is short of disk space",
    "node.kubernetes.io/pid-pressure": "the node is short of process ids",
    "node.kubernetes.io/network-unavailable": "the node's network must be set up",
    "node.cloudprovider.kubernetes.io/uninitialized": "the cloud controller manager must initialise the node",
}
"""Remedies for the taints that Kubernetes itself sets."""


class TaintToleration:
    """Rejects nodes with untolerated taints and prefers those with fewer untolerated PreferNoSchedule taints."""

    name = "TaintToleration"
    node_local = True
    ignores_amounts = True
    normalizer = DefaultNormalizer(reverse=True)

    def __init__(self, features: Features = DEFAULT_FEATURES) -> None:
        self._text = features.texts.untolerated_taint

    def signature(self, pod: PodView) -> Hashable:
        return tuple((t.key, t.operator, t.value, t.effect) for t in pod.tolerations)

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when an added or updated node is tolerated, or tolerations are added."""
        return (
            EventToRegister(ClusterEvent(NODE, Action.ADD | Action.UPDATE), _tolerated_now),
            EventToRegister(ClusterEvent(TARGET_POD, Action.UPDATE_POD_TOLERATION)),
        )

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Name the first untolerated taint of a node only, as upstream does. Unresolvable."""
        reasons: dict[str, int] = {}

        def verdict(taints: tuple[Taint, ...]) -> int:
            taint = find_untolerated(taints, pod.tolerations, HARD_EFFECTS)
            if taint is None:
                return -1
            text = self._text.format(key=taint.key, value=taint.value or "")
            return reasons.setdefault(text, len(reasons))

        codes = nodes.per_taints(verdict, np.int64)
        return [Reject(codes == number, text, resolvable=False) for text, number in reasons.items()]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report every untolerated taint."""
        hard = [taint for taint in node.objects[0].spec.taints if taint.effect in HARD_EFFECTS]
        bad = [taint for taint in hard if not any(tolerates(toleration, taint) for toleration in pod.tolerations)]
        remedies = [_CONDITIONS.get(taint.key or "") or _remedy(taint, pod.tolerations) for taint in bad]
        return list(dict.fromkeys(remedies))

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Count the untolerated PreferNoSchedule taints; the normaliser reverses the order."""
        # A toleration for another effect does not apply to a soft taint.
        tolerations = [t for t in pod.tolerations if not t.effect or t.effect == SOFT_EFFECT]

        def intolerable(taints: tuple[Taint, ...]) -> int:
            soft = [taint for taint in taints if taint.effect == SOFT_EFFECT]
            return sum(not any(tolerates(t, taint) for t in tolerations) for taint in soft)

        return nodes.per_taints(intolerable, np.int64)


def _remedy(taint: Taint, tolerations: Sequence[Toleration]) -> str:
    """Describe the taint and the pod's tolerations with the same key or key domain."""
    key = taint.key or ""
    domain = key.partition("/")[0] + "/"
    near = ", ".join(_written(t) for t in tolerations if t.key == key or (t.key or "").startswith(domain))
    only = f" (it tolerates {near})" if near else ""
    return f"the pod does not tolerate taint {_written(taint)}{only}: add a toleration, or remove the taint"


def _written(one: Taint | Toleration) -> str:
    """Format a taint as kubectl does: "key=value:effect"."""
    return f"{one.key}{'=' if one.value else ''}{one.value or ''}:{one.effect or 'any effect'}"


def _tolerated_now(pod: PodView, old: Node | None, new: Node) -> bool:
    """Return whether the node has become tolerated (upstream: isSchedulableAfterNodeChange)."""
    return _tolerates(pod, new) and (old is None or not _tolerates(pod, old))


def _tolerates(pod: PodView, node: Node) -> bool:
    return find_untolerated(node.spec.taints, pod.tolerations, HARD_EFFECTS) is None


def tolerated_nodes(pod: PodView, nodes: NodeView) -> BoolArray:
    """Return the nodes whose scheduling taints the pod tolerates, bool[n]."""
    return nodes.per_taints(lambda taints: find_untolerated(taints, pod.tolerations, HARD_EFFECTS) is None, np.bool_)
