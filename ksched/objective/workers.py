"""An objective's use of the pool: how its workers are prepared, and their tasks."""

from __future__ import annotations

import os
import sys
import tempfile
import traceback
from collections.abc import Iterable, Iterator
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from ksched.common.pool import Pool
from ksched.common.worker_loop import Prepared, Rules, Task, plugin_location
from ksched.errors import InputError
from ksched.experiments.worker import describe
from ksched.experiments.worker_process import start_small
from ksched.framework.configure.private_copy import has_run_user_code
from ksched.objective.outcome import CALLER, Candidate, Outcome, Problem

if TYPE_CHECKING:
    from ksched.objective.judge import Judge

_MAX_ERROR = 2000
_MAX_SHARING = 100
"""Candidates after which a shared process is replaced, since it keeps the modules of each."""
# A process with threads is not forked, and one candidate is to use one core.
_ENVIRONMENT = {
    "OPENBLAS_NUM_THREADS": "1",
    "ARROW_DEFAULT_MEMORY_POOL": "system",
    "JE_ARROW_MALLOC_CONF": "background_thread:false",
}


class _Failed(Exception):
    """A candidate's error, as text."""


class Workers:
    """The workers of one objective. Unless it is given, they first measure the ``baseline``.

    Raises:
        InputError: The workloads cannot be loaded, or the baseline fails.
    """

    def __init__(self, problem: Problem, baseline: bytes | None = None) -> None:
        self._problem = problem
        rules = Rules(1 if problem.isolate else _MAX_SHARING, problem.memory_limit, _ENVIRONMENT)
        self._pool = Pool(partial(_prepare, problem), rules)
        self.notes: list[str] = []
        self.warnings: list[str] = []
        if baseline is None:
            ((_, reply),) = self._pool.map([(0, _measure_baseline)], 1)
            if reply.error or reply.failure:
                self.close()
                raise reply.error or InputError(reply.failure.replace("candidate", "baseline"), where=CALLER)
            baseline, self.notes, self.warnings = reply.value
        self.baseline: bytes = baseline

    def answers(self, candidates: Iterable[tuple[int, Candidate]], jobs: int) -> Iterator[tuple[int, Outcome | str]]:
        """Yield each candidate's number with its outcome or error text, in the order in which they finish."""
        with tempfile.TemporaryDirectory(prefix="ksched-", ignore_cleanup_errors=True) as scratch:
            root, limit = Path(scratch).resolve(), self._problem.memory_limit
            tasks: Iterator[tuple[int, Task]] = (
                (number, partial(_judge, candidate, root / str(number), self.baseline, limit))
                for number, candidate in candidates
            )
            for number, reply in self._pool.map(tasks, jobs, self._problem.time_limit_s):
                problem = reply.failure or str(reply.error or "")
                yield number, problem.replace(f"{root / str(number)}{os.sep}", "")[:_MAX_ERROR] or reply.value

    def close(self) -> None:
        """Stop the idle workers."""
        self._pool.close()


def _prepare(problem: Problem) -> Prepared:
    os.chdir(problem.folder)
    sys.path[:] = problem.import_path
    from ksched.objective.judge import Judge

    for name in ("snapshots", "copying"):  # once here, and not in every fork
        import_module(f"ksched.framework.configure.{name}")
    start_small()
    return Prepared(Judge(problem), has_run_user_code())


def _measure_baseline(judge: Judge, report: object) -> tuple[bytes, list[str], list[str]]:
    return judge.measure_baseline()


def _judge(candidate: Candidate, folder: Path, baseline: bytes, memory_limit: int, judge: Judge, _: object) -> Outcome:
    try:
        folder.mkdir(exist_ok=True)
        return judge.judge(candidate, folder, baseline)
    except BaseException as error:
        if isinstance(error, MemoryError) or isinstance(error.__cause__, MemoryError):
            place = plugin_location(traceback.extract_tb((error.__cause__ or error).__traceback__))
            raise _Failed(
                f"the candidate exceeded the memory limit of {memory_limit / 2**20:,.0f} MiB{place}"
            ) from None
        raise _Failed(describe(error)) from None
