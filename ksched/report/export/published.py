"""Load curves that were published, compared with ours: ``ksched report DIR --published FOLDER``.

FOLDER holds the files of the export ``load-curves`` under their names, plain or gzipped. Runs are the same where
workload, policy, tuning ratio and seed are; cells are compared as they are printed.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd

from ksched.common.csv_files import is_number, read_text
from ksched.errors import InputError
from ksched.report.analysis.comparison import Comparison
from ksched.report.export.load_curves import FILES, KEYS, LAST_PERCENT, cells, curves, key, original

PERCENTS = tuple(map(str, range(LAST_PERCENT + 1)))
LAST_DIGITS = 1e-12
"""Ratios are printed unrounded, so the order in which a mean is summed shows in their last digits."""

PublishedRows = dict[tuple[str, ...], dict[str, str]]
"""The rows of a file by :data:`~ksched.report.export.load_curves.KEYS`: column -> cell."""


class Published(NamedTuple):
    """Our runs compared with the matching published runs.

    ``means``: columns workload, policy, file, percent and the means ``ours`` and ``published`` over runs (NaN where
    demand never was near). ``agreement``: columns workload, policy, file, runs, cells, equal (cells the same as
    printed), one_sided (cells that are empty on one side only), largest (greatest absolute difference of two cells that
    are not empty; NaN where there is none). ``only_ours``: policy -> our runs that were not published.
    ``only_published``: the number of published runs we lack.
    """

    means: pd.DataFrame
    agreement: pd.DataFrame
    only_ours: Mapping[str, int]
    only_published: int

    def sentence(self, workload: str | None = None) -> str:
        """Describe how many cells agree, by policy, on one workload or on all."""
        found = self.agreement if workload is None else self.agreement[self.agreement["workload"] == workload]
        whole, parts = [], []
        for policy, rows in found.groupby("policy"):
            equal, compared = int(rows["equal"].sum()), int(rows["cells"].sum())
            if equal == compared:
                whole.append(str(policy))
            else:
                parts.append(f"{policy} {equal:,} of {compared:,} ({_off(rows)})")
        clauses = [f"all of {', '.join(whole)}"] if whole else []
        compared, runs = int(found["cells"].sum()), int(found.loc[found["file"] == FILES[0], "runs"].sum())
        return (
            f"Cells equal as printed, of {compared:,} in the {runs:,} runs published: {'; '.join([*clauses, *parts])}."
        )

    def left_out(self) -> str:
        """Describe the runs that only one side has, if any."""
        clauses = []
        if self.only_ours:
            by_policy = ", ".join(f"{runs:,} of {policy}" for policy, runs in self.only_ours.items())
            clauses.append(f"Not published: {by_policy}.")
        if self.only_published:
            clauses.append(f"Published but not in these results: {self.only_published:,} runs.")
        return " ".join(clauses)


def compare_with(comparison: Comparison, folder: Path) -> Published:
    """Compare with published curves; raise InputError for an unusable file, missing curves or no common run."""
    theirs = {file: read(folder, file, PERCENTS) for file in FILES}
    means: list[dict[str, Any]] = []
    agreement: list[dict[str, Any]] = []
    only_ours: Counter[str] = Counter()
    everywhere = set.intersection(*map(set, theirs.values()))
    compared = 0
    for workload in comparison.workloads:
        for policy, runs in comparison.runs[workload].items():
            both = [run for run in runs if key(run) in everywhere]
            compared += len(both)
            if len(both) < len(runs):
                only_ours[policy] += len(runs) - len(both)
            of_runs = [curves(run) for run in both]
            for number, file in enumerate(FILES if both else ()):
                ours = pd.DataFrame([cells(of_run[number]) for of_run in of_runs], columns=PERCENTS)
                published = pd.DataFrame([theirs[file][key(run)] for run in both])[list(PERCENTS)]
                labels = {"workload": workload, "policy": policy, "file": file}
                agreement.append({**labels, "runs": len(both), **_agreement(ours, published)})
                for percent, own, their in zip(PERCENTS, _means(ours), _means(published), strict=True):
                    means.append({**labels, "percent": int(percent), "ours": own, "published": their})
    if not agreement:
        raise InputError(
            "none of these runs is in the results",
            where=str(folder),
            hint=f"the columns {', '.join(KEYS)} say which runs are the same",
        )
    return Published(pd.DataFrame(means), pd.DataFrame(agreement), only_ours, len(everywhere) - compared)


def _agreement(ours: pd.DataFrame, published: pd.DataFrame) -> dict[str, Any]:
    pairs = list(zip(ours.to_numpy().ravel().tolist(), published.to_numpy().ravel().tolist(), strict=True))
    off = [abs(float(own) - float(their)) for own, their in pairs if own and their]
    return {
        "cells": len(pairs),
        "equal": sum(same(own, their) for own, their in pairs),
        "one_sided": sum((own == "") != (their == "") for own, their in pairs),
        "largest": max(off, default=math.nan),
    }


def _off(rows: pd.DataFrame) -> str:
    """Describe how the cells of these rows differ."""
    largest, one_sided = float(rows["largest"].max()), int(rows["one_sided"].sum())
    clauses = [f"largest difference {largest:.4g}"] if largest > 0 else []
    return ", ".join([*clauses, f"{one_sided:,} empty on one side only"] if one_sided else clauses)


def _means(printed: pd.DataFrame) -> list[float]:
    return [float(mean) for mean in printed.replace("", "nan").astype(float).mean()]


def same(mine: str, published: str) -> bool:
    """Test whether two cells are the same as printed."""
    if mine == published:
        return True
    return bool(mine and published) and math.isclose(float(mine), float(published), rel_tol=LAST_DIGITS, abs_tol=0.0)


def read(folder: Path, file: str, percents: Sequence[str] = ()) -> PublishedRows:
    """Read the rows of a file, plain or gzipped, which must have the columns ``percents`` and may have more.

    Raise InputError with the file and line for invalid content.
    """
    path = next((path for path in (folder / file, folder / f"{file}.gz") if path.is_file()), None)
    if path is None:
        raise InputError(
            f"there is no {file}, plain or gzipped",
            where=str(folder),
            hint="`ksched run` writes it where the experiment says 'exports: [load-curves]'",
        )
    table = read_text(path, (*KEYS, *percents))
    found: PublishedRows = {}
    for line, *values in zip(table.lines, *(column.to_pylist() for column in table.columns.values()), strict=True):
        where, row = f"{path}:{line}", dict(zip(table.columns, values, strict=True))
        for percent in filter(str.isdecimal, row):
            if row[percent] and not is_number(row[percent]):
                raise InputError(f"column {percent}: {row[percent]!r} is not a finite number", where=where)
        run = tuple(original(row[name]) for name in KEYS)
        if run in found:
            hint = "keep one line for each run"
            raise InputError(f"the run {', '.join(run)} is in this file twice", where=where, hint=hint)
        found[run] = row
    if not found:
        raise InputError("the file has no rows", where=str(path), hint="no run is finished yet")
    return found
