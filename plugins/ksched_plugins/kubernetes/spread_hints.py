"""Queueing hints of PodTopologySpread.

Upstream: podtopologyspread/plugin.go isSchedulableAfterPodChange, isSchedulableAfterNodeChange. Pods that fall under
default constraints are always requeued: their selectors are unknown outside a scheduling cycle.
"""

from __future__ import annotations

from ksched.objects import Node, Pod
from ksched.tables import PodView
from ksched_plugins.kubernetes.spread_constraints import HARD, selector_of


def after_pod_change(pod: PodView, old: Pod | None, new: Pod | None) -> bool:
    """Return whether a change to a placed pod in the namespace affects a constraint's count.

    Also true if the pod itself is counted differently, or has a new toleration and a constraint honours taints.
    """
    constraints = [c for c in pod.spec.topology_spread_constraints if c.when_unsatisfiable == HARD]
    if not constraints:
        return True
    changed = [other for other in (old, new) if other is not None]
    if old is not None and new is not None and not new.spec.node_name:  # the pod itself
        if old.spec.tolerations != new.spec.tolerations and any(c.node_taints_policy == "Honor" for c in constraints):
            return True
    elif any(not other.spec.node_name or (other.namespace or "default") != pod.namespace for other in changed):
        return False
    selectors = [selector_of(constraint, pod.labels) for constraint in constraints]
    if old is not None and new is not None:
        return any(s.matches(old.metadata.labels) != s.matches(new.metadata.labels) for s in selectors)
    return any(s.matches(other.metadata.labels) for s in selectors for other in changed)


def after_node_change(pod: PodView, old: Node | None, new: Node | None) -> bool:
    """Return whether a node with all topology keys was added or deleted, or its keys, values or taints changed."""
    keys = [c.topology_key or "" for c in pod.spec.topology_spread_constraints if c.when_unsatisfiable == HARD]
    counted = [all(key in node.metadata.labels for key in keys) for node in (old, new) if node is not None]
    if not keys or old is None or new is None:
        return any(counted)
    before, after = ([node.metadata.labels.get(key) for key in keys] for node in (old, new))
    return counted[0] != counted[1] or (counted[1] and (before != after or old.spec.taints != new.spec.taints))
