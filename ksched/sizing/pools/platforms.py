"""Keep pods on the operating system and the architecture on which their images are known to run."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from ksched.objects import Node, Pod, PodSpec
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, find_untolerated
from ksched.objects.wellknown import ARCH_LABEL, OS_LABEL
from ksched.traces.kubernetes.reduction import selected_labels
from ksched.traces.pools import lasting_taints

PLATFORM_LABELS = {OS_LABEL: "operating system", ARCH_LABEL: "architecture"}
_USUAL = {OS_LABEL: "linux", ARCH_LABEL: "amd64"}
"""What a pending pod is taken to need, if it may run there."""


class Platforms:
    """The platforms of the nodes of some pools.

    Attributes:
        unselected: By label, the workloads that the scheduler could move to a platform that they do not name.
    """

    def __init__(self, pools: Sequence[Sequence[Node]]) -> None:
        self.unselected: defaultdict[str, set[str]] = defaultdict(set)
        self._specs: dict[tuple[int, str, str | None], PodSpec] = {}
        self._originals: list[PodSpec] = []
        """Keeps the specs alive whose ids are in those keys."""
        self._nodes: dict[str, dict[tuple[int, str], list[Node]]] = {}
        """For each label that has several values, the nodes by pool and value."""
        for label in PLATFORM_LABELS:
            groups = defaultdict(list)
            for number, nodes in enumerate(pools):
                for node in nodes:
                    if value := node.metadata.labels.get(label):
                        groups[number, value].append(node)
            if len({value for _, value in groups}) > 1:
                self._nodes[label] = groups

    def confined(self, pod: Pod, node: Node | None, workload: str) -> Pod:
        """Return a pod that selects the platform of ``node``, where it runs today."""
        for label in self._nodes:
            value = None if node is None else node.metadata.labels.get(label)
            key = id(pod.spec), label, value
            if key not in self._specs:
                self._originals.append(pod.spec)
                self._specs[key] = self._selecting(pod.spec, label, value)
            if self._specs[key] is not pod.spec:
                self.unselected[label].add(workload)
                pod = pod.replaced(spec=self._specs[key])
        return pod

    def _selecting(self, spec: PodSpec, label: str, value: str | None) -> PodSpec:
        allowed = {own for (_, own), nodes in self._nodes[label].items() if admits(nodes, spec)}
        if value is None and _USUAL[label] in allowed:
            value = _USUAL[label]
        named = {own for key, own in selected_labels(spec.to_dict()) if key == label}
        if value is None or allowed <= {value, *named}:
            return spec
        return spec.replaced(node_selector=spec.node_selector | {label: value})


def admits(nodes: Sequence[Node], spec: PodSpec) -> bool:
    """Return whether the labels and taints of some nodes of one pool allow a pod on any, apart from their state."""
    is_tolerated = find_untolerated(lasting_taints(nodes[0]), spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)) is None
    return is_tolerated and any(map(spec.selects, nodes))
