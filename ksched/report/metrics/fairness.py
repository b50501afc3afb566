"""Fairness metrics: waiting times by job class, user, tenant and queue."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.accounting import states
from ksched.report.data.job_classes import (
    CLASSES,
    LEAST_RUN_S,
    OWNERS,
    Floats,
    end_seconds,
    positions,
    seconds,
    submitter_rows,
)
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.metrics.registry import REDUCED, Metric, metric
from ksched.report.views.shares import capacity, held, integral, mean_shares, owner_codes

_STATISTICS = ("mean", "p99")
_VALUES = {
    "waiting": (
        "Waiting time", "s", "waited",
        "seconds a job was without a node, by its pod that waited longest; until the end of the run for one that never "
        "got one",
    ),
    "slowdown": (
        "Slowdown", "x", "slowdown",
        f"bounded slowdown of finished jobs: completion time over nominal run time (at least {LEAST_RUN_S} s); "
        "compared on jobs that finished under both policies",
    ),
}  # fmt: skip
_BY_CLASS = "; ".join(f"{name}: {limits}" for name, limits in CLASSES.items())


@once_a_run
def _job_groups(run: RunTables, by: str) -> dict[str, npt.NDArray[np.bool_]]:
    """Map each class or owner to the mask of its jobs; without ``by``, "" to all jobs."""
    if not by:
        return {"": np.ones(len(run.jobs), dtype=np.bool_)}
    if by == "class":
        return {name: run.jobs[name].to_numpy() for name in CLASSES}
    names, codes = owner_codes(run, by)
    of_jobs = codes[submitter_rows(run)] if names else codes
    return {name: of_jobs == code for code, name in enumerate(names)}


@once_a_run
def _job_values(run: RunTables, column: str) -> Floats:
    return run.jobs[column].to_numpy(dtype="float64")


def _metric(quantity: str, statistic: str, by: str = "") -> Metric:
    """Build a metric over all jobs, or by class, user, tenant or queue."""
    title, unit, column, meaning = _VALUES[quantity]

    def function(run: RunTables) -> float | Mapping[str, float]:
        found = {}
        if run.run.pending_time_meaningful:
            values = _job_values(run, column)
            groups = {name: values[mask & ~np.isnan(values)] for name, mask in _job_groups(run, by).items()}
            found = {name: REDUCED[statistic][1](known) for name, known in groups.items() if len(known)}
        return found if by else found.get("", math.nan)

    common = "t_finished_us" if quantity == "slowdown" else None
    whom = {"": "", "class": f", by class of job ({_BY_CLASS})"}.get(by, f", by {by} where the trace names them")
    return Metric(
        f"{quantity}_by_{by}_{statistic}" if by else f"{quantity}_{statistic}",
        f"{title} by {by}, {statistic}" if by else f"{title}, {statistic}",
        unit, "lower", function, common=common, whole_jobs=common is not None,
        meaning=f"{REDUCED[statistic][0]} of the {meaning}{whom}.",
    )  # fmt: skip


def _share(by: str) -> Metric:
    def function(run: RunTables) -> Mapping[str, float]:
        return {name: 100 * share for name, share in mean_shares(run.with_warm_up, by).items()}

    return Metric(
        f"share_by_{by}", f"Share by {by}", "%", "none", function,
        meaning=f"Dominant share of the cluster that the pods of each {by} held, mean over time.",
    )  # fmt: skip


@metric("jain_index", title="Jain's index", unit="", better="higher")
def jain_index(run: RunTables) -> Mapping[str, float]:
    """Jain's fairness index over users, tenants or queues: 1 if all were served equally, 1/n if only one was. Service
    is the share of their pods' lifetime spent on a node, weighted by dominant share."""
    if not run.run.pending_time_meaningful or not capacity(run):
        return {}
    total, pods = capacity(run), run.pods
    begins, ends = held(run)
    stayed = end_seconds(run) - seconds(pods["t_create_us"])
    weights = np.max([pods[asked].to_numpy(dtype="float64") / total[asked] for asked in total], axis=0)
    had, asked_for = np.nan_to_num(ends - begins) * weights, stayed * weights
    found: dict[str, float] = {}
    job_rows = positions(pods["job"], run.jobs["job"])
    for by in OWNERS:
        codes, names = pd.factorize(run.jobs[by], sort=True)
        if len(names) < 2:
            continue
        sums = pd.DataFrame({"had": had, "asked": asked_for}).groupby(np.append(codes, -1)[job_rows]).sum().loc[0:]
        sums = sums[sums["asked"] > 0]
        if len(sums) > 1:
            found[by] = jain(sums["had"] / sums["asked"])
    return found


def jain(values: object) -> float:
    """Compute Jain, Chiu and Hawe's index of fairness (1984); NaN if all values are 0."""
    x = np.asarray(values, dtype="float64")
    return float(x.sum() ** 2 / (len(x) * (x**2).sum())) if x.any() else math.nan


@once_a_run
def finish_time_fairness(run: RunTables) -> Floats:
    """Divide each finished job's completion time by that on an equal share of the cluster (Themis, 2020).

    That is its nominal run time, multiplied by demand over capacity while the job was there, at least 1.
    """
    jobs = {name: run.jobs[name].to_numpy(dtype="float64") for name in ("submitted", "ended", "nominal_s")}
    finished = ~np.isnan(jobs["ended"]) & (jobs["nominal_s"] > 0)
    jobs = {name: values[finished] for name, values in jobs.items()}
    if not finished.any():
        return np.zeros(0)
    total, pods = capacity(run), run.with_warm_up.pods
    created, left = seconds(pods["t_create_us"]), end_seconds(run.with_warm_up)
    times = np.unique(np.concatenate([created, left]))
    demand = np.max(
        [np.diff(integral(created, left, pods[a].to_numpy(dtype="float64"), times)) / total[a] for a in total], axis=0
    )
    contended = np.concatenate([[0.0], np.cumsum(np.maximum(demand, np.diff(times)))])
    stayed = jobs["ended"] - jobs["submitted"]
    over = np.interp(jobs["ended"], times, contended) - np.interp(jobs["submitted"], times, contended)
    return np.asarray(stayed / (jobs["nominal_s"] * over / stayed))


_FAIRNESS: dict[str, tuple[str, str, str, Callable[[Floats], float]]] = {
    **{name: (name, "x", *REDUCED[name]) for name in _STATISTICS},
    "unfair": ("unfair jobs", "%", "Share above 1", lambda rho: 100 * float((rho > 1 + 1e-9).mean())),
}


def _of_fairness(statistic: str) -> Metric:
    title, unit, word, reduce = _FAIRNESS[statistic]

    def function(run: RunTables) -> float:
        rho = finish_time_fairness(run)
        return reduce(rho) if len(rho) else math.nan

    return Metric(
        f"finish_time_fairness_{statistic}", f"Finish-time fairness, {title}", unit, "lower", function,
        common="t_finished_us", whole_jobs=True,
        meaning=f"{word} of the finish-time fairness of finished jobs: completion time over run time times contention, "
        "which is demand over capacity while the job was there, at least 1. Above 1 an equal share of the cluster "
        "would have served the job better.",
    )  # fmt: skip


@metric("deadline_misses", title="Missed deadlines", unit="%", better="lower")
def deadline_misses(run: RunTables) -> float:
    """Share of the jobs with a deadline that ended after it or were not done by it. A deadline after the end of the run
    does not count unless the job had ended or was lost by then."""
    if run.jobs["deadline"].isna().all():
        return math.nan
    due = run.jobs[run.jobs["deadline"].notna()]
    late = due["ended"].fillna(math.inf) > due["deadline"]
    known = due["ended"].notna() | due["state"].isin(states.LOST) | (due["deadline"] <= run.run.t_end_us / 1e6)
    return 100 * float(late[known].mean()) if known.any() else math.nan


FAIRNESS: tuple[Metric, ...] = (
    *(_metric("slowdown", statistic) for statistic in _STATISTICS),
    *(
        _metric(quantity, statistic, by)
        for by in ("class", *OWNERS)
        for quantity in _VALUES
        for statistic in _STATISTICS
    ),
    *map(_share, OWNERS),
    jain_index,
    *map(_of_fairness, _FAIRNESS),
    deadline_misses,
)
