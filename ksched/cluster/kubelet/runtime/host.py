"""The machine that a container runtime runs on."""

from __future__ import annotations

from typing import NamedTuple, Self

from ksched.cluster.kubelet.config import RuntimeConfig
from ksched.cluster.kubelet.execution.processes import Processes
from ksched.cluster.kubelet.runtime.cri import Image, Layer
from ksched.cluster.kubelet.runtime.registry import Registry
from ksched.objects.core.node import Node
from ksched.sim.delays import Delay, Sampler
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams


class Host(NamedTuple):
    """A machine: its ``node`` name, ``disk`` size in bytes and preloaded ``images``."""

    node: str
    disk: int
    images: tuple[Image, ...]
    kernel: Kernel
    streams: Streams
    config: RuntimeConfig
    processes: Processes
    registry: Registry

    @classmethod
    def of(
        cls,
        node: Node,
        kernel: Kernel,
        streams: Streams,
        config: RuntimeConfig,
        processes: Processes,
        registry: Registry,
    ) -> Self:
        """Build a host from a Node object."""
        disk = resource(node, "ephemeral-storage")
        images = tuple(
            Image(name, (Layer(image.names[0], image.size_bytes or 0),))
            for image in node.status.images
            for name in image.names
        )
        return cls(
            node.name, registry.disk if disk is None else disk, images, kernel, streams, config, processes, registry
        )

    def sampler(self, delay: Delay, call: str) -> Sampler:
        """Return a latency sampler for a runtime ``call`` on this node."""
        return Sampler(delay, self.streams, f"runtime/{self.node}/{call}")


def resource(node: Node, name: str) -> int | None:
    """Return the node's capacity of a resource, or None if it reports none."""
    amount = node.status.capacity.get(name) or node.status.allocatable.get(name)
    return None if amount is None else amount.value()
