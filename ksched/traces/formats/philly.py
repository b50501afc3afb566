"""Read Microsoft's Philly trace of 2017: 117,325 training jobs, with every attempt and its machines.

Source: msr-fiddle/philly-traces; published with Jeon et al., USENIX ATC 2019.

- ``cluster_job_log`` (JSON) has allocated GPUs but no requests, CPU or memory. A job without attempts has no size.
- Times are local, without a zone. Daylight saving time ends on 5 November.
- A last attempt without ``end_time`` was still running. An earlier one without times is a gap in the log.
- ``cluster_machine_list`` gives 2 GPUs to some machines that ran pods with 8. ``revised_machine_list`` (Hu et al., from
  the utilisation log) differs from it on half the machines.
- ``philly_jobs_pollux`` is Pollux's selection (OSDI 2021) of 82,247 jobs, without users, states, attempts or machines.
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path
from typing import Any

import pyarrow as pa

from ksched.common.csv_files import TEXT
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats.fields import LEFT_OUT, Fields, RawFiles, unread_files
from ksched.traces.formats.raw_files import beside, file_format, fixed_files
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Array, Trace

MACHINES = {"": "cluster_machine_list", "revised": "revised_machine_list"}
POLLUX = Fields("philly_jobs_pollux.csv", {
    "timestamp": "submit", "duration": "run", "num_gpus": "pods, gpu", "gpu_time": LEFT_OUT, "cluster": "queue",
}, {"timestamp": TEXT})  # fmt: skip
LOG = Fields("cluster_job_log", {
    "jobid": "job", "status": "state", "vc": "queue", "user": "user", "submitted_time": "submit",
    "attempts": "start, end, pods, gpu, node",
})  # fmt: skip
NODES = Fields(
    "the machines", {"machineId": "nodes.name", "number of GPUs": "nodes.gpu", "single GPU mem": "nodes.gpu_memory"}
)
UNREAD = unread_files("cluster_gpu_util", "cluster_cpu_util", "cluster_mem_util")
KEYS = set(LOG.used)
GPUS_PER_NODE = 8
PAPER = "Jeon et al., Analysis of Large-Scale Multi-Tenant GPU Clusters for DNN Training Workloads, USENIX ATC 2019"
CITATIONS = {"jobs": PAPER, "pollux": f"{PAPER}; for the selection of jobs, Qiao et al., Pollux, OSDI 2021"}
VARIANTS = fixed_files(jobs="cluster_job_log*", pollux="philly_jobs_pollux.csv*")


def read(path: Path, variant: str) -> Trace:
    """Read a variant on the published machines, or with ``@revised`` on the revised ones."""
    name, _, listed = variant.partition("@")
    if listed not in MACHINES:
        raise InputError(f"there is no list of machines {listed!r}", hint="the other one is called revised")
    machines = beside(path, f"{MACHINES[listed]}.csv", MACHINES[listed])
    files = RawFiles(__name__, NODES, UNREAD)
    jobs, drops, changes = _attempts(files, path) if name == "jobs" else _selection(files, path)
    return from_jobs(
        jobs,
        machines,
        columns={"queue": "cluster"} if name == "pollux" else None,
        name=f"philly-{variant.replace('@', '-')}",
        timezone="America/Los_Angeles",
        gangs=True,
        totals=("gpu",),
        drop_faulty=True,
        manifest={
            "source": "Microsoft Philly traces 2017",
            "licence": "CC BY 4.0",
            "citation": CITATIONS[name],
            "drops": drops,
            "changes": changes,
            **files.facts(),
        },
    )


def _attempts(files: RawFiles, path: Path) -> tuple[pa.Table, dict[str, int], dict[str, int]]:
    """Read one row per machine of each attempt."""
    rows: list[tuple[Any, ...]] = []
    drops: Counter[str] = Counter()
    jobs = _log(path)
    files.add(path, LOG, dict.fromkeys(key for job in jobs for key in job))
    for job in jobs:
        ran = [attempt for attempt in job["attempts"] if attempt["detail"]]
        if not ran:
            drops["jobs without an attempt: no file says how many GPUs they asked for"] += 1
            continue
        last = ran[-1]
        kept = [a for a in ran[:-1] if _given(a["end_time"]) and len(a["detail"]) == len(last["detail"])]
        drops["earlier attempts without an end or on another number of machines"] += len(ran) - 1 - len(kept)
        for number, attempt in enumerate((*kept, last)):
            about = (job["jobid"], job["user"], job["vc"], job["status"] if attempt is last else None)
            times = (_given(time) for time in (job["submitted_time"], attempt["start_time"], attempt["end_time"]))
            same = (*about, *times, number)
            rows += [(*same, index, part["ip"], len(part["gpus"])) for index, part in enumerate(attempt["detail"])]
    if not rows:
        raise InputError("has no job with an attempt", where=str(path))
    names = ("job", "user", "queue", "state", "submit", "start", "end", "attempt", "task", "node", "gpu")
    return pa.table(dict(zip(names, zip(*rows, strict=True), strict=True))), drops, {}


def _given(time: str | None) -> str | None:
    return None if time in (None, "None", "") else time


def _log(path: Path) -> list[dict[str, Any]]:
    try:
        with opened(path) as file:
            jobs = json.load(file)
    except ValueError as error:
        raise InputError(f"damaged or truncated: {error}", where=str(path), hint="download it again") from None
    if not isinstance(jobs, list) or not all(isinstance(job, dict) and job.keys() >= KEYS for job in jobs):
        raise InputError("is not Philly's log", where=str(path), hint=f"a list of jobs with {', '.join(sorted(KEYS))}")
    return jobs


def _selection(files: RawFiles, path: Path) -> tuple[pa.Table, dict[str, int], dict[str, int]]:
    jobs = files.table(path, POLLUX)
    pods: Array = -(-jobs.column("num_gpus").to_numpy() // GPUS_PER_NODE)
    changes = {f"jobs of more than {GPUS_PER_NODE} GPUs: pods of {GPUS_PER_NODE} or fewer": int((pods > 1).sum())}
    return jobs.append_column("pods", pa.array(pods)), {}, changes


FORMAT = file_format(
    "philly",
    "Microsoft Philly GPU trace 2017",
    VARIANTS,
    read,
    files="cluster_job_log, cluster_machine_list; or philly_jobs_pollux.csv",
    has_options=True,
)
