"""Kill a process with everything that it has started.

A process group would do that too, but a worker has to stay in its caller's, or it would miss Ctrl-Z and SIGTERM.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

_PR_SET_CHILD_SUBREAPER = 36


def adopt_orphans() -> None:
    """Become the parent of descendants whose own parent ends, so that they stay in this tree. Only Linux can."""
    if sys.platform == "linux":
        import ctypes

        arguments = map(ctypes.c_ulong, (1, 0, 0, 0))
        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, *arguments)


def kill_tree(pid: int) -> None:
    """Kill the descendants of a process, and that process unless it is this one."""
    import psutil  # here, because most workers never need it

    stopped: list[psutil.Process] = []
    try:
        with suppress(psutil.Error):
            root = psutil.Process(pid)
            running = root.children(recursive=True) if pid == os.getpid() else [root]
            # Stop all before killing any: a running process may start another, and a dead one loses its children.
            while running:
                stopped += running
                for process in running:
                    with suppress(psutil.Error):
                        process.suspend()
                running = list(set(root.children(recursive=True)).difference(stopped))
    finally:
        for process in reversed(stopped):
            with suppress(psutil.Error):
                process.kill()


def kill_descendants() -> None:
    """Kill whatever this process has started. On Linux, that is one system call if there is nothing."""
    if sys.platform == "linux":
        try:
            while os.waitpid(-1, os.WNOHANG)[0]:  # collect the children that have ended
                pass
        except ChildProcessError:
            return
    kill_tree(os.getpid())
