"""Split a difference of mean times exactly into the parts of groups of jobs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd

from ksched.common.accounting.arrays import US_PER_S
from ksched.report.data.column_arrays import Arrays, ColumnArrays, columns_of, select_rows
from ksched.report.data.counting import job_arrivals_us
from ksched.report.data.job_classes import OWNERS, Floats, fastest_seconds, job_owners, positions
from ksched.report.data.own_columns import PREFIX, cell_labels, few_valued, own_cells, own_headers
from ksched.report.data.owners import listed_owners
from ksched.report.data.results import RunTables, once_a_run

SPLIT = {"job_wait_mean": "wait_s", "job_completion_mean": "jct_s"}
"""The metrics that are split, with their columns in the table of jobs."""
TIME_ON_NODES = "job_run_mean"
"""Where speeds vary, JCT less wait is split as a metric of this name."""
COLUMNS = ["metric", "by", "group", "job_share", "part_s", "difference_s", "largest_job_s"]
_MINUTE, _HOUR, _DAY = 60, 3600, 86_400
_RUN_TIMES = {
    _MINUTE: "up to a minute",
    10 * _MINUTE: "1 to 10 minutes",
    _HOUR: "10 to 60 minutes",
    6 * _HOUR: "1 to 6 hours",
    _DAY: "6 to 24 hours",
    math.inf: "over a day",
}
_PERIODS = {"second": (1, (1, 10, 30)), "minute": (_MINUTE, (1, 5, 10, 30)), "hour": (_HOUR, (1, 3, 6))}
_PERIODS |= {"day": (_DAY, (1, 3, 7, 14, 30, 90, 365))}
_MAX_PERIODS = 16
_MAX_VALUES = 12
_MAX_OWN_COLUMNS = 3
_owners = once_a_run(job_owners)


def split_differences(pairs: Iterable[tuple[RunTables, RunTables]]) -> pd.DataFrame:
    """Split the differences between a policy's runs and the baseline's by job size, run time, owner and period.

    The owners are the users, or without several of them the tenants, or else the queues. Up to three of
    the job table's own columns split them too, if they have few values. Those that a policy read come first.

    Returns:
        A row per metric, grouping (``by``) and group. ``part_s`` sums to the difference over the groups of one
        grouping, and ``job_share`` to 1. ``difference_s`` is the mean difference of the group's own jobs, and
        ``largest_job_s`` the part of its one job that has the largest in the direction of the group's.
    """
    headers: list[str] | None = None
    owners: dict[str, list[str]] = {}
    found: dict[str, list[Arrays]] = {metric: [] for metric in (*SPLIT, TIME_ON_NODES)}
    for own, baseline in pairs:
        if headers is None:
            headers = _splitting_headers(own, baseline)
            owners = listed_owners(own.run)
        if not own.run.pending_time_meaningful:
            continue
        for metric, jobs in _job_parts(own, baseline, headers).items():
            found[metric].append(jobs)

    rows = []
    for metric, replicates in found.items():
        if not replicates:
            continue
        jobs = {name: np.concatenate([one[name] for one in replicates]) for name in replicates[0]}
        for by, groups in _groupings(pd.DataFrame(jobs), owners, headers or ()).items():
            rows += [(metric, by, *sums) for sums in _sum_groups(jobs, groups, len(replicates))]
    return pd.DataFrame(rows, columns=COLUMNS)


def _job_parts(own: RunTables, baseline: RunTables, headers: Sequence[str]) -> dict[str, Arrays]:
    """Describe, for each metric, the jobs that have a time under both policies, with their parts of its difference."""
    jobs = columns_of(own.measured, "job_records")
    others = columns_of(baseline.measured, "job_records")
    rows = positions(jobs.arrow("job"), others.arrow("job"))
    changes = {}
    for metric, column in SPLIT.items():
        changes[metric] = _times(jobs, column) - np.append(_times(others, column), np.nan)[rows]
    if "run_times" in own.run.counts or "run_times" in baseline.run.counts:
        changes[TIME_ON_NODES] = changes["job_completion_mean"] - changes["job_wait_mean"]

    # A job has the same owners under every policy, and the baseline's tables are the ones that stay in memory.
    traits = {name: np.append(owners, np.array([None]))[rows] for name, owners in _owners(baseline.measured).items()}
    traits |= _own_labels(own, jobs, headers)
    traits["gpus"] = jobs.floats("gpu_milli") / 1000
    traits["cores"] = jobs.floats("cpu_milli") / 1000
    traits["submitted"] = job_arrivals_us(own.measured) / US_PER_S
    traits["nominal_s"] = fastest_seconds(own.measured, "job_records")

    parts = {}
    for metric, change in changes.items():
        is_common = ~np.isnan(change)
        if count := np.count_nonzero(is_common):
            shares = {"job_share": np.full(count, 1 / count), "part_s": change[is_common] / count}
            parts[metric] = select_rows(traits, is_common) | shares
    return parts


def _sum_groups(jobs: Arrays, groups: pd.Categorical[Any], replicates: int) -> Iterator[tuple[Any, ...]]:
    """Yield the columns from ``group`` on, for each group that has jobs."""
    for code, name in enumerate(groups.categories.tolist()):
        is_member = groups.codes == code
        if not is_member.any():
            continue
        parts_s = jobs["part_s"][is_member]
        job_share = math.fsum(jobs["job_share"][is_member]) / replicates
        part_s = math.fsum(parts_s) / replicates
        largest_s = parts_s.max() if part_s > 0 else parts_s.min()
        yield str(name), job_share, part_s, part_s / job_share, largest_s / replicates


def _splitting_headers(own: RunTables, baseline: RunTables) -> list[str]:
    read = {name for one in (own, baseline) for name in one.run.facts.get("columns_read", {}).get("job", ())}
    return few_valued(own.run, "jobs", read, _MAX_VALUES)[:_MAX_OWN_COLUMNS]


def _own_labels(run: RunTables, jobs: ColumnArrays, headers: Sequence[str]) -> dict[str, Any]:
    """Name each job's value in the own columns. The table of another replicate may lack some."""
    labels = {PREFIX + header: np.full(len(jobs), None) for header in headers}
    present = [header for header in headers if header in own_headers(run.run, "jobs")]
    if present:
        cells = own_cells(run.run, "jobs", jobs.frame, present)
        labels |= {PREFIX + header: cell_labels(cells[header].to_pandas()).to_numpy() for header in present}
    return labels


def _times(jobs: ColumnArrays, column: str) -> Floats:
    return np.where(jobs.is_known("t_start_us"), jobs.floats(column), np.nan)


def _groupings(jobs: pd.DataFrame, owners: Mapping[str, Sequence[str]], headers: Sequence[str]) -> dict[str, Any]:
    run_s = jobs["nominal_s"].to_numpy(dtype="float64", na_value=np.nan)
    names = [*(f"jobs that run {text}" for text in _RUN_TIMES.values()), "services"]
    found = {
        "size": _sizes(jobs),
        "run time": pd.Categorical.from_codes(np.searchsorted(list(_RUN_TIMES), run_s).tolist(), pd.Index(names)),
        "period": _periods(jobs["submitted"].fillna(0).to_numpy()),
    }
    for owner in OWNERS:
        if jobs[owner].nunique() > 1:
            found[owner] = _by_value(jobs[owner], owners[owner], f"jobs of {owner}", f"jobs of other {owner}s")
            break
    for header in headers:
        column = PREFIX + header
        if jobs[column].nunique() > 1:
            by = column if header in found else header
            values = jobs[column].value_counts().index[:_MAX_VALUES]
            found[by] = _by_value(jobs[column], values, f"jobs with {header}", f"jobs with another {header}")
    return found


def _by_value(cells: pd.Series[Any], values: Iterable[str], opening: str, others: str) -> pd.Categorical[Any]:
    """Give each of some values of a column a group, and all others one."""
    named = {value: f"{opening} {value}" for value in values}
    labels = cells.map(named).fillna(others)
    return pd.Categorical(labels, [*named.values(), others])


def _sizes(jobs: pd.DataFrame) -> pd.Categorical[Any]:
    """Group by powers of two: of GPUs if any job has some, otherwise of cores."""
    unit, sizes = ("GPU", jobs["gpus"].to_numpy()) if jobs["gpus"].any() else ("core", jobs["cores"].to_numpy())
    powers = np.where(sizes < 1, np.sign(sizes) - 2, np.ceil(np.log2(np.maximum(sizes, 1))))
    codes, names = np.unique(powers, return_inverse=True)[1], []
    for code in range(int(codes.max()) + 1):
        least, most = (f"{end(sizes[codes == code]):.6g}" for end in (np.min, np.max))
        amount = most if least == most else f"{least} to {most}"
        names.append(f"jobs without {unit}s" if amount == "0" else f"jobs of {amount} {unit}{'s' * (amount != '1')}")
    return pd.Categorical.from_codes(codes.tolist(), pd.Index(names))


def _periods(submitted: Floats) -> pd.Categorical[Any]:
    steps = [(name, unit, count) for name, (unit, counts) in _PERIODS.items() for count in counts]
    name, unit, count = next((one for one in steps if submitted.max() < _MAX_PERIODS * one[1] * one[2]), steps[-1])
    numbers, codes = np.unique(submitted // (unit * count), return_inverse=True)
    firsts = [int(number) * count + 1 for number in numbers]
    spans = [f"{name} {first}" if count == 1 else f"{name}s {first} to {first + count - 1}" for first in firsts]
    return pd.Categorical.from_codes(codes.tolist(), pd.Index([f"jobs submitted in {span}" for span in spans]))
