"""Read Google's cluster trace of 2011 (clusterdata-2011-2): one cell of 12,500 machines for 29 days.

The folders ``task_events``, ``job_events`` and ``machine_events`` hold headerless CSV files in time order, so the
first few files give the first hours.

- An attempt is the events of a task from a submission to an end.
- The trace begins at 600 s. Time 0 precedes it, and 2^63 - 1 follows it.
- CPU and memory are each relative to the largest machine.
- Requests may be empty or change while a task waits. The last one before scheduling counts.
- The optional folder ``task_usage`` has a sample for each task and five minutes. Version 2.1 added its last column.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import NUMBER, TEXT, read_plain
from ksched.common.files import opened
from ksched.traces.formats import found_files
from ksched.traces.formats.event_log import AFTER, END, SCHEDULE, SUBMIT, UPDATE, cell_trace
from ksched.traces.formats.raw_files import file_format, provenance
from ksched.traces.schema import EndState
from ksched.traces.trace import Trace

TASK_EVENTS = {
    "time": NUMBER, "missing_info": NUMBER, "job": NUMBER, "index": NUMBER, "machine": NUMBER, "event": NUMBER,
    "user": TEXT, "scheduling_class": NUMBER, "priority": NUMBER, "cpu": NUMBER, "memory": NUMBER, "disk": NUMBER,
    "different_machines": TEXT,
}  # fmt: skip
JOB_EVENTS = {
    "time": NUMBER, "missing_info": NUMBER, "job": NUMBER, "event": NUMBER, "user": TEXT, "scheduling_class": NUMBER,
    "name": TEXT, "app": TEXT,
}  # fmt: skip
MACHINE_EVENTS = {
    "time": NUMBER, "machine": NUMBER, "kind": NUMBER, "platform": TEXT, "cpu": NUMBER, "memory": NUMBER,
}  # fmt: skip
TASK_USAGE = (
    "sampled", "end", "job", "task", "machine", "cpu_used", "memory_used", "assigned_memory", "unmapped_cache", "cache",
    "memory_peak", "disk_time", "disk", "max_cpu", "max_disk_time", "cpi", "mai", "portion", "aggregation",
    "random_cpu",
)  # fmt: skip
KINDS = {
    0: SUBMIT,
    1: SCHEDULE,
    2: END + EndState.EVICT,
    3: END + EndState.FAIL,
    4: END + EndState.FINISH,
    5: END + EndState.KILL,
    6: END + EndState.LOST,
    7: UPDATE,
    8: UPDATE,
}


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {data.name.split(".")[0]: data}
    return {path.parent.parent.name: path.parent for path in found_files(data, "task_events/part-*.csv*")}


def _read(found: Path, variant: str) -> Trace:
    shards = [found] if found.is_file() else sorted(found.glob("part-*.csv*"))
    folder = found.parent.parent if found.is_file() else found.parent
    apps = [part.dropna() for part in _parts(folder / "job_events", JOB_EVENTS, "job", "app")]
    machines = _parts(folder / "machine_events", MACHINE_EVENTS)
    manifest = {
        "source": "Google cluster-usage traces 2011 (clusterdata-2011-2)",
        "licence": "CC BY 4.0",
        "citation": "Reiss, Wilkes, Hellerstein, Google cluster-usage traces: format + schema, 2011",
        "tz": "US/Eastern",
        **provenance(__name__, *shards),
    }
    name = f"google-2011-{variant}"
    return cell_trace(
        name,
        shards,
        _events,
        apps,
        machines,
        usage_shards=folder.glob("task_usage/part-*.csv*"),
        read_usage=_usage,
        task="task",
        where=found,
        manifest=manifest,
    )


def _events(path: Path, drops: Counter[str]) -> pd.DataFrame:
    wanted = ["time", "job", "index", "machine", "event", "user", "priority", "cpu", "memory", "different_machines"]
    events: pd.DataFrame = read_plain(path, TASK_EVENTS, header=False, wanted=wanted).to_pandas()
    after = (events["time"] > AFTER) | ~events["event"].isin(KINDS)
    drops["events after the trace, or of no known kind"] += int(after.sum())
    events = events[~after]
    apart = events.pop("different_machines").isin(("1", "true", "TRUE", "True"))
    return events.assign(kind=events.pop("event").map(KINDS), max_per_node=apart.astype(float).where(apart))


def _usage(path: Path) -> pd.DataFrame:
    with opened(path) as file:
        width = max(file.readline(1 << 16).count(b",") + 1, len(TASK_USAGE) - 1)
    wanted = ["sampled", "end", "job", "task", "cpu_used", "memory_used", "memory_peak"]
    columns = dict.fromkeys(TASK_USAGE[:width], NUMBER)
    samples: pd.DataFrame = read_plain(path, columns, header=False, wanted=wanted).to_pandas()
    return samples


def _parts(folder: Path, columns: Mapping[str, Any], *wanted: str) -> list[pd.DataFrame]:
    paths = sorted(folder.glob("part-*.csv*"))
    return [read_plain(path, columns, header=False, wanted=wanted).to_pandas() for path in paths]


FORMAT = file_format(
    "google-2011",
    "Google cluster trace 2011",
    _variants,
    _read,
    verified=False,
    files="task_events/part-*.csv, machine_events/part-*.csv, task_usage/part-*.csv",
    missing="there is no folder {} with task_events/part-*.csv.gz",
)
