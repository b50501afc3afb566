"""Reduce runs of any length to curves of a few hundred points."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import end_seconds, seconds
from ksched.report.data.measurements import kept
from ksched.report.data.occupancy import integral, state_series
from ksched.report.data.results import RunTables
from ksched.report.page.numbers import with_unit

MEASURES = ("allocated", "imbalance", "stranded")
MAX_POINTS = 120
MIN_POINTS = 16
ROW_BUDGET = 12_000
"""Rows of curve data in one report; more curves get fewer points each, so that the file stays small."""

Floats = npt.NDArray[np.float64]


def points(comparison: Comparison, resources: int) -> int:
    """Return the points per curve that the report's budget allows."""
    curves = max(1, len(comparison.policies) * len(comparison.workloads) * resources)
    return int(np.clip(ROW_BUDGET // curves, MIN_POINTS, MAX_POINTS))


def progress(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Return columns policy, resource, x, and for each of :data:`MEASURES` its mean, lowest and highest value over
    seeds (``allocated``, ``allocated_lo``, ``allocated_hi``, ...) in percent.

    ``x`` is seconds, each point the mean over its bin of time; in a replay that gives time no meaning it is the
    arrived demand in percent of capacity. The curve ends where the first seed ends.
    """
    rows = []
    by_policy = comparison.runs[workload]
    tables = {policy: [comparison.tables(run) for run in runs] for policy, runs in by_policy.items()}
    everything = [t for several in tables.values() for t in several]
    resources = list(dict.fromkeys(r for t in everything for r in t.resources))
    count = points(comparison, len(resources))
    axes = {r: _axis([t for t in everything if r in t.resources], r, count) for r in resources}
    by_run = {
        policy: [kept(run, ("progress", axes), partial(_run_curves, comparison.tables(run), axes)) for run in runs]
        for policy, runs in by_policy.items()
    }
    for resource, axis in axes.items():
        empty = empty_fragmentation(next(iter(tables.values())), resource)
        for policy, several in tables.items():
            curves = [run[resource] for run in by_run[policy] if resource in run]
            if not curves:
                continue
            stacked = 100 * np.stack(curves)  # seeds x measures x points
            mean, low, high = stacked.mean(axis=0), stacked.min(axis=0), stacked.max(axis=0)
            timed = several[0].run.pending_time_meaningful
            at = (axis[1:] + axis[:-1]) / 2 if timed else 100 * axis
            columns: dict[str, object] = {"policy": policy, "resource": resource, "x": at}
            columns["empty"] = empty
            for i, measure in enumerate(MEASURES):
                columns |= {measure: mean[i], f"{measure}_lo": low[i], f"{measure}_hi": high[i]}
            rows.append(pd.DataFrame(columns))
    return pd.concat(rows, ignore_index=True) if rows else pd.DataFrame(columns=["policy", "resource", "x"])


def empty_fragmentation(runs: Sequence[RunTables], resource: str) -> float:
    """Return the mean fragmentation (%) in the runs' last samples without a running pod; NaN if there are none."""
    levels = []
    for run in runs:
        if f"stranded_{resource}" in run.samples:
            levels += run.samples[f"stranded_{resource}"][run.samples["running_pods"] == 0].tolist()[-1:]
    return 100 * float(np.mean(levels)) if levels else np.nan


def queue_length(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Compute the exact mean number of pending pods in each bin of time, in the format of :func:`over_time`."""

    def pending(run: RunTables, edges: Floats) -> tuple[Floats, ...]:
        created = seconds(run.pods["t_create_us"])
        left = np.fmin(seconds(run.pods["t_scheduled_us"]), end_seconds(run))
        waited = left > created
        total = integral(created[waited], left[waited], np.ones(waited.sum()), edges)
        return ((np.diff(total) / np.diff(edges)).round(9).clip(min=0),)

    return binned(comparison, workload, "pods", {"Pending pods": "pods"}, pending, until=max)


def _axis(tables: Sequence[RunTables], resource: str, count: int) -> Floats:
    """Return edges of the time bins in seconds, or the values of arrived demand at which curves are read."""
    with_samples = [t for t in tables if len(t.samples)]
    if not with_samples:
        return np.zeros(0)
    if with_samples[0].run.pending_time_meaningful:
        starts = [int(t.samples["t_us"].iloc[0]) for t in with_samples]
        ends = [max(t.run.t_end_us, int(t.samples["t_us"].iloc[-1])) for t in with_samples]
        return np.linspace(max(starts), min(ends), count + 1) / 1e6 if min(ends) > max(starts) else np.zeros(0)
    reached = min(float(t.samples[f"arrived_{resource}"].max()) for t in with_samples)
    return np.linspace(0, reached, count + 1)[1:] if reached > 0 else np.zeros(0)


def _run_curves(tables: RunTables, axes: Mapping[str, Floats]) -> dict[str, Floats]:
    """Compute the curves of all resources, so that only one run's pods are in memory at a time."""
    return {r: _curves(tables, r, axes[r]) for r in tables.resources if len(axes[r])}


def _curves(tables: RunTables, resource: str, axis: Floats) -> Floats:
    """Return one row for each measure, read at ``axis``."""
    samples = columns_of(tables, "samples")
    curves = []
    for measure in MEASURES:
        name = f"{measure}_{resource}"
        if name in tables.samples:
            times_us, values = state_series(tables, name)
        else:
            times_us = samples.ints("t_us")
            values = np.zeros(len(times_us))
        values = np.nan_to_num(values)
        if tables.run.pending_time_meaningful:
            curves.append(bin_means(times_us / 1e6, values, axis))
        else:
            curves.append(np.interp(axis, samples.floats(f"arrived_{resource}"), values))
    return np.stack(curves)


def bin_means(times: Floats, values: Floats, edges: Floats) -> Floats:
    """Compute means over bins of a step function that holds each value until the next time."""
    end = max(float(edges[-1]), float(times[-1]))
    knots = np.append(times, end)
    integral = np.concatenate([[0.0], np.cumsum(values * np.diff(knots))])
    means: Floats = np.diff(np.interp(edges, knots, integral)) / np.diff(edges)
    return means


def failures(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Return columns policy, reason, pods, lo, hi: unscheduled pods by reason, mean, lowest and highest over seeds."""
    rows = comparison.per_replay[comparison.per_replay["workload"] == workload]
    reasons = rows[rows["metric"] == "unscheduled_by_reason"]
    by_reason = reasons.rename(columns={"part": "reason"}).groupby(["policy", "reason"], sort=False)["value"]
    return by_reason.agg(pods="mean", lo="min", hi="max").reset_index()


def gain_by_load(comparison: Comparison, curves: Mapping[str, pd.DataFrame]) -> pd.DataFrame:
    """Return columns policy, resource, x, gain, lo, hi: allocated share minus the baseline's at the same arrived
    demand, in percentage points, mean, lowest and highest over workloads. ``curves``: workload -> its :func:`progress`;
    empty unless every workload is replayed without time."""
    columns = ["policy", "resource", "x", "gain", "lo", "hi"]
    found = []
    for resource in (
        [] if comparison.timed else dict.fromkeys(r for frame in curves.values() for r in frame["resource"])
    ):
        part = {w: frame[frame["resource"] == resource] for w, frame in curves.items()}
        ends = [float(frame["x"].max()) for frame in part.values() if len(frame)]
        grid = np.linspace(0, min(ends), MAX_POINTS // 2 + 1)[1:]
        for policy in comparison.policies:
            gains = [g for frame in part.values() if (g := _gain(frame, policy, comparison.baseline, grid)) is not None]
            if policy == comparison.baseline or not gains:
                continue
            stacked = np.stack(gains)
            values = {"gain": stacked.mean(axis=0), "lo": stacked.min(axis=0), "hi": stacked.max(axis=0)}
            found.append(pd.DataFrame({"policy": policy, "resource": resource, "x": grid, **values}))
    return pd.concat(found, ignore_index=True)[columns] if found else pd.DataFrame(columns=columns)


def _gain(frame: pd.DataFrame, policy: str, baseline: str, grid: Floats) -> Floats | None:
    own, base = (frame[frame["policy"] == p] for p in (policy, baseline))
    if not len(own) or not len(base):
        return None
    gain: Floats = np.interp(grid, own["x"], own["allocated"]) - np.interp(grid, base["x"], base["allocated"])
    return gain


def unscheduled_table(comparison: Comparison, workload: str) -> pd.DataFrame:
    """Compute the mean unscheduled pods by reason (rows) and policy (columns), the most frequent reason first."""
    means = failures(comparison, workload).pivot(index="reason", columns="policy", values="pods")
    means = means[[policy for policy in comparison.policies if policy in means]]
    means = means[means.sum(axis=1) > 0].sort_index()
    return means.loc[means.sum(axis=1).sort_values(ascending=False, kind="stable").index]


def over_time(
    comparison: Comparison,
    workload: str,
    table: str,
    panels: Mapping[str, str],
    curves: Callable[[pd.DataFrame, Floats], tuple[Floats, ...]],
) -> pd.DataFrame:
    """Return columns policy, panel, x (seconds), value, lo, hi: mean, lowest and highest over seeds; empty without the
    table.

    ``panels`` maps each quantity to its unit, which are columns too. ``curves`` takes a run's table and the bin edges
    and returns each panel's values, NaN where undefined.
    """
    return binned(comparison, workload, table, panels, lambda run, edges: curves(run.run.table(table), edges), min)


def binned(
    comparison: Comparison,
    workload: str,
    table: str,
    panels: Mapping[str, str],
    curves: Callable[[RunTables, Floats], tuple[Floats, ...]],
    until: Callable[[list[int]], int],
    seed: int | None = None,
) -> pd.DataFrame:
    """Bin the runs that have ``table``, or those of one ``seed``, up to the time that ``until`` picks from their ends.

    The curves are kept under the names of the table and the panels, so no other chart may have the same ones.
    """
    runs = {
        policy: [run for run in group if run.pending_time_meaningful and run.counts.get(table)]
        for policy, group in comparison.runs[workload].items()
    }
    if seed is not None:
        runs = {policy: [run for run in group if run.seed == seed] for policy, group in runs.items()}
    end_us = until([run.t_end_us for group in runs.values() for run in group] or [0])
    if not end_us or not any(runs.values()):
        return pd.DataFrame(columns=["policy", "panel", "x", "value", "lo", "hi"])
    edges = np.linspace(0, end_us / 1e6, points(comparison, len(panels)) + 1)
    key = ("curves", table, *panels, edges)
    rows = []
    for policy, group in runs.items():
        if not group:
            continue
        found = [kept(run, key, partial(curves, comparison.tables(run), edges)) for run in group]
        for number, (quantity, unit) in enumerate(panels.items()):
            seeds = pd.DataFrame(np.stack([values[number] for values in found]))
            summary = {"value": seeds.mean(), "lo": seeds.min(), "hi": seeds.max()}
            names = {"policy": policy, "panel": with_unit(quantity, unit), "quantity": quantity, "unit": unit}
            rows.append(pd.DataFrame({**names, "x": (edges[1:] + edges[:-1]) / 2, **summary}))
    return pd.concat(rows, ignore_index=True)


def ratio(amounts: Floats, counts: Floats) -> Floats:
    """Divide amounts by counts, with NaN where the count is zero."""
    quotient: Floats = np.divide(amounts, counts, out=np.full(len(counts), np.nan), where=counts > 0)
    return quotient
