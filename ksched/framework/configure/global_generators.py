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
    of_numpy = np.random.get_state(legacy=False)
    if "key" in of_numpy["state"]:  # NumPy sets its state several times faster from a list
        of_numpy["state"]["key"] = of_numpy["state"]["key"].tolist()
    return random.getstate(), of_numpy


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
