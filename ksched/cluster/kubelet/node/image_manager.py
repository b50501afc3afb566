"""Image pulls, pull back-off and image garbage collection (pkg/kubelet/images)."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple, Protocol

from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.kubelet.node.status import NodeStatusManager
from ksched.cluster.kubelet.pods.containers import ContainerRun
from ksched.cluster.kubelet.runtime.cri import with_tag
from ksched.cluster.priorities import KUBELET
from ksched.objects.core.pod import Container, Pod
from ksched.sim.kernel import MINUTE, SECOND

_COLLECTION: Final = 5 * MINUTE
_LEAST_AGE: Final = 2 * MINUTE
"""Minimum age for garbage collection: a container may be about to use a new image."""


class PullFailure(NamedTuple):
    """A failed pull, with the retry delay in ns (None: never). The first retry reports ImagePullBackOff."""

    reason: str
    message: str
    retry_ns: int | None


Then = Callable[[PullFailure | None], object]


class _Wanted(NamedTuple):
    """An image that a pod waits for."""

    pod: Pod
    image: str
    then: Then


class _Worker(Protocol):
    pod: Pod

    @property
    def runs(self) -> list[ContainerRun]: ...
    def sync(self) -> None: ...


class _Kubelet(KubeletContext, Protocol):
    node_status: NodeStatusManager

    @property
    def workers(self) -> Sequence[_Worker]: ...


class ImageManager:
    """The images of one node. Without image sizes, every container pulls, at the runtime's latency."""

    def __init__(self, kubelet: _Kubelet, *, have_sizes: bool) -> None:
        self.kubelet = kubelet
        self._have_sizes = have_sizes
        self._queue: deque[_Wanted] = deque()
        self._is_pulling = self._is_choosing = False
        self._backoffs: dict[tuple[str, str], tuple[int, int]] = {}
        """Back-off duration and start, by pod and image."""
        self._present = dict.fromkeys((image.name for image in kubelet.runtime.list_images()), -_LEAST_AGE)
        """Pull time by image."""
        self._used_at = dict.fromkeys(self._present, 0)
        """Time of last use by image."""
        self._collecting = False

    def ensure(self, pod: Pod, container: Container, then: Then) -> None:
        """Pull the container's image if its policy requires it (EnsureImageExists)."""
        image = container.image or ""
        if self._have_sizes and not self._must_pull(container):
            then(None)
        elif self._have_sizes and container.image_pull_policy == "Never":
            message = f'Container image "{image}" is not present with pull policy of Never'
            then(PullFailure("ErrImageNeverPull", message, None))
        elif self._backoffs and (left := self._backoff_left(pod, image)):
            then(PullFailure("ImagePullBackOff", f'Back-off pulling image "{image}"', left))
        elif self._have_sizes:
            self._queue.append(_Wanted(pod, image, then))
            self._next()
        else:
            self.kubelet.runtime.pull_image(
                image, lambda error: then(None if error is None else self._failed(pod, image, error))
            )

    def forget(self, pod: Pod) -> None:
        """Drop a deleted pod's back-offs and record the last use of its images."""
        for key in [key for key in self._backoffs if key[0] == pod.metadata.uid]:
            del self._backoffs[key]
        if self._have_sizes:
            for container in (*pod.spec.init_containers, *pod.spec.containers):
                self._used_at[with_tag(container.image or "")] = self.kubelet.kernel.now

    def _must_pull(self, container: Container) -> bool:
        name = with_tag(container.image or "")
        self._used_at[name] = self.kubelet.kernel.now
        policy = container.image_pull_policy or ("Always" if name.endswith(":latest") else "IfNotPresent")
        return policy == "Always" or name not in self._present

    def _backoff_left(self, pod: Pod, image: str) -> int:
        wait, since = self._backoffs.get((pod.metadata.uid or "", image), (0, 0))
        return max(since + wait - self.kubelet.kernel.now, 0)

    def _next(self) -> None:
        """Start queued pulls, serially or in parallel."""
        if self._is_choosing:
            return
        self._is_choosing = True
        while self._queue and not (self._is_pulling and self.kubelet.config.serialize_image_pulls):
            wanted = self._queue.popleft()
            self._is_pulling = True
            if self.kubelet.on_event:
                self.kubelet.record_event(wanted.pod, "Normal", "Pulling", f'Pulling image "{wanted.image}"')
            on_pulled = partial(self._pulled, wanted, self.kubelet.kernel.now)
            self.kubelet.runtime.pull_image(with_tag(wanted.image), on_pulled)
        self._is_choosing = False

    @deferred_while_stalled
    def _pulled(self, wanted: _Wanted, begun: int, error: str | None) -> None:
        self._is_pulling = False
        pod, image, then = wanted
        if error is None:
            self._backoffs.pop((pod.metadata.uid or "", image), None)
            if with_tag(image) not in self._present:
                self._present[with_tag(image)] = self.kubelet.kernel.now
                self.kubelet.node_status.images_changed()
                self._collect_later()
                self._wake_others(wanted)
            if self.kubelet.on_event:
                took = (self.kubelet.kernel.now - begun) / SECOND
                self.kubelet.record_event(pod, "Normal", "Pulled", f'Successfully pulled image "{image}" in {took:g}s')
            then(None)
        else:
            then(self._failed(pod, image, error))
        self._next()

    def _wake_others(self, wanted: _Wanted) -> None:
        """Sync the other pods that wait for this image."""
        for worker in self.kubelet.workers:
            if worker.pod.metadata.uid != wanted.pod.metadata.uid and any(
                run.waiting is not None and run.spec.image == wanted.image for run in worker.runs
            ):
                worker.sync()

    def _failed(self, pod: Pod, image: str, error: str) -> PullFailure:
        """Double the back-off and report the failure."""
        config, key = self.kubelet.config, (pod.metadata.uid or "", image)
        before, _ = self._backoffs.get(key, (0, 0))
        wait = min(max(2 * before, config.initial_backoff), config.max_backoff)
        self._backoffs[key] = (wait, self.kubelet.kernel.now)
        self.kubelet.record_event(pod, "Warning", "Failed", f'Failed to pull image "{image}": {error}')
        return PullFailure("ErrImagePull", error, min(wait, SECOND))

    # -- collection -------------------------------------------------------------------------------------------

    def _collect_later(self) -> None:
        """Schedule garbage collection at the next five-minute tick if disk usage is too high."""
        if not self._collecting and self._excess(self.kubelet.config.image_gc_high) > 0:
            self._collecting = True
            kernel = self.kubelet.kernel
            due = (kernel.now // _COLLECTION + 1) * _COLLECTION
            kernel.call_background(due, self._collect, priority=KUBELET)

    def _excess(self, percent: int) -> int:
        """Return the bytes used above ``percent`` of the disk."""
        disk = self.kubelet.runtime.image_fs_info()
        return disk.used - disk.capacity * percent // 100

    @deferred_while_stalled
    def _collect(self) -> None:
        self._collecting = False
        if self._excess(self.kubelet.config.image_gc_high) > 0:
            self.free(self._excess(self.kubelet.config.image_gc_low), self.kubelet.workers)
            self._collect_later()

    def free(self, wanted: int, workers: Iterable[_Worker]) -> None:
        """Delete unused images, least recently used first, until ``wanted`` bytes are freed."""
        runtime, now = self.kubelet.runtime, self.kubelet.kernel.now
        in_use = {with_tag(run.spec.image or "") for worker in workers for run in worker.runs}
        before = runtime.image_fs_info().used
        for name in sorted(self._present.keys() - in_use, key=lambda name: (self._used_at[name], name)):
            if before - runtime.image_fs_info().used >= wanted:
                break
            if now - self._present[name] >= _LEAST_AGE:
                runtime.remove_image(name)
                del self._present[name]
                self.kubelet.node_status.images_changed()
