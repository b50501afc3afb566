"""The command line: one module per command group, and the conversion of errors to messages."""

from __future__ import annotations

import atexit
import gc
import os
import sys

from ksched.common.garbage import raise_collection_threshold


def main() -> None:
    """Run the ``ksched`` command; report user errors as one message with exit code 2."""
    raise_collection_threshold()
    atexit.register(gc.freeze)  # skip the imported objects in the collections at shutdown
    # Idle BLAS threads otherwise spin for 2**28 cycles on every core, here and in each worker.
    os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "20")
    # Arrow's own allocator and NumPy's huge pages keep freed memory, a tenth of a long run's peak.
    os.environ.setdefault("ARROW_DEFAULT_MEMORY_POOL", "system")
    os.environ.setdefault("NUMPY_MADVISE_HUGEPAGE", "0")
    from ksched.cli.app import app
    from ksched.common.encoding import make_output_safe
    from ksched.errors import KschedError

    make_output_safe()
    try:
        app(standalone_mode=True)
    except KschedError as error:
        sys.stderr.write(f"error: {error}\n")
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
    except BrokenPipeError:
        # `head` or `less` closed the pipe, which is no error. Without stdout the interpreter does not flush it at exit.
        sys.stdout = None
        sys.exit(0)
