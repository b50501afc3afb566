"""Read a month of Bitbrains' virtual machines (GWA-T-12), each as a service with its measured usage.

- A month is a folder such as ``rnd/2013-7`` or ``fastStorage/2013-8``, with a numbered file for each machine.
- The timestamps are Unix seconds, although the header says milliseconds. Each is moved to the nearest five minutes.
- A row without cores is a machine that is off. Such a row, or a missing one, counts as no usage.
- ``CPU usage [%]`` is a share of all the machine's cores. A machine that is resized counts with its largest size.
"""

from __future__ import annotations

import re
import tempfile
from contextlib import suppress
from pathlib import Path, PurePath
from typing import NamedTuple

import numpy as np
import pyarrow as pa
from pyarrow import csv as arrow_csv

from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.formats import found_files
from ksched.traces.formats.archives import SUFFIXES, archive_patterns, member_paths, read_members
from ksched.traces.formats.fields import Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format
from ksched.traces.formats.sampled_services import STEP_S, Service, services_trace
from ksched.traces.rows import read_csv
from ksched.traces.trace import Array, Trace

FIELDS = Fields("a machine's file", {
    "Timestamp [ms]": "submit, end", "CPU cores": "cpu",
    **left_out("CPU capacity provisioned [MHZ]", "CPU usage [MHZ]"),
    "CPU usage [%]": "cpu_used", "Memory capacity provisioned [KB]": "memory", "Memory usage [KB]": "memory_used",
    **left_out("Disk read throughput [KB/s]", "Disk write throughput [KB/s]"),
    **left_out("Network received throughput [KB/s]", "Network transmitted throughput [KB/s]"),
})  # fmt: skip
COLUMNS = FIELDS.used
_MONTH = re.compile(r"\d{4}-\d\d?")
_MACHINE = re.compile(r"\d+\.csv")
_FAST_STORAGE = "fastStorage"
_UNNAMED = "vms"
_LONGEST_S = 100 * 86_400
_LATEST_S = 1e11
_LARGEST_VALUE = 1e15


class _Machine(NamedTuple):
    path: Path
    cpu_milli: int
    memory_b: int
    times_s: Array
    usage: Array

    @property
    def number(self) -> int:
        return int(self.path.name.partition(".")[0])


def _variants(data: Path) -> dict[str, Path]:
    """Find the months. A folder precedes an archive, which is slower to read."""
    if data.is_file():
        return _of_archive(data) if data.name.endswith(SUFFIXES) else {}
    months: dict[str, Path] = {}
    for archive in found_files(data, *archive_patterns("2013-?", "rnd", _FAST_STORAGE, "gwa[-_]t[-_]12*")):
        with suppress(InputError):  # a damaged archive hides no other trace
            months |= _of_archive(archive)
    folders = [data, data / _FAST_STORAGE]
    for place in ("", "*/", "*/*/", "traces/*/*/"):
        folders += sorted(data.glob(f"{place}2013-?"))
    for folder in folders:
        if any(_MACHINE.fullmatch(path.name.removesuffix(".gz")) for path in folder.glob("*.csv*")):
            months[_variant(folder.resolve())] = folder
    return dict(sorted(months.items()))


def _of_archive(archive: Path) -> dict[str, Path]:
    if _is_one_month(archive):
        return {_variant(archive.resolve().parent / archive.name.partition(".")[0]): archive}
    return {_variant(path.parent): archive for path in member_paths(archive) if _MACHINE.fullmatch(path.name)}


def _is_one_month(source: Path) -> bool:
    return source.is_dir() or bool(_MONTH.fullmatch(source.name.partition(".")[0]))


def _variant(folder: PurePath) -> str:
    """Name the machines of a folder. fastStorage has one month, which the part Rnd has too."""
    if _FAST_STORAGE.lower() in (folder.name.lower(), folder.parent.name.lower()):
        return _FAST_STORAGE
    return folder.name if _MONTH.fullmatch(folder.name) else _UNNAMED


def _read(source: Path, variant: str) -> Trace:
    def is_wanted(path: PurePath) -> bool:
        return bool(_MACHINE.fullmatch(path.name)) and (_is_one_month(source) or _variant(path.parent) == variant)

    machines = []
    never_on = 0
    for path, content in read_members(source, is_wanted):
        samples = _samples(path, content)
        times_s, cores, percent, size_kib, used_kib = samples[:, samples[1] > 0]
        if not len(times_s):
            never_on += samples.shape[1]
            continue
        if times_s.min() > _LATEST_S:  # a copy in which the header is right
            times_s = times_s / 1000
        usage = np.column_stack([cores * percent * 10, used_kib * 1024]).astype(np.float32)
        machines.append(_Machine(path, round(cores.max() * 1000), round(size_kib.max() * 1024), times_s.copy(), usage))
    if not machines:
        raise InputError("has no machine that was on", where=str(source), hint="expected the files 1.csv, 2.csv ...")

    machines.sort(key=lambda machine: machine.number)
    earliest = min(machines, key=lambda machine: machine.times_s.min())
    services = []
    missing = 0
    while machines:  # frees the samples of each
        service, gaps = _service(machines.pop(0), earliest)
        services.append(service)
        missing += gaps
    manifest = {
        "name": f"bitbrains-{variant}",
        "source": f"Bitbrains' virtual machines (GWA-T-12), {variant}",
        "licence": "none stated; acknowledge Bitbrains IT Services Inc. and the Grid Workloads Archive in publications",
        "citation": "Shen, van Beek and Iosup, Statistical Characterization of Business-Critical Workloads Hosted in "
        "Cloud Datacenters, CCGrid 2015",
        "epoch_unix_us": round(earliest.times_s.min() * US_PER_S),
        "changes": {"sample missing, or machine off: no usage": missing},
        "drops": {"of machines that were never on": never_on} if never_on else {},
        **RawFiles(__name__, FIELDS).facts(source),
    }
    return services_trace(services, manifest, str(source))


def _service(machine: _Machine, earliest: _Machine) -> tuple[Service, int]:
    """Put a machine's samples into steps, and count the steps without one. Of two in a step, the later counts."""
    offsets_s = machine.times_s - earliest.times_s.min()
    if offsets_s.max() > _LONGEST_S:
        problem = f"has a sample {offsets_s.max() / 86_400:,.0f} days after the first of {earliest.path.name}"
        raise InputError(problem, where=str(machine.path), hint="expected one month, with timestamps in Unix seconds")
    latest_first = np.argsort(offsets_s, kind="stable")[::-1]
    steps, rows = np.unique(np.rint(offsets_s[latest_first] / STEP_S).astype(np.int64), return_index=True)
    usage = np.zeros((steps[-1] + 1 - steps[0], 2), dtype=np.float32)
    usage[steps - steps[0]] = machine.usage[latest_first[rows]]
    service = Service(f"vm-{machine.number}", machine.cpu_milli, machine.memory_b, int(steps[0]), usage)
    return service, len(usage) - len(steps)


def _samples(path: Path, content: bytes) -> Array:
    """Return the values of each of the ``COLUMNS``. A file that is not as published takes the slower general reader."""
    with suppress(pa.ArrowException):
        table = arrow_csv.read_csv(
            pa.BufferReader(content.replace(b"\t", b"")),
            arrow_csv.ReadOptions(use_threads=False),
            arrow_csv.ParseOptions(delimiter=";"),
            arrow_csv.ConvertOptions(include_columns=COLUMNS, column_types=dict.fromkeys(COLUMNS, pa.float64())),
        )
        samples = np.stack([values.to_numpy() for values in table.columns])
        if _is_amount(samples).all():
            return samples
    with tempfile.TemporaryDirectory(prefix="ksched-") as folder:
        copy = Path(folder, "machine.csv")
        copy.write_bytes(content.replace(b";\t", b";"))
        try:
            return _checked_samples(copy)
        except InputError as error:
            where = str(error.where or copy).replace(str(copy), str(path))
            raise InputError(error.message, where=where, hint=error.hint) from None


def _checked_samples(path: Path) -> Array:
    rows = read_csv(path, COLUMNS).without_labelled_totals()
    samples = np.stack([rows.numbers(name) for name in COLUMNS])
    for name, values in zip(COLUMNS, samples, strict=True):
        rows.refuse(~_is_amount(values), name, "is empty, negative or too large", "correct or delete the row")
    return samples


def _is_amount(values: Array) -> Array:
    return np.asarray((values >= 0) & (values < _LARGEST_VALUE))


FORMAT = file_format(
    "bitbrains-vms",
    "Bitbrains VM usage (GWA-T-12)",
    _variants,
    _read,
    files="a month's folder or archive, such as 2013-7/ with 1.csv, 2.csv ..., or rnd.zip or fastStorage.zip",
)
