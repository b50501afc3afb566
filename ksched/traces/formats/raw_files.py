"""Find and open the raw files of public traces, plain or gzipped."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd

from ksched.common.csv_files import opened
from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.jobs.table_files import rows_of
from ksched.traces.rows import Array, Rows
from ksched.traces.schema import Quality, SourceFile
from ksched.traces.trace import Trace


def named_files(data: Path, *patterns: str) -> dict[str, Path]:
    """Find matching files by stem. If ``data`` is a file, it matches whatever its suffix."""
    paths = [data] if data.is_file() else list(found_files(data, *patterns))
    return {stem(path): path for path in sorted(paths, key=stem)}


def stem(path: Path) -> str:
    """Return a file's name without its suffix and ``.gz``."""
    return Path(path.name.removesuffix(".gz")).stem


def variant_path(found: Mapping[str, Path], variant: str, data: Path) -> Path:
    """Return the file of ``variant``, or raise InputError."""
    if variant not in found:
        listed = ", ".join([*found][:12]) or "nothing"
        raise InputError(f"there is no {variant!r}", where=str(data), hint=f"found: {listed}")
    return found[variant]


def located(frame: pd.DataFrame, path: Path, lines: Array | None = None) -> Rows:
    """Attach a path and line numbers to a frame's rows. Without ``lines``, rows count from 1."""
    return replace(rows_of(frame, (), called=str(path)), lines=lines, source=SourceFile.of(path))


def marked(trace: Trace, quality: Quality) -> Trace:
    """Set a ``quality`` bit on all pods."""
    tables = trace.tables()
    pods = tables["pods"]
    column = pods.schema.get_field_index("quality")
    bits = pods.column(column).to_numpy() | np.uint16(quality.value)
    return Trace.from_tables(
        trace.manifest, tables | {"pods": pods.set_column(column, pods.schema.field(column), [bits])}, trace.where
    )


def first_cell(path: Path) -> str:
    """Read a file's first cell, which distinguishes tables of the same name."""
    with opened(path) as file:
        return file.readline(1 << 16).decode("utf-8", "replace").partition(",")[0]


def beside(path: Path, *names: str) -> Path:
    """Find the first of ``names`` next to ``path``, plain or gzipped. The InputError mentions an archive to unpack."""
    for name in names:
        for found in (path.parent / name, path.parent / f"{name}.gz"):
            if found.is_file():
                return found
    archives = [archive.name for name in names for archive in path.parent.glob(f"{name.split('.')[0]}*.tar*")]
    hint = f"unpack it: tar xf {archives[0]}" if archives else "it belongs to the same data set; download it too"
    raise InputError(f"there is no {names[0]} beside {path.name}", where=str(path.parent), hint=hint)
