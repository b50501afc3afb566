"""The base of features that record facts of the trace's nodes, and leave the cluster as it is."""

from __future__ import annotations

from ksched.cluster.apiserver.cacher import WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.objects import Node
from ksched.runs.feature import Feature


class RecordingFeature(Feature[None]):
    """Takes part in every replay, on any path."""

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        self._nodes: dict[str, Node] = {}

    def observe_nodes(self, cluster: Cluster) -> None:
        """Keep the latest state of each node from now on."""
        cluster.api.observe(Node, self._node_changed)

    def observed_nodes(self) -> list[Node]:
        """List those nodes by name, including the removed ones."""
        return [self._nodes[name] for name in sorted(self._nodes)]

    def _node_changed(self, event: WatchEvent) -> None:
        self._nodes[event.object.name] = event.object
