"""Read the Azure VM traces of 2017 (V1) and 2019 (V2): ``vmtable.csv``, one VM per row, without a header.

- V2 has buckets of cores and memory. ``>24`` cores and ``>64`` GiB are read as 30 and 70, as in the authors' notebook.
- A creation at 0 precedes the trace, and a deletion at its last reading follows it.
- There are no hosts, so they are proposed. Only their CPU and memory limit the VMs on them.
- CPU usage is in percent of a VM's cores. A VM has its mean, unless ``vm_cpu_readings-file-*`` have its samples.
  These files are in the order of time, so the mean also follows the last of them. Memory is not measured.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pandas as pd

from ksched.common.csv_files import NUMBER, TEXT
from ksched.errors import InputError
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out, unread_files
from ksched.traces.formats.raw_files import (
    file_format,
    named_files,
    numbered_files,
    proposed_hosts,
    usage_files,
)
from ksched.traces.jobs import from_jobs
from ksched.traces.trace import Trace

VMS = Fields("vmtable.csv", {
    "vmid": KEY, "subscriptionid": "tenant", "deploymentid": "app", "created": "submit", "deleted": "run",
    "maxcpu": LEFT_OUT, "avgcpu": "cpu_used", **left_out("p95maxcpu", "category"), "cores": "cpu", "memory": "memory",
}, {"cores": TEXT, "memory": TEXT}, has_header=False)  # fmt: skip
READINGS = Fields("vm_cpu_readings", {
    "sampled": KEY, "pod": KEY, **left_out("mincpu", "maxcpu"), "cpu_used": "cpu_used",
}, {"sampled": NUMBER}, has_header=False)  # fmt: skip
UNREAD = unread_files("subscriptions.csv", "deployments.csv")
STEP = 300
"""The seconds between two readings."""
OPEN = {"cores": (">24", "30"), "memory": (">64", "70")}
"""The assumed sizes of the largest buckets."""
LAST = 2_591_400
"""The time (s) of the last reading of 2019. That of 2017 is one step later."""
VARIANTS = named_files("vmtable*.csv", "vmtable*.csv.gz")


def _read(path: Path, variant: str) -> Trace:
    files = RawFiles(__name__, UNREAD)
    vms: pd.DataFrame = files.table(path, VMS).to_pandas()
    last = LAST + STEP if (vms["deleted"] > LAST).any() else LAST
    changes = {
        "there before the trace began: run times are what was left": int((vms["created"] <= 0).sum()),
        "there when the trace ended: run times are cut off": int((vms["deleted"] >= last).sum()),
    }
    sizes = {}
    for name, (bucket, size) in OPEN.items():
        changes[f"{name} {bucket}, taken for {size}"] = int((vms[name] == bucket).sum())
        sizes[name] = _sizes(vms[name].replace(bucket, size), name, path)
    jobs = pd.DataFrame(
        {
            "submit": vms["created"],
            "run": vms["deleted"] - vms["created"],
            "cpu": sizes["cores"],
            "memory": sizes["memory"],
            "tenant": vms["subscriptionid"],
            "app": vms["deploymentid"],
            "pod": vms["vmid"],
            "cpu_used": vms["avgcpu"].where(vms["avgcpu"] >= 0),
        }
    )
    hosts, proposal = proposed_hosts(jobs, "GiB")
    folders = (path.parent, path.parent / "vm_cpu_readings", path.parent.parent / "vm_cpu_readings")
    found = {file for folder in folders for file in numbered_files(folder, "*vm_cpu_readings-file-*.csv*")}
    readings = [files.table(file, READINGS).to_pandas() for file in usage_files(found, changes)]
    manifest = {
        "source": "Azure VM trace",
        "licence": "CC BY 4.0",
        "citation": "Cortez et al., Resource Central, SOSP 2017",
        "changes": changes | {proposal: 1},
        "has_proposed_nodes": True,
        **files.facts(),
    }
    return from_jobs(
        jobs,
        hosts,
        name=variant,
        columns={"pod": "pod"},
        units={"memory": "GiB", "cpu_used": "%request"},
        usage=_usage(pd.concat(readings), vms) if readings else None,
        drop_faulty=True,
        manifest=manifest,
    )


def _usage(samples: pd.DataFrame, vms: pd.DataFrame) -> pd.DataFrame:
    """Let the mean follow the samples of the VMs that outlive them."""
    end = samples["sampled"].max() + STEP
    later = vms[(vms["deleted"] > end) & vms["vmid"].isin(samples["pod"].unique())]
    means = pd.DataFrame({"sampled": end, "pod": later["vmid"], "cpu_used": later["avgcpu"]})
    usage: pd.DataFrame = pd.concat([samples, means])
    return usage.rename(columns={"cpu_used": "cpu_used (% of request)"})


def _sizes(texts: pd.Series[Any], name: str, path: Path) -> pd.Series[Any]:
    sizes: pd.Series[Any] = pd.to_numeric(texts, errors="coerce")
    unknown = texts[sizes.isna() & texts.notna()]
    if len(unknown):
        raise InputError(f"{name} {unknown.iloc[0]!r} is not a number", where=f"{path}:{unknown.index[0] + 1}")
    return sizes


FORMAT = file_format("azure-vm", "Azure VM traces 2017 and 2019", VARIANTS, _read, verified=False, files="vmtable.csv")
