"""Writes Muri's job lists as traces on eight nodes with eight GPUs.

    python experiments/tiresias/prepare.py [trace3 ...]

The folder with the lists (`muri/trace3.csv`, gzipped or not) is named by KSCHED_DATA. Traces go to the folder `traces`
beside this file.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pyarrow as pa

from ksched.traces import load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.trace import Trace


def prepared(name: str, data: Path | None, nodes: int = 8) -> Trace:
    """The list ``name`` without the priorities that only Muri reads."""
    trace = edit_trace(load_trace(f"muri:{name}", data=data), TraceEdits(nodes=str(nodes)))
    tables = trace.tables()
    for table in ("workloads", "pods"):
        at = tables[table].schema.get_field_index("priority")
        none = pa.nulls(tables[table].num_rows, tables[table].schema.field(at).type)
        tables[table] = tables[table].set_column(at, "priority", none)
    manifest = trace.manifest.model_copy(update={"name": name, "content_hash": None})
    return Trace.from_tables(manifest, tables, trace.where)


if __name__ == "__main__":
    folder = Path(__file__).parent / "traces"
    data = os.environ.get("KSCHED_DATA")
    for name in sys.argv[1:] or ["trace3"]:
        write_trace(prepared(name, None if data is None else Path(data)), folder / name, force=True)
        print(f"{folder / name}: written")
