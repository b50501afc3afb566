"""The images a high-level runtime has on its disk, layer by layer."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Sequence
from functools import partial

from ksched.cluster.kubelet.runtime.cri import Image, Layer
from ksched.cluster.kubelet.runtime.host import Host
from ksched.cluster.priorities import KUBELET
from ksched.sim.kernel import SECOND


class ImageStore:
    """``used``: bytes of all layers, each counted once."""

    def __init__(self, host: Host, parallel_layers: int) -> None:
        self.used = 0
        self._host = host
        self._parallel = parallel_layers
        self._images: dict[str, Image] = {}
        self._layers: Counter[Layer] = Counter()
        """Reference count by layer."""
        self._arriving: dict[Layer, list[tuple[Callable[[], object], Callable[[str], object]]]] = {}
        """Completion callbacks by layer being downloaded."""
        for image in host.images:
            self.add(image)

    def list(self) -> Sequence[Image]:
        """Return the images in pull order."""
        return tuple(self._images.values())

    def pull(self, name: str, then: Callable[[str | None], object]) -> None:
        """Download and unpack missing layers, then report an error message or None."""
        registry = self._host.registry
        if registry.is_out:
            then(f'failed to resolve reference "{name}": connection refused')
        elif registry.catalog is None or name in self._images:
            then(None)
        else:
            image = registry.catalog.image(name)
            missing = [layer for layer in image.layers if layer not in self._layers]
            _Pull(self, self._host, image, missing, then).begin(self._parallel)

    def add(self, image: Image) -> None:
        """Register a complete image."""
        if image.name not in self._images:
            self._images[image.name] = image
            self.used += sum(layer.size for layer in image.layers if layer not in self._layers)
            self._layers.update(image.layers)

    def remove(self, name: str) -> None:
        """Delete an image, and layers that no other has."""
        image = self._images.pop(name)
        for layer in image.layers:
            self._layers[layer] -= 1
            if not self._layers[layer]:
                del self._layers[layer]
                self.used -= layer.size

    def download(self, layer: Layer, arrived: Callable[[], object], failed: Callable[[str], object]) -> None:
        """Get a layer; images that are pulled at the same time share the download."""
        waiting = self._arriving.setdefault(layer, [])
        waiting.append((arrived, failed))
        if len(waiting) == 1:
            done = partial(self._downloaded, layer)
            self._host.registry.download(self._host.node, layer.size, done, done)

    def _downloaded(self, layer: Layer, error: str | None = None) -> None:
        for arrived, failed in self._arriving.pop(layer):
            if error is None:
                arrived()
            else:
                failed(error)


class _Pull:
    """An image pull in progress."""

    def __init__(
        self,
        store: ImageStore,
        host: Host,
        image: Image,
        missing: Sequence[Layer],
        then: Callable[[str | None], object],
    ) -> None:
        self._store = store
        self._host = host
        self._image = image
        self._missing = missing
        self._then: Callable[[str | None], object] | None = then
        self._waiting = deque(missing)
        self._left = len(missing)

    def begin(self, parallel: int) -> None:
        """Start the concurrent layer downloads."""
        if not self._missing:
            self._unpacked()
        for _ in range(parallel):
            self._download()

    def _download(self) -> None:
        """Start downloading the next layer, if any."""
        if self._waiting and self._then is not None:
            self._store.download(self._waiting.popleft(), self._arrived, self._failed)

    def _arrived(self) -> None:
        if self._then is None:
            return
        self._left -= 1
        if self._left:
            self._download()
            return
        speed = self._host.registry.unpack
        size = sum(layer.size for layer in self._missing)
        if speed is None:
            self._unpacked()
        else:
            self._host.kernel.call_later(size * SECOND // speed, self._unpacked, priority=KUBELET)

    def _unpacked(self) -> None:
        self._store.add(self._image)
        self._answer(None)

    def _failed(self, why: str) -> None:
        self._answer(f'failed to pull image "{self._image.name}": {why}')

    def _answer(self, error: str | None) -> None:
        then, self._then = self._then, None
        if then is not None:
            then(error)
