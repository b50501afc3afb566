"""Read the usage of 251 jobs on the first ten days of Google's trace of 2011, as published in ``GCD_VMs.tar.gz``.

- A file has the CPU and memory of one job on one day, in percent and in steps of five minutes.
- Its name is read as ``vm_JOB_DAY``, which the authors do not document. A job's consecutive days are one service.
- There are no requests. Each service gets 4 cores and 16 GiB, which are its 100%.
"""

from __future__ import annotations

import json
import math
import re
from pathlib import Path

import numpy as np

from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.archives import SUFFIXES, archive_patterns, read_members
from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.formats.raw_files import file_format
from ksched.traces.formats.sampled_services import STEP_S, Service, services_trace
from ksched.traces.trace import Array, Trace

FIELDS = Fields("vm_JOB_DAY", {"name": "job, submit, end", "CPU": "cpu_used", "memory": "memory_used"})
CPU_MILLI = 4000
MEMORY_B = 16 << 30
_STEPS_A_DAY = 86_400 // STEP_S
_FOLDER = "GCD_VMs"
_FILE = re.compile(r"vm_(\d+)_([1-9]\d?)")
_VARIANT = "usage"


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {_VARIANT: data} if data.name.endswith(SUFFIXES) else {}
    for archive in found_files(data, *archive_patterns(_FOLDER)):
        return {_VARIANT: archive}
    for path in found_files(data, "vm_*_*", f"{_FOLDER}/vm_*_*"):
        if _FILE.fullmatch(path.name.removesuffix(".gz")):
            return {_VARIANT: path.parent}
    return {}


def _read(source: Path, variant: str) -> Trace:
    days = {}
    for path, content in read_members(source, lambda path: _FILE.fullmatch(path.name)):
        job, day = map(int, path.stem.split("_")[1:])
        days[job, day] = _percentages(path, content) * [CPU_MILLI, MEMORY_B] / 100
    if not days:
        raise InputError("has no files named vm_JOB_DAY", where=str(source), hint=f"expected {_FOLDER}.tar.gz")

    services = []
    for job, first in sorted(days):
        if (job, first - 1) in days:
            continue
        end = first
        while (job, end) in days:
            end += 1
        usage = np.concatenate([days[job, day] for day in range(first, end)])
        services.append(Service(f"job-{job}-day{first}", CPU_MILLI, MEMORY_B, (first - 1) * _STEPS_A_DAY, usage))
    manifest = {
        "name": "google-2011-jobs",
        "source": "the usage of some jobs of Google's cluster trace of 2011",
        "licence": "CC BY 4.0 (Google's trace); none stated for this extract",
        "citation": "Google's cluster trace (https://github.com/google/cluster-data); Virtual Machine Consolidation "
        "with Multiple Usage Prediction for Energy-Efficient Cloud Data Centers, IEEE Transactions on Services "
        "Computing",
        "time_quality": "phase_unknown",
        "changes": {"requests and limits: none are given, taken to be 4 cores and 16 GiB": len(services)},
        **RawFiles(__name__, FIELDS).facts(source),
    }
    return services_trace(services, manifest, str(source))


def _percentages(path: Path, content: bytes) -> Array:
    rows = []
    for number, line in enumerate(content.decode(json.detect_encoding(content), "replace").splitlines(), 1):
        if not line.strip():
            continue
        try:
            cpu, memory = map(float, line.split())
        except ValueError:
            cpu = memory = math.nan
        if not (0 <= cpu < math.inf and 0 <= memory < math.inf):
            problem = f"expected two percentages with a space between them, found {line[:40]!r}"
            raise InputError(problem, where=f"{path}:{number}", hint="use the published file")
        rows.append((cpu, memory))
    if len(rows) != _STEPS_A_DAY:
        problem = f"has {len(rows):,} samples, expected the {_STEPS_A_DAY} of a day"
        raise InputError(problem, where=str(path), hint="fetch it again")
    return np.array(rows)


FORMAT = file_format(
    "google-2011-jobs", "Usage of jobs of Google 2011", _variants, _read, files=f"{_FOLDER}.tar.gz, packed or unpacked"
)
