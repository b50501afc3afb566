"""Read 5.7 days of Azure's virtual machines of 2017, in the batches that Bergsma et al. derived from them.

- Two files have a line for each five-minute slot. One lists the sizes of its new machines, and the other the bins of
  their lifetimes. ``|`` ends a batch, which is what one tenant created in that slot.
- The time within a slot and the lifetime within a bin are drawn. The machines of a batch share both draws.
- Machines that are older than the first slot are missing, and there is no list of hosts.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import randomness
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.build import US_PER_S
from ksched.traces.formats.fields import Fields, RawFiles
from ksched.traces.formats.raw_files import beside, file_format, fixed_files, identical_hosts
from ksched.traces.jobs import from_jobs
from ksched.traces.replaying.pod_metadata import BATCH_LABEL, POD_LABELS
from ksched.traces.rows import TableRows
from ksched.traces.trace import Array, Trace, column, with_column

SIZES_FILE = "v1.test.txt"
LIFETIMES_FILE = "v1.test.c2591400.txt"
FLAVORS_FILE = "flav_map.txt"
BINS_FILE = "v1.interval_map.txt"
BATCH_SIZE_LABEL = "batch-size"
FIELDS = Fields("the slots", {"time": "submit", "size": "cpu, memory", "lifetime": "run", "batch": "labels"})
HOSTS = 1_600
CORES = 64
MEMORY_GIB = 256
SLOT_S = 300
SHORTEST_LIFETIME_S = 1
_BATCH_END = "|"
_NO_VALUES = (np.nan, np.nan)
_Meanings = Mapping[str, tuple[float, float]]


def _read(path: Path, variant: str) -> Trace:
    files = [path, *(beside(path, name) for name in (LIFETIMES_FILE, FLAVORS_FILE, BINS_FILE))]
    machines = _machines(*files)
    end = machines["slot"].max() + SLOT_S
    machines["submit"] = machines["slot"] + _drawn("arrival", machines["batch"], SLOT_S)
    machines["run"] = _lifetimes(machines, end)
    machines = machines.sort_values("submit", kind="stable", ignore_index=True)

    jobs = pa.Table.from_pandas(machines[["submit", "run", "cpu", "memory"]])
    jobs = jobs.append_column("job", _joined("vm-", np.arange(len(machines))))
    nodes = identical_hosts(HOSTS, CORES, MEMORY_GIB)
    manifest = {
        "source": "Azure's VM trace of 2017: the machines that were created in its last 5.7 days",
        "licence": "CC BY 4.0",
        "citation": "Cortez et al., Resource Central, SOSP 2017; Bergsma et al., Generating Complex, Realistic Cloud "
        "Workloads using Recurrent Neural Networks, SOSP 2021",
        "changes": {
            f"hosts: none are given, taken to be {HOSTS:,} of {CORES} cores and {MEMORY_GIB} GiB": 1,
            "arrival spread within its five-minute slot, by a keyed draw for each batch": len(machines),
            "lifetime spread within its bin, by a keyed draw for each batch": int(machines["run"].count()),
        },
        "t_end_us": int(end - machines["submit"].min()) * US_PER_S,
        **RawFiles(__name__, FIELDS).facts(*files),
    }
    units = {"memory": "GiB"}
    trace = from_jobs(jobs, nodes, name="azure-batches", units=units, node_units=units, manifest=manifest)
    return _with_batch_labels(trace, machines["batch"].to_numpy())


def _machines(sizes_file: Path, lifetimes_file: Path, flavors_file: Path, bins_file: Path) -> pd.DataFrame:
    """Return a row for each machine. ``least`` and ``most`` bound its lifetime, and are NaN if it was not deleted."""
    sizes = _entries(sizes_file)
    lifetimes = _entries(lifetimes_file)
    _check_pairing(sizes, lifetimes)
    cpu, memory = _looked_up(sizes, _flavors(flavors_file), flavors_file)
    least, most = _looked_up(lifetimes, _bins(bins_file), bins_file)
    ends_batch = _ends_batch(sizes)
    columns = {
        "slot": sizes.integers("time")[0],
        "batch": np.cumsum(ends_batch),
        "cpu": cpu,
        "memory": memory,
        "least": least,
        "most": most,
    }
    return pd.DataFrame(columns).loc[~ends_batch].reset_index(drop=True)


def _lifetimes(machines: pd.DataFrame, end: int) -> pd.Series[float]:
    """Draw lifetimes in whole seconds; NaN for the machines that still run at the ``end``."""
    # A recorded lifetime is the difference of two slots, so the true one may be somewhat shorter or longer.
    longest = machines["most"] + SLOT_S // 2
    # A machine that was deleted did not outlive the trace, however wide its bin.
    longest = longest.clip(upper=end - machines["submit"])
    shortest = (machines["least"] - SLOT_S // 2).clip(lower=SHORTEST_LIFETIME_S).clip(upper=longest)
    return shortest + _drawn("lifetime", machines["batch"], longest - shortest + 1)


def _drawn(purpose: str, batches: pd.Series[int], choices: pd.Series[float] | int) -> Array:
    """Draw a whole number below ``choices``, at the same quantile for all machines of a batch."""
    bits = randomness.draw(randomness.key("azure-batches", purpose), batches.to_numpy()) >> np.uint64(32)
    # The product is exact in a float64, so every platform gives the same.
    drawn: Array = np.floor(bits / 2**32 * np.asarray(choices))
    return drawn


def _with_batch_labels(trace: Trace, batches: Array) -> Trace:
    """Label each pod with its batch and that batch's size. ``batches`` has the batch of each workload ID."""
    numbers, positions, sizes = np.unique(batches, return_inverse=True, return_counts=True)
    texts = _joined(f'{{"{POD_LABELS}": {{"{BATCH_LABEL}": "', numbers, f'", "{BATCH_SIZE_LABEL}": "', sizes, '"}}')
    meta = pa.DictionaryArray.from_arrays(positions[column(trace.workloads, "workload_id")], texts)
    tables = trace.tables() | {"workloads": with_column(trace.workloads, "source_meta", meta)}
    return Trace(trace.manifest, trace.where, tables.get)


def _joined(*parts: str | Array) -> pa.Array:
    """Concatenate texts and whole numbers, row by row."""
    texts = [part if isinstance(part, str) else pa.array(part).cast(pa.utf8()) for part in parts]
    return pc.binary_join_element_wise(*texts, "")


# ------------------------------------------------------------------------------------------------------- the files


def _fields(path: Path, first: str, second: str) -> TableRows:
    """Read a file with two fields on each line, as the columns ``first`` and ``second``."""
    with opened(path) as file:
        lines = file.read().decode("utf-8", "replace").splitlines()
    rows = {number: line.split() for number, line in enumerate(lines, 1) if line.strip()}
    if not rows:
        raise InputError("has no rows", where=str(path), hint="fetch it again")
    for number, fields in rows.items():
        if len(fields) != 2:
            problem = f"expected 2 fields, {first} and {second}, found {len(fields)}"
            raise InputError(problem, where=f"{path}:{number}", hint="fetch it again")
    columns = dict(zip((first, second), map(pa.array, zip(*rows.values(), strict=True)), strict=True))
    return TableRows(str(path), columns, {name: name for name in columns}, np.array(list(rows)))


def _entries(path: Path) -> TableRows:
    """Read a file of slots, with a row for each machine and for each end of a batch."""
    slots = _fields(path, "time", "entry")
    times = _whole_numbers(slots, "time")
    lists = slots.columns["entry"]
    is_complete = np.asarray(pc.ends_with(lists, f",{_BATCH_END}"))
    if not is_complete.all():
        problem = f"expected machines, and {_BATCH_END} at the end of the line"
        raise InputError(problem, where=slots.place(int(is_complete.argmin())), hint="fetch it again")
    entries = pc.split_pattern(lists, ",")
    slot_rows = pc.list_parent_indices(entries).to_numpy()
    columns = {"time": pa.array(times[slot_rows]), "entry": entries.flatten()}
    assert slots.lines is not None
    return TableRows(slots.where, columns, slots.names, slots.lines[slot_rows])


def _whole_numbers(rows: TableRows, name: str) -> Array:
    values, is_present = rows.integers(name)
    rows.refuse(~is_present | (values < 0), name, "is not a whole number of at least 0")
    return values


def _ends_batch(entries: TableRows) -> Array:
    return np.asarray(pc.equal(entries.columns["entry"], _BATCH_END))


def _check_pairing(sizes: TableRows, lifetimes: TableRows) -> None:
    """Raise InputError unless both files have the same slots and batches."""
    shared = min(len(sizes), len(lifetimes))
    differs = _ends_batch(sizes)[:shared] != _ends_batch(lifetimes)[:shared]
    differs |= sizes.numbers("time")[:shared] != lifetimes.numbers("time")[:shared]
    if len(sizes) != len(lifetimes):
        differs[-1] = True
    if differs.any():
        row = int(differs.argmax())
        problem = f"from here on, the slots and batches are not those of {sizes.place(row)}"
        raise InputError(problem, where=lifetimes.place(row), hint="fetch both files again")


def _flavors(path: Path) -> _Meanings:
    """Return the cores and GiB of each letter."""

    def amounts(text: str) -> tuple[float, float]:
        if not re.fullmatch(r"\d{1,6}(\.\d+)?,\d{1,6}(\.\d+)?", text):
            raise ValueError("is not cores and GiB, such as 2,3.5")
        cores, memory = text.split(",")
        return float(cores), float(memory)

    rows = _fields(path, "size", "letter")
    sizes, positions = rows.parse("size", amounts, text=rows.columns["size"])
    letters = rows.columns["letter"].to_pylist()
    return {letter: sizes[position] for letter, position in zip(letters, positions, strict=True)}


def _bins(path: Path) -> _Meanings:
    """Return the least and most seconds of each entry for a deleted machine (U), and NaN for one that is not (C)."""
    rows = _fields(path, "seconds", "bin")
    seconds = pd.Series(_whole_numbers(rows, "seconds")).groupby(_whole_numbers(rows, "bin"))
    meanings = {}
    for number, least, most in seconds.agg(["min", "max"]).itertuples():
        meanings[f"U{number}"] = (least, most)
        meanings[f"C{number}"] = _NO_VALUES
    return meanings


def _looked_up(entries: TableRows, meanings: _Meanings, source: Path) -> Array:
    """Return the two values that each entry stands for, float64[2, n]."""

    def meaning(entry: str) -> tuple[float, float]:
        if entry == _BATCH_END:
            return _NO_VALUES
        if entry not in meanings:
            raise ValueError(f"is not defined by {source.name}")
        return meanings[entry]

    values, positions = entries.parse("entry", meaning, text=entries.columns["entry"], hint="fetch both files again")
    return np.array(values, dtype=np.float64)[positions].T


FORMAT = file_format(
    "azure-batches",
    "Azure VM trace of 2017, in batches",
    fixed_files(vms=f"{SIZES_FILE}*"),
    _read,
    files=f"{SIZES_FILE}, {LIFETIMES_FILE}, {FLAVORS_FILE} and {BINS_FILE}",
)
