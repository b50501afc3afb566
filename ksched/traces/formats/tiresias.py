"""Read Tiresias' job lists and cluster descriptions. Times are seconds, and each switch is a rack.

``LIST`` runs on the first cluster in its folder; ``60_job@n32g4`` selects another.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.traces.formats.fields import Fields, RawFiles, left_out
from ksched.traces.formats.gpu_job_lists import GPUS_PER_NODE, IMPORTER, JOB, csv_files, gpu_trace, job_columns
from ksched.traces.formats.raw_files import file_format, variant_path
from ksched.traces.rows import TableRows
from ksched.traces.trace import Trace

JOBS = Fields("the list", {**JOB, **left_out("iterations", "interval")})
CLUSTER = Fields("the cluster", {
    "num_switch": "nodes.rack", "num_node_p_switch": "nodes.name", "num_gpu_p_node": "nodes.gpu",
    "num_cpu_p_node": "nodes.cpu", "mem_p_node": "nodes.memory",
})  # fmt: skip


def _read(path: Path, variant: str) -> Trace:
    _, at, cluster = variant.partition("@")
    described = csv_files("tiresias", CLUSTER.used, path.parent)
    files = RawFiles(IMPORTER)
    jobs = job_columns(JOBS, files.rows(path, JOBS))
    nodes = None
    if described or at:
        nodes = _nodes(files.rows(variant_path(described, cluster or next(iter(described)), path.parent), CLUSTER))
    return gpu_trace(
        jobs,
        path,
        nodes=nodes,
        gpus_per_node=GPUS_PER_NODE if nodes is None else int(nodes["gpu"].iloc[0]),
        manifest={
            "source": "Tiresias",
            "licence": "Apache-2.0",
            "citation": "Gu et al., Tiresias: A GPU Cluster Manager for Distributed Deep Learning, NSDI 2019",
            **files.facts(),
        },
    )


def _nodes(rows: TableRows) -> pd.DataFrame:
    switches, each, gpus, cores, memory = (int(rows.integers(name)[0][0]) for name in CLUSTER.used)
    switch = np.repeat(np.arange(switches), each)
    return pd.DataFrame(
        {
            "name": [f"node-{number}" for number in range(switches * each)],
            "rack": [f"switch-{number}" for number in switch],
            "gpu": gpus,
            "cpu": cores,
            "memory_gib": memory,
        }
    )


FORMAT = file_format(
    "tiresias",
    "Tiresias' job lists",
    partial(csv_files, "tiresias", JOBS.used),
    _read,
    files="tiresias/*.csv",
    has_options=True,
)
