"""Keyed randomness: a draw is a pure function of its key, never of earlier draws.

Two policies replaying the same workload with the same seed see the same draws for the same pod and attempt,
independent of earlier draws; that keeps their comparison paired. The mixer is SplitMix64's finaliser (Steele, Lea,
Flood, OOPSLA 2014), chained over the key's parts.

Stored results depend on the exact bytes of each recipe. New code should use the ``keyed_*`` functions.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from functools import lru_cache
from typing import overload

import numpy as np
import numpy.typing as npt

_MASK = (1 << 64) - 1
_GOLDEN = 0x9E3779B97F4A7C15
_MIX1 = 0xBF58476D1CE4E5B9
_MIX2 = 0x94D049BB133111EB

Counters = npt.NDArray[np.integer]
Draws = npt.NDArray[np.uint64]


def _mix_array(x: Draws) -> Draws:
    x = x + np.uint64(_GOLDEN)
    x = (x ^ (x >> np.uint64(30))) * np.uint64(_MIX1)
    x = (x ^ (x >> np.uint64(27))) * np.uint64(_MIX2)
    return x ^ (x >> np.uint64(31))


@lru_cache(maxsize=1 << 16)
def text_key(text: str) -> int:
    """Return a 64-bit key of a string, the same in every process."""
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "little")


def key(*parts: int | str) -> int:
    """Return a 64-bit key of an ordered tuple of integers and strings."""
    return extended(0, *parts)


@lru_cache(maxsize=1 << 10)
def stream_of(seed: int, plugin: str) -> int:
    """Return the key of one plugin's stream in one run."""
    return key(seed, plugin)


def extended(state: int, *parts: int | str) -> int:
    """Extend the key ``state`` with further ``parts``."""
    for part in parts:
        # The mixer is inlined: this is called several times per decision.
        x = (state ^ (text_key(part) if isinstance(part, str) else part & _MASK)) + _GOLDEN & _MASK
        x = (x ^ (x >> 30)) * _MIX1 & _MASK
        x = (x ^ (x >> 27)) * _MIX2 & _MASK
        state = x ^ (x >> 31)
    return state


def extended_many(state: int, first: Draws, *parts: Draws | int) -> Draws:
    """Return :func:`extended` for each element of ``first`` and the corresponding ones of the other parts."""
    states = _mix_array(first ^ np.uint64(state))
    for part in parts:
        states = _mix_array(states ^ np.asarray(part, dtype=np.uint64))
    return states


@overload
def draw(state: int, counter: int) -> int: ...
@overload
def draw(state: int, counter: Counters) -> Draws: ...
def draw(state: int, counter: int | Counters) -> int | Draws:
    """Return the ``counter``-th 64-bit draw of the stream ``state`` (an int from :func:`key`); arrays give arrays."""
    if isinstance(counter, np.ndarray):
        with np.errstate(over="ignore"):
            return _mix_array(counter.astype(np.uint64) ^ np.uint64(state))
    return extended(state, int(counter))


def keyed_bits(*parts: object, size: int) -> int:
    """Return a uniform integer of ``size`` bytes that depends only on ``parts``."""
    return int.from_bytes(hashlib.blake2b("/".join(map(str, parts)).encode(), digest_size=size).digest())


def keyed_uniform(*parts: object, size: int = 8) -> float:
    """Return a uniform number between 0 and 1 that depends only on ``parts``."""
    return (keyed_bits(*parts, size=size) + 0.5) / (1 << 8 * size)


def keyed_generator(*parts: object) -> np.random.Generator:
    """Return a generator that depends only on ``parts``."""
    return np.random.Generator(np.random.PCG64(keyed_bits(*parts, size=16)))


def spawned_generator(seed: int, *spawn_key: int) -> np.random.Generator:
    """Return the child stream of ``seed`` with this NumPy spawn key."""
    return np.random.Generator(np.random.PCG64(np.random.SeedSequence(seed, spawn_key=spawn_key)))


def component_generator(seed: int, name: str) -> np.random.Generator:
    """Return the stream of a simulated component."""
    return spawned_generator(seed, *struct.unpack("<4I", keyed_bits(name, size=16).to_bytes(16)))


def trace_generator(seed: int, name: str) -> np.random.Generator:
    """Return the stream for one attribute of a synthetic trace."""
    return spawned_generator(seed, zlib.crc32(name.encode()))


def resampling_generator(key: str) -> np.random.Generator:
    """Create a counter-based random generator (Philox; Salmon et al. 2011).

    Args:
        key: The name that seeds it.

    Returns:
        A generator whose numbers depend only on the key.

    Examples:
        >>> stats.generator("a").random() == stats.generator("a").random()
        True
    """
    digest = hashlib.sha256(key.encode()).digest()
    return np.random.Generator(np.random.Philox(key=int.from_bytes(digest[:16], "little")))
