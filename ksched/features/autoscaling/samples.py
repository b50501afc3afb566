"""Test pods against an empty template node of each group."""

from __future__ import annotations

from collections.abc import Hashable

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.tables import Memo, PodView


def kind_of(pod: PodView) -> Hashable:
    """Return a key shared by pods that are equivalent to all filters."""
    return pod.info, pod.namespace, pod.label_key


class Samples:
    """Fit results, cached per kind of pod because an empty node never changes."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self._snapshot = snapshot
        self._nodes = snapshot.apart()
        for group in cloud.groups:
            self._nodes.table.add_node(cloud.node(group, group))
        self._groups: Memo[Hashable, frozenset[str]] = Memo()

    def groups_for(self, pod: PodView) -> frozenset[str] | None:
        """List the groups whose empty node fits a pod; return None if that depends on other pods."""
        if not self._snapshot.is_local(pod):
            return None
        kind = kind_of(pod)
        found = self._groups.get(kind)
        if found is None:
            found = self._groups[kind] = frozenset(self._nodes.fitting(pod))
        return found
