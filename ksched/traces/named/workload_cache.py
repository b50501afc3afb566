"""Keep named workloads and their cells in the user's cache.

``workloads/NAME`` has one version of a workload, with a file for the whole and one for each cell. A file holds a line
of JSON, and then two Arrow streams for each table: its schema, and the columns that are not empty.
These restore a table exactly, so it needs no second validation.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable
from urllib.parse import quote

import pyarrow as pa

from ksched.common.cache_files import cache_directory, code_digest, read_cached, remove_outdated, write_cached
from ksched.traces.named.named_workloads import NamedWorkload
from ksched.traces.schema import Manifest
from ksched.traces.trace import Trace, with_empty_columns, without_empty_columns


def cached_trace(workload: NamedWorkload, files_digest: str, part: str, build: Callable[[], Trace]) -> Trace:
    """Return a part of a workload, as this code builds it from files with that hash. Build it if it is not cached."""
    version = hashlib.sha256(f"{workload!r} {files_digest} {code_digest()}".encode()).hexdigest()[:32]
    path = cache_directory() / "workloads" / quote(workload.name, safe="") / f"{version}-{part}"
    content = read_cached(path, path.name)
    if content is not None:
        return _deserialize(content)
    trace = build()
    remove_outdated(path.parent, lambda name: version in name)
    write_cached(path, path.name, _serialize(trace))
    pa.default_memory_pool().release_unused()
    return trace


def _serialize(trace: Trace) -> bytes:
    tables = trace.tables()
    header = {"manifest": trace.manifest.model_dump(mode="json"), "where": trace.where, "tables": list(tables)}
    streams = pa.BufferOutputStream()
    # A process with threads cannot fork its workers.
    options = pa.ipc.IpcWriteOptions(compression="zstd", use_threads=False)
    for table in tables.values():
        for part in (table.schema.empty_table(), without_empty_columns(table)):
            with pa.ipc.new_stream(streams, part.schema, options=options) as writer:
                writer.write_table(part)
    return json.dumps(header).encode() + b"\n" + bytes(streams.getvalue())


def _deserialize(content: bytes) -> Trace:
    line, _, body = content.partition(b"\n")
    header = json.loads(line)
    streams = pa.BufferReader(body)
    options = pa.ipc.IpcReadOptions(use_threads=False)
    tables = {}
    for name in header["tables"]:
        schema = pa.ipc.open_stream(streams, options=options).read_all().schema
        tables[name] = with_empty_columns(pa.ipc.open_stream(streams, options=options).read_all(), schema)
    return Trace(Manifest.model_validate(header["manifest"]), header["where"], tables.get)
