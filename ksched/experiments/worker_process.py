"""Keep a worker process small: it does not import pandas, and returns unused memory to the system."""

from __future__ import annotations

import sys
from importlib.abc import MetaPathFinder

import pyarrow as pa

from ksched.common.worker_loop import Prepared


def prepare_for_runs() -> Prepared:
    """Prepare a process that was started for runs."""
    start_small()
    return Prepared()


def start_small() -> None:
    """Limit this process's memory use. Call it before the first Arrow array, and never in a user's process."""
    # Arrow's own pools would keep the memory that Arrow freed.
    pa.set_memory_pool(pa.system_memory_pool())
    _keep_pandas_out()


def release_memory() -> None:
    """Return free memory to the system, as far as the allocator can."""
    pa.default_memory_pool().release_unused()


def _keep_pandas_out() -> None:
    """Hide pandas from pyarrow, which looks for it once, at its first conversion.

    pyarrow imports pandas only to recognise its arrays, and a run creates none. ``to_pandas`` and ``import pandas``
    still work.
    """
    if "pandas" in sys.modules:
        return
    blocker = _NoPandas()
    sys.meta_path.insert(0, blocker)
    try:
        pa.scalar(0)
    finally:
        sys.meta_path.remove(blocker)


class _NoPandas(MetaPathFinder):
    def find_spec(self, fullname: str, path: object = None, target: object = None) -> None:
        if fullname == "pandas":
            raise ModuleNotFoundError("no module named 'pandas' for the moment", name=fullname)
