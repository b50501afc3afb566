"""Tell a column of queue names from one of queueing times, which Helios' logs also call ``queue``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import numpy as np

from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import Array
from ksched.traces.table_reader.cells import amounts
from ksched.traces.table_reader.usual_columns import Taken, rival_columns
from ksched.traces.table_reader.vocabulary import UNITS

_ROUNDING_S = 1


def settle_queue(jobs: JobRows, ignored: Iterable[str]) -> None:
    """Replace a guessed column of queues that equals the wait, by another of the ``ignored`` keys if one suits."""
    taken = jobs.taken.get("queue")
    if taken is None or "queue" in jobs.chosen:
        return
    as_duration = Taken(replace(taken.meaning, kind="duration"), taken.column, "s")
    try:
        values = amounts(replace(jobs.rows, notes={}), as_duration)[0]
    except InputError:  # names
        return
    rivals = rival_columns(jobs.rows, taken.meaning, ignored)
    if _equals_wait(jobs, values):
        jobs.rows.note(
            taken.column, f"equals the wait, so it names no queue; --column queue={quoted(taken.column)} reads it"
        )
        del jobs.taken["queue"]
        if rivals:
            jobs.rows.check_unique(rivals[0])
            jobs.taken["queue"] = Taken(taken.meaning, rivals[0])
    elif rivals:
        text = f"its numbers are read as names of queues; if they are waits, give --column queue={quoted(rivals[0])}"
        jobs.rows.warn(taken.column, "doubtful-column", text)


def _equals_wait(jobs: JobRows, values: Array) -> bool:
    """Compare values, in any unit, with the waits of the jobs that did wait."""
    start = np.where(jobs.started, jobs.start, jobs.end - jobs.run)
    wait = (start - jobs.submit) / US_PER_S
    waited = (jobs.started | (jobs.ended & jobs.has_run)) & (wait > 2 * _ROUNDING_S)
    if len(np.unique(values[waited])) < 2:  # queue 1 would equal a constant wait of one minute
        return False
    agreements = (
        np.isclose(values[waited] * unit, wait[waited], rtol=0.02, atol=_ROUNDING_S).mean()
        for unit in set(UNITS["duration"].values())
    )
    return bool(max(agreements) > 0.8)
