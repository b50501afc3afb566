"""Read the Azure packing trace of 2020: the VM requests of one zone, in SQLite.

- A request is a share of each machine type that the VM may run on. Shares of different types are not comparable, so
  ``FILE-TYPE`` selects one type and its VMs.
- The number of machines is unknown. The proposed ones suffice 90% of the time in which VMs arrive.
- Times are in days, negative before the trace. Ends after 90 days are unknown.
- Low-priority VMs may have been evicted, so their run time is what they received.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles
from ksched.traces.formats.raw_files import file_format
from ksched.traces.jobs import from_jobs
from ksched.traces.jobs.node_list import nodes_needed
from ksched.traces.replaying.nodes import VM_SLOTS
from ksched.traces.trace import Trace

DAY = 86_400
LONGEST = 90.0
"""The days after which a VM has no recorded end."""
CORES, MEMORY, DISK = 64, 512 << 30, 4 << 40
"""The assumed size of a machine, since only shares are published."""
SHAPE = f"sizes are shares of a machine, taken to have {CORES} cores, {MEMORY >> 30} GiB and {DISK >> 40} TiB of disk"
REQUESTS = Fields("vm", {
    "vmId": KEY, "tenantId": "tenant", "vmTypeId": KEY, "priority": "priority, preemptible", "starttime": "submit",
    "endtime": "run",
})  # fmt: skip
TYPES = Fields("vmType", {
    "id": LEFT_OUT, "vmTypeId": KEY, "machineId": KEY, "core": "cpu", "memory": "memory", "hdd": LEFT_OUT,
    "ssd": "disk", "nic": LEFT_OUT,
})  # fmt: skip
VMS = """
SELECT tenantId AS tenant, priority, starttime, endtime, core, memory, ssd
FROM vm JOIN vmType ON vm.vmTypeId = vmType.vmTypeId WHERE CAST(machineId AS TEXT) = ? ORDER BY starttime, vmId
"""


def _variants(data: Path) -> dict[str, Path]:
    found = {}
    for path in [data] if data.is_file() else found_files(data, "packing_trace*.sqlite"):
        with _database(path) as database:
            machines = database.execute("SELECT DISTINCT machineId FROM vmType ORDER BY machineId").fetchall()
        found.update({f"{path.stem}-{machine}": path for (machine,) in machines})
    return found


def _read(path: Path, variant: str) -> Trace:
    machine = variant.rpartition("-")[2]
    files = RawFiles(__name__)
    with _database(path) as database:
        for fields in (REQUESTS, TYPES):
            files.add(path, fields, pd.read_sql_query(f"SELECT * FROM {fields.file} LIMIT 0", database).columns)
        vms = pd.read_sql_query(VMS, database, params=[machine])
        (total,) = database.execute("SELECT count(*) FROM vm").fetchone()
    if vms.empty:
        raise InputError(f"no VM may run on machines of type {machine}", where=str(path))
    changes = {
        SHAPE: 1,
        "there before the trace began: run times are what was left": int((vms["starttime"] < 0).sum()),
        "no end: taken to run 90 days": int(vms["endtime"].isna().sum()),
    }
    start = vms["starttime"].clip(lower=0)
    end = vms["endtime"].fillna(LONGEST)
    jobs = pd.DataFrame(
        {
            "submit": start * DAY,
            "run": (end - start) * DAY,
            "cpu": vms["core"] * CORES,
            "memory": np.floor(vms["memory"] * MEMORY),
            "disk": np.floor(vms["ssd"].fillna(0) * DISK),
            "tenant": vms["tenant"],
            "priority": 1 - vms["priority"],
            "preemptible": vms["priority"].map({0: "no", 1: "yes"}),
        }
    )
    run = np.maximum(jobs["run"].to_numpy(), 0)
    shares = [np.nan_to_num(vms[name].to_numpy(dtype=float)) for name in ("core", "memory", "ssd")]
    count = nodes_needed(jobs["submit"].to_numpy(), run, shares)
    nodes = pd.DataFrame(
        {"name": [f"machine{machine}"], "count": [count], "cpu": CORES, "memory": MEMORY, "disk": DISK}
    )
    nodes["max_pods"] = VM_SLOTS
    manifest = {
        "source": f"Azure trace for packing 2020, machines of type {machine}",
        "licence": "CC BY 4.0",
        "citation": "Hadary et al., Protean: VM Allocation Service at Scale, OSDI 2020",
        "drops": {"VMs that may not run on this type of machine": total - len(vms)},
        "changes": changes | {f"number of machines: {count:,}, none is given": 1},
        "cpu_unit": "normalised",
        "cpu_scale": CORES * 1000.0,
        "mem_unit": "normalised",
        "mem_scale": float(MEMORY),
        **files.facts(),
    }
    units = {"memory": "bytes", "disk": "bytes"}
    return from_jobs(jobs, nodes, name=variant, units=units, node_units=units, drop_faulty=True, manifest=manifest)


@contextmanager
def _database(path: Path) -> Iterator[sqlite3.Connection]:
    """Open the file read-only. Raise InputError if it is not this trace."""
    try:
        with closing(sqlite3.connect(f"{path.resolve().as_uri()}?mode=ro", uri=True)) as database:
            yield database
    except (sqlite3.Error, pd.errors.DatabaseError) as error:
        hint = "expected packing_trace_zone_a_v1.sqlite, unzipped, with tables vm and vmType"
        raise InputError(f"cannot be read: {error}", where=str(path), hint=hint) from None


FORMAT = file_format(
    "azure-packing",
    "Azure trace for packing 2020",
    _variants,
    _read,
    verified=False,
    files="packing_trace*.sqlite",
    missing="there is no {}",
    hint="FILE-TYPE, the type of machine as in vmType",
)
