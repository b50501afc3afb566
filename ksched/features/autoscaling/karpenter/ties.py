"""Draw what is arbitrary in a real cluster: the names by which Karpenter orders nodes, and the zone of a launch."""

from __future__ import annotations

import numpy as np

from ksched.common.randomness import Draws, draw, key
from ksched.features.autoscaling.cloud import Cloud
from ksched.tables import PodView


class Ties:
    """Sort keys for nodes and zones. Without a ``seed`` all are equal, so that the given order stays."""

    def __init__(self, cloud: Cloud, seed: int | None) -> None:
        self._cloud = cloud
        self._seed = seed
        self._ranks: dict[str, int] = {}

    def of_node(self, name: str) -> tuple[bool, int]:
        """Return a node's key. Starting machines come last."""
        if self._seed is None:
            return False, 0
        if name not in self._ranks:
            self._ranks[name] = key(self._seed, "node-name", name)
        machine = self._cloud.present.get(name)
        is_starting = machine is not None and machine.joining is not None
        return is_starting, self._ranks[name]

    def of_zones(self, zones: Draws, pod: PodView) -> Draws:
        """Return the keys of some hashed zones. They follow a machine's first pod, so a validation sees the same."""
        if self._seed is None:
            return np.zeros_like(zones)
        return draw(key(self._seed, "zone", pod.key), zones)
