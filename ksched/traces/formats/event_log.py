"""Fold task and machine event logs into attempts and lifetimes, one file at a time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from ksched.errors import InputError
from ksched.traces.formats.raw_files import usage_files
from ksched.traces.jobs import from_jobs
from ksched.traces.schema import EndState, SourceFile
from ksched.traces.trace import Array, Trace

SUBMIT, ENABLE, SCHEDULE, UPDATE = range(4)
END = 16
"""Kinds of task events; the end of an attempt is END plus its :class:`EndState`."""
ADD, REMOVE, CHANGE = range(3)
"""Kinds of machine events."""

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
_USAGE_HEADERS = {
    "sampled": "sampled_us", "end": "end_us", "cpu_used": "cpu_used_cores", "memory_used": "memory_used_bytes",
    "memory_peak": "memory_peak_bytes",
}  # fmt: skip


class Attempts:
    """Folds time-ordered task events into attempts, keeping only unfinished ones between files.

    Events have the columns job, index, time, kind, cpu and memory. Others are taken from an attempt's first event.
    """

    def __init__(self) -> None:
        self._open: pd.DataFrame | None = None
        self._done: list[pd.DataFrame] = []
        self._unseen = 0

    def add(self, events: pd.DataFrame, *, last: bool = False) -> None:
        """Fold the events of one file. The ``last`` file also closes unfinished attempts."""
        if self._open is not None:
            events = pd.concat([self._open, events])
        events = events.sort_values(["job", "index", "time"], kind="stable", ignore_index=True)
        first = _first(events, ["job", "index"], events["kind"] >= END)
        attempt = np.cumsum(first) - 1
        ended = _last_row(attempt, (events["kind"] >= END).to_numpy())
        settled = (ended >= 0) | last
        self._open = events[~settled[attempt]]
        scheduled = _last_row(attempt, (events["kind"] == SCHEDULE).to_numpy())
        self._unseen += int((settled & (scheduled < 0)).sum())
        rows = np.arange(len(events))
        known = events["cpu"].notna().to_numpy() & (rows <= scheduled[attempt])
        requested = _last_row(attempt, known)
        submitted = _last_row(attempt, (events["kind"] == SUBMIT).to_numpy())
        submitted = np.where(submitted < 0, np.flatnonzero(first), submitted)
        ran = settled & (scheduled >= 0)
        folded = events.drop(columns=["time", "kind", "cpu", "memory"]).loc[first].reset_index(drop=True)[ran]
        folded["submit"] = events["time"].to_numpy()[submitted[ran]]
        folded["start"] = events["time"].to_numpy()[scheduled[ran]]
        folded["end"] = np.where(ended[ran] < 0, np.nan, events["time"].to_numpy()[ended[ran]])
        folded["state"] = np.where(ended[ran] < 0, EndState.RUNNING, events["kind"].to_numpy()[ended[ran]] - END)
        for name in ("cpu", "memory"):
            folded[name] = np.where(requested[ran] < 0, np.nan, events[name].to_numpy()[requested[ran]])
        if "machine" in folded:
            folded["machine"] = events["machine"].to_numpy()[scheduled[ran]]
        self._done.append(folded)

    def table(self, drops: Counter[str]) -> pd.DataFrame:
        """Return the attempts that ran, numbered within their task, with named states."""
        drops["attempts that never ran, or whose start is in no file"] = self._unseen
        attempts = pd.concat(self._done, ignore_index=True).sort_values(["start", "job", "index"], kind="stable")
        attempts["attempt"] = attempts.groupby(["job", "index"]).cumcount()
        attempts["state"] = attempts["state"].map({state.value: state.name.casefold() for state in EndState})
        return attempts


def cell_trace(
    name: str,
    shards: Sequence[Path],
    read_events: Callable[[Path, Counter[str]], pd.DataFrame],
    job_columns: Sequence[pd.DataFrame],
    machine_events: Sequence[pd.DataFrame],
    *,
    usage_shards: Iterable[Path],
    read_usage: Callable[[Path], pd.DataFrame],
    task: str,
    where: Path,
    manifest: Mapping[str, Any],
) -> Trace:
    """Build the trace of a cell from the task events in the time-ordered files ``shards``.

    Times are microseconds, and CPU and memory shares of the largest machine. ``job_columns`` describe jobs by their
    column ``job``. ``task`` is the format's term, for messages. ``read_usage`` returns the columns job, task, sampled,
    end, cpu_used, memory_used and memory_peak.
    """
    attempts, drops, changes = Attempts(), Counter[str](), Counter({SCALED: 1})
    for shard in shards:
        events = scaled(read_events(shard, drops))
        attempts.add(events.assign(time=events["time"].clip(lower=BEGIN)), last=shard == shards[-1])
    jobs = attempts.table(drops)
    if jobs.empty:
        raise InputError(f"no {task} was scheduled", where=str(where), hint="read files in order, from the first on")
    changes["there before the trace began: run times are what was left"] = int((jobs["start"] <= BEGIN).sum())
    if job_columns:
        jobs = jobs.merge(pd.concat(job_columns).drop_duplicates("job"), on="job", how="left")
    machines = None
    if machine_events:
        machines = lifetimes(scaled(pd.concat(machine_events)), changes)
        jobs["node"] = placed(jobs, machines)
        machines = machines.drop(columns="machine")
    measured = usage_files(usage_shards, changes)
    samples = []
    for shard in measured:
        rows = read_usage(shard).dropna(subset=["sampled", "end"])
        known = rows.merge(jobs[["job", "index"]].drop_duplicates().rename(columns={"index": "task"}))
        drops[f"usage of {task}s that are in no file of events, or are left out"] += len(rows) - len(known)
        samples.append(scaled(known).rename(columns=_USAGE_HEADERS))
    sources = (*manifest["source_files"], *map(SourceFile.of, measured))
    return from_jobs(
        jobs.drop(columns="machine"),
        machines,
        name=name,
        columns={"task": "index"},
        units=dict.fromkeys(("submit", "start", "end"), "us"),
        node_units={"join": "us", "leave": "us"},
        usage=pd.concat(samples) if any(map(len, samples)) else None,
        drop_faulty=True,
        manifest={**manifest, **SCALE, "source_files": sources, "drops": dict(drops), "changes": dict(changes)},
    )


def scaled(rows: pd.DataFrame) -> pd.DataFrame:
    """Convert the shares in the columns ``cpu...`` and ``memory...`` to cores and bytes."""
    sizes = {"cpu": CORES, "memory": MEMORY}
    return rows.assign(**{c: rows[c] * size for part, size in sizes.items() for c in rows.columns if part in c})


def lifetimes(events: pd.DataFrame, changes: Counter[str]) -> pd.DataFrame:
    """Fold events (machine, time, kind, cpu, memory, ...) into machine lifetimes.

    A machine that returns is a new node. Capacity changes are counted but not applied.
    """
    events = events.sort_values(["machine", "time"], kind="stable", ignore_index=True)
    first = _first(events, ["machine"], events["kind"] == REMOVE)
    life = np.cumsum(first) - 1
    grouped = events.groupby(life)
    shapes = grouped[["cpu", "memory"]].nunique().max(axis="columns")
    changes["machines whose later capacity is not followed"] = int((shapes > 1).sum())
    nodes = grouped.first().drop(columns=["time", "kind"])
    left = _last_row(life, (events["kind"] == REMOVE).to_numpy())
    nodes["join"] = events["time"][first].to_numpy()
    nodes["leave"] = np.where(left < 0, np.nan, events["time"].to_numpy()[left])
    nodes = nodes[(events["kind"][first] != REMOVE).to_numpy() & nodes["cpu"].notna()]
    again = nodes.groupby("machine").cumcount()
    name = "m" + nodes["machine"].astype("int64").astype("string")
    return nodes.assign(name=name.where(again == 0, name + "-" + (again + 1).astype("string")))


def placed(attempts: pd.DataFrame, nodes: pd.DataFrame) -> pd.Series[Any]:
    """Find each attempt's node: the lifetime of its machine at that time."""
    known = nodes[["machine", "join", "name"]].sort_values("join")
    left = attempts[["machine", "start"]].sort_values("start", kind="stable")
    found = pd.merge_asof(left, known, left_on="start", right_on="join", by="machine")
    return pd.Series(found["name"].to_numpy(), index=left.index)


def _first(events: pd.DataFrame, key: list[str], ends: pd.Series[bool]) -> Array:
    """Mark the events that start a group: those with a new key or after an end."""
    changed = (events[key] != events[key].shift()).any(axis="columns")
    return np.asarray(changed | ends.shift(fill_value=False))


def _last_row(group: Array, chosen: Array) -> Array:
    """Return the last chosen row of each group; -1 for none."""
    found = np.full(int(group[-1]) + 1 if len(group) else 0, -1)
    found[group[chosen]] = np.flatnonzero(chosen)
    return found
