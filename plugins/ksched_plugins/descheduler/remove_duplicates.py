"""RemoveDuplicates: several pods of one owner on one node."""

from __future__ import annotations

from collections import defaultdict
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
        """Select duplicates: pods with the same owner and images."""
        grouped: defaultdict[Hashable, dict[str, list[PodView]]] = defaultdict(dict)
        for name in nodes.names.tolist():
            for pod in filter(self._args.selects, cycle.pods_on(name)):
                owner = pod.pod.metadata.controller
                if owner is not None and owner.kind not in self._args.exclude_owner_kinds and cycle.may_evict(pod):
                    key = (pod.namespace, owner.kind, owner.name, tuple(sorted(pod.images)))
                    grouped[key].setdefault(name, []).append(pod)
        for by_node in grouped.values():
            kinds = {pod.info: pod for pods in by_node.values() for pod in pods[1:]}
            if not kinds:
                continue
            suitable = int(np.any([eligible(pod, nodes) for pod in kinds.values()], axis=0).sum())
            if suitable < 2:
                continue
            fair = -(-sum(map(len, by_node.values())) // suitable)
            for pods in by_node.values():
                yield from pods[fair:]
