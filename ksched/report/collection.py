"""One pass over all runs: metric values, values on common pods, overlaps, censoring. Keeps scalars, never tables."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.accounting import states
from ksched.errors import PluginError
from ksched.report.diagnosis import Fingerprint, fingerprint, last_nodes, moved_share
from ksched.report.grid import Grid
from ksched.report.metrics.outcomes import was_placed
from ksched.report.metrics.registry import Metric
from ksched.report.occupancy import REQUEST
from ksched.report.results import RunTables, find_replicas, is_among, replicas_of
from ksched.report.unplaced import Refusals, placed_nothing
from ksched.report.work import Work, WorkMeter

Cell = tuple[str, str, str]
"""(workload, pair, policy): one run."""
Rows = npt.NDArray[np.intp]
Bools = npt.NDArray[np.bool_]


@dataclass
class Collected:
    """What one pass over all runs leaves in memory."""

    values: dict[Cell, dict[str, dict[str, float]]] = field(default_factory=dict)
    """cell -> metric -> part -> value."""
    common: dict[Cell, dict[str, dict[str, tuple[float, float]]]] = field(default_factory=dict)
    """The same for metrics on common pods: (value, the baseline's value)."""
    common_pods: dict[tuple[str, str, str, bool], list[tuple[int, int]]] = field(default_factory=dict)
    """(workload, policy, column, whole jobs) -> per pair (common replicas or jobs, those of either run)."""
    run_ids: dict[Cell, str] = field(default_factory=dict)
    overlap: list[dict[str, Any]] = field(default_factory=list)
    censoring: list[dict[str, Any]] = field(default_factory=list)
    fingerprints: dict[str, tuple[Fingerprint, ...]] = field(default_factory=dict)
    refusals: dict[tuple[str, str], Refusals] = field(default_factory=dict)
    """(policy, workload) -> why no run of them placed any pod."""
    work: dict[tuple[str, str], dict[str, Work]] = field(default_factory=dict)
    """(policy, workload) -> seed -> the work that the run did."""
    failures: dict[str, PluginError] = field(default_factory=dict)
    """Metrics that failed on some run, with the first failure; they are left out everywhere."""


def collect(grid: Grid, known: Mapping[str, Metric]) -> Collected:
    """One pair of runs at a time, so that memory does not grow with the number of runs."""
    collected = Collected()
    placing = set()
    for workload in grid.workloads:
        prints = []
        for pair, runs in grid.of(workload):
            reference = RunTables(runs[grid.baseline]) if grid.baseline in runs else None
            meter = WorkMeter()
            for policy in grid.policies:
                if policy not in runs:
                    continue
                tables = reference if reference and policy == grid.baseline else RunTables(runs[policy])
                key = (workload, pair, policy)
                collected.run_ids[key] = tables.run.run_id
                collected.values[key] = _values(collected, tables, known)
                collected.censoring.append(_censoring(policy, workload, pair, tables))
                meter.add(policy, tables)
                if placed_nothing(tables):
                    collected.refusals.setdefault((policy, workload), Refusals()).add(tables)
                else:
                    placing.add((policy, workload))
                if policy == grid.baseline:
                    prints.append(fingerprint(tables))
                elif reference is not None:
                    _collect_common(collected, key, tables, reference, grid.baseline, known)
            for policy, work in meter.measure().items():
                collected.work.setdefault((policy, workload), {})[pair] = work
        collected.fingerprints[workload] = tuple(prints)
    collected.refusals = {key: found for key, found in collected.refusals.items() if key not in placing}
    return collected


def _values(collected: Collected, tables: RunTables, known: Mapping[str, Metric]) -> dict[str, dict[str, float]]:
    found = {}
    for name, metric in known.items():
        if name in collected.failures:
            continue
        try:
            found[name] = metric(tables)
        except PluginError as error:
            collected.failures[name] = error
    return found


def _censoring(policy: str, workload: str, pair: str, tables: RunTables) -> dict[str, Any]:
    replicas = tables.replicas
    never = ~was_placed(tables)
    row = {
        "policy": policy,
        "workload": workload,
        "seed": pair,
        "created": len(replicas),
        "never_scheduled": int(never.sum()),
        "unfinished": int(replicas["t_end_us"].isna().sum()) if tables.run.pending_time_meaningful else 0,
        "horizon_s": tables.run.t_end_us / 1e6,
    }
    for resource, column in REQUEST.items():
        # What the missing pods wanted: a policy may leave few pods out, and these the largest.
        demand = replicas[column].sum()
        row[f"never_scheduled_{resource}"] = float(replicas[column][never].sum() / demand) if demand else np.nan
    running = int((replicas["state"] == states.STILL_RUNNING).sum())
    return row | {"still_running": running if tables.run.pending_time_meaningful else 0}


def _collect_common(
    collected: Collected, key: Cell, tables: RunTables, reference: RunTables, baseline: str, known: Mapping[str, Metric]
) -> None:
    workload, pair, policy = key
    mine, theirs = _aligned(tables.replicas, reference.replicas)
    collected.overlap.append(_overlap(key, tables, reference, mine, theirs))
    whole = {tables: collected.values[key], reference: collected.values[workload, pair, baseline]}
    limited: dict[tuple[str, bool], tuple[RunTables, RunTables]] = {}
    for metric in known.values():
        if metric.common is None or metric.name in collected.failures:
            continue
        which = (metric.common, metric.whole_jobs)
        if which not in limited:
            limited[which] = _on_common(tables, reference, mine, theirs, *which)
            sides = (limited[which][0], tables, reference)
            common, *each = (len(side.job_records if metric.whole_jobs else side.replicas) for side in sides)
            counts = (common, max(each))
            collected.common_pods.setdefault((workload, policy, *which), []).append(counts)
        try:
            value, base = (whole[side][metric.name] if side in whole else metric(side) for side in limited[which])
        except PluginError as error:
            collected.failures[metric.name] = error
            continue
        both = {part: (value[part], base[part]) for part in value if part in base}
        collected.common.setdefault(key, {})[metric.name] = both


def _overlap(key: Cell, tables: RunTables, reference: RunTables, mine: Rows, theirs: Rows) -> dict[str, Any]:
    """Count how the outcomes of the same replicas differ between two runs."""
    workload, pair, policy = key
    here, there = (
        side.replicas.assign(
            node=last_nodes(side), scheduled=was_placed(side), finished=side.replicas["state"] == states.COMPLETED
        )
        for side in (tables, reference)
    )
    common, moved = moved_share(here.iloc[mine], there.iloc[theirs])
    row: dict[str, Any] = {"policy": policy, "workload": workload, "seed": pair, "common": common, "moved": moved}
    for word in ("scheduled", "finished"):
        both = (here[word].to_numpy()[mine] & there[word].to_numpy()[theirs]).sum()
        row[f"{word}_here_only"] = int(here[word].sum() - both)
        row[f"{word}_there_only"] = int(there[word].sum() - both)
    times = [side[["t_start_us", "t_end_us", "wait_s"]].fillna(-1).to_numpy(dtype="float64") for side in (here, there)]
    unchanged = int((times[0][mine] == times[1][theirs]).all(axis=1).sum())
    row["retimed"] = len(here) + len(there) - len(mine) - unchanged
    return row


def _aligned(replicas: pd.DataFrame, reference: pd.DataFrame) -> tuple[Rows, Rows]:
    """Return the row numbers of the replicas that exist in both runs, in matching order."""
    theirs = find_replicas(replicas, reference)
    return np.flatnonzero(theirs >= 0), theirs[theirs >= 0]


def _on_common(
    tables: RunTables, reference: RunTables, mine: Rows, theirs: Rows, column: str, whole_jobs: bool
) -> tuple[RunTables, RunTables]:
    """Limit both runs to the replicas (or jobs) that have a time in ``column`` under both."""
    if whole_jobs:
        jobs = _jobs_with(tables, column)
        shared = jobs[is_among(jobs, _jobs_with(reference, column))]
        here, there = (side.limited_to(is_among(side.pods["job"], shared)) for side in (tables, reference))
        return here, there
    happened = _replicas_with(tables, column)[mine] & _replicas_with(reference, column)[theirs]
    here, there = (
        side.limited_to(_pods_with(side, column) & np.isin(side.replica_rows, rows[happened]))
        for side, rows in ((tables, mine), (reference, theirs))
    )
    return here, there


def _pods_with(tables: RunTables, column: str) -> Bools:
    return tables.held_node if column == "t_scheduled_us" else tables.pods[column].notna().to_numpy()


def _replicas_with(tables: RunTables, column: str) -> Bools:
    """Find the replicas of which some attempt has a time in ``column``."""
    return replicas_of(tables, _pods_with(tables, column))


def _jobs_with(tables: RunTables, column: str) -> pd.Series[Any]:
    """Return the names of the jobs that have a time in ``column``, or whose every replica has."""
    names = tables.job_records["job"]
    if column not in tables.pods:
        return names[tables.job_records[column].notna()]
    return names[~is_among(names, tables.replicas["job"][~_replicas_with(tables, column)])]
