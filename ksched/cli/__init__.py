"""The command line: one module per command group, and the conversion of errors to messages."""

from __future__ import annotations

import atexit
import errno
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
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise
        sys.stdout = None  # or Python would try to flush it again at exit
        sys.stderr.write(f"error: {error.filename or 'the output'} cannot be written: {error.strerror}\n")
        sys.exit(2)
