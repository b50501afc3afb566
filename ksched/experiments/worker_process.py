"""Processes that simulate: started without the user's script, and kept small.

Small means without pandas, and with unused memory given back to the system.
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
        """Start it as multiprocessing does, but without importing the script that the user runs.

        That import serves functions defined in the script. Ours are not, and a script whose experiment does not stand
        below ``if __name__ == "__main__":`` would start it again in every process.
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
"""The multiprocessing context of all processes that ksched starts: alike on Linux, macOS and Windows."""


def begin_worker() -> None:
    """Prepare a process that was started for runs."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the process that started it
    start_small()


def start_small() -> None:
    """Keep this process small. To be called before its first Arrow array, and in no process of a user's own."""
    # Arrow's own pools would keep the memory that Arrow freed.
    pa.set_memory_pool(pa.system_memory_pool())
    _keep_pandas_out()


def release_memory() -> None:
    """Return free memory to the system, as far as the allocator can."""
    pa.default_memory_pool().release_unused()


def _keep_pandas_out() -> None:
    """Let pyarrow find no pandas when it looks for it, which it does once, at the first conversion.

    It imports pandas to recognise its arrays, and a run makes none. ``to_pandas`` and ``import pandas`` work
    all the same.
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
