"""Read the call graphs of Alibaba's microservice traces (MSCallGraph_*.csv).

Source: alibaba/clusterdata, cluster-trace-microservices-v2021 and -v2022.

- Times are milliseconds, and ``um`` calls ``dm``. Both sides record a remote call under one ``rpcid`` (``rpc_id`` in
  2022), the callee with a negative response time ``rt``.
- The graphs of 2021 are a 0.5% sample. No file has request or response sizes.
- Calls of type ``mq`` go through a message queue, so there is no connection between the two sides.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.traces.rows import read_csv

NAMES = ("traceid", "um", "rpctype", "dm")
CALL_IDS = ("rpcid", "rpc_id")
QUEUED = "mq"
UNKNOWN = pa.array(["(?)", "UNKNOWN"])
"""The placeholders for an unrecorded microservice in 2021 and 2022."""


def read_call_graph(path: Path, *, sampled: float = 1.0) -> list[dict[str, Any]]:
    """Return each edge's ``caller``, ``called``, ``rate`` (calls per second) and ``work`` (the callee's mean time, ns).

    ``sampled`` is the share of all calls that the file holds.
    """
    if not path.is_file():
        raise InputError("there is no such file", where=str(path))
    read = read_csv(path, [*NAMES, "timestamp", "rt"])
    call_id = next((name for name in CALL_IDS if name in read), None)
    if call_id is None:
        raise InputError(f"has no column {CALL_IDS[0]}, which identifies a call", where=str(path))
    columns = {name: read.text(name) for name in (*NAMES, call_id)}
    columns |= {name: pa.array(read.numbers(name), from_pandas=True) for name in ("timestamp", "rt")}
    rows = pa.table(columns)
    times = pc.min_max(rows["timestamp"]).as_py()
    if times["min"] is None:
        raise InputError("has no calls", where=str(path))
    span_s = (times["max"] - times["min"] + 1) / 1000
    named = [pc.invert(pc.or_(pc.is_null(rows[side]), pc.is_in(rows[side], UNKNOWN))) for side in ("um", "dm")]
    direct = pc.fill_null(pc.not_equal(pc.utf8_lower(rows["rpctype"]), QUEUED), True)
    rows = rows.filter(pc.and_(pc.and_(*named), direct))
    calls = rows.group_by(["traceid", call_id, "um", "dm"]).aggregate([("rt", "min"), ("rt", "max")])
    told_by_called = pc.less(calls["rt_min"], 0)
    taken = pc.if_else(told_by_called, pc.negate(calls["rt_min"]), calls["rt_max"])
    pairs = calls.append_column("ms", taken).group_by(["um", "dm"]).aggregate([("ms", "count"), ("ms", "mean")])
    pairs = pairs.sort_by([("um", "ascending"), ("dm", "ascending")])
    if not pairs.num_rows:
        raise InputError("has no calls between known microservices", where=str(path))
    return [
        {
            "caller": pair["um"],
            "called": pair["dm"],
            "rate": pair["ms_count"] / span_s / sampled,
            "work": round(pair["ms_mean"] * 1_000_000),
        }
        for pair in pairs.to_pylist()
    ]
