"""Test pods against a new node of each group, which runs only its DaemonSet pods."""

from __future__ import annotations

from collections.abc import Hashable

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.tables import Memo, PodView


def kind_of(pod: PodView) -> Hashable:
    """Return a key shared by pods that are equivalent to all filters."""
    return pod.info, pod.namespace, pod.label_key


class Samples:
    """Fit results, cached per kind of pod until a DaemonSet changes."""

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud) -> None:
        self._snapshot = snapshot
        self._cloud = cloud
        self._reset()

    def _reset(self) -> None:
        daemons = self._snapshot.daemons
        self._version = daemons.version
        self._nodes = self._snapshot.apart()
        for group in self._cloud.groups:
            node = self._cloud.node(group, group)
            self._nodes.add_node(node, daemons.on(node))
        self._groups: Memo[Hashable, frozenset[str]] = Memo()

    def groups_for(self, pod: PodView) -> frozenset[str] | None:
        """List the groups whose new node fits a pod; return None if that depends on other pods."""
        if not self._snapshot.is_local(pod):
            return None
        if self._version != self._snapshot.daemons.version:
            self._reset()
        kind = kind_of(pod)
        found = self._groups.get(kind)
        if found is None:
            found = self._groups[kind] = frozenset(self._nodes.fitting(pod))
        return found
