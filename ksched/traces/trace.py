"""Read, write and hash traces. Tables are loaded and validated on first use, and written atomically."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Mapping
from functools import cached_property, lru_cache, wraps
from pathlib import Path
from typing import Any, TypeVar, cast

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq

from ksched.common.documents import described, read_document, validated
from ksched.common.encoding import printable
from ksched.common.files import read_json
from ksched.common.ownership import OwnFiles, entry_names, visible_entries
from ksched.errors import InputError
from ksched.traces.migrations import migrated_manifest
from ksched.traces.schema import REQUIRED, TABLES, Manifest, TableSchema
from ksched.traces.validate import SOURCE_PREFIX, check_references, conform

MANIFEST = "manifest.json"
_LONG_TABLE = 50_000
_SERIES_PER_GROUP = 8
"""A row of signals may hold a year of values, and reading a group of rows takes three times its memory."""
Array = np.ndarray[Any, np.dtype[Any]]
FROM_TABLE = "fromTable"
"""The key in ``pods.metadata`` that marks the DaemonSet of a table. Its other pods have no metadata."""
_last_results: list[Any] = []
_Function = TypeVar("_Function", bound=Callable[..., Any])


class Trace:
    """A workload trace: a ``manifest`` and Arrow tables in the canonical format. ``where`` names it in messages.

    Examples:
        >>> trace = ksched.load_trace("quickstart")
        >>> trace.pods.num_rows, trace.table("usage")
        (3000, None)
    """

    def __init__(self, manifest: Manifest, where: str, load: Callable[[str], pa.Table | None]) -> None:
        self.manifest = manifest
        self.where = where
        self._load = load
        self._tables: dict[str, pa.Table | None] = {}
        self._hash: str | None = None
        self.whole: Trace | None = None
        """The trace that this one is a period of, if it is one."""
        self.kept_results: dict[object, Any] | None = None
        """Set it to a dict to keep the results of :func:`per_trace` functions while other traces are used."""

    @classmethod
    def from_tables(cls, manifest: Manifest, tables: Mapping[str, pa.Table], where: str) -> Trace:
        """Build and validate a trace from tables in memory. Empty optional tables are dropped.

        Args:
            manifest: Its manifest; ``rows`` is filled in.
            tables: The tables by name, at least ``nodes``, ``workloads`` and ``pods``.
            where: Its name in messages.

        Raises:
            InputError: A table is missing or invalid.
        """
        done = {}
        for name, table in tables.items():
            if table.num_rows or TABLES[name].required:
                done[name] = conform(table, TABLES[name], f"{where}: {name}")
        for name in REQUIRED:
            if name not in done:
                raise InputError(f"table {name} is missing", where=where)
        check_references(done, where)
        rows = {name: done[name].num_rows for name in TABLES if name in done}
        return cls(manifest.model_copy(update={"rows": rows}), where, done.get)

    def __repr__(self) -> str:
        return printable(f"<Trace {self.name}: {self.workloads.num_rows:,} jobs, {self.pods.num_rows:,} pods>")

    @property
    def name(self) -> str:
        """The manifest's short name."""
        return self.manifest.name

    @property
    def notes(self) -> tuple[str, ...]:
        """What its import inferred, changed or dropped. Long lists of ignored columns are only counted."""
        return self.manifest.import_notes()

    @property
    def nodes(self) -> pa.Table:
        """Table ``nodes``."""
        return self._required("nodes")

    @property
    def workloads(self) -> pa.Table:
        """Table ``workloads``."""
        return self._required("workloads")

    @property
    def pods(self) -> pa.Table:
        """Table ``pods``, sorted by t_submit."""
        return self._required("pods")

    def table(self, name: str) -> pa.Table | None:
        """Return a table by name; None if the trace lacks it."""
        if name not in self._tables:
            self._tables[name] = self._load(name)
        return self._tables[name]

    def unload(self) -> None:
        """Release the tables that were read from files. They are read again when needed."""
        self._tables, self.kept_results = {}, None

    def tables(self) -> dict[str, pa.Table]:
        """Return all tables of the trace, in the schema's order."""
        return {name: table for name in TABLES if (table := self.table(name)) is not None}

    @property
    def content_hash(self) -> str:
        """sha256 over the tables' values: independent of paths, file bytes, encodings and absent null columns."""
        if self._hash is None:
            # Tables that are loaded only for this, such as a long table of usage, are not kept.
            loaded = dict(self._tables)
            self._hash = content_hash(self.tables())
            self._tables = loaded
            pa.default_memory_pool().release_unused()
        return self._hash

    @cached_property
    def source_hash(self) -> str:
        """A hash of the job table as it was written, which a user's code may read; empty if it has none."""
        names = [name for name in self.pods.column_names if name.startswith(SOURCE_PREFIX)]
        columns = self.pods.select(names).rename_columns([name.removeprefix(SOURCE_PREFIX) for name in names])
        return content_hash({"pods": columns}) if names else ""

    def _required(self, name: str) -> pa.Table:
        table = self.table(name)
        if table is None:
            raise InputError(f"table {name} is missing", where=self.where)
        return table


def per_trace(function: _Function) -> _Function:
    """Cache the last result of a function whose first argument is a trace, and the last for each kept trace."""
    last = lru_cache(maxsize=1)(function)
    _last_results.append(last)

    @wraps(function)
    def cached(trace: Trace, *args: Any, **keywords: Any) -> Any:
        kept = trace.kept_results
        if kept is not None and function not in kept:
            kept[function] = lru_cache(maxsize=1)(function)
        return (last if kept is None else kept[function])(trace, *args, **keywords)

    return cast(_Function, cached)


def forget_traces() -> None:
    """Clear the caches of all :func:`per_trace` functions, except for kept traces."""
    for last in _last_results:
        last.cache_clear()


def column(table: pa.Table, name: str, null: float = 0) -> np.ndarray[Any, Any]:
    """Convert a numeric column to a NumPy array of its own type, replacing nulls with ``null``."""
    chunked = table.column(name)
    if chunked.null_count:
        chunked = pc.fill_null(chunked, pa.scalar(null, chunked.type))
    return np.asarray(chunked.to_numpy())


def valid(table: pa.Table, name: str) -> np.ndarray[Any, Any]:
    """Return the mask of a column's non-null values."""
    return np.asarray(table.column(name).is_valid().to_numpy())


def with_column(table: pa.Table, name: str, values: Any) -> pa.Table:
    """Replace one column of the table."""
    field = table.schema.field(name)
    array = values.cast(field.type) if isinstance(values, pa.Array) else pa.array(values, field.type)
    return table.set_column(table.schema.get_field_index(name), field, array)


def without_empty_columns(table: pa.Table) -> pa.Table:
    """Drop the columns that have only nulls."""
    return table.select([name for name in table.column_names if table[name].null_count < table.num_rows])


def compacted(trace: Trace) -> Trace:
    """Leave out the standard columns that have no value. The result is only for writing, and is faster to read."""
    tables = {}
    for name, table in trace.tables().items():
        optional = [column.name for column in TABLES[name].columns if column.nullable]
        tables[name] = table.drop_columns([column for column in optional if table[column].null_count == len(table)])
    result = Trace(trace.manifest, trace.where, tables.get)
    result._hash = trace.content_hash
    return result


def with_empty_columns(table: pa.Table, schema: pa.Schema) -> pa.Table:
    """Add the columns of ``schema`` that a table lacks. As children of a null struct, they share one buffer."""
    lacking = [field.with_nullable(True) for field in schema if field.name not in table.column_names]
    absent = pa.nulls(table.num_rows, pa.struct(lacking))
    columns = [table[name] if name in table.column_names else absent.field(name) for name in schema.names]
    return pa.Table.from_arrays(columns, schema=schema)


def is_cluster(trace: Trace) -> bool:
    """Return whether a trace has the pods of a Kubernetes cluster, with their metadata."""
    metadata = trace.pods["metadata"]
    if metadata.null_count == len(metadata):
        return False
    return any(f'"{FROM_TABLE}":true' not in text.as_py() for chunk in metadata.chunks for text in chunk.dictionary)


def logical_pods(row: Array, pods: pa.Table, workloads: int) -> Array:
    """Count each workload's logical pods among ``pods``, ignoring retries."""
    pairs = np.unique(np.stack([row, column(pods, "index")]), axis=1)
    return np.bincount(pairs[0], minlength=workloads)


def workload_rows(trace: Trace | Mapping[str, pa.Table]) -> Array:
    """Return each pod's row in ``workloads``, for a trace or its tables."""
    pods, workloads = (trace.pods, trace.workloads) if isinstance(trace, Trace) else (trace["pods"], trace["workloads"])
    ids = column(workloads, "workload_id")
    order = np.argsort(ids, kind="stable")
    return np.asarray(order[np.searchsorted(ids[order], column(pods, "workload_id"))])


# ------------------------------------------------------------------------------------------------- reading


def read_trace(directory: Path) -> Trace:
    """Read a trace and validate its required tables. An InputError names the file, column and row."""
    manifest = read_manifest(directory)

    def load(name: str) -> pa.Table | None:
        path = directory / f"{name}.parquet"
        if not path.is_file():
            if name in REQUIRED or name in manifest.rows:
                raise InputError(f"table {name} is missing", where=str(path), hint="copy the whole trace directory")
            return None
        return _read_table(path, TABLES[name])

    trace = Trace(manifest, str(directory), load)
    small = {n: t for n in (*REQUIRED, "constraints", "templates") if (t := trace.table(n)) is not None}
    check_references(small, str(directory))
    # Reading and checking a long trace leaves large temporary allocations.
    pa.default_memory_pool().release_unused()
    return trace


def read_manifest(directory: Path) -> Manifest:
    """Read the manifest of the trace in ``directory``."""
    path = directory / MANIFEST
    if not path.is_file():
        hint = "see `ksched traces list`"
        raise InputError(f"not a trace: there is no {MANIFEST}", where=str(directory), hint=hint)
    document = read_document(path, "manifest of a trace")
    if not isinstance(document.data, dict):
        raise InputError(
            f"expected a map with the manifest of a trace, found {described(document.data)}", where=str(path)
        )
    return migrated_manifest(validated(Manifest, document), document.data)


def _read_table(path: Path, schema: TableSchema) -> pa.Table:
    try:
        with pq.ParquetFile(path, pre_buffer=False) as file:
            table = _read_columns(file)
    except (pa.ArrowException, OSError) as error:
        reason = str(error).splitlines()[0]
        raise InputError(f"not a complete Parquet file: {reason}", where=str(path)) from None
    return conform(table, schema, str(path))


def _read_columns(file: pq.ParquetFile) -> pa.Table:
    """Read one column at a time, to lower the peak memory. Empty columns of one type share their buffers."""
    names = file.schema_arrow.names
    if file.metadata.num_rows < _LONG_TABLE and file.num_row_groups > 1:
        return pa.concat_tables(file.read_row_group(group, use_threads=False) for group in range(file.num_row_groups))
    if len(set(names)) < len(names) or file.metadata.num_rows < _LONG_TABLE:
        return file.read(use_threads=False)
    columns, empty = [], dict[pa.DataType, pa.Array]()
    for name in names:
        values = file.read([name], use_threads=False).column(name).combine_chunks()
        columns.append(empty.setdefault(values.type, values) if values.null_count == len(values) else values)
    return pa.table(columns, names)


# ------------------------------------------------------------------------------------------------- writing


def require_free(directory: Path, *, force: bool) -> None:
    """Raise InputError unless a trace may be written to this directory."""
    if directory.exists() and not directory.is_dir():
        raise InputError("is not a directory", where=str(directory))
    entries = visible_entries(directory)
    if entries and not force:
        problem = f"exists and is not empty: it holds {entry_names(directory, entries)}"
        raise InputError(problem, where=str(directory), hint="--force replaces the trace in it")
    # Any file with the name of a table would be read as a part of the trace.
    _own_trace(directory).require_free([MANIFEST, *(f"{table}.parquet" for table in TABLES)])


def _own_trace(directory: Path) -> OwnFiles:
    return OwnFiles(directory, "trace", _files_of_manifest)


def _files_of_manifest(directory: Path) -> list[Path]:
    manifest = read_json(directory / MANIFEST)
    if not str(manifest.get("schema_version")).startswith("ktrace/"):
        return []
    tables = [directory / f"{table}.parquet" for table in TABLES if table in manifest.get("rows", ())]
    return [directory / MANIFEST, *tables]


def write_trace(trace: Trace, directory: Path | str, *, force: bool = False) -> Manifest:
    """Write a trace to a directory. The same trace always gives the same bytes.

    Args:
        trace: The trace.
        directory: The directory, which is created if necessary.
        force: Whether to replace a trace in a non-empty directory. Other files, such as a README, stay, and files
            of the trace that you edited move to the subfolder ``earlier``.

    Returns:
        The manifest, with row counts and the content hash.

    Raises:
        InputError: The directory is not empty, another file has the name of a table, or it cannot be written.

    Examples:
        >>> ksched.traces.write_trace(ksched.load_trace("quickstart"), "copy").rows["pods"]
        3000
    """
    directory = Path(directory)
    require_free(directory, force=force)
    tables = trace.tables()
    rows = {name: table.num_rows for name, table in tables.items()}
    manifest = trace.manifest.model_copy(update={"rows": rows, "content_hash": trace.content_hash})
    text = json.dumps(manifest.model_dump(mode="json"), indent=2, ensure_ascii=False)
    with _own_trace(directory).replacing([MANIFEST, *(f"{name}.parquet" for name in tables)]) as staging:
        for name, table in tables.items():
            _write_table(table, TABLES[name], staging / f"{name}.parquet")
        (staging / MANIFEST).write_text(text + "\n", encoding="utf-8")
    return manifest


def _write_table(table: pa.Table, schema: TableSchema, path: Path) -> None:
    integers = [c.name for c in schema.columns if c.type in (pa.int64(), pa.int32())]
    pq.write_table(
        table,
        path,
        version="2.6",
        compression="zstd",
        compression_level=3,
        row_group_size=_SERIES_PER_GROUP if schema.name == "signals" else 1 << 18,
        use_dictionary=[c.name for c in schema.columns if pa.types.is_dictionary(c.type)],
        column_encoding=dict.fromkeys(integers, "DELTA_BINARY_PACKED"),
        write_page_index=schema.sorted_by is not None,
    )


# ------------------------------------------------------------------------------------------------- hashing


def content_hash(tables: Mapping[str, pa.Table]) -> str:
    """Compute the hex SHA-256 of the names, types and values of all columns that are not entirely null."""
    digest = hashlib.sha256(b"ktrace/1")
    for name in sorted(tables):
        table = tables[name]
        if table.num_rows == 0:
            continue
        digest.update(f"\0table {name} {table.num_rows}".encode())
        for field in sorted(table.column_names):
            array = table.column(field)
            if array.null_count < table.num_rows and not field.startswith(SOURCE_PREFIX):
                digest.update(f"\0column {field}".encode())
                # Combining would copy a single chunk.
                _hash_array(digest, array.chunk(0) if array.num_chunks == 1 else array.combine_chunks())
    return digest.hexdigest()


def _joined_bytes(strings: pa.Array) -> Any:
    """Return the UTF-8 bytes of strings without nulls, which Arrow stores one after another."""
    _, offsets, data = strings.buffers()
    if not len(strings) or data is None:
        return b""
    bounds = np.frombuffer(offsets, np.int32, count=len(strings) + 1, offset=4 * strings.offset)
    return data[int(bounds[0]) : int(bounds[-1])]


def _hash_array(digest: Any, array: pa.Array) -> None:
    if isinstance(array, pa.ChunkedArray):
        array = pa.concat_arrays(array.chunks)
    if pa.types.is_dictionary(array.type):
        array = array.cast(array.type.value_type)
    digest.update(f"\0{array.type} {len(array)}\0".encode())
    digest.update(np.packbits(array.is_valid().to_numpy(zero_copy_only=False)).tobytes())
    if pa.types.is_struct(array.type):
        for i in range(array.type.num_fields):
            _hash_array(digest, pc.struct_field(array, i))
    elif pa.types.is_map(array.type):
        entry = pa.struct([("key", array.type.key_type), ("value", array.type.item_type)])
        _hash_array(digest, array.cast(pa.list_(entry)))
    elif pa.types.is_list(array.type):
        digest.update(pc.fill_null(pc.list_value_length(array), 0).to_numpy().tobytes())
        _hash_array(digest, pc.list_flatten(array))
    elif pa.types.is_string(array.type):
        digest.update(pc.fill_null(pc.binary_length(array), 0).to_numpy().tobytes())
        for first in range(0, len(array), _LONG_TABLE):
            digest.update(_joined_bytes(array.slice(first, _LONG_TABLE).drop_null()))
    else:
        if array.null_count:
            array = array.fill_null(pa.scalar(0).cast(array.type))
        values = array.to_numpy(zero_copy_only=False)
        digest.update(values.data if values.dtype.kind in "iuf" else values.tobytes())
