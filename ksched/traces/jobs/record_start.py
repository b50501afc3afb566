"""Begin a trace where its record does.

``sacct -S DATE`` exports the jobs that exist at or after that date. Of the time before, it has only those that still
ran or waited, so a replay of that time would show a nearly empty cluster.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from ksched.common.signals import local_date
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.edit.tables import FIRST, time_on_clock
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.trace import Trace
from ksched.units import US_PER_HOUR

_US_PER_MINUTE = 60 * US_PER_S
_MIN_SPARSITY = 10
"""How many times sparser the submissions are before the start of an export than after it."""
_MIN_LATER_SUBMISSIONS = 10
"""Fewer do not show the usual rate."""


class RecordStart(NamedTuple):
    """Where a record begins: after the first submission (us), and as the edit ``from`` takes it."""

    time_us: int
    text: str
    is_inferred: bool


def find_record_start(jobs: JobRows, stated: str | None, *, is_slurm: bool) -> RecordStart | None:
    """Return the ``stated`` start or that of a Slurm export; None if the record begins with its first submission.

    Raises:
        InputError: The stated start is not a time, or no job is left after it.
    """
    if stated == FIRST:
        return None
    if stated is not None:
        return _stated_start(jobs, stated)
    if is_slurm:
        return _inferred_start(jobs)
    return None


def _stated_start(jobs: JobRows, text: str) -> RecordStart | None:
    try:
        time_us = time_on_clock(text, jobs.epoch_unix_us, jobs.clock.timezone)
    except InputError as error:
        raise InputError(error.message, where="--record-start", hint=error.hint) from None
    if time_us <= 0:
        return None
    if time_us >= jobs.last:
        hint = "give the date from which the jobs were exported"
        raise InputError(f"{text} is after the end of the last job", where="--record-start", hint=hint)
    return RecordStart(time_us, text, is_inferred=False)


def _inferred_start(jobs: JobRows) -> RecordStart | None:
    """Take the earliest end, since every exported job ends after the start of the export."""
    has_end = jobs.ended | (jobs.started & jobs.has_run)
    if not has_end.any():
        return None
    ends = np.where(jobs.ended, jobs.end, jobs.start + jobs.run)
    earliest_end = int(ends[has_end].min())
    if not _is_incomplete_before(jobs, earliest_end):
        return None

    # The last whole minute before that end is easy to read, and keeps the job that ends first.
    time_us = earliest_end - 1
    time_us -= (jobs.zero + time_us) % _US_PER_MINUTE
    if jobs.epoch_unix_us is None:
        return RecordStart(time_us, f"{time_us / US_PER_S:.15g}s", is_inferred=True)
    date = local_date(jobs.epoch_unix_us + time_us, jobs.clock.timezone)
    if jobs.clock.timezone is None:  # the export has no zone either
        date = date.replace(tzinfo=None)
    return RecordStart(time_us, date.isoformat(timespec="minutes"), is_inferred=True)


def _is_incomplete_before(jobs: JobRows, time_us: int) -> bool:
    """Tell an export from a complete table, which has an earliest end too, by the rate of its submissions."""
    if time_us <= US_PER_HOUR:
        return False
    submissions = np.unique(jobs.submitted)  # the tasks of an array count once
    later = submissions[submissions > time_us]
    if len(later) < _MIN_LATER_SUBMISSIONS:
        return False
    rate_before = (len(submissions) - len(later)) / time_us
    rate_after = len(later) / (later[-1] - time_us)
    return bool(rate_after >= _MIN_SPARSITY * rate_before)


def begin_at(trace: Trace, start: RecordStart) -> Trace:
    """Cut off the time before a record. Jobs that run at its start keep their remaining run time."""
    trace = edit_trace(trace, TraceEdits.model_validate({"from": start.text}))
    if not start.is_inferred:
        return trace
    text = f"the export is incomplete before {start.text}, so the trace begins then, with the jobs that ran or waited"
    hint = f"--record-start {FIRST} keeps the earlier time, and --record-start DATE states the date of sacct -S"
    trace.manifest = trace.manifest.with_notes([WarningRecord("record-start", text, hint=hint)])
    return trace
