"""The live scheduler frees what Python's collector would leave in its oldest generation."""

from __future__ import annotations

import asyncio
import gc
import weakref

import pytest

from ksched.common.randomness import text_key
from ksched.live import scheduler


class Cycle:
    def __init__(self):
        self.itself = self


@pytest.mark.slow
@pytest.mark.usefixtures("frozen_heap")
def test_old_cycles_and_hashes_of_names_are_freed(monkeypatch):
    monkeypatch.setattr(scheduler, "CLEAR_CACHES_S", 0)
    cycle = Cycle()
    gc.collect(1)  # moves it to the oldest generation
    reference = weakref.ref(cycle)
    del cycle
    text_key("default/web-0")

    async def one_round():
        task = asyncio.create_task(scheduler.free_memory())
        for _ in range(3):
            await asyncio.sleep(0)
        task.cancel()

    asyncio.run(one_round())
    assert (reference(), text_key.cache_info().currsize) == (None, 0)
