"""One empty node of each group: which groups could help a pod at all."""

from __future__ import annotations

from collections.abc import Hashable

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.tables import Memo, PodView


def kind_of(pod: PodView) -> Hashable:
    """Equal for pods that no filter can tell apart: if one fits nowhere, none does."""
    return pod.info, pod.namespace, pod.label_key


class Samples:
    """Asked once for each kind of pods, since an empty node stays what it is."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self._snapshot = snapshot
        self._nodes = snapshot.apart()
        for group in cloud.groups:
            self._nodes.table.add_node(cloud.node(group, group))
        self._groups: Memo[Hashable, frozenset[str]] = Memo()

    def groups_for(self, pod: PodView) -> frozenset[str] | None:
        """Groups on whose empty nodes a pod fits; None where that depends on what runs elsewhere."""
        if not self._snapshot.is_local(pod):
            return None
        kind = kind_of(pod)
        found = self._groups.get(kind)
        if found is None:
            found = self._groups[kind] = frozenset(self._nodes.fitting(pod))
        return found
