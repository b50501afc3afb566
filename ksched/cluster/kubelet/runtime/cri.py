"""The Container Runtime Interface (CRI) between the kubelet and its runtime (cri-api, runtime/v1).

    kubelet  --CRI-->  containerd or CRI-O  --OCI-->  runc  -->  processes
                       (high-level runtime)          (low-level runtime)

A container engine, such as Docker or Podman, is another program above these runtimes, for people; a kubelet needs none.

Calls complete through ``then``: immediately if they take no time, else after their latency.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from ksched.cluster.kubelet.execution.behavior import Behavior, Used
from ksched.cluster.kubelet.execution.usage import Consumer
from ksched.objects.core.pod import Container, Pod
from ksched.objects.resources import CPU, MEMORY
from ksched.sim.kernel import Timer

CREATED: Final = "created"
RUNNING: Final = "running"
EXITED: Final = "exited"
START_ERROR: Final = "StartError"
"""Reason for a container whose process failed to start."""
NOTHING: Final = Used(0, 0, 0)


class PodSandbox:
    """The environment that a pod's containers share, with the latest ``pod`` and its IP ``address``, if any."""

    __slots__ = ("address", "pod")

    def __init__(self, pod: Pod) -> None:
        self.pod = pod
        self.address: str | None = None


@dataclass(slots=True, eq=False, repr=False)
class RuntimeContainer:
    """One attempt of a container (ContainerStatus), kept current by the runtime.

    ``attempt`` counts earlier starts. Times are virtual ns. ``cpu`` is demand in millicores, ``memory`` and ``disk``
    are usage in bytes; all are 0 unless its manifest declares them (``use``) or usage is replayed (``consumer``).
    """

    sandbox: PodSandbox
    spec: Container
    attempt: int
    state: str = CREATED
    started_ns: int = 0
    finished_ns: int = 0
    exit_code: int = 0
    reason: str | None = None
    message: str | None = None
    declared: Used = NOTHING
    behavior: Behavior | None = None
    use: Behavior | None = None
    consumer: Consumer | None = None
    process: Timer | None = None
    """The low-level runtime's exit timer."""
    change: Timer | None = None
    """The low-level runtime's timer for the next declared change."""
    stopping: tuple[Timer | None, tuple[Callable[[], object], ...]] | None = None
    """The high-level runtime's kill timer and exit callbacks."""

    @property
    def has_usage(self) -> bool:
        """Whether its usage is known."""
        return self.use is not None or self.consumer is not None

    @property
    def cpu(self) -> int:
        return self.declared.cpu if self.consumer is None else self.consumer.demand(CPU)

    @property
    def memory(self) -> int:
        return self.declared.memory if self.consumer is None else self.consumer.demand(MEMORY)

    @property
    def disk(self) -> int:
        return self.declared.disk


class Layer(NamedTuple):
    """An image layer, possibly shared between images."""

    digest: str
    size: int


class Image(NamedTuple):
    """An image by its name, with its layers from the base up."""

    name: str
    layers: tuple[Layer, ...]

    @property
    def size(self) -> int:
        """Bytes of all layers."""
        return sum(layer.size for layer in self.layers)


class FilesystemUsage(NamedTuple):
    """The disk that images and containers are on, in bytes."""

    used: int
    capacity: int


class RuntimeService(Protocol):
    """CRI's RuntimeService: pods and containers."""

    name: str
    """As in a node's ``containerRuntimeVersion``: containerd, cri-o."""
    version: str
    on_exit: Callable[[RuntimeContainer], object]
    """GetContainerEvents: called when a container has ended."""
    on_usage: Callable[[], object]
    """ContainerStats: called when containers use more or less memory or disk than before."""

    def run_pod_sandbox(self, pod: Pod, then: Callable[[PodSandbox], object]) -> None:
        """Create the pod's sandbox."""

    def stop_pod_sandbox(self, sandbox: PodSandbox, then: Callable[[], object]) -> None:
        """Tear down the sandbox's network after all containers have exited."""

    def remove_pod_sandbox(self, sandbox: PodSandbox) -> None:
        """Remove the sandbox."""

    def create_container(
        self, sandbox: PodSandbox, spec: Container, attempt: int, then: Callable[[RuntimeContainer], object]
    ) -> None:
        """Create a container without starting it."""

    def start_container(self, container: RuntimeContainer, then: Callable[[], object]) -> None:
        """Start a created container."""

    def stop_container(self, container: RuntimeContainer, timeout_ns: int, then: Callable[[], object]) -> None:
        """Send SIGTERM, and SIGKILL after the timeout; call ``then`` on exit. Repeating can shorten the timeout."""

    def remove_container(self, container: RuntimeContainer) -> None:
        """Remove a container, killing it if it runs."""


class ImageService(Protocol):
    """CRI's ImageService."""

    def pull_image(self, name: str, then: Callable[[str | None], object]) -> None:
        """Pull an image's missing layers, then call ``then`` with an error message or None."""

    def list_images(self) -> Sequence[Image]:
        """Return the images on this node, in the order they were pulled."""

    def remove_image(self, name: str) -> None:
        """Delete an image, and those of its layers that no other has."""

    def image_fs_info(self) -> FilesystemUsage:
        """Return the disk's capacity and usage."""


class ContainerRuntime(RuntimeService, ImageService, Protocol):
    """A runtime that implements both CRI services."""


def with_tag(image: str) -> str:
    """Append ``:latest`` to an image without a tag or digest."""
    return image if ":" in image.rpartition("/")[2] or "@" in image else f"{image}:latest"
