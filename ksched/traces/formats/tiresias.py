"""Read Tiresias' job lists and cluster descriptions. Times are seconds, and each switch is a rack.

``LIST`` runs on the first cluster in its folder; ``60_job@n32g4`` selects another.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pandas as pd

from ksched.traces.formats import TraceFormat
from ksched.traces.formats.gpu_job_lists import GPUS_PER_NODE, csv_files, gpu_trace, texts
from ksched.traces.formats.raw_files import variant_path
from ksched.traces.rows import read_csv
from ksched.traces.trace import Trace

JOBS = ("job_id", "num_gpu", "submit_time", "model_name", "duration")
CLUSTER = ("num_switch", "num_node_p_switch", "num_gpu_p_node", "num_cpu_p_node", "mem_p_node")


def _variants(data: Path) -> dict[str, Path]:
    return csv_files(data, "tiresias", JOBS)


def _read(data: Path, variant: str) -> Trace:
    name, at, cluster = variant.partition("@")
    path = variant_path(_variants(data), name, data)
    described = csv_files(path.parent, "tiresias", CLUSTER)
    rows = read_csv(path, JOBS)
    jobs = pd.DataFrame(
        {
            **texts(rows, job="job_id", model="model_name"),
            "submit": rows.numbers("submit_time"),
            "run": rows.numbers("duration"),
            "gpus": rows.numbers("num_gpu"),
        }
    )
    nodes = None
    if described or at:
        nodes = _nodes(variant_path(described, cluster or next(iter(described)), path.parent))
    return gpu_trace(
        jobs,
        path,
        nodes=nodes,
        gpus_per_node=GPUS_PER_NODE if nodes is None else int(nodes["gpu"].iloc[0]),
        manifest={
            "source": "Tiresias",
            "licence": "Apache-2.0",
            "citation": "Gu et al., Tiresias: A GPU Cluster Manager for Distributed Deep Learning, NSDI 2019",
        },
    )


def _nodes(path: Path) -> pd.DataFrame:
    rows = read_csv(path, CLUSTER)
    switches, each, gpus, cores, memory = (int(rows.integers(name)[0][0]) for name in CLUSTER)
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


FORMAT = TraceFormat("tiresias", "Tiresias' job lists", _variants, _read, files="tiresias/*.csv")
