"""Read Alibaba's GPU trace of 2023 ("openb"): one node list and one of 24 pod lists.

Source: alibaba/clusterdata, cluster-trace-gpu-v2023/csv; published with Weng et al., USENIX ATC 2023.

- The ``multigpu*`` lists have only the five request columns.
- ``gpu_spec`` (``A|B``) may repeat a model. It is kept as written, because published results distinguish ``A|B|B``.
- ``gpu_milli`` is per GPU, at most 1000, and below that only with ``num_gpu`` 1.
- Pods that never ran have a deletion time but no ``scheduled_time``, so their run time is unknown.
- Running pods have real deletion times. Only those that end exactly with the trace are right-censored.
- ``qos`` holds Alibaba's classes (LS, BE), and is kept in ``source_meta``.
- The same node name means different machines in the two node lists.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError, nearest
from ksched.traces.build import MAX_US, US_PER_S, masked, table_of
from ksched.traces.formats import TraceFormat
from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.rows import TableRows, model_lists, read_csv, translated
from ksched.traces.schema import NODES, PODS, WORKLOADS, EndState, Manifest, Quality, WorkloadKind
from ksched.traces.times import last_time
from ksched.traces.trace import Trace

NODE_LISTS = {"gpu": "openb_node_list_gpu_node", "all": "openb_node_list_all_node"}
POD_LIST_PREFIX = "openb_pod_list_"
FOLDERS = ("traces/openb-2023", "openb-2023", ".")

LAYOUT = "expected DATA/traces/openb-2023/*.csv.gz with DATA from --data or $KSCHED_DATA"
NODE_FIELDS = Fields("the node list", {
    "sn": "nodes.name", "cpu_milli": "nodes.cpu", "memory_mib": "nodes.memory", "gpu": "nodes.gpu",
    "model": "nodes.gpu_model",
})  # fmt: skip
POD_FIELDS = Fields("the pod list", {
    "name": "job", "cpu_milli": "cpu", "memory_mib": "memory", "num_gpu": "gpu", "gpu_milli": "gpu",
    "gpu_spec": "gpu_model", "qos": "qos_class", "pod_phase": "state", "creation_time": "submit",
    "deletion_time": "end, run", "scheduled_time": "run",
})  # fmt: skip
NODE_COLUMNS = tuple(NODE_FIELDS.used)
POD_COLUMNS = ("name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli")
PHASES = {
    "Running": EndState.RUNNING,
    "Succeeded": EndState.FINISH,
    "Failed": EndState.FAIL,
    "Pending": EndState.PENDING,
}
WORDS = {"pod_phase": tuple(PHASES), "qos": ("LS", "BE", "Burstable", "Guaranteed")}
"""Columns with a few known values, matched without case."""
MIB = 1 << 20
LARGEST = {"cpu_milli": 10**9, "memory_mib": 2**40, "num_gpu": 1024, "gpu": 1024, "gpu_milli": 10**6}
"""Larger values indicate a damaged file."""


def pod_lists(data: Path) -> dict[str, Path]:
    """Find the pod lists under ``data``, sorted by name (``default``, ``multigpu20`` ...)."""
    found: dict[str, Path] = {}
    for folder in FOLDERS:
        for path in _tables(data / folder):
            if path.name.startswith(POD_LIST_PREFIX):
                found.setdefault(path.name.removeprefix(POD_LIST_PREFIX).split(".")[0], path)
        if found:
            break
    return dict(sorted(found.items()))


def read_openb(data: Path, pod_list: str = "default", node_list: str = "gpu") -> Trace:
    """Read one pod list on the GPU nodes (``gpu``, 1,213) or on all nodes (``all``, 1,523).

    ``data`` holds ``traces/openb-2023/``, ``openb-2023/`` or the CSV files. Unknown phases are counted in the manifest.
    Raises InputError for missing or truncated files, invalid quantities and duplicate names.
    """
    if node_list not in NODE_LISTS:
        raise InputError(f"unknown openb node list {node_list!r}", hint="known: " + ", ".join(NODE_LISTS))
    nodes = _read(_find_nodes(data, node_list), NODE_COLUMNS)
    pods = _read(_find_pods(data, pod_list), POD_COLUMNS)
    files = RawFiles("ksched.traces.openb")
    files.add(Path(nodes.where), NODE_FIELDS, nodes.names.values())
    files.add(Path(pods.where), POD_FIELDS, pods.names.values())
    spellings = _spellings(nodes)
    workload_table, pod_table = _pods(pods, spellings)
    manifest = Manifest(
        name=f"openb-{pod_list}" + ("" if node_list == "gpu" else f"-{node_list}"),
        source="Alibaba cluster-trace-gpu-v2023 (openb)",
        licence="Alibaba Cluster Trace Program terms: research or study purposes",
        citation="Weng et al., Beware of Fragmentation: Scheduling GPU-Sharing Workloads with Fragmentation "
        "Gradient Descent, USENIX ATC 2023",
        t_end_us=last_time(pod_table),
        time_quality="phase_unknown" if "creation_time" in pods else "none",
        replay_mode="inflate",
        drops=Counter(nodes.left_out) + Counter(pods.left_out),
        unknown_values=_unknown_words(pods),
        **files.facts(),
    )
    tables = {"nodes": _nodes(nodes, spellings), "workloads": workload_table, "pods": pod_table}
    return Trace.from_tables(manifest, tables, pods.where)


def _find_nodes(data: Path, node_list: str) -> Path:
    for folder in FOLDERS:
        for path in _tables(data / folder):
            if path.name.split(".")[0] == NODE_LISTS[node_list]:
                return path
    raise InputError(f"no {NODE_LISTS[node_list]}.csv(.gz)", where=_where(data), hint=LAYOUT)


def _find_pods(data: Path, pod_list: str) -> Path:
    found = pod_lists(data)
    if pod_list in found:
        return found[pod_list]
    if not found:
        raise InputError(f"no {POD_LIST_PREFIX}{pod_list}.csv(.gz)", where=_where(data), hint=LAYOUT)
    close = nearest(pod_list, found)
    hint = f"did you mean {close}? " if close else ""
    raise InputError(f"no openb pod list {pod_list!r}", where=_where(data), hint=hint + "found: " + ", ".join(found))


def _tables(folder: Path) -> Iterator[Path]:
    """Find a folder's CSV files by name, preferring gzipped ones."""
    paths = folder.iterdir() if folder.is_dir() else ()
    for path in sorted(paths, key=lambda path: (path.name.split(".")[0], -len(path.name))):
        if path.name.lower().endswith((".csv", ".csv.gz")) and path.is_file():
            yield path


def _where(data: Path) -> str:
    return str(data) if data.is_dir() else f"{data} (no such folder)"


def _read(path: Path, required: tuple[str, ...]) -> TableRows:
    name, *amounts = required
    table = read_csv(path, required).without_totals(name, [column for column in amounts if column != "model"])
    names = table.text(name)
    if names.null_count:
        raise table.fault(pc.index(names.is_null(), True).as_py(), name, "is empty")
    if pc.count_distinct(names).as_py() < len(names):
        first: dict[str, int] = {}
        for row, text in enumerate(names.to_pylist()):
            if first.setdefault(text, row) != row:
                line = table.place(first[text]).rpartition(":")[2]
                raise table.fault(row, name, f"duplicate {text!r}, first on line {line}")
    return table


# -------------------------------------------------------------------------------------------------------- cells


def _amounts(table: TableRows, name: str) -> np.ndarray[Any, np.dtype[np.int64]]:
    values, present = table.integers(name)
    table.refuse(~present, name, "is not a number")
    limit = LARGEST[name]
    for row in np.flatnonzero((values < 0) | (values > limit)):
        wrong = "negative" if values[row] < 0 else f"implausibly large (more than {limit})"
        raise table.fault(int(row), name, f"{values[row]} is {wrong}")
    return values


def _times(table: TableRows, name: str) -> tuple[np.ndarray[Any, Any], np.ndarray[Any, Any]]:
    """Read a column of seconds as (us int64[n], present bool[n])."""
    seconds, present = table.integers(name)
    for row in np.flatnonzero(seconds < 0):
        raise table.fault(int(row), name, f"{seconds[row]} is negative")
    for row in np.flatnonzero(seconds > MAX_US // US_PER_S):
        raise InputError(f"time {seconds[row]} s is outside 0..{MAX_US // US_PER_S} s", where=table.place(int(row)))
    return seconds * US_PER_S, present


def _spellings(nodes: TableRows) -> dict[str, str]:
    """Map each lower-case GPU model to its first spelling in the node list."""
    models = nodes.text("model").unique().drop_null().to_pylist()
    return {model.casefold(): model for model in reversed(models)}


def _word(table: TableRows, name: str) -> pa.Array:
    """Normalize the spelling of a :data:`WORDS` column, keeping unknown values."""
    known = {word.casefold(): word for word in WORDS[name]}
    return translated(table.text(name), lambda word: known.get(word.casefold(), word), pa.utf8())


def _unknown_words(table: TableRows) -> dict[str, int]:
    counted = ((name, row) for name in WORDS for row in _word(table, name).drop_null().value_counts().to_pylist())
    return {f"{name} {row['values']}": row["counts"] for name, row in counted if row["values"] not in WORDS[name]}


# --------------------------------------------------------------------------------------------------- tables


def _nodes(table: TableRows, spellings: dict[str, str]) -> pa.Table:
    gpus = _amounts(table, "gpu")
    models = table.text("model")
    for row in np.flatnonzero((gpus > 0) & models.is_null().to_numpy(zero_copy_only=False)):
        raise table.fault(int(row), "model", "is empty for a node with GPUs")
    return table_of(
        NODES,
        {
            "node_id": np.arange(len(table)),
            "name": table.text("sn"),
            "cpu_milli": _amounts(table, "cpu_milli").astype(np.float64),
            "memory_b": _amounts(table, "memory_mib") * MIB,
            "gpu_count": gpus,
            "gpu_model": translated(models, lambda model: spellings[model.casefold()], pa.utf8()),
            "count": np.ones(len(table), dtype=np.int32),
        },
    )


def _pods(table: TableRows, spellings: dict[str, str]) -> tuple[pa.Table, pa.Table]:
    n = len(table)
    count, milli, quality = _gpus(table)
    created, has_created = _times(table, "creation_time")
    ended, has_end = _times(table, "deletion_time")
    scheduled, has_sched = _times(table, "scheduled_time")
    quality[~has_created] |= Quality.NO_SUBMIT.value
    quality[~has_end] |= Quality.NO_END.value
    inverted = has_end & (ended < created) | has_sched & (scheduled < created)
    inverted |= has_end & has_sched & (ended < scheduled)
    quality[inverted] |= Quality.TIME_INVERTED_FIXED.value
    scheduled = np.maximum(scheduled, created)
    ended = np.maximum(ended, np.where(has_sched, scheduled, created))
    ran = has_end & has_sched
    horizon = ended[has_end].max() if has_end.any() else -1
    at_horizon = has_end & (ended == horizon)
    phases = translated(_word(table, "pod_phase"), PHASES.get, pa.uint8())
    ids = np.arange(n)
    submit = np.where(has_created, created, 0)
    workloads = table_of(
        WORKLOADS,
        {
            "workload_id": ids,
            "name": table.text("name"),
            "kind": np.full(n, WorkloadKind.JOB, dtype=np.uint8),
            "t_submit": submit,
            "t_end": masked(ended, has_end),
            "final_state": phases,
            "gang_min": np.ones(n, dtype=np.int32),
            "n_pods": np.ones(n, dtype=np.int32),
            "source_meta": _meta(table),
        },
    )
    pods = table_of(
        PODS,
        {
            "pod_id": ids,
            "workload_id": ids,
            "index": np.zeros(n, dtype=np.int32),
            "attempt": np.zeros(n, dtype=np.int16),
            "t_submit": submit,
            "t_sched": masked(scheduled, has_sched),
            "t_end": masked(ended, has_end),
            "run_us": masked(ended - scheduled, ran),
            "end_state": phases,
            "censor_left": np.zeros(n, dtype=bool),
            # One last pod is no evidence of a cut; several that end in the very same second are.
            "censor_right": at_horizon & (at_horizon.sum() > 1),
            "cpu_milli": _amounts(table, "cpu_milli").astype(np.float64),
            "memory_b": _amounts(table, "memory_mib") * MIB,
            "gpu_count": count,
            "gpu_milli": milli,
            "gpu_models": model_lists(
                pc.if_else(pa.array(count > 0), table.text("gpu_spec"), None), spellings, str.strip
            ),
            "quality": quality,
        },
    )
    return workloads, pods


def _gpus(table: TableRows) -> tuple[np.ndarray[Any, Any], np.ndarray[Any, Any], np.ndarray[Any, Any]]:
    """Return GPU counts, thousandths per GPU and quality bits. Amounts above 1000 are clipped, as published."""
    count, milli = _amounts(table, "num_gpu"), _amounts(table, "gpu_milli")
    quality = np.zeros(len(table), dtype=np.uint16)
    quality[(count > 0) & (milli > 1000) | (count == 0) & (milli > 0)] |= Quality.CLIPPED.value
    milli = np.where(count == 0, 0, np.minimum(milli, 1000))
    for row in np.flatnonzero((count > 0) & (milli == 0)):
        raise table.fault(int(row), "gpu_milli", f"0 of each of {count[row]} GPUs")
    for row in np.flatnonzero((count > 1) & (milli < 1000)):
        raise table.fault(int(row), "gpu_milli", f"{milli[row]} of each of {count[row]} GPUs: a share is of one GPU")
    return count, milli, quality


def _meta(table: TableRows) -> pa.Array:
    """Encode the remaining source fields as JSON, once per distinct combination."""
    columns = {"gpu_spec": table.text("gpu_spec")} | {name: _word(table, name) for name in WORDS}
    keys = pc.binary_join_element_wise(*columns.values(), "\0", null_handling="replace", null_replacement="")

    def meta(key: str) -> str | None:
        named = {name: cell for name, cell in zip(columns, key.split("\0"), strict=True) if cell}
        return json.dumps(named, separators=(",", ":")) if named else None

    return translated(keys, meta, pa.utf8())


def _read_variant(data: Path, variant: str) -> Trace:
    """Read ``LIST`` on the GPU nodes, or ``LIST@all`` on all."""
    pod_list, _, node_list = variant.partition("@")
    return read_openb(data, pod_list, node_list or next(iter(NODE_LISTS)))


FORMAT = TraceFormat(
    "openb",
    "Alibaba GPU trace 2023, raw files",
    pod_lists,
    _read_variant,
    files="openb_pod_list_*.csv, openb_node_list_*.csv",
)
