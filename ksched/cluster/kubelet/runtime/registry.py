"""The image registry, whose bandwidth all nodes share."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Callable, Mapping
from functools import lru_cache
from itertools import accumulate
from statistics import NormalDist
from typing import Final

from pydantic import Field

from ksched.cluster.kubelet.config import Amount
from ksched.cluster.kubelet.runtime.cri import Image, Layer, with_tag
from ksched.cluster.priorities import KUBELET
from ksched.common.options import Options
from ksched.common.randomness import keyed_uniform
from ksched.sim.fair_share import UNLIMITED, FairShare, Transfer
from ksched.sim.kernel import Kernel

_STANDARD: Final = NormalDist()
_OWN_LAYERS: Final = (0.6, 0.3, 0.1)
"""Parts of an image's own bytes: one large layer, as the dependencies of a program are, and smaller ones."""


class ImagesConfig(Options):
    """Images with layers and sizes. Without this key an image has no size and every node has it.

    A drawn image is a base that others share and three layers of its own. One from a job table is a single layer.
    """

    number: int = Field(
        0, ge=0, description="number of images to draw; 0: those whose sizes the trace has, or else one for all pods."
    )
    popularity: float = Field(
        1.0,
        ge=0,
        le=10,
        description="Zipf exponent of image popularity: the k-th image has weight 1/k to this power.",
    )
    median: Amount = Field(200 << 20, gt=0, description="median size, in bytes.")
    sigma: float = Field(
        1.0,
        ge=0,
        le=5,
        description="standard deviation of log size; at 1, the 90th percentile is 3.6 times the median.",
    )
    bases: int = Field(5, ge=1, description="number of shared base layers, each a fifth of the median image size.")
    node_bandwidth: Amount | None = Field(
        None, gt=0, description="download bandwidth per node in bytes/s; default: unlimited."
    )
    registry_bandwidth: Amount | None = Field(
        None, gt=0, description="total registry bandwidth in bytes/s, shared fairly; default: unlimited."
    )
    unpack: Amount | None = Field(None, gt=0, description="unpacking rate per node in bytes/s; default: instantaneous.")
    disk: Amount = Field(
        100 << 30, gt=0, description="bytes for images and containers on nodes that state no ephemeral-storage."
    )


class Catalog:
    """The images of one run. Their sizes are given, or else drawn by name and seed."""

    def __init__(self, config: ImagesConfig, seed: int) -> None:
        self._config = config
        self._seed = seed
        self._sizes: dict[str, int] = {}
        self.image = lru_cache(None)(self._image)
        """An image by its name."""
        weights = [1 / k**config.popularity for k in range(1, config.number + 1)]
        total = sum(weights)
        self._until = [weight / total for weight in accumulate(weights)]

    def name_for(self, workload: str) -> str:
        """Return the image of a trace's workload."""
        number = bisect_right(self._until, keyed_uniform(self._seed, "workload", workload))
        return f"registry.local/image-{min(number, len(self._until) - 1):04}:v1"

    def use_sizes(self, sizes: Mapping[str, int]) -> None:
        """Give images these bytes, in one layer each, before any is pulled. All others are then empty."""
        self._sizes = {with_tag(name): size for name, size in sizes.items()}

    def _image(self, name: str) -> Image:
        if self._sizes:
            return Image(name, (Layer(name, self._sizes.get(name, 0)),))
        config = self._config
        base = int(keyed_uniform(self._seed, "base", name) * config.bases)
        deviations = _STANDARD.inv_cdf(keyed_uniform(self._seed, "size", name))
        size = config.median * math.exp(config.sigma * deviations)
        of_base = config.median // 5
        own = max(size - of_base, 1)
        layers = [Layer(f"base-{base}", of_base)]
        layers += [Layer(f"{name}-{number}", int(own * part)) for number, part in enumerate(_OWN_LAYERS)]
        return Image(name, tuple(layers))


class Registry:
    """``cluster.registry``. Set ``bandwidth_factor`` to slow it down and ``is_out`` to break it, at any time::

    cluster.registry.bandwidth_factor = 0.1
    """

    def __init__(self, kernel: Kernel, config: ImagesConfig | None = None, seed: int = 0) -> None:
        """Create the registry. Without ``config``, images have no size and the runtime sets the pull latency."""
        self.catalog = None if config is None else Catalog(config, seed)
        self.unpack = None if config is None else config.unpack
        """Bytes/s that a node unpacks."""
        self.disk = (config or ImagesConfig()).disk
        """Disk size in bytes for nodes that report none."""
        self.bandwidth: float = (config and config.registry_bandwidth) or UNLIMITED
        """Nominal total bandwidth in bytes/s."""
        self._node_bandwidth: float = (config and config.node_bandwidth) or UNLIMITED
        self._factor = 1.0
        self._is_out = False
        self._sending = FairShare(kernel, self.bandwidth, priority=KUBELET)
        self._failures: dict[Transfer, Callable[[str], object]] = {}

    @property
    def bandwidth_factor(self) -> float:
        """The available fraction of the nominal bandwidth."""
        return self._factor

    @bandwidth_factor.setter
    def bandwidth_factor(self, factor: float) -> None:
        if not factor > 0:
            raise ValueError(f"a bandwidth factor must be above 0, got {factor}; is_out = True makes pulls fail")
        self._factor = factor
        self._sending.set_limit(self.bandwidth * factor)

    @property
    def is_out(self) -> bool:
        """Whether the registry is down: pulls in progress fail, and so do new ones."""
        return self._is_out

    @is_out.setter
    def is_out(self, is_out: bool) -> None:
        self._is_out = is_out
        failures, self._failures = (self._failures, {}) if is_out else ({}, self._failures)
        for transfer, failed in failures.items():
            self._sending.cancel(transfer)
            failed("connection reset by peer")

    def image_of(self, workload: str) -> str:
        """Return the image that a workload of a trace has."""
        assert self.catalog is not None
        return self.catalog.name_for(workload)

    def download(self, node: str, size: int, then: Callable[[str | None], object]) -> None:
        """Send ``size`` bytes to a node, then report an error message or None."""
        if self._is_out:
            then("connection refused")
            return

        def arrived() -> None:
            if transfer is not None:
                del self._failures[transfer]
            then(None)

        transfer: Transfer | None = None
        transfer = self._sending.send(node, size, self._node_bandwidth, arrived)
        if transfer is not None:
            self._failures[transfer] = then
