"""What surrounds a scheduler or an extender as a process: its log, its probes and its metrics."""

from __future__ import annotations

import logging
import signal
import sys
import time
import warnings
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, TextIO

from ksched.common.warning_record import warning_line
from ksched.live.clock import micro_time
from ksched.live.diagnostics import RepeatFilter, without_credentials
from ksched.live.endpoints import Health

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry


class Process:
    """The log and the health of this process. ``registry`` is None unless metrics are served."""

    def __init__(self, *, timestamps: bool) -> None:
        self.health = Health()
        self.registry: CollectorRegistry | None = None
        self._has_timestamps = timestamps

    def log(self, message: str) -> None:
        """Write a decision to standard output."""
        self._write(sys.stdout, message)

    def warn(self, message: str) -> None:
        """Write any other message to standard error. If that fails, there is nowhere left to report it."""
        with suppress(OSError):
            self._write(sys.stderr, message)

    def _write(self, stream: TextIO, message: str) -> None:
        prefix = f"{micro_time(time.time())} " if self._has_timestamps else ""
        lines = without_credentials(message).split("\n")
        # One write, so that the lines of several threads do not mix.
        stream.write("".join(f"{prefix}{line}\n" for line in lines))
        stream.flush()


@contextmanager
def running_process(metrics_address: str | None, *, timestamps: bool) -> Iterator[Process]:
    """Set up the log, and serve probes and metrics if there is an address. Call it on the main thread.

    Raises:
        InputError: The address is invalid or in use.
        ModuleNotFoundError: There is an address, but prometheus_client is not installed.
    """
    process = Process(timestamps=timestamps)
    with ExitStack() as stack:
        stack.enter_context(_logging_libraries(process))
        # The first process of a container ignores a signal without a handler, and the start-up can take minutes.
        previous = signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(0))
        stack.callback(signal.signal, signal.SIGTERM, previous)
        if metrics_address is not None:
            from ksched.live.endpoints import serving_endpoints
            from ksched.live.metrics import process_registry

            process.registry = process_registry()
            url = stack.enter_context(serving_endpoints(metrics_address, process.health, process.registry))
            process.warn(f"serving /healthz, /readyz and /metrics on {url}")
        yield process


@contextmanager
def _logging_libraries(process: Process) -> Iterator[None]:
    """Pass Python's warnings and the log records of libraries to the log."""
    warn = RepeatFilter(process.warn)

    class Handler(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            process.warn(self.format(record))

    def show_warning(message: Warning | str, *details: object, **keywords: object) -> None:
        warn(warning_line(message))

    # A plugin that configures logging takes precedence over the handler of last resort.
    last_resort = logging.lastResort
    logging.lastResort = Handler(logging.WARNING)
    try:
        with warnings.catch_warnings():
            warnings.showwarning = show_warning
            yield
    finally:
        logging.lastResort = last_resort
