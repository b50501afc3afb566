"""Worker processes, which start without the user's script and keep their memory small.

They do not import pandas, and return unused memory to the system.
"""

from __future__ import annotations

import signal
import sys
import threading
from importlib.abc import MetaPathFinder
from multiprocessing.context import SpawnContext, SpawnProcess
from types import ModuleType

import pyarrow as pa

_starting = threading.Lock()


class _Process(SpawnProcess):
    def start(self) -> None:
        """Start the process as multiprocessing does, but without importing the user's script.

        Tasks use no function of that script. Importing one without ``if __name__ == "__main__":`` would start its
        experiment again in every process.
        """
        with _starting:
            script = sys.modules["__main__"]
            sys.modules["__main__"] = ModuleType("__main__")
            try:
                super().start()
            finally:
                sys.modules["__main__"] = script


class _Context(SpawnContext):
    Process = _Process


SPAWN = _Context()
"""The multiprocessing context of all worker processes; it is the same on Linux, macOS and Windows."""


def begin_worker() -> None:
    """Prepare a process that was started for runs."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C
    start_small()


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
