"""Read SenseTime's Helios traces of 2020: 3,362,981 Slurm jobs on Venus, Earth, Saturn and Uranus.

Source: S-Lab-System-Group/HeliosData; published with Hu et al., SC 2021.

- ``gpu_num`` and ``cpu_num`` are totals over ``node_num`` nodes. There is no memory request.
- Jobs run only in their virtual cluster. ``cluster_gpu_number.csv`` has each one's GPUs per day, so nodes of 8 GPUs
  move between them at midnight.
- Times are local (UTC+8), without a zone. Node sizes come from the paper's table 1.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.common.csv_files import TIME
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import beside, file_format
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import read_csv
from ksched.traces.trace import Array, Trace

JOBS = Fields("cluster_log.csv", {
    "job_id": "job", "user": "user", "vc": "queue", "gpu_num": "gpu", "cpu_num": "cpu", "node_num": "pods",
    "state": "state", "submit_time": "submit", "start_time": "start", "end_time": "end",
    **left_out("duration", "queue"),
}, dict.fromkeys(("submit_time", "start_time", "end_time"), TIME))  # fmt: skip
SIZES = Fields("cluster_gpu_number.csv", {
    "date": "nodes.join, nodes.leave", "each virtual cluster": "nodes.partition, nodes.gpu", "total": LEFT_OUT,
})  # fmt: skip
NODE = {"saturn": (64, 256), "uranus": (64, 256)}
"""Threads and GiB per node, by cluster; the default is that of Venus and Earth."""
GPUS_PER_NODE = 8


def variants(data: Path) -> dict[str, Path]:
    """Find each cluster's job log, by the name of its folder."""
    found = found_files(data, "cluster_log.csv*", "*/cluster_log.csv*")
    return {path.absolute().parent.name.casefold(): path for path in found}


def read(path: Path, variant: str) -> Trace:
    """Read one cluster."""
    sizes = beside(path, "cluster_gpu_number.csv", f"{variant.title()}_gpu_number.csv")
    cores, memory = NODE.get(variant, (48, 376))
    nodes = virtual_clusters(sizes).assign(cpu=cores, memory_gib=memory, gpu=GPUS_PER_NODE)
    files = RawFiles(__name__, SIZES)
    jobs = files.table(path, JOBS)
    return from_jobs(
        jobs,
        nodes,
        name=f"helios-{variant}",
        timezone="Asia/Shanghai",
        gangs=True,
        totals=("gpu", "cpu"),
        drop_faulty=True,
        manifest={
            "source": f"SenseTime Helios traces 2020, {variant.title()}",
            "licence": "CC BY 4.0",
            "citation": "Hu et al., Characterization and Prediction of Deep Learning Workloads in Large-Scale GPU "
            "Datacenters, SC 2021",
            "changes": {f"nodes: {cores} cores and {memory} GiB each, from the paper": len(nodes)},
            **files.facts(sizes),
        },
    )


def virtual_clusters(path: Path) -> pd.DataFrame:
    """Derive each node's periods in a virtual cluster from the daily GPU counts."""
    table = read_csv(path, ("date",))
    days = table.text("date").to_pylist()
    lives = []
    for key, name in table.names.items():
        if key not in ("date", "total"):
            nodes = -(-table.integers(name)[0] // GPUS_PER_NODE)
            for number in range(int(nodes.max())):
                for life, (first, end) in enumerate(_stretches(nodes > number)):
                    named = f"{name}-{number}" + (f"-{life}" if life else "")
                    lives.append((named, name, days[first] if first else None, days[end] if end < len(days) else None))
    return pd.DataFrame(lives, columns=["name", "partition", "join", "leave"])


def _stretches(there: Array) -> Iterator[tuple[int, int]]:
    """Return the first day and the exclusive last day of each contiguous period."""
    edges = np.flatnonzero(np.diff(np.concatenate([[False], there, [False]]).astype(np.int8)))
    return zip(edges[::2].tolist(), edges[1::2].tolist(), strict=True)


FORMAT = file_format(
    "helios",
    "SenseTime Helios GPU traces 2020",
    variants,
    read,
    verified=False,
    files="CLUSTER/cluster_log.csv, CLUSTER/cluster_gpu_number.csv",
)
