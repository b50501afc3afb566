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
        labels = {node.name: node.metadata.labels for node in nodes.objects}
        for name, pods in by_node.items():
            for pod in sorted(pods.values(), key=first_to_go):
                if _is_violated(pod, name, by_node, labels) and cycle.may_evict(pod):
                    eviction = cycle.follow(pod)
                    yield pod
                    if not eviction.failed:
                        del pods[pod.uid]


def _is_violated(
    pod: PodView, node: str, there: Mapping[str, Mapping[str, PodView]], labels: Mapping[str, Mapping[str, str]]
) -> bool:
    """Return whether the pod's anti-affinity matches another pod on its node or in its domain.

    As upstream, a term's namespaceSelector is ignored, and pods are told apart by name.
    """
    for term in terms_of(pod).required_anti:
        namespaces = term.namespaces or {pod.namespace}
        domain = labels[node].get(term.topology_key)
        neighbours = [node]
        if domain is not None:
            neighbours = [name for name in there if labels[name].get(term.topology_key) == domain]
        for name in neighbours:
            for other in there[name].values():
                if other.name != pod.name and other.namespace in namespaces and term.matcher.matches(other.labels):
                    return True
    return False
