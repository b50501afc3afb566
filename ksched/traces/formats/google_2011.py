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
from dataclasses import replace
from pathlib import Path

import pandas as pd

from ksched.common.csv_files import NUMBER, TEXT, text_lines
from ksched.traces.formats import found_files
from ksched.traces.formats.event_log import END, SCHEDULE, SUBMIT, UPDATE, cell_trace
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out, unread_files
from ksched.traces.formats.raw_files import file_format, numbered_files
from ksched.traces.schema import EndState
from ksched.traces.trace import Trace

_IDS = dict.fromkeys(("time", "job", "index", "task", "machine", "event", "sampled", "end"), NUMBER)
TASK_EVENTS = Fields("task_events", {
    "time": "submit, start, end", "missing_info": LEFT_OUT, "job": "job", "index": "task", "machine": "node",
    "event": "state", "user": "user", "scheduling_class": LEFT_OUT, "priority": "priority", "cpu": "cpu",
    "memory": "memory", "disk": LEFT_OUT, "different_machines": "max_per_node",
}, _IDS | {"different_machines": TEXT}, has_header=False)  # fmt: skip
JOB_EVENTS = Fields("job_events", {
    "time": KEY, "missing_info": LEFT_OUT, "job": KEY, **left_out("event", "user", "scheduling_class", "job_name"),
    "logical_job_name": "app",
}, _IDS, has_header=False)  # fmt: skip
MACHINE_EVENTS = Fields("machine_events", {
    "time": "nodes.join, nodes.leave", "machine": "nodes.name", "event": KEY, "platform": "nodes.platform",
    "cpu": "nodes.cpu", "memory": "nodes.memory",
}, _IDS, has_header=False)  # fmt: skip
TASK_USAGE = Fields("task_usage", {
    "sampled": KEY, "end": KEY, "job": KEY, "task": KEY, "machine": LEFT_OUT, "cpu_used": "cpu_used",
    "memory_used": "memory_used", **left_out("assigned_memory", "unmapped_cache", "cache"),
    "memory_peak": "memory_peak",
    **left_out("disk_time", "disk", "max_cpu", "max_disk_time", "cpi", "mai", "portion", "aggregation", "random_cpu"),
}, _IDS, has_header=False)  # fmt: skip
UNREAD = unread_files("machine_attributes", "task_constraints")
_PARTS = "part-*.csv*"
MACHINE_KINDS = {0: SUBMIT, 1: END, 2: UPDATE}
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
    shards = [found] if found.is_file() else numbered_files(found, _PARTS)
    folder = found.parent.parent if found.is_file() else found.parent
    files = RawFiles(__name__, TASK_EVENTS, UNREAD)
    apps = [part.rename(columns={"logical_job_name": "app"}) for part in _parts(files, folder, JOB_EVENTS)]
    machines = [
        part.assign(kind=part.pop("event").map(MACHINE_KINDS)) for part in _parts(files, folder, MACHINE_EVENTS)
    ]
    manifest = {
        "source": "Google cluster-usage traces 2011 (clusterdata-2011-2)",
        "licence": "CC BY 4.0",
        "citation": "Reiss, Wilkes, Hellerstein, Google cluster-usage traces: format + schema, 2011",
        "tz": "US/Eastern",
    }
    name = f"google-2011-{variant}"
    return cell_trace(
        name,
        files,
        shards,
        _events,
        apps,
        machines,
        usage_shards=numbered_files(folder / TASK_USAGE.file, _PARTS),
        read_usage=_usage,
        task="task",
        manifest=manifest,
    )


def _events(files: RawFiles, path: Path, drops: Counter[str]) -> pd.DataFrame:
    events: pd.DataFrame = files.table(path, TASK_EVENTS).to_pandas()
    apart = events.pop("different_machines").isin(("1", "true", "TRUE", "True"))
    return events.assign(kind=events.pop("event").map(KINDS), max_per_node=apart.astype(float).where(apart))


def _usage(files: RawFiles, path: Path) -> pd.DataFrame:
    fields = TASK_USAGE
    *older, _ = fields.meanings.items()
    if next(text_lines(path), "").count(",") + 1 == len(older):
        fields = replace(fields, meanings=dict(older))
    samples: pd.DataFrame = files.table(path, fields).to_pandas()
    return samples


def _parts(files: RawFiles, folder: Path, fields: Fields) -> list[pd.DataFrame]:
    return [files.table(path, fields).to_pandas() for path in numbered_files(folder / fields.file, _PARTS)]


FORMAT = file_format(
    "google-2011",
    "Google cluster trace 2011",
    _variants,
    _read,
    verified=False,
    files="task_events/part-*.csv, machine_events/part-*.csv, task_usage/part-*.csv",
    missing="there is no folder {} with task_events/part-*.csv.gz",
)
