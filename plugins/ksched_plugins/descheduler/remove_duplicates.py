"""RemoveDuplicates: several pods of one owner on one node."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable

import numpy as np

from ksched.framework.descheduling import DeschedulingCycle
from ksched.tables import NodeView, PodView
from ksched_plugins.descheduler.eligible import eligible
from ksched_plugins.descheduler.selection import NamespacedArgs


class RemoveDuplicatesArgs(NamespacedArgs):
    """``excludeOwnerKinds``: pods of these controllers may stay together."""

    exclude_owner_kinds: tuple[str, ...] = ()


class RemoveDuplicates:
    """Evicts pods of an owner from nodes that have more of them than an even spread over all suitable nodes gives."""

    name = "RemoveDuplicates"
    Args = RemoveDuplicatesArgs

    def __init__(self, args: RemoveDuplicatesArgs) -> None:
        self._args = args

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]:
        """Select duplicates: pods with the same owners, controlling or not, and the same images."""
        totals: Counter[Hashable] = Counter()
        duplicates: defaultdict[Hashable, dict[str, list[PodView]]] = defaultdict(dict)
        """By owner and node, the pods beyond the first."""
        for name in nodes.names.tolist():
            seen = set()
            for pod in filter(self._args.selects, cycle.pods_on(name)):
                keys = self._keys(pod)
                if not keys or not cycle.may_evict(pod):
                    continue
                totals.update(keys)
                if frozenset(keys) in seen:
                    for key in keys:
                        duplicates[key].setdefault(name, []).append(pod)
                seen.add(frozenset(keys))
        for key, by_node in duplicates.items():
            if suitable := _count_suitable((pod for pods in by_node.values() for pod in pods), nodes):
                fair = math.ceil(totals[key] / suitable)
                for pods in by_node.values():
                    yield from pods[fair - 1 :]

    def _keys(self, pod: PodView) -> list[Hashable]:
        """Return a key for each of the pod's owners; none if one is excluded. Init containers do not count."""
        owners = pod.pod.metadata.owner_references
        if any(owner.kind in self._args.exclude_owner_kinds for owner in owners):
            return []
        images = tuple(sorted(container.image or "" for container in pod.spec.containers))
        return [(pod.namespace, owner.kind, owner.name, images) for owner in owners]


def _count_suitable(pods: Iterable[PodView], nodes: NodeView) -> int:
    """Count the nodes that any of the pods could use, leaving out pods that have only one."""
    suitable = np.zeros(len(nodes), dtype=np.bool_)
    for pod in {pod.info: pod for pod in pods}.values():
        own = eligible(pod, nodes)
        if own.sum() > 1:
            suitable |= own
    return int(suitable.sum())
