"""Named random streams.

Each component draws from a stream of its own, whose state depends on the seed and the stream's name alone. Adding a
component, or letting one draw more often, therefore leaves every other component's numbers as they were, which keeps
two policies that run on the same seed comparable.
"""

from __future__ import annotations

import numpy as np

from ksched.common.randomness import component_generator


class Streams:
    """The random streams of one run, all derived from ``seed`` (a non-negative int)."""

    def __init__(self, seed: int) -> None:
        if seed < 0:
            raise ValueError(f"a seed must not be negative, got {seed}")
        self.seed = seed
        self._generators: dict[str, np.random.Generator] = {}

    def generator(self, name: str) -> np.random.Generator:
        """Return the stream ``name``; repeated calls return the same generator."""
        generator = self._generators.get(name)
        if generator is None:
            generator = self._generators[name] = component_generator(self.seed, name)
        return generator
