"""Helpers for the readers of public traces: find their raw files, plain or gzipped, and split their jobs into pods."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.csv_files import column_key, is_numbering
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.jobs.node_list import proposed_nodes
from ksched.traces.replaying.nodes import VM_SLOTS
from ksched.traces.rows import TableRows
from ksched.traces.schema import Quality, SourceFile
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.table_reader.vocabulary import UNITS
from ksched.traces.trace import Array, Trace, column, with_column

Variants = Callable[[Path], Mapping[str, Path]]
MAX_PODS = 10_000_000
"""The most pods of a trace, to bound the memory of reading it."""
MAX_USAGE_BYTES = 1 << 30
"""The most bytes of raw usage files, likewise."""


def usage_files(paths: Iterable[Path], changes: dict[str, int]) -> list[Path]:
    """Return a data set's files of usage samples, or none if they are too large. ``changes`` then says so."""
    files = sorted(paths)
    size = sum(path.stat().st_size for path in files)
    if size <= MAX_USAGE_BYTES:
        return files
    problem = f"{files[0].name} and its like have {size / 2**30:,.1f} GiB"
    changes[f"samples of usage: not read, {problem}; keep at most {MAX_USAGE_BYTES >> 30} GiB of them"] = 1
    return []


def numbered_files(folder: Path, pattern: str) -> list[Path]:
    """List the files of a table that is divided into several. A gzipped file hides its plain copy."""
    return sorted(path for path in found_files(folder, pattern) if path.parent == folder)


def named_files(*patterns: str) -> Variants:
    """Name the matching files by their stems. A file that is given as the data matches whatever its suffix."""

    def variants(data: Path) -> dict[str, Path]:
        paths = [data] if data.is_file() else found_files(data, *patterns)
        return {stem(path): path for path in sorted(paths, key=stem)}

    return variants


def fixed_files(**patterns: str) -> Variants:
    """Give each variant the first file that matches its pattern."""
    return lambda data: {
        name: path for name, pattern in patterns.items() for path in islice(found_files(data, pattern), 1)
    }


def stem(path: Path) -> str:
    """Return a file's name without its suffix and ``.gz``."""
    return Path(path.name.removesuffix(".gz")).stem


def variant_path(found: Mapping[str, Path], variant: str, data: Path) -> Path:
    """Return the file of ``variant``, or raise InputError."""
    if variant not in found:
        listed = ", ".join([*found][:12]) or "nothing"
        raise InputError(f"there is no {variant!r}", where=str(data), hint=f"found: {listed}")
    return found[variant]


def file_format(
    name: str,
    title: str,
    variants: Variants,
    read: Callable[[Path, str], Trace],
    *,
    files: str,
    verified: bool = True,
    has_options: bool = False,
    missing: str = "",
    hint: str | None = None,
) -> TraceFormat:
    """Define a format whose ``read`` gets the file or folder of a variant, and the variant.

    With ``has_options`` a variant may end in ``@OPTION``. ``missing``, with ``{}`` for the variant, and ``hint``
    replace the usual error for an unknown one.
    """

    def read_variant(data: Path, variant: str) -> Trace:
        found, key = variants(data), variant.partition("@")[0] if has_options else variant
        if missing and key not in found:
            raise InputError(missing.format(key), where=str(data), hint=hint)
        return read(variant_path(found, key, data), variant)

    return TraceFormat(name, title, variants, read_variant, verified, files)


def provenance(importer: str, *files: Path) -> dict[str, Any]:
    """Return the manifest fields that name a trace's reader and the files that it read."""
    return {"importer": importer, "source_files": tuple(map(SourceFile.of, files))}


def typed_numbers(table: pa.Table, name: str, path: Path) -> Array:
    """Read a column of Parquet or JSON as numbers, and timestamps as Unix milliseconds; NaN where there are none."""
    if name not in table.column_names:
        return np.full(len(table), np.nan)
    cells = table[name].combine_chunks()
    if pa.types.is_timestamp(cells.type):
        cells = cells.cast(pa.timestamp("ms", cells.type.tz), safe=False).cast(pa.int64())
    return TableRows(str(path), {column_key(name): cells}, {column_key(name): name}, has_options=False).numbers(name)


def located(frame: pd.DataFrame, path: Path, lines: Array | None = None) -> TableRows:
    """Attach a path and line numbers to a frame's rows. Without ``lines``, rows count from 1."""
    return replace(rows_of(frame, (), called=str(path)), lines=lines, source=SourceFile.of(path))


def marked(trace: Trace, quality: Quality) -> Trace:
    """Set a ``quality`` bit on all pods."""
    pods = with_column(trace.pods, "quality", column(trace.pods, "quality") | quality.value)
    return Trace.from_tables(trace.manifest, trace.tables() | {"pods": pods}, trace.where)


def first_cell(path: Path) -> str:
    """Read a file's first cell below any header, which distinguishes tables of the same name."""
    first, second = _first_lines(path)
    return (second if is_header(first) else first).partition(",")[0]


def _first_lines(path: Path) -> list[str]:
    with opened(path) as file:
        return [file.readline(1 << 16).decode("utf-8", "replace") for _ in range(2)]


def is_number(cell: str) -> bool:
    """Return whether a cell begins with a number, also within quotes."""
    return bool(re.match(r"\W*\d", cell))


def is_header(line: str) -> bool:
    """Return whether a line of a CSV file has no number, or only those of its columns."""
    cells = line.split(",")
    return len(cells) > 1 and (is_numbering(cells) or not any(map(is_number, cells)))


def beside(path: Path, *names: str) -> Path:
    """Find the first of ``names`` next to ``path``, plain or gzipped. The InputError mentions an archive to unpack."""
    for name in names:
        for found in (path.parent / name, path.parent / f"{name}.gz"):
            if found.is_file():
                return found
    archives = [archive.name for name in names for archive in path.parent.glob(f"{name.split('.')[0]}*.tar*")]
    hint = f"unpack it: tar xf {archives[0]}" if archives else "it belongs to the same data set; download it too"
    raise InputError(f"there is no {names[0]} beside {path.name}", where=str(path.parent), hint=hint)


def identical_hosts(count: int, cores: int, memory: int) -> pd.DataFrame:
    """Return a node table of equal hosts without a limit of pods, for virtual machines."""
    # Padded numbers make the order of the names, which first fit follows, that of the table.
    digits = len(str(count))
    names = [f"host-{number:0{digits}}" for number in range(count)]
    return pd.DataFrame({"name": names, "cpu": cores, "memory": memory, "max_pods": VM_SLOTS})


def proposed_hosts(jobs: pd.DataFrame, memory_unit: str) -> tuple[pa.Table, str]:
    """Propose hosts without a limit of pods for virtual machines; also return the entry for ``Manifest.changes``.

    ``jobs`` has the columns submit and run in seconds, cpu in cores, memory and optionally gpu.
    """
    usable = jobs.reindex(columns=["submit", "run", "cpu", "memory", "gpu"]).astype(float)
    usable = usable.dropna(subset="submit").fillna(0).clip(lower=0)
    asked = {
        "cpu": usable["cpu"].to_numpy() * 1000,
        "memory": usable["memory"].to_numpy() * UNITS["memory"][memory_unit.casefold()],
        "gpu": usable["gpu"].to_numpy(),
    }
    times = usable["submit"].to_numpy(), usable["run"].to_numpy()
    return proposed_nodes(*times, asked, pa.array([], pa.utf8()), slots=VM_SLOTS)


def spread(jobs: pd.DataFrame, amounts: pd.Series[Any], resource: str, per_node: int) -> pd.DataFrame:
    """Split each job into a row of full ``pods`` with ``per_node`` of a resource, and a row for the remainder."""
    full, rest = np.divmod(amounts.to_numpy().astype(np.int64), per_node)
    if full.sum() > MAX_PODS:
        hint = "read a part of the log, or use larger nodes if the format can: for NAME.swf, give --list NAME@64"
        raise InputError(f"{int(full.sum()):,} pods are more than ksched can read ({MAX_PODS:,})", hint=hint)
    filling, leaving = np.flatnonzero(full), np.flatnonzero(rest)
    rows = np.concatenate([filling, leaving])
    pods = np.concatenate([full[filling], np.ones_like(leaving)])
    each = np.concatenate([np.full(len(filling), per_node), rest[leaving]])
    order = np.argsort(rows, kind="stable")
    return jobs.iloc[rows[order]].assign(**{"pods": pods[order], resource: each[order]})
