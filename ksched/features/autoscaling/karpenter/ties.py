"""Draw what is arbitrary in a real cluster: the names by which Karpenter orders nodes, and the zone of a launch."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, partial
from itertools import filterfalse

from ksched.common.randomness import Draws, draw, key
from ksched.features.autoscaling.cloud import Cloud
from ksched.tables import PodView

TrialKey = tuple[int | str, ...]
"""Identifies one simulation of a disruption. It is empty for provisioning."""


class Ties:
    """Sort keys for nodes and zones."""

    def __init__(self, cloud: Cloud, seed: int) -> None:
        self._cloud = cloud
        self._seed = seed
        self._rank = cache(partial(key, seed, "node-name"))

    def of_node(self, name: str) -> tuple[bool, int]:
        """Return a node's key. Starting machines come last."""
        return self._is_starting(name), self._rank(name)

    def first_node(self, names: Sequence[str]) -> str:
        """Return the node with the least key."""
        ranked = sorted(names, key=self._rank)
        return next(filterfalse(self._is_starting, ranked), ranked[0])

    def _is_starting(self, name: str) -> bool:
        machine = self._cloud.present.get(name)
        return machine is not None and machine.joining is not None

    def of_zones(self, zones: Draws, pod: PodView, trial: TrialKey) -> Draws:
        """Return the keys of some hashed zones for a machine's first pod. Each ``trial`` draws them anew."""
        return draw(key(self._seed, "zone", pod.key, *trial), zones)
