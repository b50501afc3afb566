"""External programs that run in the background and write to a log file."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from ksched.errors import InputError

_WATCHDOG = 'read line; kill -s KILL -- "-$0"'
"""Kills a process group once its standard input closes, which happens however this process ends."""
_TAIL_BYTES = 1 << 16


class Program:
    """A child process in a process group of its own. It and its children never outlive this process.

    Args:
        command: The program and its arguments.
        log: The file that its output is appended to.
        cwd: Its working directory.
        environment: Variables to set in addition to those of this process.

    Raises:
        InputError: The program cannot be started.
    """

    def __init__(
        self, command: Sequence[str], log: Path, *, cwd: Path | None = None, environment: Mapping[str, str] = {}
    ) -> None:
        self.command = list(command)
        self.log = log
        try:
            with log.open("ab") as output:
                self.process = subprocess.Popen(
                    self.command,
                    cwd=cwd,
                    env={**os.environ, **environment},
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    process_group=0,
                )
        except OSError as error:
            raise InputError(f"cannot be started: {error.strerror}", where=self.command[0]) from None
        self._watchdog = subprocess.Popen(
            ["/bin/sh", "-c", _WATCHDOG, str(self.process.pid)],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            process_group=0,
        )

    @property
    def exit_code(self) -> int | None:
        """None while the program runs; negative if a signal ended it."""
        return self.process.poll()

    def tail(self, lines: int = 20) -> str:
        """Return the last lines of the log."""
        with self.log.open("rb") as file:
            file.seek(max(0, self.log.stat().st_size - _TAIL_BYTES))
            return "\n".join(file.read().decode(errors="replace").splitlines()[-lines:])

    def stop(self, grace_s: float = 0) -> None:
        """End the program and its children: with SIGTERM if there is a grace period, then with SIGKILL."""
        if self._watchdog.returncode is not None:  # stopped before; its process id may be another's by now
            return
        if grace_s and self.exit_code is None:
            self._signal(signal.SIGTERM)
            with suppress(subprocess.TimeoutExpired):
                self.process.wait(grace_s)
        self._signal(signal.SIGKILL)
        with self._watchdog:
            self._watchdog.kill()
        self.process.wait()

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, number)
