"""The Container Runtime Interface (CRI): all that a kubelet can ask of what is below it (cri-api, runtime/v1).

    kubelet  --CRI-->  containerd or CRI-O  --OCI-->  runc  -->  processes
                       (high-level runtime)          (low-level runtime)

A container engine, such as Docker or Podman, is another program above these runtimes, for people; a kubelet needs none.

Calls are answered through ``then``: at once if they take no time, else after their latency.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, Protocol

from ksched.cluster.kubelet.execution.behavior import Behavior, Use
from ksched.objects.core.pod import Container, Pod
from ksched.sim.kernel import Timer

CREATED: Final = "created"
RUNNING: Final = "running"
EXITED: Final = "exited"
START_ERROR: Final = "StartError"
"""The reason of a container whose process could not be started; its message says more."""


class PodSandbox:
    """What the containers of a pod share, above all their network.

    ``pod`` is the pod as the kubelet knows it now; ``address`` its IP, once it has one.
    """

    __slots__ = ("address", "pod")

    def __init__(self, pod: Pod) -> None:
        self.pod = pod
        self.address: str | None = None


class RuntimeContainer:
    """One start of a container as the runtime reports it (ContainerStatus). The runtime keeps it current.

    ``attempt``: how many starts there were before. Times are virtual ns. ``cpu``: millicores it wants now; ``memory``
    and ``disk``: bytes it uses now. All three are 0 where nothing says what it uses (``use``).
    """

    __slots__ = (
        "attempt",
        "behavior",
        "change",
        "cpu",
        "disk",
        "exit_code",
        "finished_ns",
        "memory",
        "message",
        "process",
        "reason",
        "sandbox",
        "spec",
        "started_ns",
        "state",
        "stopping",
        "use",
    )

    def __init__(self, sandbox: PodSandbox, spec: Container, attempt: int) -> None:
        self.sandbox = sandbox
        self.spec = spec
        self.attempt = attempt
        self.state = CREATED
        self.started_ns = 0
        self.finished_ns = 0
        self.exit_code = 0
        self.reason: str | None = None
        self.message: str | None = None
        self.cpu = self.memory = self.disk = 0
        self.behavior: Behavior | None = None
        self.use: Use | None = None
        self.process: Timer | None = None
        """The low-level runtime's: when its process ends by itself."""
        self.change: Timer | None = None
        """The low-level runtime's: when it uses more or less than now."""
        self.stopping: tuple[Timer | None, tuple[Callable[[], object], ...]] | None = None
        """The high-level runtime's: when it is killed, and who waits for its end."""


class Layer(NamedTuple):
    """A part of images; those that are built alike share it."""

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
        """Make the sandbox that the pod's containers will run in."""

    def stop_pod_sandbox(self, sandbox: PodSandbox, then: Callable[[], object]) -> None:
        """Take its network away; all containers have ended."""

    def remove_pod_sandbox(self, sandbox: PodSandbox) -> None:
        """Forget it."""

    def create_container(
        self, sandbox: PodSandbox, spec: Container, attempt: int, then: Callable[[RuntimeContainer], object]
    ) -> None:
        """Make a container that does not run yet."""

    def start_container(self, container: RuntimeContainer, then: Callable[[], object]) -> None:
        """Let it run."""

    def stop_container(self, container: RuntimeContainer, timeout_ns: int, then: Callable[[], object]) -> None:
        """Ask it to end (SIGTERM) and kill it (SIGKILL) after the timeout; ``then`` follows its end.

        A second call can only shorten the first one's timeout.
        """

    def remove_container(self, container: RuntimeContainer) -> None:
        """Forget it, whatever its state: it is killed if it runs."""


class ImageService(Protocol):
    """CRI's ImageService."""

    def pull_image(self, name: str, then: Callable[[str | None], object]) -> None:
        """Get what is missing of an image; ``then`` is told what went wrong, or None."""

    def list_images(self) -> Sequence[Image]:
        """The images on this node, in the order they were pulled."""

    def remove_image(self, name: str) -> None:
        """Delete an image, and those of its layers that no other has."""

    def image_fs_info(self) -> FilesystemUsage:
        """How full the disk is."""


class ContainerRuntime(RuntimeService, ImageService, Protocol):
    """Both services, as one program offers them."""
