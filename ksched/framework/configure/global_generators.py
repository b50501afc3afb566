"""The global generators of ``random`` and ``numpy.random``, which a plugin and its caller may both use."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import numpy as np

States = tuple[Any, Any]


def generator_states() -> States:
    """Return the states of both generators."""
    return random.getstate(), np.random.get_state(legacy=False)


def set_generator_states(states: States) -> None:
    """Set the states that :func:`generator_states` returned."""
    random.setstate(states[0])
    np.random.set_state(states[1])


def seed_generators(seed: int) -> None:
    """Seed both generators."""
    random.seed(seed)
    np.random.seed(seed % 2**32)


@contextmanager
def kept_generators() -> Iterator[None]:
    """Leave both generators as they were found."""
    before = generator_states()
    try:
        yield
    finally:
        set_generator_states(before)
