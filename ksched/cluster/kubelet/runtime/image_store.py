"""The images a high-level runtime has on its disk, layer by layer."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Sequence
from functools import partial

from ksched.cluster.kubelet.runtime.cri import Image, Layer
from ksched.cluster.kubelet.runtime.host import Host
from ksched.cluster.priorities import KUBELET
from ksched.sim.kernel import SECOND

Then = Callable[[str | None], object]
"""Called with an error message, or None."""


class ImageStore:
    """``used``: bytes of all layers, each counted once."""

    def __init__(self, host: Host, parallel_layers: int) -> None:
        self.used = 0
        self._host = host
        self._parallel = parallel_layers
        self._images: dict[str, Image] = {}
        self._layers: Counter[Layer] = Counter()
        """Reference count by layer."""
        self._arriving: dict[Layer, list[Then]] = {}
        """Completion callbacks by layer being downloaded."""
        for image in host.images:
            self.add(image)

    def list(self) -> Sequence[Image]:
        """Return the images in pull order."""
        return tuple(self._images.values())

    def pull(self, name: str, then: Then) -> None:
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

    def download(self, layer: Layer, then: Then) -> None:
        """Get a layer; images that are pulled at the same time share the download."""
        waiting = self._arriving.setdefault(layer, [])
        waiting.append(then)
        if len(waiting) == 1:
            self._host.registry.download(self._host.node, layer.size, partial(self._downloaded, layer))

    def _downloaded(self, layer: Layer, error: str | None) -> None:
        for then in self._arriving.pop(layer):
            then(error)


class _Pull:
    """An image pull in progress."""

    def __init__(self, store: ImageStore, host: Host, image: Image, missing: Sequence[Layer], then: Then) -> None:
        self._store = store
        self._host = host
        self._image = image
        self._missing = missing
        self._then = then
        self._waiting = deque(missing)
        self._left = len(missing)
        self._has_failed = False

    def begin(self, parallel: int) -> None:
        """Start the concurrent layer downloads."""
        if not self._missing:
            self._unpacked()
        for _ in range(parallel):
            self._download()

    def _download(self) -> None:
        """Start downloading the next layer, if any."""
        if self._waiting and not self._has_failed:
            self._store.download(self._waiting.popleft(), self._arrived)

    def _arrived(self, error: str | None) -> None:
        if self._has_failed:
            return
        self._left -= 1
        if error is not None:
            self._has_failed = True
            self._then(f'failed to pull image "{self._image.name}": {error}')
        elif self._left:
            self._download()
        elif (speed := self._host.registry.unpack) is None:
            self._unpacked()
        else:
            size = sum(layer.size for layer in self._missing)
            self._host.kernel.call_later(size * SECOND // speed, self._unpacked, priority=KUBELET)

    def _unpacked(self) -> None:
        self._store.add(self._image)
        self._then(None)
