"""Export ``load-curves``: allocation and fragmentation by how much demand has arrived, one row a run.

The tables, their columns and their rounding are those published with "Beware of Fragmentation" (Weng et al., USENIX
ATC 2023; https://github.com/hkust-adsl/kubernetes-scheduler-simulator, experiments/analysis/expected_results), so that
files can be compared cell by cell. Column x is the mean over the arrivals at which demand, in percent of all GPUs,
rounds to x.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.common.ownership import OwnFiles, starts_with
from ksched.errors import InputError
from ksched.report.data.job_classes import Floats
from ksched.report.data.opening import open_results
from ksched.report.data.results import POLICY_AXIS, Results, Run

# Text in CSV files that spreadsheets open: names of policies and workloads must not be taken for formulas.
_FORMULA = re.compile(r"'*(?![-+]?[\d.]+$)[=+\-@\t\r\n＝＋－＠]")
"""Prefixes that make a spreadsheet evaluate a cell, excluding negative numbers."""


def as_text(cell: str) -> str:
    """Escape a cell that would be a formula with an apostrophe: ``'=1+1``."""
    return f"'{cell}" if _FORMULA.match(cell) else cell


def original(cell: str) -> str:
    """Undo :func:`as_text`."""
    return cell[1:] if cell.startswith("'") and _FORMULA.match(cell) else cell


def to_csv(frame: pd.DataFrame) -> str:
    """Format a frame as CSV, escaping column names and text with :func:`as_text`."""
    safe = frame.rename(columns=lambda name: as_text(str(name)))
    for position, kind in enumerate(frame.dtypes):
        if not pd.api.types.is_numeric_dtype(kind):
            cells = frame.iloc[:, position].tolist()
            if any(map(_FORMULA.match, {cell for cell in cells if isinstance(cell, str)})):
                safe.isetitem(position, [as_text(cell) if isinstance(cell, str) else cell for cell in cells])
    return safe.to_csv(index=False, lineterminator="\n")


ALLOCATION = "analysis_allo_discrete.csv"
FILES = (ALLOCATION, "analysis_frag_discrete.csv", "analysis_frag_ratio_discrete.csv")
"""One for each of :class:`Curves`."""
KEYS = ("workload", "sc_policy", "tune", "seed")
WORKLOAD_AXIS = "workload"
LAST_PERCENT = 130
_COLUMNS = ("arrived_pods", "arrived_gpu_milli", "used", "q3_satisfied")


class Curves(NamedTuple):
    """float64[131] each, NaN where demand never was near: percent of all GPUs allocated, percent of them that are
    fragments, and percent of the idle ones that are."""

    allocated: Floats
    fragments: Floats
    fragment_ratio: Floats


def write_exports(directory: Path | str) -> list[Path]:
    """Write the files beside the finished runs if the experiment asks for them (``exports: [...]``); return them.

    Each file is written atomically and replaces an older one. InputError when the runs lack the required data.
    """
    results = open_results(directory)
    if not results.experiment.get("exports"):
        return []
    files = export(results)
    OwnFiles(Path(directory), "exports", _unlisted_exports).replace(files)
    return [Path(directory, name) for name in files]


def _unlisted_exports(folder: Path) -> list[Path]:
    return [folder / name for name in FILES if starts_with(folder / name, ",".join(KEYS).encode())]


def export(results: Results) -> dict[str, bytes]:
    """Build the three CSV files of all finished runs, in the order of the plan."""
    tables: dict[str, list[list[object]]] = {file: [] for file in FILES}
    for run in results.finished:
        for file, values in zip(FILES, curves(run), strict=True):
            sizes = [_gpus(run)] if file == ALLOCATION else []
            tables[file].append([*map(as_text, key(run)), *sizes, *cells(values)])
    percents = list(range(LAST_PERCENT + 1))
    return {
        file: _csv([[*KEYS, *(["total_gpus"] if file == ALLOCATION else []), *percents], *rows])
        for file, rows in tables.items()
    }


def key(run: Run) -> tuple[str, ...]:
    """Return a run's :data:`KEYS`, which identify it in the files."""
    workload = run.axes.get(WORKLOAD_AXIS, run.trace.get("name"))
    values = (workload, run.axes.get(POLICY_AXIS), run.config["replay"].get("ratio"), run.seed)
    return tuple("" if value is None else str(value) for value in values)


def cells(values: Floats) -> list[str]:
    """Format a curve, with empty cells at demand levels that were not reached."""
    return ["" if np.isnan(value) else str(value) for value in values.tolist()]


def _gpus(run: Run) -> int:
    return int(run.arrow("nodes", ["gpu_count"])["gpu_count"].to_numpy().sum())


def curves(run: Run) -> Curves:
    """Compute one run's curves. Raise InputError when the experiment did not record fragmentation."""
    if "fragmentation" not in run.counts:
        raise InputError(
            "the runs have no table 'fragmentation', which load-curves needs",
            where=str(run.path),
            hint="write 'probes: [fragmentation]' into the experiment file",
        )
    table, gpus = run.arrow("fragmentation", _COLUMNS), _gpus(run)
    columns: list[Floats] = [table[name].to_numpy().astype(np.float64) for name in _COLUMNS]
    _, arrived, used, usable = (column[columns[0] > 0] for column in columns)
    idle = 1000 * gpus - used
    amount = idle - usable
    with np.errstate(invalid="ignore", divide="ignore"):
        ratio: Floats = np.where(idle > 0, 100 * amount / idle, 0.0)
    stretches = _stretches(np.round(arrived / gpus / 10))
    # np.round, which multiplies, rounds and divides: of two ways to break a tie the published one.
    return Curves(
        np.round(_means(stretches, np.round(used / gpus / 10, 2)), 2),
        np.round(100 * _means(stretches, np.round(amount, 2)) / 1000 / gpus, 2),
        _means(stretches, np.round(ratio, 2)),
    )


def _stretches(at: Floats) -> list[slice]:
    """Find the arrivals at each percent, falling back to those one percent away. ``at`` never falls."""
    bounds = np.searchsorted(at, np.arange(-1, LAST_PERCENT + 3)).tolist()
    found = []
    for i in range(1, LAST_PERCENT + 2):
        exact = slice(bounds[i], bounds[i + 1])
        found.append(exact if exact.start < exact.stop else slice(bounds[i - 1], bounds[i + 2]))
    return found


def _means(stretches: Sequence[slice], values: Floats) -> Floats:
    """Average ``values`` over each range; NaN for an empty one."""
    parts = [values[stretch] for stretch in stretches]
    return np.array([np.add.reduce(part) / len(part) if len(part) else np.nan for part in parts])


def _csv(rows: Sequence[Sequence[Any]]) -> bytes:
    text = io.StringIO()
    csv.writer(text).writerows(rows)
    return text.getvalue().encode()
