"""Pair the runs and collect metric values, overlaps and censoring in one pass."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.accounting import states
from ksched.errors import InputError, PluginError, nearest
from ksched.report.analysis.diagnosis import Fingerprint, Refusals, fingerprint, last_nodes, moved_share, placed_nothing
from ksched.report.analysis.work import Work, WorkMeter
from ksched.report.analysis.workload import WorkloadProfile, workload_profile
from ksched.report.data.occupancy import REQUEST
from ksched.report.data.results import (
    POLICY_AXIS,
    SEED_AXIS,
    Results,
    Run,
    RunTables,
    find_replicas,
    is_among,
    natural_key,
    replicas_of,
)
from ksched.report.metrics.outcomes import was_placed
from ksched.report.metrics.registry import Metric


def baseline_of(results: Results, given: str | Mapping[str, str] | None) -> dict[str, str]:
    """Return the baseline as axis -> value name, checked against the axes that ran."""
    axes = results.axes
    if given is None:
        given = results.plan.get("baseline") or results.experiment.get("baseline") or _default_baseline(axes)
    if isinstance(given, str):
        axis = POLICY_AXIS if POLICY_AXIS in axes else next(iter(_default_baseline(axes)))
        given = {axis: given}
    chosen = {str(name): str(value) for name, value in given.items()}
    for name, value in chosen.items():
        if name not in axes or name == SEED_AXIS:
            raise InputError(
                f"the baseline names the axis {name!r}, which is not one of {', '.join(axes)}",
                where=str(results.directory),
            )
        if value not in axes[name]:
            guess = nearest(value, axes[name])
            raise InputError(
                f"no finished run has {name}={value}, so it cannot be the baseline",
                where=str(results.directory),
                hint=f"did you mean {guess!r}?" if guess else f"there are: {', '.join(axes[name])}",
            )
    return chosen


def _default_baseline(axes: Mapping[str, Sequence[str]]) -> dict[str, str]:
    if len(axes.get(POLICY_AXIS, ())) > 1:
        return {POLICY_AXIS: axes[POLICY_AXIS][0]}
    varied = [name for name, values in axes.items() if len(values) > 1 and name != SEED_AXIS]
    name = varied[0] if len(varied) == 1 else POLICY_AXIS if POLICY_AXIS in axes else next(iter(axes))
    return {name: axes[name][0]}


class Grid:
    """The finished runs arranged as workload -> pair -> policy."""

    def __init__(self, results: Results, reference: Mapping[str, str]) -> None:
        axes = results.axes
        self.reference = reference
        self.baseline = joined(reference, list(reference))
        rest = [name for name in axes if name not in reference and name != SEED_AXIS]
        self._shown = [name for name in rest if len(axes[name]) > 1] or [n for n in rest if n == "trace"]
        self.pairs: dict[str, dict[str, dict[str, Run]]] = {}
        self.cells: dict[tuple[str, str], dict[str, str]] = {}
        policies: dict[str, tuple[Any, ...]] = {}
        order: dict[str, tuple[Any, ...]] = {}
        for run in results.finished:
            policy = joined(run.axes, list(reference))
            workload = joined(run.axes, self._shown) or "workload"
            policies[policy] = _rank(run.axes, list(reference), axes)
            self.cells[policy, workload] = {name: v for name, v in run.axes.items() if name != SEED_AXIS}
            order[workload] = _rank(run.axes, self._shown, axes)
            pair = run.axes.get(SEED_AXIS, str(run.seed))
            self.pairs.setdefault(workload, {}).setdefault(pair, {})[policy] = run
        others = sorted((p for p in policies if p != self.baseline), key=lambda p: policies[p])
        self.policies = (self.baseline, *others) if self.baseline in policies else tuple(others)
        self.workloads = tuple(sorted(order, key=lambda w: order[w]))

    def of(self, workload: str) -> list[tuple[str, dict[str, Run]]]:
        """Return (pair, policy -> run) of a workload, by seed."""
        return sorted(self.pairs[workload].items(), key=lambda item: natural_key(item[0]))

    def unpaired(self) -> list[str]:
        """Describe the runs that could not be paired."""
        lost = []
        for workload in self.workloads:
            for pair, runs in self.of(workload):
                missing = [p for p in self.policies if p not in runs]
                if self.baseline in missing:
                    lost.append(f"{workload}, seed {pair}: the baseline has no finished run, nothing was compared")
                elif missing:
                    lost.append(f"{workload}, seed {pair}: no finished run of {', '.join(missing)}")
        return lost


def joined(axes: Mapping[str, str], names: Sequence[str]) -> str:
    """Build one name for the values of some axes: "best-fit", or "best-fit, weight 5"."""
    if len(names) == 1:
        return axes.get(names[0], "-")
    plain = (POLICY_AXIS, "trace", "cluster")
    return ", ".join(axes.get(n, "-") if n in plain else f"{n} {axes.get(n, '-')}" for n in names)


def _rank(axes: Mapping[str, str], names: Sequence[str], known: Mapping[str, Sequence[str]]) -> tuple[int, ...]:
    return tuple(known[n].index(axes[n]) if n in axes else -1 for n in names)


Cell = tuple[str, str, str]
"""(workload, pair, policy): one run."""
Rows = npt.NDArray[np.intp]
Bools = npt.NDArray[np.bool_]


RETAINED_PODS = 200_000
"""Pods of the runs whose tables stay in memory for the charts."""
_RUN_OVERHEAD = 1000
"""Memory of a run's other tables, counted in pods."""


@dataclass
class Collected:
    """The values retained from one pass over all runs."""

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
    profiles: dict[str, list[WorkloadProfile]] = field(default_factory=dict)
    replicate_kinds: dict[str, str] = field(default_factory=dict)
    tables: dict[str, RunTables] = field(default_factory=dict)
    """Run id -> tables, of the first runs up to RETAINED_PODS."""
    failures: dict[str, PluginError] = field(default_factory=dict)
    """Metrics that failed on some run, with the first failure; they are left out everywhere."""


def collect(grid: Grid, known: Mapping[str, Metric], *, diagnose: bool = True) -> Collected:
    """Evaluate one pair of runs at a time, so that memory does not grow with the number of runs.

    Without ``diagnose``, skip what only a report needs: censoring, overlaps, fingerprints and profiles.
    """
    collected = Collected()
    placing = set()
    pods_read = 0
    for workload in grid.workloads:
        prints = []
        for pair, runs in grid.of(workload):
            reference = RunTables(runs[grid.baseline]).measured if grid.baseline in runs else None
            meter = WorkMeter()
            for policy in grid.policies:
                if policy not in runs:
                    continue
                tables = reference if reference and policy == grid.baseline else RunTables(runs[policy]).measured
                key = (workload, pair, policy)
                if tables.run.replicate:
                    collected.replicate_kinds[workload] = tables.run.replicate["kind"]
                collected.run_ids[key] = tables.run.run_id
                collected.values[key] = _values(collected, tables, known)
                if diagnose:
                    collected.censoring.append(_censoring(policy, workload, pair, tables))
                meter.add(policy, tables.with_warm_up)  # dropping warm-up jobs is less work too
                pods_read += len(tables.with_warm_up.pods) + _RUN_OVERHEAD
                if pods_read <= RETAINED_PODS:
                    collected.tables[tables.run.run_id] = tables.with_warm_up
                if placed_nothing(tables.with_warm_up):
                    collected.refusals.setdefault((policy, workload), Refusals()).add(tables)
                else:
                    placing.add((policy, workload))
                if policy == grid.baseline and diagnose:
                    prints.append(fingerprint(tables))
                    collected.profiles.setdefault(workload, []).append(workload_profile(tables))
                elif policy != grid.baseline and reference is not None:
                    if diagnose:
                        collected.overlap.append(_overlap(key, tables, reference))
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
        # Demand of the missing pods: a policy may omit few pods, but the largest ones.
        demand = replicas[column].sum()
        row[f"never_scheduled_{resource}"] = float(replicas[column][never].sum() / demand) if demand else np.nan
    running = int((replicas["state"] == states.STILL_RUNNING).sum())
    return row | {"still_running": running if tables.run.pending_time_meaningful else 0}


def _collect_common(
    collected: Collected, key: Cell, tables: RunTables, reference: RunTables, baseline: str, known: Mapping[str, Metric]
) -> None:
    workload, pair, policy = key
    own, other = _aligned(tables.replicas, reference.replicas)
    whole = {tables: collected.values[key], reference: collected.values[workload, pair, baseline]}
    limited: dict[tuple[str, bool], tuple[RunTables, RunTables]] = {}
    for metric in known.values():
        if metric.common is None or metric.name in collected.failures:
            continue
        cache_key = (metric.common, metric.whole_jobs)
        if cache_key not in limited:
            limited[cache_key] = _on_common(tables, reference, own, other, *cache_key)
            sides = (limited[cache_key][0], tables, reference)
            common, *each = (len(side.job_records if metric.whole_jobs else side.replicas) for side in sides)
            counts = (common, max(each))
            collected.common_pods.setdefault((workload, policy, *cache_key), []).append(counts)
        try:
            value, base = (whole[side][metric.name] if side in whole else metric(side) for side in limited[cache_key])
        except PluginError as error:
            collected.failures[metric.name] = error
            continue
        both = {part: (value[part], base[part]) for part in value if part in base}
        collected.common.setdefault(key, {})[metric.name] = both


def _overlap(key: Cell, tables: RunTables, reference: RunTables) -> dict[str, Any]:
    """Count how the outcomes of the same replicas differ between two runs."""
    workload, pair, policy = key
    mine, theirs = _aligned(tables.replicas, reference.replicas)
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
    base = find_replicas(replicas, reference)
    return np.flatnonzero(base >= 0), base[base >= 0]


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
