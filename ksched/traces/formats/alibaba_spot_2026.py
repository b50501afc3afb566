"""Read Alibaba's spot GPU trace of 2026: 466,867 jobs of high and low priority on 4,278 nodes.

Source: alibaba/clusterdata, cluster-trace-v2026-spot-gpu; published with Duan et al., ASPLOS 2026.

- Requests are for each of ``worker_num`` workers, which start together. There is no memory.
- High-priority jobs at time 0 were already running, and their duration is the remainder.
- ``Spot`` jobs are preemptible. Evictions, placements and waits are not recorded.
"""

from __future__ import annotations

from pathlib import Path

import pyarrow.compute as pc

from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.formats.raw_files import beside, file_format, fixed_files
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

JOBS = Fields("job_info_df.csv", {
    "job_name": "job", "organization": "tenant", "gpu_model": "gpu_model", "cpu_request": "cpu", "gpu_request": "gpu",
    "worker_num": "pods", "submit_time": "submit", "duration": "run", "job_type": "preemptible",
})  # fmt: skip
NODES = Fields("node_info_df.csv", {
    "node_name": "nodes.name", "gpu_model": "nodes.gpu_model", "gpu_capacity_num": "nodes.gpu", "cpu_num": "nodes.cpu",
})  # fmt: skip
VARIANTS = fixed_files(jobs="job_info_df.csv*")


def read(path: Path, variant: str) -> Trace:
    """Read all jobs and nodes."""
    files = RawFiles(__name__)
    jobs = files.table(path, JOBS)
    nodes = files.table(beside(path, NODES.file), NODES)
    before = pc.and_(pc.equal(jobs["submit_time"], 0), pc.equal(jobs["job_type"], "HP"))
    return from_jobs(
        jobs.append_column("before", before),
        nodes,
        name="alibaba-spot-2026",
        columns={"preemptible": "job_type"},
        gangs=True,
        drop_faulty=True,
        manifest={
            "source": "Alibaba cluster-trace-v2026-spot-gpu",
            "licence": "Alibaba Cluster Trace Program terms: research or study purposes",
            "citation": "Duan et al., GFS: A Preemptive Scheduling Framework for GPU Clusters with Predictive Spot "
            "Management, ASPLOS 2026",
            "time_quality": "phase_unknown",
            **files.facts(),
        },
    )


FORMAT = file_format(
    "alibaba-spot-2026",
    "Alibaba spot GPU trace 2026",
    VARIANTS,
    read,
    verified=False,
    files="job_info_df.csv, node_info_df.csv",
)
