"""The trace of SenseTime's Helios clusters of 2020: 3,362,981 Slurm jobs on Venus, Earth, Saturn and Uranus.

Source: S-Lab-System-Group/HeliosData; published with Hu et al., SC 2021. Facts about the files:

- ``gpu_num`` and ``cpu_num`` are of the whole job, over its ``node_num`` nodes. There is no memory request;
- a job runs on nodes of its virtual cluster alone. ``cluster_gpu_number.csv`` says how many GPUs each has on each day:
  as nodes have 8, virtual clusters gain and lose nodes at midnight;
- times are local (UTC+8) and name no zone;
- which node has how many cores and how much memory is in no file, but in the paper's table 1.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.common.csv_files import NUMBER, TEXT, TIME, read_plain
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.formats.raw_files import beside, variant_path
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import Array, read_csv
from ksched.traces.schema import SourceFile
from ksched.traces.trace import Trace

COLUMNS = {
    "job_id": TEXT, "user": TEXT, "vc": TEXT, "gpu_num": NUMBER, "cpu_num": NUMBER, "node_num": NUMBER, "state": TEXT,
    "submit_time": TIME, "start_time": TIME, "end_time": TIME,
}  # fmt: skip
NODE = {"saturn": (64, 256), "uranus": (64, 256)}
"""Threads and GiB of a node, by cluster; else those of Venus and Earth."""
GPUS_PER_NODE = 8


def variants(data: Path) -> dict[str, Path]:
    """The job log of each cluster, by the name of its folder."""
    found = found_files(data, "cluster_log.csv*", "*/cluster_log.csv*")
    return {path.absolute().parent.name.casefold(): path for path in found}


def read(data: Path, variant: str) -> Trace:
    """The trace of one cluster."""
    path = variant_path(variants(data), variant, data)
    sizes = beside(path, "cluster_gpu_number.csv", f"{variant.title()}_gpu_number.csv")
    cores, memory = NODE.get(variant, (48, 376))
    nodes = virtual_clusters(sizes).assign(cpu=cores, memory_gib=memory, gpu=GPUS_PER_NODE)
    return from_jobs(
        read_plain(path, COLUMNS, header=True),
        nodes,
        name=f"helios-{variant}",
        timezone="Asia/Shanghai",
        gangs=True,
        totals=("gpu", "cpu"),
        drop_faulty=True,
        manifest={
            "source": f"SenseTime Helios traces 2020, {variant.title()}",
            "source_files": (SourceFile.of(path), SourceFile.of(sizes)),
            "licence": "CC BY 4.0",
            "citation": "Hu et al., Characterization and Prediction of Deep Learning Workloads in Large-Scale GPU "
            "Datacenters, SC 2021",
            "changes": {f"nodes: {cores} cores and {memory} GiB each, from the paper": len(nodes)},
            "importer": __name__,
        },
    )


def virtual_clusters(path: Path) -> pd.DataFrame:
    """A row for each node and time that it belongs to a virtual cluster, from the GPUs of each on each day."""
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
    """First day and the day after the last of each time without a gap."""
    edges = np.flatnonzero(np.diff(np.concatenate([[False], there, [False]]).astype(np.int8)))
    return zip(edges[::2].tolist(), edges[1::2].tolist(), strict=True)


FORMAT = TraceFormat(
    "helios",
    "SenseTime Helios GPU traces 2020",
    variants,
    read,
    verified=False,
    files="CLUSTER/cluster_log.csv, CLUSTER/cluster_gpu_number.csv",
)
