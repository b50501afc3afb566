"""Read Google's cluster traces of 2019 (clusterdata-2019): cells a to h, a month each.

Each cell's folder holds BigQuery exports of ``instance_events``, ``collection_events`` and ``machine_events``, as JSON
lines (integers may be strings) or Parquet. Attempts and times are as in 2011, but rows and files are in no order.

- CPU and memory are relative to the largest machine of all cells.
- Collections inside an alloc set are dropped, so that its resources count once.
- Instances on dedicated machines are dropped, since the trace lacks those machines.
- The optional ``instance_usage`` has a sample for each instance and five minutes.
- The sample ``borg_traces_data.csv`` has one event per instance, with a usage window of at most five minutes. Its event
  names are right, but its event numbers differ from the schema's.
"""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path
from typing import Any

import pandas as pd
import pyarrow as pa
import pyarrow.json
import pyarrow.parquet as pq

from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.event_log import (
    END,
    SCALE,
    SCALED,
    SCHEDULE,
    SUBMIT,
    UPDATE,
    cell_trace,
    scaled,
)
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out, unread_files
from ksched.traces.formats.raw_files import file_format, numbered_files, typed_numbers
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import cell_text
from ksched.traces.schema import EndState
from ksched.traces.trace import Trace

INSTANCE_EVENTS = Fields("instance_events", {
    "time": "submit, start, end", "type": "state", "collection_id": "job", "priority": "priority",
    "alloc_collection_id": KEY, "instance_index": "task", "machine_id": "node", "resource_request.cpus": "cpu",
    "resource_request.memory": "memory",
    **left_out("scheduling_class", "missing_type", "collection_type", "alloc_instance_index", "constraint"),
})  # fmt: skip
COLLECTION_EVENTS = Fields("collection_events", {
    "time": KEY, "collection_id": KEY, "user": "user", "collection_logical_name": "app",
    "start_after_collection_ids": "after", "max_per_machine": "max_per_node",
    **left_out("type", "scheduling_class", "missing_type", "collection_type", "priority", "alloc_collection_id"),
    **left_out("collection_name", "parent_collection_id", "max_per_switch", "vertical_scaling", "scheduler"),
})  # fmt: skip
MACHINE_EVENTS = Fields("machine_events", {
    "time": "nodes.join, nodes.leave", "machine_id": "nodes.name", "type": KEY, "switch_id": "nodes.rack",
    "capacity.cpus": "nodes.cpu", "capacity.memory": "nodes.memory", "platform_id": "nodes.platform",
    "missing_data_reason": LEFT_OUT,
})  # fmt: skip
_OTHER_MEASURES = (
    "random_sample_usage", "assigned_memory", "page_cache_memory", "cycles_per_instruction",
    "memory_accesses_per_instruction", "sample_rate", "cpu_usage_distribution", "tail_cpu_usage_distribution",
)  # fmt: skip
INSTANCE_USAGE = Fields("instance_usage", {
    "start_time": KEY, "end_time": KEY, "collection_id": KEY, "instance_index": KEY, "average_usage.cpus": "cpu_used",
    "average_usage.memory": "memory_used", "maximum_usage.memory": "memory_peak",
    **left_out("machine_id", "alloc_collection_id", "alloc_instance_index", "collection_type", "maximum_usage.cpus"),
    **left_out(*_OTHER_MEASURES),
})  # fmt: skip
SAMPLE = Fields("borg_traces_data.csv", {
    "collection_id": "job", "instance_index": "task", "start_time": "start", "end_time": "end", "priority": "priority",
    "resource_request": "cpu, memory", "average_usage": "cpu_used, memory_used", "user": "user",
    "collection_logical_name": "app", "event": "state",
    **left_out("scheduling_class", "collection_type", "alloc_collection_id", "constraint", "collection_name"),
    **left_out("vertical_scaling", "scheduler", *_OTHER_MEASURES),
    **left_out("time", "instance_events_type", "collections_events_type", "machine_id", "cluster", "failed"),
    **left_out("maximum_usage", "start_after_collection_ids"),
})  # fmt: skip
UNREAD = unread_files("machine_attributes")
KINDS = {
    "SUBMIT": SUBMIT,
    "QUEUE": UPDATE,
    "ENABLE": UPDATE,
    "SCHEDULE": SCHEDULE,
    "EVICT": END + EndState.EVICT,
    "FAIL": END + EndState.FAIL,
    "FINISH": END + EndState.FINISH,
    "KILL": END + EndState.KILL,
    "LOST": END + EndState.LOST,
    "UPDATE_PENDING": UPDATE,
    "UPDATE_RUNNING": UPDATE,
}
"""Event names, in the order of their numbers."""
MACHINE_KINDS = {"ADD": SUBMIT, "REMOVE": END, "UPDATE": UPDATE}
ZONES = dict(zip("abcdefgh", (
    "America/New_York", "America/Chicago", "America/New_York", "America/New_York", "Europe/Helsinki",
    "America/Chicago", "Asia/Singapore", "Europe/Brussels",
), strict=True))  # fmt: skip
FACTS = {
    "source": "Google cluster traces 2019 (clusterdata-2019)",
    "licence": "CC BY 4.0",
    "citation": "Tirmazi et al., Borg: the Next Generation, EuroSys 2020",
}


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {data.name.split(".")[0]: data}
    cells = {path.parent.name: path.parent for path in found_files(data, "instance_events*")}
    samples = {path.name.split(".")[0]: path for path in found_files(data, "borg_*.csv*")}
    return dict(sorted((cells | samples).items()))


def _read(found: Path, variant: str) -> Trace:
    if found.is_file():
        return _sample(found, variant) if ".csv" in found.name else _cell([found], found.parent, variant)
    return _cell(_tables(found, INSTANCE_EVENTS), found, variant)


def _tables(folder: Path, fields: Fields) -> list[Path]:
    return numbered_files(folder, f"{fields.file}*")


# ------------------------------------------------------------------------------------------------------- a cell


def _cell(shards: list[Path], folder: Path, variant: str) -> Trace:
    files = RawFiles(__name__, INSTANCE_EVENTS, UNREAD)
    cell = re.search(r"(?:^|[-_])([a-h])$", variant)
    return cell_trace(
        f"google-2019-{variant}",
        files,
        shards,
        _instances,
        [_collections(files, path) for path in _tables(folder, COLLECTION_EVENTS)],
        [_machine_events(files, path) for path in _tables(folder, MACHINE_EVENTS)],
        usage_shards=_tables(folder, INSTANCE_USAGE),
        read_usage=_usage,
        task="instance",
        manifest={**FACTS, "tz": ZONES[cell[1]] if cell else None},
    )


def _instances(files: RawFiles, path: Path, drops: Counter[str]) -> pd.DataFrame:
    table = _records(files, path, INSTANCE_EVENTS, "collection_id", "instance_index", "time", "type")
    events = pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "index": _numbers(table, "instance_index", path),
            "time": _numbers(table, "time", path),
            "kind": _kinds(table, KINDS),
            "machine": _numbers(table, "machine_id", path),
            "priority": _numbers(table, "priority", path),
            "cpu": _numbers(table, "resource_request.cpus", path),
            "memory": _numbers(table, "resource_request.memory", path),
        }
    )
    inside = _numbers(table, "alloc_collection_id", path) > 0
    drops["events of instances inside an alloc set, whose room is taken once"] += int(inside.sum())
    return events[~inside]


def _usage(files: RawFiles, path: Path) -> pd.DataFrame:
    table = _records(files, path, INSTANCE_USAGE, "collection_id", "instance_index", "start_time", "end_time")
    return pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "task": _numbers(table, "instance_index", path),
            "sampled": _numbers(table, "start_time", path),
            "end": _numbers(table, "end_time", path),
            "cpu_used": _numbers(table, "average_usage.cpus", path),
            "memory_used": _numbers(table, "average_usage.memory", path),
            "memory_peak": _numbers(table, "maximum_usage.memory", path),
        }
    )


def _collections(files: RawFiles, path: Path) -> pd.DataFrame:
    table = _records(files, path, COLLECTION_EVENTS, "collection_id")
    most = _numbers(table, "max_per_machine", path)
    return pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "time": _numbers(table, "time", path),
            "user": _texts(table, "user"),
            "app": _texts(table, "collection_logical_name"),
            "max_per_node": most.where(most > 0),
            "after": [cell_text(jobs) for jobs in _texts(table, "start_after_collection_ids")],
        }
    )


def _machine_events(files: RawFiles, path: Path) -> pd.DataFrame:
    table = _records(files, path, MACHINE_EVENTS, "machine_id", "time", "type")
    return pd.DataFrame(
        {
            "machine": _numbers(table, "machine_id", path),
            "time": _numbers(table, "time", path),
            "kind": _kinds(table, MACHINE_KINDS, first=1),
            "cpu": _numbers(table, "capacity.cpus", path),
            "memory": _numbers(table, "capacity.memory", path),
            "rack": _texts(table, "switch_id"),
            "platform": _texts(table, "platform_id"),
        }
    )


def _records(files: RawFiles, path: Path, fields: Fields, *required: str) -> pa.Table:
    """Read JSON lines or Parquet, plain or gzipped, flattening structs to names like ``resource_request.cpus``."""
    with opened(path) as file:
        start = file.read(4)
        file.seek(0)
        try:
            if start == b"PAR1":
                table = pq.read_table(pa.BufferReader(file.read())).flatten()
            else:
                table = pa.json.read_json(file, pa.json.ReadOptions(block_size=1 << 24)).flatten()
        except pa.ArrowException as error:
            text = str(error).splitlines()[0]
            raise InputError(f"neither JSON lines nor Parquet: {text}", where=str(path)) from None
    return files.columns(path, fields, table, required)


def _texts(table: pa.Table, name: str) -> pd.Series[Any]:
    if name not in table.column_names:
        return pd.Series([None] * table.num_rows, dtype=object)
    column: pd.Series[Any] = table.column(name).to_pandas()
    return column


def _numbers(table: pa.Table, name: str, path: Path) -> pd.Series[Any]:
    return pd.Series(typed_numbers(table, name, path))


def _kinds(table: pa.Table, kinds: dict[str, int], first: int = 0) -> pd.Series[Any]:
    """Map events given by name or number, where numbers start at ``first``."""
    codes = {str(number): kind for number, kind in enumerate(kinds.values(), first)}
    column: pd.Series[Any] = table.column("type").cast(pa.utf8()).to_pandas()
    return column.map(kinds | codes)


# ----------------------------------------------------------------------------------------- the sample of single events


def _sample(path: Path, variant: str) -> Trace:
    files = RawFiles(__name__)
    rows = files.rows(path, SAMPLE, optional=("priority", "average_usage", "user", "collection_logical_name"))
    asked, used = (rows.text(name).to_pandas() for name in ("resource_request", "average_usage"))
    jobs = pd.DataFrame(
        {
            "job": rows.text("collection_id").to_pandas(),
            "task": rows.text("instance_index").to_pandas(),
            "start": rows.numbers("start_time"),
            "end": rows.numbers("end_time"),
            "cpu": asked.str.extract(r"'cpus': ([-\d.e]+)")[0].astype(float),
            "memory": asked.str.extract(r"'memory': ([-\d.e]+)")[0].astype(float),
            "cpu_used": used.astype("str").str.extract(r"'cpus': ([-\d.e]+)")[0].astype(float),
            "memory_used": used.astype("str").str.extract(r"'memory': ([-\d.e]+)")[0].astype(float),
            "priority": rows.numbers("priority"),
            "user": rows.text("user").to_pandas(),
            "app": rows.text("collection_logical_name").to_pandas(),
            "state": rows.text("event")
            .to_pandas()
            .where(lambda words: words.isin(("FAIL", "FINISH", "EVICT", "LOST"))),
        }
    ).sort_values("start", kind="stable")
    again = jobs.duplicated(["job", "task"])
    manifest = {
        **files.facts(),
        "drops": {"further events of an instance": int(again.sum())},
        "changes": {
            SCALED: 1,
            "run times are those of one usage window, of five minutes at most": len(jobs) - int(again.sum()),
        },
        **FACTS,
        **SCALE,
    }
    units = {"start": "us", "end": "us"}
    return from_jobs(scaled(jobs[~again]), name=variant, units=units, drop_faulty=True, manifest=manifest)


FORMAT = file_format(
    "google-2019",
    "Google cluster traces 2019 (Borg)",
    _variants,
    _read,
    verified=False,
    files="instance_events*, collection_events*, machine_events*, instance_usage*; or borg_*.csv",
    missing="there is no folder {} with instance_events files",
)
