"""Who calls whom, from the call graphs of Alibaba's microservice traces (MSCallGraph_*.csv of 2021 and 2022).

Source: alibaba/clusterdata, cluster-trace-microservices-v2021 and -v2022. Facts about the tables:

- times are milliseconds. ``um`` calls ``dm``. A row is a call, but both sides record a remote one, under the same
  ``rpcid`` (``rpc_id`` in 2022), and the called side writes its response time ``rt`` as a negative number;
- the graphs of 2021 are a sample of 0.5 % of all;
- calls of type ``mq`` go through a message queue, so neither connects to the other;
- nothing tells how large requests and answers are.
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
"""What the files of 2021 and 2022 call a microservice that was not recorded."""


def read_call_graph(path: Path, *, sampled: float = 1.0) -> list[dict[str, Any]]:
    """One entry per caller and called microservice: ``caller``, ``called``, ``rate`` (calls a second, of which the file
    has the part ``sampled``) and ``work`` (ns the called one takes on average)."""
    if not path.is_file():
        raise InputError("there is no such file", where=str(path))
    read = read_csv(path, [*NAMES, "timestamp", "rt"])
    call_id = next((name for name in CALL_IDS if name in read), None)
    if call_id is None:
        raise InputError(f"has no column {CALL_IDS[0]}, which tells calls apart", where=str(path))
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
