"""Read Alibaba's spot GPU trace of 2026: 466,867 jobs of high and low priority on 4,278 nodes.

Source: alibaba/clusterdata, cluster-trace-v2026-spot-gpu; published with Duan et al., ASPLOS 2026.

- Requests are for each of ``worker_num`` workers, which start together. There is no memory.
- High-priority jobs at time 0 were already running, and their duration is the remainder.
- ``Spot`` jobs are preemptible. Evictions, placements and waits are not recorded.
"""

from __future__ import annotations

from pathlib import Path

import pyarrow.compute as pc

from ksched.common.csv_files import NUMBER, TEXT, read_plain
from ksched.traces.formats.raw_files import beside, file_format, fixed_files, provenance
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

JOBS = {
    "job_name": TEXT, "organization": TEXT, "gpu_model": TEXT, "cpu_request": NUMBER, "gpu_request": NUMBER,
    "worker_num": NUMBER, "submit_time": NUMBER, "duration": NUMBER, "job_type": TEXT,
}  # fmt: skip
VARIANTS = fixed_files(jobs="job_info_df.csv*")


def read(path: Path, variant: str) -> Trace:
    """Read all jobs and nodes."""
    jobs = read_plain(path, JOBS, header=True)
    before = pc.and_(pc.equal(jobs["submit_time"], 0), pc.equal(jobs["job_type"], "HP"))
    return from_jobs(
        jobs.append_column("before", before),
        beside(path, "node_info_df.csv"),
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
            **provenance(__name__, path),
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
