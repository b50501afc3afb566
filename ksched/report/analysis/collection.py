"""Pair the runs and collect metric values, overlaps and censoring in one pass."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import astuple, dataclass, field
from functools import cache, partial
from typing import Any, TypeVar

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Floats
from ksched.common.result_directory.layout import WARMED_UP
from ksched.errors import InputError, NoReplay, PluginError
from ksched.report.analysis.diagnosis import (
    Fingerprint,
    Refusals,
    WorkloadProfile,
    fingerprint,
    last_nodes,
    placed_nothing,
    workload_profile,
)
from ksched.report.analysis.grid import Grid
from ksched.report.analysis.limits import Limits
from ksched.report.analysis.measures import Records
from ksched.report.analysis.periods import PeriodWaits, period_waits
from ksched.report.analysis.unmeasured import Overall, over_all_jobs
from ksched.report.data.column_arrays import Arrays, columns_of
from ksched.report.data.job_classes import JobPositions
from ksched.report.data.measured_time import measured_time
from ksched.report.data.measurements import kept, was_measured
from ksched.report.data.occupancy import REQUEST
from ksched.report.data.owners import listed_owners
from ksched.report.data.queueing import waiting_share
from ksched.report.data.results import Run, RunTables, find_replicas, is_among, replicas_of
from ksched.report.data.windows import ALL_WINDOWS, whole_replay
from ksched.report.metrics.outcomes import was_placed
from ksched.report.metrics.registry import Metric, unaltered_names

Cell = tuple[str, str, str]
"""(workload, pair, policy): one run, or windows of one."""

T = TypeVar("T")

RETAINED_PODS = 200_000
"""Pods of the runs whose tables stay in memory for the charts."""
_RUN_OVERHEAD = 1000
"""Memory of a run's other tables, counted in pods."""
_PERIODS = 50
_FAILURES = (PluginError, NoReplay)
"""These cost one metric, and not the whole comparison."""


@dataclass
class Collected:
    """The values retained from one pass over all runs."""

    shipped: frozenset[str] = frozenset()
    """The metrics whose values may be kept for a later report."""
    values: dict[Cell, dict[str, dict[str, float]]] = field(default_factory=dict)
    """cell -> metric -> part -> value."""
    common: dict[Cell, dict[str, dict[str, tuple[float, float]]]] = field(default_factory=dict)
    """The same for metrics on common pods: (value, the baseline's value)."""
    common_pods: dict[tuple[str, str, str, bool], dict[str, tuple[int, int]]] = field(default_factory=dict)
    """(workload, policy, column, whole jobs) -> pair -> (common replicas or jobs, those of either run)."""
    runs: dict[Cell, Run] = field(default_factory=dict)
    overall: dict[Cell, dict[tuple[str, str], Overall]] = field(default_factory=dict)
    """cell -> (metric, part) -> its value over all jobs of the replay, if the metric leaves some out."""
    times_by_period: dict[tuple[str, str], Floats] = field(default_factory=dict)
    """(workload, policy) -> the jobs' total wait and JCT in each period of arrival, on a resampled trace itself."""
    period_waits: dict[tuple[str, str], PeriodWaits] = field(default_factory=dict)
    """By (workload, policy), where the replicates are periods."""
    overlap: list[dict[str, Any]] = field(default_factory=list)
    censoring: list[dict[str, Any]] = field(default_factory=list)
    fingerprints: dict[str, tuple[Fingerprint, ...]] = field(default_factory=dict)
    refusals: dict[tuple[str, str], Refusals] = field(default_factory=dict)
    """(policy, workload) -> why no run of them placed any pod."""
    records: Records = field(default_factory=Records)
    unequal_periods: dict[str, None] = field(default_factory=dict)
    """The workloads on which two paired runs have different stated times."""
    has_open_time: bool = False
    """Whether no stated time cuts the sums of some workload."""
    waiting_shares: list[float] = field(default_factory=list)
    """The share of the jobs that waited, in each replay of the baseline."""
    profiles: dict[str, list[WorkloadProfile]] = field(default_factory=dict)
    replicate_kinds: dict[str, str] = field(default_factory=dict)
    tables: dict[str, RunTables] = field(default_factory=dict)
    """Run id -> tables, of some runs up to RETAINED_PODS."""
    failures: dict[str, InputError] = field(default_factory=dict)
    """Metrics that failed on some run, with the first failure; they are left out everywhere."""

    def overall_of(
        self, workload: str, pairs: Sequence[str], policy: str, metric: str, part: str
    ) -> dict[str, tuple[float, Overall | None]]:
        """Return a policy's measured value and that over all jobs, for each pair that it has."""
        cells = {pair: cell for pair in pairs if (cell := (workload, pair, policy)) in self.overall}
        return {
            pair: (self.values[cell][metric].get(part, math.nan), self.overall[cell].get((metric, part)))
            for pair, cell in cells.items()
        }


def collect(
    grid: Grid, known: Mapping[str, Metric], limits: Limits | None = None, *, diagnose: bool = True
) -> Collected:
    """Evaluate one pair of stored runs at a time, so that memory does not grow with the number of runs.

    Without ``diagnose``, skip what only a report needs: censoring, overlaps, fingerprints and profiles.
    Without ``limits``, skip what only the judge needs.
    """
    collected = Collected(unaltered_names(known.values()))
    placing = set()
    retained = _retained_runs(grid)
    for workload in grid.workloads:
        collected.fingerprints[workload] = ()
        for pairs in grid.replays(workload):
            # The first pair measures the replay as a whole; any others are its windows.
            first, runs = next(iter(pairs.items()))
            references: dict[str, RunTables] = {}
            lengths_us = set()
            for policy in (policy for policy in grid.policies if policy in runs):
                stored = RunTables(runs[policy])
                for pair, cells in pairs.items():
                    tables = stored if pair == first else stored.of_window(cells[policy])
                    if policy == grid.baseline:
                        references[pair] = tables
                    key = (workload, pair, policy)
                    _collect_pair(collected, key, tables, references.get(pair), grid.baseline, known)
                    if diagnose and pair != ALL_WINDOWS:
                        _diagnose_pair(collected, key, tables, references.get(pair))
                collected.overall[workload, first, policy] = _over_all_jobs(collected, stored, known)
                if first == ALL_WINDOWS and workload in grid.resampled and stored.run.pending_time_meaningful:
                    collected.times_by_period[workload, policy] = sum_by_period(stored.measured.job_records)
                if workload in grid.periodic:
                    periods = grid.runs_of(workload, policy)
                    collected.period_waits[workload, policy] = period_waits(stored.replay, periods)
                is_open, length_us = kept(stored.run, "measured time", partial(_measured_length, stored))
                lengths_us.add(length_us)
                if is_open and (first == ALL_WINDOWS or not grid.wholes.get(workload)):
                    collected.has_open_time = True
                if limits is not None:
                    collected.records.add(workload, policy, first, stored, limits)
                if stored.run.run_id in retained:
                    collected.tables[stored.run.run_id] = stored
                if policy == grid.baseline and (first == ALL_WINDOWS or not grid.wholes.get(workload)):
                    share = kept(stored.run, "waiting share", partial(waiting_share, stored.replay))
                    collected.waiting_shares.append(share)
                if kept(stored.run, "placed nothing", partial(placed_nothing, stored)):
                    collected.refusals.setdefault((policy, workload), Refusals()).add(stored)
                else:
                    placing.add((policy, workload))
            if len(lengths_us) > 1:
                collected.unequal_periods[workload] = None
            if diagnose and references and (first == ALL_WINDOWS or not grid.wholes.get(workload)):
                _describe_workload(collected, workload, references[first])
    collected.refusals = {key: found for key, found in collected.refusals.items() if key not in placing}
    return collected


def _measured_length(tables: RunTables) -> tuple[bool, float]:
    time = measured_time(tables)
    return time.is_open, 0.0 if time.is_instant or time.is_open else time.length_us


def _retained_runs(grid: Grid) -> set[str]:
    """Choose the runs whose tables stay in memory.

    The charts read little of those that were measured before. Of the others, the baseline's are read most often.
    """
    runs = {}
    for workload in grid.workloads:
        for pairs in grid.replays(workload):
            runs.update({run.run_id: run for run in next(iter(pairs.values())).values()})
    retained = set()
    pods = 0
    for run in sorted(runs.values(), key=lambda run: (was_measured(run), grid.policy_of(run.axes) != grid.baseline)):
        pods += run.counts.get("pods", 0) + _RUN_OVERHEAD
        if pods <= RETAINED_PODS:
            retained.add(run.run_id)
    return retained


def _diagnose_pair(collected: Collected, key: Cell, tables: RunTables, reference: RunTables | None) -> None:
    workload, pair, policy = key
    collected.censoring.append(
        kept(tables.run, ("censoring", key), lambda: _censoring(policy, workload, pair, tables.measured))
    )
    if reference is not None and reference is not tables:
        overlap = kept(
            tables.run, ("overlap", key, reference.run), lambda: _overlap(key, tables.measured, reference.measured)
        )
        collected.overlap.append(overlap)


def _describe_workload(collected: Collected, workload: str, reference: RunTables) -> None:
    digests = kept(reference.run, "fingerprint", lambda: astuple(fingerprint(reference.measured)))
    collected.fingerprints[workload] += (Fingerprint(*digests),)
    profile = kept(reference.run, "workload profile", lambda: workload_profile(reference.measured))
    collected.profiles.setdefault(workload, []).append(WorkloadProfile(*profile))


def _collect_pair(
    collected: Collected,
    key: Cell,
    tables: RunTables,
    reference: RunTables | None,
    baseline: str,
    known: Mapping[str, Metric],
) -> None:
    if tables.run.replicate_kind != WARMED_UP:
        collected.replicate_kinds[key[0]] = tables.run.replicate_kind
    collected.runs[key] = tables.run
    collected.values[key] = _values(collected, tables, known)
    if reference is not None and reference is not tables:
        _collect_common(collected, key, tables, reference, baseline, known)


def sum_by_period(jobs: pd.DataFrame) -> Floats:
    """Sum the waits, and the completion times, of the jobs that arrive in each of some equal periods.

    The periods span the arrivals and not the run, whose end depends on the policy.
    """
    jobs = jobs[["t_submit_us", "wait_s", "jct_s"]].dropna(subset="t_submit_us").astype("float64").fillna(0.0)
    totals = [np.histogram(jobs["t_submit_us"], _PERIODS, weights=jobs[name])[0] for name in ("wait_s", "jct_s")]
    return np.array(totals)


def _values(collected: Collected, tables: RunTables, known: Mapping[str, Metric]) -> dict[str, dict[str, float]]:
    return _by_metric(collected, tables.run, "metrics", known, lambda metric: metric(tables))


def _by_metric(
    collected: Collected, run: Run, key: object, known: Mapping[str, Metric], measure: Callable[[Metric], T]
) -> dict[str, T]:
    """Measure each metric that has not failed, and note new failures. The built-in ones are kept under one ``key``."""

    def measure_each(names: Sequence[str]) -> dict[str, T]:
        values = {}
        for name in names:
            if name in collected.failures:
                continue
            try:
                values[name] = measure(known[name])
            except _FAILURES as error:
                collected.failures[name] = error
        return values

    shipped = [name for name in known if name in collected.shipped]
    values = kept(run, (key, " ".join(shipped), listed_owners(run)), partial(measure_each, shipped))
    # The rest are the user's metrics, and those that failed in the report that stored these values.
    values |= measure_each([name for name in known if name not in values])
    return {name: values[name] for name in known if name not in collected.failures}


def _over_all_jobs(
    collected: Collected, tables: RunTables, known: Mapping[str, Metric]
) -> dict[tuple[str, str], Overall]:
    while True:
        names = [name for name in known if name not in collected.failures]
        shipped = {name: known[name] for name in names if name in collected.shipped}
        try:
            key = ("overall", " ".join(shipped), listed_owners(tables.run))
            values = kept(tables.run, key, partial(over_all_jobs, shipped.values(), tables))
            if own := [known[name] for name in names if name not in shipped]:
                values |= over_all_jobs(own, tables)
            return {key: Overall(*value) for key, value in values.items()}
        except _FAILURES:
            before = len(collected.failures)
            _values(collected, tables.replay.of_window(whole_replay(tables.run)), known)
            if len(collected.failures) == before:
                raise


def _censoring(policy: str, workload: str, pair: str, tables: RunTables) -> dict[str, Any]:
    replicas = columns_of(tables, "replicas")
    never = ~was_placed(tables)
    row = {
        "policy": policy,
        "workload": workload,
        "seed": pair,
        "created": len(never),
        "never_scheduled": int(never.sum()),
        "unfinished": int((~replicas.is_known("t_end_us")).sum()) if tables.run.pending_time_meaningful else 0,
        "horizon_s": tables.run.t_end_us / 1e6,
    }
    for resource, column in REQUEST.items():
        # Demand of the missing pods: a policy may omit few pods, but the largest ones.
        demand = replicas[column].sum()
        row[f"never_scheduled_{resource}"] = float(replicas[column][never].sum() / demand) if demand else np.nan
    running = int(replicas.is_in("state", [states.STILL_RUNNING]).sum())
    return row | {"still_running": running if tables.run.pending_time_meaningful else 0}


def _collect_common(
    collected: Collected, key: Cell, tables: RunTables, reference: RunTables, baseline: str, known: Mapping[str, Metric]
) -> None:
    workload, pair, policy = key
    # The measured jobs are read only if a value is not kept from an earlier report.
    aligned = cache(lambda: _aligned(tables.measured, reference.measured))
    on_common = cache(lambda *rule: _on_common(tables.measured, reference.measured, *aligned(), *rule))

    def measure(metric: Metric) -> tuple[tuple[int, int], dict[str, tuple[float, float]]]:
        whole = {tables.measured: collected.values[key], reference.measured: collected.values[workload, pair, baseline]}
        limited = on_common(metric.common, metric.whole_jobs)
        sides = (limited[0], *whole)
        common, *each = (len(columns_of(side, "job_records" if metric.whole_jobs else "replicas")) for side in sides)
        value, base = (whole[side][metric.name] if side in whole else metric(side) for side in limited)
        return (common, max(each)), {part: (value[part], base[part]) for part in value if part in base}

    on_common_pods = {name: metric for name, metric in known.items() if metric.common is not None}
    measured = _by_metric(collected, tables.run, ("common", reference.run), on_common_pods, measure)
    for name, (counts, both) in measured.items():
        rule = (str(known[name].common), known[name].whole_jobs)
        collected.common_pods.setdefault((workload, policy, *rule), {})[pair] = counts
        collected.common.setdefault(key, {})[name] = both


def _overlap(key: Cell, tables: RunTables, reference: RunTables) -> dict[str, Any]:
    """Count how the outcomes of the same replicas differ between two runs."""
    workload, pair, policy = key
    mine, theirs = _aligned(tables, reference)
    here = _replica_outcomes(tables)
    there = _replica_outcomes(reference)
    own, base = last_nodes(tables)[mine], last_nodes(reference)[theirs]
    placed = pd.notna(own) & pd.notna(base)
    common, moved = int(placed.sum()), int((own[placed] != base[placed]).sum())
    row: dict[str, Any] = {"policy": policy, "workload": workload, "seed": pair, "common": common, "moved": moved}
    for word in ("scheduled", "finished"):
        both = (here[word][mine] & there[word][theirs]).sum()
        row[f"{word}_here_only"] = int(here[word].sum() - both)
        row[f"{word}_there_only"] = int(there[word].sum() - both)
    unchanged = int((here["times"][mine] == there["times"][theirs]).all(axis=1).sum())
    row["retimed"] = len(here["times"]) + len(there["times"]) - len(mine) - unchanged
    return row


def _replica_outcomes(tables: RunTables) -> Arrays:
    replicas = columns_of(tables, "replicas")
    return {
        "scheduled": was_placed(tables),
        "finished": replicas.is_in("state", [states.COMPLETED]),
        "times": np.column_stack([replicas.floats(name, -1) for name in ("t_start_us", "t_end_us", "wait_s")]),
    }


def _aligned(tables: RunTables, reference: RunTables) -> tuple[JobPositions, JobPositions]:
    """Return the row numbers of the replicas that exist in both runs, in matching order."""
    base = find_replicas(columns_of(tables, "replicas"), columns_of(reference, "replicas"))
    return np.flatnonzero(base >= 0), base[base >= 0]


def _on_common(
    tables: RunTables, reference: RunTables, mine: JobPositions, theirs: JobPositions, column: str, whole_jobs: bool
) -> tuple[RunTables, RunTables]:
    """Limit both runs to the replicas (or jobs) that have a time in ``column`` under both."""
    if whole_jobs:
        jobs = _jobs_with(tables, column)
        shared = jobs.filter(is_among(jobs, _jobs_with(reference, column)))
        here, there = (
            side.limited_to(is_among(columns_of(side, "pods").arrow("job"), shared)) for side in (tables, reference)
        )
        return here, there
    happened = _replicas_with(tables, column)[mine] & _replicas_with(reference, column)[theirs]
    here, there = (
        side.limited_to(_pods_with(side, column) & np.isin(side.replica_rows, rows[happened]))
        for side, rows in ((tables, mine), (reference, theirs))
    )
    return here, there


def _pods_with(tables: RunTables, column: str) -> Bools:
    return tables.held_node if column == "t_scheduled_us" else columns_of(tables, "pods").is_known(column)


def _replicas_with(tables: RunTables, column: str) -> Bools:
    """Find the replicas of which some attempt has a time in ``column``."""
    return replicas_of(tables, _pods_with(tables, column))


def _jobs_with(tables: RunTables, column: str) -> Any:
    """Return the names of the jobs that have a time in ``column``, or whose every replica has."""
    jobs = columns_of(tables, "job_records")
    names = jobs.arrow("job")
    if column not in columns_of(tables, "pods"):
        return names.filter(jobs.is_known(column))
    incomplete = columns_of(tables, "replicas").arrow("job").filter(~_replicas_with(tables, column))
    return names.filter(~is_among(names, incomplete))
