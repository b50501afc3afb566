"""Read Alibaba's recommendation model trace of 2025: 23,871 instances of 156 services with disaggregated GPUs.

Source: alibaba/clusterdata, cluster-trace-gpu-v2025; published with Yang et al., NSDI 2025.

- An instance is a CN (CPUs only) or an HN (one GPU), and runs on nodes of its kind.
- An empty creation or deletion time is censored, not missing.
- ``rdma_request`` is in percent of a network card's bandwidth, and limits the instances per node.
- ``max_instance_per_node`` is per service; -1 means no limit.
- There is no node list. Nodes fit the largest instance of their kind (HN: 8 GPUs), and are 90% full at the peak.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.analysis.load import concurrency
from ksched.traces.formats.fields import Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, fixed_files
from ksched.traces.jobs import from_jobs
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS
from ksched.traces.trace import Trace

RDMA = "ksched.dev/rdma-percent"
FIELDS = Fields("the trace", {
    "instance_sn": "task", "role": "role", "app_name": "app", "cpu_request": "cpu", "gpu_request": "gpu",
    "rdma_request": RDMA, "memory_request": "memory", "disk_request": "disk",
    "max_instance_per_node": "max_per_node", "creation_time": "submit", "scheduled_time": "start",
    "deletion_time": "end", **left_out("cpu_limit", "gpu_limit", "rdma_limit", "memory_limit", "disk_limit"),
})  # fmt: skip
SHAPES = {
    "CN": {"cpu": 192, "memory_gib": 1024, "disk_gib": 2048, "gpu": 0, "rdma": 200},
    "HN": {"cpu": 128, "memory_gib": 1024, "disk_gib": 8192, "gpu": 8, "rdma": 200},
}
"""The node of each kind, with two network cards."""
FULL = 0.9
VARIANTS = fixed_files(instances="disaggregated_DLRM_trace.csv*")


def read(path: Path, variant: str) -> Trace:
    """Read all instances, with one workload per service and kind."""
    files = RawFiles(__name__)
    rows = files.table(path, FIELDS)
    limit = pc.if_else(pc.greater(rows["max_instance_per_node"], 0), rows["max_instance_per_node"], None)
    limited = pc.fill_null(pc.cast(pc.cast(limit, pa.int64()), pa.utf8()), "any")
    nodes = [_nodes(rows.filter(pc.equal(rows["role"], role)), role) for role in SHAPES]
    jobs = {
        "job": pc.binary_join_element_wise(rows["app_name"], rows["role"], limited, "-"),
        "task": rows["instance_sn"],
        "submit": pc.fill_null(rows["creation_time"], 0),
        "start": rows["scheduled_time"],
        "end": rows["deletion_time"],
        "before": pc.is_null(rows["creation_time"]),
        "role": rows["role"],
        "queue": rows["role"],
        "app": rows["app_name"],
        "cpu": rows["cpu_request"],
        "memory_gib": rows["memory_request"],
        "disk_gib": rows["disk_request"],
        "gpu": rows["gpu_request"],
        RDMA: rows["rdma_request"],
        "max_per_node": limit,
    }
    return from_jobs(
        pa.table(jobs),
        nodes,
        name="alibaba-dlrm-2025",
        manifest={
            "source": "Alibaba cluster-trace-gpu-v2025 (disaggregated DLRM)",
            "licence": "Alibaba Cluster Trace Program terms: research or study purposes",
            "citation": "Yang et al., GPU-Disaggregated Serving for Deep Learning Recommendation Models at Scale, "
            "NSDI 2025",
            "time_quality": "phase_unknown",
            "changes": {f"nodes: none published, {node['name']} assumed": node["count"] for node in nodes},
            **files.facts(),
        },
    )


def _nodes(rows: pa.Table, role: str) -> dict[str, Any]:
    """Propose the nodes of one kind."""
    shape = SHAPES[role]
    begin = rows["creation_time"].fill_null(0).to_numpy()
    end = rows["deletion_time"].fill_null(pc.max(rows["deletion_time"])).to_numpy()
    filled = [
        concurrency(begin, end, np.ceil(rows[f"{name.removesuffix('_gib')}_request"].to_numpy())).peak / size
        for name, size in shape.items()
        if size
    ]
    filled.append(concurrency(begin, end, np.ones(len(begin))).peak / DEFAULT_MAX_PODS)
    sizes = {RDMA if name == "rdma" else name: size for name, size in shape.items()}
    return {"name": role.lower(), "partition": role, "count": int(np.ceil(max(filled) / FULL)), **sizes}


FORMAT = file_format(
    "alibaba-dlrm-2025", "Alibaba recommendation model trace 2025", VARIANTS, read, files="disaggregated_DLRM_trace.csv"
)
