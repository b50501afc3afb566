"""Read Shanghai AI Laboratory's Acme traces of 2023: 880,740 LLM development jobs on Seren and Kalos.

Source: InternLM/AcmeTrace, data/job_trace; published with Hu et al., NSDI 2024.

- ``gpu_num`` and ``cpu_num`` are totals over ``node_num`` nodes. Only Kalos has memory, per pod.
- Times are in +08:00 for Seren and +00:00 for Kalos.
- ``duration`` includes the wait in Kalos, so run times are end minus start.
- There is no node list. Counts and sizes come from the paper's table 1.
"""

from __future__ import annotations

from pathlib import Path

from ksched.common.csv_files import ZONED_TIME
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

MEMORY = "mem_per_pod_GB"
SEREN = Fields("trace_seren.csv", {
    "job_id": "job", "user": "user", "node_num": "pods", "gpu_num": "gpu", "cpu_num": "cpu", "type": "app",
    "state": "state", "submit_time": "submit", "start_time": "start", "end_time": "end",
    **left_out("duration", "queue", "gpu_time"),
}, dict.fromkeys(("submit_time", "start_time", "end_time"), ZONED_TIME))  # fmt: skip
KALOS = Fields("trace_kalos.csv", {
    **SEREN.meanings, MEMORY: "memory", **left_out("shared_mem_per_pod", "fail_time", "stop_time"),
}, SEREN.types)  # fmt: skip
NODES = {"seren": (286, 1024), "kalos": (302, 2048)}
"""Each cluster's node count and GiB per node."""


def variants(data: Path) -> dict[str, Path]:
    """Find the job traces, by cluster."""
    patterns = {name: f"trace_{name}.csv*" for name in NODES}
    found = {
        name: next(found_files(data, file, f"job_trace/{file}", f"data/job_trace/{file}"), None)
        for name, file in patterns.items()
    }
    return {name: path for name, path in found.items() if path is not None}


def read(path: Path, variant: str) -> Trace:
    """Read ``seren`` or ``kalos``."""
    count, memory = NODES[variant]
    files = RawFiles(__name__)
    jobs = files.table(path, KALOS if variant == "kalos" else SEREN)
    return from_jobs(
        jobs,
        {"name": ["node"], "count": [count], "cpu": [128], "memory_gib": [memory], "gpu": [8], "gpu_model": ["A100"]},
        name=f"acme-{variant}",
        columns={"app": "type"} | ({"memory": MEMORY} if variant == "kalos" else {}),
        gangs=True,
        totals=("gpu", "cpu"),
        drop_faulty=True,
        manifest={
            "source": f"Shanghai AI Laboratory Acme traces 2023, {variant.title()}",
            "licence": "CC BY 4.0",
            "citation": "Hu et al., Characterization of Large Language Model Development in the Datacenter, NSDI 2024",
            "changes": {f"nodes: 128 cores, {memory:,} GiB and 8 A100 each, from the paper": count},
            "tz": "Asia/Shanghai",
            **files.facts(),
        },
    )


FORMAT = file_format(
    "acme",
    "Shanghai AI Laboratory Acme GPU traces 2023",
    variants,
    read,
    verified=False,
    files="trace_seren.csv, trace_kalos.csv",
)
