"""High-level container runtimes (containerd, CRI-O), and loading of custom ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from ksched.cluster.kubelet.runtime.cri import (
    EXITED,
    ContainerRuntime,
    FilesystemUsage,
    Image,
    PodSandbox,
    RuntimeContainer,
)
from ksched.cluster.kubelet.runtime.host import Host
from ksched.cluster.kubelet.runtime.image_store import ImageStore
from ksched.cluster.kubelet.runtime.runc import SIGKILL, SIGTERM, PacedRunc, Runc
from ksched.cluster.priorities import END, KUBELET
from ksched.errors import InputError, KschedError, nearest
from ksched.framework.configure.registry import load_class, source_hash
from ksched.objects.core.pod import Container, Pod


class HighLevelRuntime:
    """Serves the CRI (:class:`ksched.cluster.kubelet.runtime.cri.ContainerRuntime`) over a low-level runtime.

    A runtime of your own is a class that has this one's methods. Extending :class:`Containerd` is the shortest way.
    """

    name = ""
    version = ""
    parallel_layers = 1
    """Maximum concurrent layer downloads per image."""

    def __init__(self, host: Host) -> None:
        config = host.config
        self.host = host
        low_level = Runc if host.processes.work is None else PacedRunc
        self.oci = low_level(host, self._exited, lambda: self.on_usage())
        self.images = ImageStore(host, self.parallel_layers)
        self.on_exit: Callable[[RuntimeContainer], object] = lambda container: None
        self.on_usage: Callable[[], object] = lambda: None
        self._kernel = host.kernel
        self._sandbox_delay = host.sampler(config.run_pod_sandbox, "run_pod_sandbox")
        self._teardown_delay = host.sampler(config.stop_pod_sandbox, "stop_pod_sandbox")
        self._pull_delay = host.sampler(config.pull_image, "pull_image")
        self._create_delay = host.sampler(config.create_container, "create_container")
        self._start_delay = host.sampler(config.start_container, "start_container")

    # -- RuntimeService ---------------------------------------------------------------------------------------

    def run_pod_sandbox(self, pod: Pod, then: Callable[[PodSandbox], object]) -> None:
        self.after(self._sandbox_delay(), then, PodSandbox(pod))

    def stop_pod_sandbox(self, sandbox: PodSandbox, then: Callable[[], object]) -> None:
        self.after(self._teardown_delay(), then)

    def remove_pod_sandbox(self, sandbox: PodSandbox) -> None:
        self.host.processes.forget(sandbox.pod)

    def create_container(
        self, sandbox: PodSandbox, spec: Container, attempt: int, then: Callable[[RuntimeContainer], object]
    ) -> None:
        container = RuntimeContainer(sandbox, spec, attempt)
        self.oci.create(container)
        self.after(self._create_delay(), then, container)

    def start_container(self, container: RuntimeContainer, then: Callable[[], object]) -> None:
        delay = self._start_delay()
        if delay:
            self._kernel.call_later(delay, self._start, container, then, priority=KUBELET)
        else:
            self._start(container, then)

    def stop_container(self, container: RuntimeContainer, timeout_ns: int, then: Callable[[], object]) -> None:
        if container.state == EXITED:
            then()
            return
        kill, waiting = container.stopping or (None, ())
        container.stopping = (kill, (*waiting, then))
        if kill is None:
            self.oci.kill(container, SIGTERM)
            if container.stopping is None:
                return  # it has ended already
        due = self._kernel.now + timeout_ns
        if kill is None or due < kill.time:
            if kill is not None:
                kill.cancel()
            kill = self._kernel.call_at(due, self.oci.kill, container, SIGKILL, priority=END)
            container.stopping = (kill, (*waiting, then))

    def remove_container(self, container: RuntimeContainer) -> None:
        if container.stopping is not None and container.stopping[0] is not None:
            container.stopping[0].cancel()
        self.oci.delete(container)

    # -- ImageService -----------------------------------------------------------------------------------------

    def pull_image(self, name: str, then: Callable[[str | None], object]) -> None:
        self.after(self._pull_delay(), self.images.pull, name, then)

    def list_images(self) -> Sequence[Image]:
        return self.images.list()

    def remove_image(self, name: str) -> None:
        self.images.remove(name)

    def image_fs_info(self) -> FilesystemUsage:
        return FilesystemUsage(self.images.used + self.oci.disk, self.host.disk)

    # ---------------------------------------------------------------------------------------------------------

    def after(self, delay: int, then: Callable[..., object], *args: Any) -> None:
        """Call ``then(*args)`` after ``delay`` ns, synchronously if that is 0."""
        if delay:
            self._kernel.call_later(delay, then, *args, priority=KUBELET)
        else:
            then(*args)

    def _start(self, container: RuntimeContainer, then: Callable[[], object]) -> None:
        if container.state != EXITED:  # else it was removed meanwhile
            self.oci.start(container)
            then()

    def _exited(self, container: RuntimeContainer) -> None:
        stopping, container.stopping = container.stopping, None
        if stopping is not None:
            kill, waiting = stopping
            if kill is not None:
                kill.cancel()
            for then in waiting:
                then()
        self.on_exit(container)


class Containerd(HighLevelRuntime):
    """Downloads three layers of an image at a time (``max_concurrent_downloads``)."""

    name = "containerd"
    version = "2.1.4"
    parallel_layers = 3


class Crio(HighLevelRuntime):
    """Downloads six layers of an image at a time (containers/image)."""

    name = "cri-o"
    version = "1.34.1"
    parallel_layers = 6


RUNTIMES: Final = {runtime.name: runtime for runtime in (Containerd, Crio)}
_OPERATIONS: Final = [name for name in dir(ContainerRuntime) if not name.startswith("_")]
_WHERE: Final = "runtime.name"


def runtime_factory(name: str) -> Callable[[Host], ContainerRuntime]:
    """Return the factory of a runtime. Raise InputError if it is unknown or does not implement the CRI."""
    cls = _class(name)
    missing = [operation for operation in _OPERATIONS if not callable(getattr(cls, operation, None))]
    if missing:
        raise InputError(
            f"{name} is not a container runtime: it has no {', '.join(missing)}",
            where=_WHERE,
            hint="extend ksched.cluster.kubelet.Containerd, and change only what differs",
        )

    def make(host: Host) -> ContainerRuntime:
        try:
            instance: ContainerRuntime = cls(host)
        except KschedError:
            raise
        except Exception as error:
            raise InputError(
                f"{name}: the constructor raised {type(error).__name__}: {error}",
                where=_WHERE,
                hint="the constructor receives one argument, a ksched.cluster.kubelet.Host",
            ) from error
        return instance

    return make


def runtime_source(name: str, where: str = _WHERE) -> dict[str, str]:
    """Return the source hash of a custom runtime by name, which is part of a run's identity."""
    if name in RUNTIMES:
        return {}
    return {f"runtime {name.rpartition('/')[2]}": source_hash(_class(name, where), name, where=where)}


def _class(name: str, where: str = _WHERE) -> type:
    if ":" in name:
        return load_class(name, where=where)
    if name not in RUNTIMES:
        guess = nearest(name, RUNTIMES)
        raise InputError(
            f"unknown container runtime {name!r}" + (f"; did you mean {guess!r}?" if guess else ""),
            where=where,
            hint=f"choose from {' and '.join(RUNTIMES)}, or name a custom runtime as path/to/file.py:Class",
        )
    return RUNTIMES[name]
