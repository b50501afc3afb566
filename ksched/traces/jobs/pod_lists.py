"""Give a list of pods without times those of the tables of usage beside it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import replace

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.traces.build import US_PER_S
from ksched.traces.jobs.advice import offer_submission
from ksched.traces.jobs.joined_rows import identity
from ksched.traces.jobs.row_kinds import ignored_columns, submit_at_once
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usage_files import matching_keys, report_unmatched, usage_columns, usual_step
from ksched.traces.table_reader.cells import Clock, amounts
from ksched.traces.table_reader.usual_columns import Taken
from ksched.traces.table_reader.vocabulary import MEANINGS, NAMING

_SINGLE_SAMPLE_US = 3600 * US_PER_S
"""Pods that were measured once run for an hour, like those whose usage has no time."""
_FIRST = "(first sample)"
_SPAN = "(span of the samples)"


def lacks_times(table: InputTable, taken: Mapping[str, Taken]) -> bool:
    """Return whether no column says, or may say, when the pods began."""
    if not taken.keys().isdisjoint(("submit", "start", "sampled")):
        return False
    return "submit" in table.columns or offer_submission(table.rows, ignored_columns(table, taken)) is None


def take_times_from_usage(
    table: InputTable, taken: dict[str, Taken], usage: Iterable[InputTable], names: Mapping[str, pa.Array], clock: Clock
) -> None:
    """Let each pod run from its first sample until its last one ends. Updates ``table`` and ``taken``."""
    rows = table.rows
    clock = copy(clock)
    parts = [lives for other in usage if (lives := _lives(other, names, clock)) is not None]
    if not parts:
        submit_at_once(table, taken, has_usage_table=True)
        return

    lives = pd.concat(parts).groupby(level=0).agg({"begin": "min", "end": "max"})
    lives = lives.fillna({"begin": lives["begin"].min(), "end": lives["end"].max()})
    begin = lives["begin"].to_numpy(np.int64)
    columns = {_FIRST: pa.array(begin, pa.timestamp("us", "UTC") if clock.dates else pa.duration("us"))}
    taken["submit"] = Taken(MEANINGS["submit"], _FIRST)
    if {"run", "end"}.isdisjoint({*taken, *table.columns}):
        columns[_SPAN] = pa.array((lives["end"].to_numpy(np.int64) - begin) / US_PER_S)
        taken["run"] = Taken(MEANINGS["run"], _SPAN, "s")
        table.units["run"] = "s"
    table.rows = rows.with_columns(columns)
    table.rows.notes["the list has no times, so a pod exists while it has samples or, if it has none, throughout"] = []


def _lives(usage: InputTable, names: Mapping[str, pa.Array], clock: Clock) -> pd.DataFrame | None:
    """Return when the samples of each row of the list begin and end, in microseconds; None if they have no times."""
    usage = replace(usage, columns=dict(usage.columns), counted=set())  # the import reads the original afterwards
    taken = usage_columns(usage, names)
    rows = usage.rows
    if "offset" in taken:
        begin = np.rint(amounts(rows, taken["offset"])[0] * US_PER_S)
        rows.refuse(~(begin >= 0), taken["offset"].column, "is not a time since the pod's start")
    elif "sampled" in taken:
        begin, is_known = clock.read(rows, taken["sampled"])
        rows.refuse(~is_known, taken["sampled"].column, "is not the time of a sample")
    else:
        return None

    series = identity(rows, [taken[name].column for name in NAMING if name in taken])
    if "end" in taken and "sampled" in taken:
        end = np.maximum(begin, clock.read(rows, taken["end"])[0])
    else:
        containers = [taken["container"].column] if "container" in taken else []
        end = begin + (usual_step(begin, identity(rows, containers, series)) or _SINGLE_SAMPLE_US)
    if "offset" in taken:
        begin = np.zeros(len(rows))

    keys = matching_keys(rows, taken, series, names)
    samples = pd.DataFrame({"begin": begin, "end": end}, index=keys.of_samples)[keys.of_samples >= 0]
    lives = samples.groupby(level=0).agg({"begin": "min", "end": "max"}).reindex(keys.of_jobs)
    if lives["begin"].isna().all():
        report_unmatched(rows, taken, series, np.ones(len(rows), dtype=bool), names)
    return lives.reset_index(drop=True)
