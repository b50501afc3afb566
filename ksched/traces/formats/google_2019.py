"""Read Google's cluster traces of 2019 (clusterdata-2019): cells a to h, a month each.

Each cell's folder holds BigQuery exports of ``instance_events``, ``collection_events`` and ``machine_events``, as JSON
lines (integers may be strings) or Parquet. Attempts and times are as in 2011.

- CPU and memory are relative to the largest machine of all cells.
- Collections inside an alloc set are dropped, so that its resources count once.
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
    ADD,
    AFTER,
    CHANGE,
    ENABLE,
    END,
    REMOVE,
    SCALE,
    SCALED,
    SCHEDULE,
    SUBMIT,
    UPDATE,
    cell_trace,
    scaled,
)
from ksched.traces.formats.raw_files import file_format, provenance
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import read_csv
from ksched.traces.schema import EndState
from ksched.traces.trace import Trace

KINDS = {
    "SUBMIT": SUBMIT,
    "QUEUE": UPDATE,
    "ENABLE": ENABLE,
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
MACHINE_KINDS = {"ADD": ADD, "REMOVE": REMOVE, "UPDATE": CHANGE}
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
    return _cell(_tables(found, "instance_events"), found, variant)


def _tables(folder: Path, name: str) -> list[Path]:
    return sorted(path for path in folder.glob(f"{name}*") if path.is_file())


# ------------------------------------------------------------------------------------------------------- a cell


def _cell(shards: list[Path], folder: Path, variant: str) -> Trace:
    collections = [_collections(path) for path in _tables(folder, "collection_events")]
    machines = [_machine_events(path) for path in _tables(folder, "machine_events")]
    cell = re.search(r"(?:^|[-_])([a-h])$", variant)
    manifest = {**FACTS, **provenance(__name__, *shards), "tz": ZONES[cell[1]] if cell else None}
    name = f"google-2019-{variant}"
    return cell_trace(
        name,
        shards,
        _instances,
        collections,
        machines,
        usage_shards=_tables(folder, "instance_usage"),
        read_usage=_usage,
        task="instance",
        where=folder,
        manifest=manifest,
    )


def _instances(path: Path, drops: Counter[str]) -> pd.DataFrame:
    table = _records(path)
    events = pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "index": _numbers(table, "instance_index", path),
            "time": _numbers(table, "time", path),
            "kind": _kinds(table, KINDS, path),
            "machine": _numbers(table, "machine_id"),
            "priority": _numbers(table, "priority"),
            "cpu": _numbers(table, "resource_request.cpus"),
            "memory": _numbers(table, "resource_request.memory"),
        }
    )
    inside = _numbers(table, "alloc_collection_id") > 0
    after = (events["time"] > AFTER) | events["kind"].isna()
    drops["events of instances inside an alloc set, whose room is taken once"] += int(inside.sum())
    drops["events after the trace, or of no known kind"] += int((after & ~inside).sum())
    return events[~(inside | after)]


def _usage(path: Path) -> pd.DataFrame:
    table = _records(path)
    return pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "task": _numbers(table, "instance_index", path),
            "sampled": _numbers(table, "start_time", path),
            "end": _numbers(table, "end_time", path),
            "cpu_used": _numbers(table, "average_usage.cpus"),
            "memory_used": _numbers(table, "average_usage.memory"),
            "memory_peak": _numbers(table, "maximum_usage.memory"),
        }
    )


def _collections(path: Path) -> pd.DataFrame:
    """Read the first event of each collection."""
    table = _records(path)
    most = _numbers(table, "max_per_machine")
    return pd.DataFrame(
        {
            "job": _numbers(table, "collection_id", path),
            "user": _texts(table, "user"),
            "app": _texts(table, "collection_logical_name"),
            "max_per_node": most.where(most > 0),
            "after": [
                "|".join(str(job) for job in jobs) if jobs is not None else None
                for jobs in _texts(table, "start_after_collection_ids")
            ],
        }
    ).drop_duplicates("job")


def _machine_events(path: Path) -> pd.DataFrame:
    table = _records(path)
    return pd.DataFrame(
        {
            "machine": _numbers(table, "machine_id", path),
            "time": _numbers(table, "time", path),
            "kind": _kinds(table, MACHINE_KINDS, path, first=1),
            "cpu": _numbers(table, "capacity.cpus"),
            "memory": _numbers(table, "capacity.memory"),
            "rack": _texts(table, "switch_id"),
            "platform": _texts(table, "platform_id"),
        }
    )


def _records(path: Path) -> pa.Table:
    """Read JSON lines or Parquet, plain or gzipped, flattening structs to names like ``resource_request.cpus``."""
    with opened(path) as file:
        start = file.read(4)
        file.seek(0)
        try:
            if start == b"PAR1":
                return pq.read_table(pa.BufferReader(file.read())).flatten()
            return pa.json.read_json(file, pa.json.ReadOptions(block_size=1 << 24)).flatten()
        except pa.ArrowException as error:
            text = str(error).splitlines()[0]
            raise InputError(f"neither JSON lines nor Parquet: {text}", where=str(path)) from None


def _texts(table: pa.Table, name: str) -> pd.Series[Any]:
    if name not in table.column_names:
        return pd.Series([None] * table.num_rows, dtype=object)
    column: pd.Series[Any] = table.column(name).to_pandas()
    return column


def _numbers(table: pa.Table, name: str, path: Path | None = None) -> pd.Series[Any]:
    """Read a column of numbers or numeric strings. With a ``path``, the column is required."""
    if name in table.column_names:
        column: pd.Series[Any] = table.column(name).cast(pa.float64()).to_pandas()
        return column
    if path is not None:
        raise InputError(f"column {name} is missing", where=str(path), hint="there: " + ", ".join(table.column_names))
    return pd.Series([float("nan")] * table.num_rows)


def _kinds(table: pa.Table, kinds: dict[str, int], path: Path, first: int = 0) -> pd.Series[Any]:
    """Map events given by name or number, where numbers start at ``first``."""
    if "type" not in table.column_names:
        raise InputError("column type is missing", where=str(path), hint="there: " + ", ".join(table.column_names))
    codes = {str(number): kind for number, kind in enumerate(kinds.values(), first)}
    column: pd.Series[Any] = table.column("type").cast(pa.utf8()).to_pandas()
    return column.map(kinds | codes)


# ----------------------------------------------------------------------------------------- the sample of single events


def _sample(path: Path, variant: str) -> Trace:
    rows = read_csv(path, ("collection_id", "instance_index", "start_time", "end_time", "resource_request", "event"))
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
        **provenance(__name__, path),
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
