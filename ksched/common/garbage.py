"""Keep the garbage collector out of a run's way."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

_least_blocks = sys.maxsize
"""The smallest size that the heap had before a run, since the last full collection."""


def raise_collection_threshold() -> None:
    """Speed up imports: they allocate many long-lived objects, which the default threshold would scan over and over."""
    gc.set_threshold(100_000)


@contextmanager
def lasting_objects() -> Iterator[None]:
    """Never scan what exists after this block: modules and inputs live until exit. Not for a user's process."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


@contextmanager
def rare_collections() -> Iterator[None]:
    """Collect garbage rarely: a run keeps millions of objects and makes few reference cycles.

    Objects from before the run are frozen, so the collection at the end only visits what the run left.
    """
    _collect_if_heap_doubled()
    thresholds = gc.get_threshold()
    gc.freeze()
    gc.set_threshold(500_000, 20, 20)
    try:
        yield
    finally:
        gc.collect()
        gc.set_threshold(*thresholds)
        gc.unfreeze()


def _collect_if_heap_doubled() -> None:
    """Free the cycles left between runs. Freezing resets the counts by which Python would decide to do so."""
    global _least_blocks
    blocks = sys.getallocatedblocks()
    _least_blocks = min(_least_blocks, blocks)
    if blocks > 2 * _least_blocks:
        gc.collect()
        _least_blocks = sys.getallocatedblocks()
