"""RemovePodsViolatingInterPodAntiAffinity: evict pods that violate required anti-affinity."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched.tables.affinity_terms import terms_of
from ksched_plugins.descheduler.eligible import first_to_go
from ksched_plugins.descheduler.selection import SelectingArgs


class RemovePodsViolatingInterPodAntiAffinity:
    """Evicts pods whose required anti-affinity another pod violates, low priority first, until no pair is left."""

    name = "RemovePodsViolatingInterPodAntiAffinity"
    Args = SelectingArgs

    def __init__(self, args: SelectingArgs | None = None) -> None:
        self._args = args or SelectingArgs()

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Evict one pod of each conflicting pair. As upstream, both must be selected by the arguments."""
        selects = self._args.selects
        by_node = {name: {pod.uid: pod for pod in cycle.pods_on(name) if selects(pod)} for name in nodes.names.tolist()}
        for name, pods in by_node.items():
            for pod in sorted(pods.values(), key=first_to_go):
                if cycle.may_evict(pod) and _is_violated(pod, name, by_node, nodes):
                    del pods[pod.uid]
                    yield pod


def _is_violated(pod: PodView, node: str, there: Mapping[str, Mapping[str, PodView]], nodes: NodeView) -> bool:
    """Return whether the pod's anti-affinity matches another pod in its domain."""
    for term in terms_of(pod).required_anti:
        domains = nodes.label(term.topology_key)
        own = domains[nodes.names == node]
        for name in nodes.names[(domains == own) & (domains != "")].tolist():
            for other in there[name].values():
                if other is not pod and term.matches(other.namespace, other.labels, nodes.namespaces):
                    return True
    return False
