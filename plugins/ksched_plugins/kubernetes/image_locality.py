"""ImageLocality: prefers nodes that already hold the pod's images.

Upstream: pkg/scheduler/framework/plugins/imagelocality/image_locality.go. An image counts with its size times the
share of all nodes that hold it, so that one node with a rare image does not draw every pod (node heating).
"""

from __future__ import annotations

from collections.abc import Hashable

import numpy as np

from ksched.framework import DEFAULT_FEATURES, Cycle, Features
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array

MIB = 1 << 20
MIN_THRESHOLD = 23 * MIB
"""Image sizes that sum to less than this score 0."""
MAX_CONTAINER_THRESHOLD = 1000 * MIB
"""Per container of the pod: above this sum of bytes everything is equally good."""


class ImageLocality:
    """Prefers nodes that already have the images of the pod's containers and init containers."""

    name = "ImageLocality"
    node_local = True
    ignores_amounts = True

    def __init__(self, features: Features = DEFAULT_FEATURES) -> None:
        self._with_volumes = features.image_volumes

    def signature(self, pod: PodView) -> Hashable:
        """Return the images and the number of containers."""
        return (self._images(pod), _containers(pod))

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score 0..100 by the sum of scaled image sizes between the two thresholds, int64[n]."""
        images = self._images(pod)
        worth = {image: self._worth(nodes, image) for image in images}
        low, high = MIN_THRESHOLD, MAX_CONTAINER_THRESHOLD * _containers(pod)

        def points(present: frozenset[str]) -> int:
            total = sum(worth[image] for image in images if image in present)
            return 100 * (min(max(total, low), high) - low) // (high - low)

        if not any(worth.values()):
            return np.zeros(len(nodes), dtype=np.int64)
        return nodes.per_image_set(points, np.int64)

    def _images(self, pod: PodView) -> tuple[str, ...]:
        """Return the pod's images, since v1.36 with image volumes; the upper bound counts only containers."""
        return (*pod.images, *pod.info.image_volumes) if self._with_volumes else pod.images

    @staticmethod
    def _worth(nodes: NodeView, image: str) -> int:
        state = nodes.image(image)
        if not nodes.total_nodes:
            return 0
        return int(float(state.size) * (state.num_nodes / nodes.total_nodes))


def _containers(pod: PodView) -> int:
    return len(pod.spec.init_containers) + len(pod.spec.containers)
