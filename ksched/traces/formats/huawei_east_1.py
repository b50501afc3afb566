"""Read Huawei-East-1, a month of virtual machines, from the table with one row per machine that SPANE derived.

- That table omits the machines that were never deleted, about 9,000, so the load is too low towards the end.
- There is no list of hosts. Their size is that of the papers on this trace, with both NUMA nodes as one.
"""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.formats.raw_files import file_format, fixed_files, identical_hosts, located
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

HOSTS = 70
CORES = 80
MEMORY_GIB = 180
SHORTEST_LIFETIME_S = 1
FILE = "Huawei-East-1-lt.csv"
FIELDS = Fields(FILE, {"vmid": "job", "cpu": "cpu", "mem": "memory", "at": "submit", "lt": "run"})


def _read(path: Path, variant: str) -> Trace:
    files = RawFiles(__name__)
    vms: pd.DataFrame = files.table(path, FIELDS).to_pandas()
    is_short = vms["lt"].between(0, SHORTEST_LIFETIME_S, inclusive="left")
    jobs = pd.DataFrame(
        {
            "job": "vm-" + vms["vmid"],
            "submit": vms["at"],
            "run": vms["lt"].mask(is_short, SHORTEST_LIFETIME_S),
            "cpu": vms["cpu"],
            "memory": vms["mem"],
        }
    )
    nodes = identical_hosts(HOSTS, CORES, MEMORY_GIB)
    manifest = {
        "source": "Huawei-East-1, without the machines that were never deleted",
        "licence": "CC BY-NC (not for commercial use)",
        "citation": "Sheng et al., VMAgent: Scheduling Simulator for Reinforcement Learning, arXiv:2112.04785",
        "changes": {
            f"hosts: none are given, taken to be {HOSTS} of {CORES} cores and {MEMORY_GIB} GiB": 1,
            f"lifetime raised to {SHORTEST_LIFETIME_S} s": int(is_short.sum()),
        },
        **files.facts(),
    }
    units = {"memory": "GiB"}
    rows = located(jobs, path, vms.index.to_numpy() + 2)
    return from_jobs(rows, nodes, name="huawei-east-1", units=units, node_units=units, manifest=manifest)


FORMAT = file_format("huawei-east-1", "Huawei-East-1 VM trace", fixed_files(vms=f"{FILE}*"), _read, files=FILE)
