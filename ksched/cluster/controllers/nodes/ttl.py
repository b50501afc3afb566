"""Annotate nodes with the cache TTL for Secrets and ConfigMaps, by cluster size (pkg/controller/ttl)."""

from __future__ import annotations

from math import inf

from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.workqueue import Steps, if_found
from ksched.objects.core.node import Node

ANNOTATION = "node.alpha.kubernetes.io/ttl"
_STEPS = ((0, 100, 0), (90, 500, 15), (450, 1000, 30), (900, 2000, 60), (1800, inf, 300))
"""(fewest nodes, most nodes, seconds): the ranges overlap, so that a node more or less changes nothing."""


class TTLController(Controller):
    """Keys are names of nodes."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._nodes = context.informer(Node)
        self._step = 0
        self._nodes.follow(self._changed)

    def _changed(self, node: Node) -> None:
        if self._context.manages(node) and node.metadata.annotations.get(ANNOTATION) != self._seconds():
            self.queue.add(node.name)

    def _seconds(self) -> str:
        """Return the time for a cluster of this size."""
        nodes = len(self._nodes.store)
        while nodes > _STEPS[self._step][1]:
            self._step += 1
        while nodes < _STEPS[self._step][0]:
            self._step -= 1
        return str(_STEPS[self._step][2])

    def sync(self, name: str) -> Steps:
        """Write the annotation."""
        seconds = self._seconds()

        def change(node: Node) -> Node:
            annotations = node.metadata.annotations
            if annotations.get(ANNOTATION) == seconds:
                return node
            return node.replaced(metadata=node.metadata.replaced(annotations={**annotations, ANNOTATION: seconds}))

        yield from if_found(self._client.patch, Node, None, name, change)
