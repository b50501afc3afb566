"""Compute shares of the cluster over time by user, tenant or queue."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ksched.report.data.job_classes import Floats, Rows, end_seconds, positions, seconds
from ksched.report.data.occupancy import REQUEST, mean_capacity
from ksched.report.data.results import RunTables, once_a_run

LARGEST = 8
"""Number of users, tenants or queues shown individually; the rest are merged."""
OTHERS = "all others"


@once_a_run
def owner_codes(run: RunTables, by: str) -> tuple[list[str], Rows]:
    """Group the owners (``by`` user, tenant or queue) into the :data:`LARGEST` and "all others".

    Returns:
        The groups by descending number of jobs, and the group of each row of ``submitters``, -1 if unknown. An extra
        last entry maps the row -1 to -1.
    """
    submitters = run.optional("submitters")
    if submitters is None:
        return [], np.array([-1])
    codes, unique = pd.factorize(submitters[by])
    names, counts = unique.tolist(), np.bincount(codes[codes >= 0])
    order = sorted(range(len(names)), key=lambda i: (-counts[i], names[i]))
    groups = [str(names[i]) for i in order]
    if len(groups) > LARGEST + 1:
        groups[LARGEST:] = [OTHERS]
    return groups, np.append(np.argsort(order).clip(max=LARGEST), -1)[np.append(codes, -1)]


def shares_over_time(run: RunTables, by: str, *, points: int = 100, until_s: float | None = None) -> pd.DataFrame:
    """Compute the dominant share of the cluster that each owner's pods held, as means over equal spans of the
    measurement interval, or of the time up to ``until_s``.

    The index is the middle of each span in seconds, a column is an owner. The dominant share is that of the resource of
    which it has most (Ghodsi et al., 2011), 0 to 1, of the mean node capacity over the run.
    """
    begin, end = (0.0, until_s) if until_s else (time / 1e6 for time in run.interval_us)
    edges = np.linspace(begin, end, points + 1)
    held_s = _held_seconds(run, by, edges) if end > begin else {}
    shares = {name: parts.max(axis=0) / np.diff(edges) for name, parts in held_s.items()}
    return pd.DataFrame(shares, index=pd.Index((edges[1:] + edges[:-1]) / 2, name="time_s") if shares else None)


def mean_shares(run: RunTables, by: str) -> dict[str, float]:
    """Compute each owner's dominant share over all measured periods."""
    held_s = _held_seconds(run, by, np.ravel(run.periods_us) / 1e6) if run.duration_us else {}
    return {name: float(parts[:, ::2].sum(axis=1).max()) * 1e6 / run.duration_us for name, parts in held_s.items()}


def _held_seconds(run: RunTables, by: str, edges: Floats) -> dict[str, Floats]:
    """Integrate each owner's share of the cluster: a row per resource, a column per span between ``edges``."""
    names, codes = owner_codes(run, by)
    submitters = run.optional("submitters")
    if submitters is None or not (names and capacity(run) and run.run.pending_time_meaningful):
        return {}
    pods = run.pods
    owner = codes[positions(pods["workload"], submitters["workload"])]
    begins, ends = held(run)
    total = capacity(run)
    shares = {}
    requests = {asked: pods[asked].to_numpy(dtype="float64") for asked in total}
    for code, name in enumerate(names):
        mask = owner == code
        amounts = {asked: values[mask] for asked, values in requests.items()}
        parts = [np.diff(integral(begins[mask], ends[mask], amounts[asked], edges)) / total[asked] for asked in total]
        shares[str(name)] = np.array(parts)
    return shares


@once_a_run
def held(run: RunTables) -> tuple[Floats, Floats]:
    """Return when each pod got and released its node, in seconds; NaN if it had none."""
    begins = np.where(run.held_node, seconds(run.pods["t_scheduled_us"]), np.nan)
    return begins, np.where(np.isnan(begins), np.nan, end_seconds(run))


def capacity(run: RunTables) -> dict[str, float]:
    """Return the mean capacity of each available resource, keyed by its request column in ``pods``."""
    return {REQUEST[resource]: amount for resource, amount in mean_capacity(run).items()}


def integral(begins: Floats, ends: Floats, amounts: Floats, times: Floats) -> Floats:
    """Integrate the amounts held by all pods up to each of ``times``."""
    known = np.isfinite(begins)
    return _ramps(begins[known], amounts[known], times) - _ramps(ends[known], amounts[known], times)


def _ramps(since: Floats, slopes: Floats, times: Floats) -> Floats:
    """Compute the sum of ramps that begin at ``since`` and rise with ``slopes``."""
    order = np.argsort(since, kind="stable")
    since, slopes = since[order], slopes[order]
    rise = np.concatenate([[0.0], np.cumsum(slopes)])
    offset = np.concatenate([[0.0], np.cumsum(slopes * since)])
    started = np.searchsorted(since, times, side="right")
    return np.asarray(rise[started] * times - offset[started])
