"""Fold task and machine event logs into attempts and lifetimes, whatever the order of their files."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from ksched.errors import InputError
from ksched.traces.formats.fields import RawFiles
from ksched.traces.formats.raw_files import usage_files
from ksched.traces.jobs import from_jobs
from ksched.traces.schema import EndState
from ksched.traces.trace import Array, Trace

SUBMIT, UPDATE, SCHEDULE = range(3)
END = 16
"""Kinds of events, in the order of a life. A task ends with END plus its :class:`EndState`, and a machine with END."""
DEDICATED = -1
"""The ID of any machine that is reserved for one user, and is not in the trace."""

CORES, MEMORY = 64, 256 << 30
"""The assumed size of Google's largest machine, to which its CPU and memory are relative."""
SCALE = {
    "cpu_unit": "normalised",
    "cpu_scale": CORES * 1000.0,
    "mem_unit": "normalised",
    "mem_scale": float(MEMORY),
}
"""The same as manifest fields."""
SCALED = f"CPU and memory are shares of the largest machine, taken to have {CORES} cores and {MEMORY >> 30} GiB"

BEGIN, AFTER = 600e6, 2.0**62
"""The start of Google's traces, and a time after their end, in microseconds."""
_GROUPS = 7
_USAGE_HEADERS = {
    "sampled": "sampled_us", "end": "end_us", "cpu_used": "cpu_used_cores", "memory_used": "memory_used_bytes",
    "memory_peak": "memory_peak_bytes",
}  # fmt: skip


def _require_consecutive(shards: Sequence[Path]) -> None:
    """Refuse a missing file, whose attempts would never end, and a file that is there in two formats."""
    numbered = [(int(found[1]), path) for path in shards if (found := re.search(r"-(\d+)", path.name))]
    for (number, path), (following, other) in pairwise(sorted(numbered)):
        if following != number + 1:
            hint = "keep each file of events once, without gaps in their numbers"
            raise InputError(f"is followed by {other.name}, expected number {number + 1}", where=str(path), hint=hint)


def _in_order(events: pd.DataFrame, key: list[str]) -> pd.DataFrame:
    """Sort events by task or machine, and by time. At one instant, a life ends before the next begins."""
    events = events.sort_values([*key, "time", "kind"], ignore_index=True)
    is_end = (events["kind"] >= END).to_numpy()
    is_new_instant = _changes(events, [*key, "time"])
    instant = np.cumsum(is_new_instant) - 1
    ends = _last_row(instant, is_end) >= 0
    begins = _last_row(instant, (events["kind"] == SUBMIT).to_numpy()) >= 0
    owner = np.cumsum(_changes(events, key))[is_new_instant]
    # An instant with both an end and a beginning leaves a task as alive as it was.
    is_alive = pd.Series(np.where(ends & begins, np.nan, ~ends)).groupby(owner).ffill()
    restarts = ends & begins & (is_alive == 1).to_numpy()
    return events.take(np.lexsort((~(is_end & restarts[instant]), instant))).reset_index(drop=True)


def _attempts(events: pd.DataFrame, drops: Counter[str]) -> pd.DataFrame:
    """Fold all events of some tasks into the attempts that ran.

    Events have the columns job, index, time, kind, machine, cpu and memory. Others are those of an attempt's first.
    """
    events = _in_order(events, ["job", "index"])
    times = events["time"].clip(lower=BEGIN).to_numpy()
    first = _first(events, ["job", "index"])
    attempt = np.cumsum(first) - 1
    scheduled = _last_row(attempt, (events["kind"] == SCHEDULE).to_numpy())
    machine = events["machine"].to_numpy()[scheduled]
    drops["attempts that never ran, or whose start is in no file"] += int((scheduled < 0).sum())
    drops["attempts on dedicated machines, which are not in the trace"] += int(
        (machine[scheduled >= 0] == DEDICATED).sum()
    )

    ended = _last_row(attempt, (events["kind"] >= END).to_numpy())
    submitted = _last_row(attempt, (events["kind"] == SUBMIT).to_numpy())
    folded = events.drop(columns=["time", "kind"])[first].assign(
        submit=times[np.where(submitted < 0, np.flatnonzero(first), submitted)],
        start=times[scheduled],
        end=np.where(ended < 0, np.nan, times[ended]),
        state=np.where(ended < 0, EndState.RUNNING, events["kind"].to_numpy()[ended] - END),
        machine=machine,
    )
    is_before_start = np.arange(len(events)) <= scheduled[attempt]
    for name in ("cpu", "memory"):
        requested = _last_row(attempt, events[name].notna().to_numpy() & is_before_start)
        folded[name] = np.where(requested < 0, np.nan, events[name].to_numpy()[requested])
    ran: pd.DataFrame = folded[(scheduled >= 0) & (machine != DEDICATED)]
    return ran


def _all_attempts(shards: Iterable[pd.DataFrame], drops: Counter[str]) -> pd.DataFrame:
    """Fold the events of all files, one group of tasks at a time, which bounds the temporary memory."""
    groups: dict[Any, list[pd.DataFrame]] = {}
    for events in shards:
        is_valid = (events["time"] <= AFTER) & events[["job", "index", "kind"]].notna().all(axis="columns")
        drops["events after the trace, or without a task or a known kind"] += int((~is_valid).sum())
        valid = scaled(events[is_valid])
        for number, part in valid.groupby((valid["job"] + valid["index"]) % _GROUPS):
            groups.setdefault(number, []).append(part)
    folded = [_attempts(pd.concat(groups.pop(number)), drops) for number in list(groups)]
    if not any(map(len, folded)):
        return pd.DataFrame()
    attempts = pd.concat(folded, ignore_index=True).sort_values(["start", "job", "index"], kind="stable")
    attempts["attempt"] = attempts.groupby(["job", "index"]).cumcount()
    attempts["state"] = attempts["state"].map({state.value: state.name.casefold() for state in EndState})
    return attempts


def cell_trace(
    name: str,
    files: RawFiles,
    shards: Sequence[Path],
    read_events: Callable[[RawFiles, Path, Counter[str]], pd.DataFrame],
    job_events: Sequence[pd.DataFrame],
    machine_events: Sequence[pd.DataFrame],
    *,
    usage_shards: Iterable[Path],
    read_usage: Callable[[RawFiles, Path], pd.DataFrame],
    task: str,
    manifest: Mapping[str, Any],
) -> Trace:
    """Build the trace of a cell from the task events in the files ``shards``.

    Times are microseconds, and CPU and memory shares of the largest machine. The first of a job's ``job_events``
    describes it. ``task`` is the format's term, for messages. ``read_usage`` returns the columns job, task, sampled,
    end, cpu_used, memory_used and memory_peak.
    """
    _require_consecutive(shards)
    drops = Counter[str]()
    changes = Counter({SCALED: 1})
    jobs = _all_attempts((read_events(files, shard, drops) for shard in shards), drops)
    if jobs.empty:
        raise InputError(f"no {task} was scheduled", where=str(shards[0].parent), hint="add the other files of events")
    changes["there before the trace began: run times are what was left"] = int((jobs["start"] <= BEGIN).sum())
    if job_events:
        described = pd.concat(job_events).sort_values("time", kind="stable").groupby("job", as_index=False).first()
        jobs = jobs.merge(described.drop(columns="time"), on="job", how="left")
    machines = None
    if machine_events:
        machines = lifetimes(scaled(pd.concat(machine_events)), changes)
        jobs["node"] = placed(jobs, machines)
        machines = machines.drop(columns="machine")
    tasks = jobs[["job", "index"]].drop_duplicates().rename(columns={"index": "task"})
    samples = []
    for shard in usage_files(usage_shards, changes):
        rows = read_usage(files, shard).dropna(subset=["sampled", "end"])
        known = rows.merge(tasks)
        drops[f"usage of {task}s that are in no file of events, or are left out"] += len(rows) - len(known)
        samples.append(scaled(known).rename(columns=_USAGE_HEADERS))
    return from_jobs(
        jobs.drop(columns="machine"),
        machines,
        name=name,
        columns={"task": "index"},
        units=dict.fromkeys(("submit", "start", "end"), "us"),
        node_units={"join": "us", "leave": "us"},
        usage=pd.concat(samples) if any(map(len, samples)) else None,
        drop_faulty=True,
        manifest={**manifest, **SCALE, **files.facts(), "drops": dict(drops), "changes": dict(changes)},
    )


def scaled(rows: pd.DataFrame) -> pd.DataFrame:
    """Convert the shares in the columns ``cpu...`` and ``memory...`` to cores and bytes."""
    sizes = {"cpu": CORES, "memory": MEMORY}
    return rows.assign(**{c: rows[c] * size for part, size in sizes.items() for c in rows.columns if part in c})


def lifetimes(events: pd.DataFrame, changes: Counter[str]) -> pd.DataFrame:
    """Fold events (machine, time, kind, cpu, memory, ...) into machine lifetimes.

    A machine that returns is a new node. Capacity changes are counted but not applied.
    """
    events = _in_order(events[(events["time"] <= AFTER) & events["kind"].notna()], ["machine"])
    first = _first(events, ["machine"])
    life = np.cumsum(first) - 1
    grouped = events.groupby(life)
    shapes = grouped[["cpu", "memory"]].nunique().max(axis="columns")
    changes["machines whose later capacity is not followed"] = int((shapes > 1).sum())
    nodes = grouped.first().drop(columns=["time", "kind"])
    left = _last_row(life, (events["kind"] == END).to_numpy())
    nodes["join"] = events["time"][first].to_numpy()
    nodes["leave"] = np.where(left < 0, np.nan, events["time"].to_numpy()[left])
    nodes = nodes[(events["kind"][first] != END).to_numpy() & nodes["cpu"].notna()]
    again = nodes.groupby("machine").cumcount()
    name = "m" + nodes["machine"].astype("int64").astype("string")
    return nodes.assign(name=name.where(again == 0, name + "-" + (again + 1).astype("string")))


def placed(attempts: pd.DataFrame, nodes: pd.DataFrame) -> pd.Series[Any]:
    """Find each attempt's node: the lifetime of its machine at that time."""
    known = nodes[["machine", "join", "name"]].sort_values("join")
    left = attempts[["machine", "start"]].sort_values("start", kind="stable")
    found = pd.merge_asof(left, known, left_on="start", right_on="join", by="machine")
    return pd.Series(found["name"].to_numpy(), index=left.index)


def _changes(events: pd.DataFrame, columns: list[str]) -> Array:
    """Mark the events that differ from the one before."""
    return np.asarray((events[columns] != events[columns].shift()).any(axis="columns"))


def _first(events: pd.DataFrame, key: list[str]) -> Array:
    """Mark the events that begin a life: those with a new key or after an end."""
    return np.asarray(_changes(events, key) | (events["kind"] >= END).shift(fill_value=False))


def _last_row(group: Array, chosen: Array) -> Array:
    """Return the last chosen row of each group; -1 for none."""
    found = np.full(int(group[-1]) + 1 if len(group) else 0, -1)
    found[group[chosen]] = np.flatnonzero(chosen)
    return found
