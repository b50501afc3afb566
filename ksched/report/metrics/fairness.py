"""Fairness metrics: waiting times and shares of the cluster by job class, user, tenant and queue."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import cast

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.accounting import states
from ksched.common.slowdown_bound import USUAL_BOUND_S, bound_of, bound_text
from ksched.report.data.column_arrays import columns_of, optional_columns, select_rows
from ksched.report.data.job_classes import (
    CLASSES,
    OWNERS,
    Floats,
    JobPositions,
    end_seconds,
    fastest_seconds,
    job_numbers,
    positions,
    submitter_rows,
)
from ksched.report.data.occupancy import REQUEST, integral, mean_capacity
from ksched.report.data.owners import OTHERS, listed_owners
from ksched.report.data.results import Run, RunTables, once_a_run
from ksched.report.metrics.needs import TIMED, Content, Need, owner_need
from ksched.report.metrics.registry import REDUCED, Metric, has_shipped_code, metric


@once_a_run
def owner_codes(run: RunTables, by: str) -> tuple[list[str], JobPositions]:
    """Group the owners (``by`` user, tenant or queue) into those that the comparison lists, and all others.

    Returns:
        The groups, and the group of each row of ``submitters``, -1 if unknown. An extra last entry maps the row -1
        to -1.
    """
    submitters = optional_columns(run, "submitters")
    groups = listed_owners(run.run)[by]
    if submitters is None or not groups:
        return [], np.array([-1])
    codes = positions(submitters.arrow(by), np.array(groups, dtype=object))
    is_other = (codes < 0) & submitters.is_known(by)
    if is_other.any():
        codes[is_other] = len(groups)
        groups = [*groups, OTHERS]
    return groups, np.append(codes, -1)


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
    submitters = optional_columns(run, "submitters")
    if submitters is None or not (names and capacity(run) and run.run.pending_time_meaningful):
        return {}
    pods = columns_of(run, "pods")
    owner = codes[positions(pods.arrow("workload"), submitters.arrow("workload"))]
    begins, ends = held(run)
    total = capacity(run)
    shares = {}
    requests = {asked: pods.floats(asked) for asked in total}
    for code, name in enumerate(names):
        mask = owner == code
        amounts = {asked: values[mask] for asked, values in requests.items()}
        parts = [np.diff(integral(begins[mask], ends[mask], amounts[asked], edges)) / total[asked] for asked in total]
        shares[str(name)] = np.array(parts)
    return shares


@once_a_run
def held(run: RunTables) -> tuple[Floats, Floats]:
    """Return when each pod got and released its node, in seconds; NaN if it had none."""
    begins = np.where(run.held_node, columns_of(run, "pods").seconds("t_scheduled_us"), np.nan)
    return begins, np.where(np.isnan(begins), np.nan, end_seconds(run))


def capacity(run: RunTables) -> dict[str, float]:
    """Return the mean capacity of each available resource, keyed by its request column in ``pods``."""
    return {REQUEST[resource]: amount for resource, amount in mean_capacity(run).items()}


_STATISTICS = ("mean", "p99")
_VALUES = {
    "waiting": (
        "Waiting time", "s", "waited",
        "seconds a job was without a node, by its pod that waited longest; until the end of the run for one that never "
        "got one",
    ),
    "slowdown": (
        "Slowdown", "x", "slowdown",
        "bounded slowdown of finished jobs: completion time over nominal run time (at least `slowdown_bound`), "
        "which is that on the job's fastest node if the trace has speeds; "
        "compared on jobs that finished under both policies",
    ),
}  # fmt: skip
_BY_CLASS = "; ".join(f"{name}: {limits}" for name, limits in CLASSES.items())


_job_numbers = once_a_run(job_numbers)


@once_a_run
def _job_groups(run: RunTables, by: str) -> dict[str, npt.NDArray[np.bool_]]:
    """Map each class or owner to the mask of its jobs; without ``by``, "" to all jobs."""
    if not by:
        return {"": np.ones(len(columns_of(run, "job_records")), dtype=np.bool_)}
    if by == "class":
        return {name: _job_numbers(run)[name] for name in CLASSES}
    names, codes = owner_codes(run, by)
    of_jobs = codes[submitter_rows(run)] if names else codes
    return {name: of_jobs == code for code, name in enumerate(names)}


def _metric(quantity: str, statistic: str, by: str = "") -> Metric:
    """Build a metric over all jobs, or by class, user, tenant or queue."""
    title, unit, column, meaning = _VALUES[quantity]

    def function(run: RunTables) -> float | Mapping[str, float]:
        found = {}
        if run.run.pending_time_meaningful:
            values = _job_numbers(run)[column]
            groups = {name: values[mask & ~np.isnan(values)] for name, mask in _job_groups(run, by).items()}
            found = {name: REDUCED[statistic][1](known) for name, known in groups.items() if len(known)}
        return found if by else found.get("", math.nan)

    common = "t_finished_us" if quantity == "slowdown" else None
    whom = {"": "", "class": f", by class of job ({_BY_CLASS})"}.get(by, f", by {by} where the trace names them")
    declared = Metric(
        f"{quantity}_by_{by}_{statistic}" if by else f"{quantity}_{statistic}",
        f"{title} by {by}, {statistic}" if by else f"{title}, {statistic}",
        unit, "lower", function, common=common, whole_jobs=common is not None,
        meaning=f"{REDUCED[statistic][0]} of the {meaning}{whom}.",
        parts={"": (), "class": tuple(CLASSES)}.get(by), needs=_needs_of_groups(by),
        term=f"{statistic} wait by {by} ({{part}})" if quantity == "waiting" and by else "",
    )  # fmt: skip
    if declared.name == "slowdown_mean":
        return replace(declared, topic="waits", tested_by="periods")
    return declared


def with_slowdown_bound(declared: Metric, runs: Iterable[Run]) -> Metric:
    """Name the bound of some runs with a metric of slowdown. Any other metric stays as it is."""
    if not (declared.name.startswith("slowdown_") and has_shipped_code(declared)):
        return declared
    bounds_s = sorted({bound_of(run.experiment, run.axes) for run in runs}) or [USUAL_BOUND_S]
    bounds = " or ".join(map(bound_text, bounds_s))
    subject, _, statistic = declared.title.partition(", ")
    term = f"{declared.noun('{part}' if declared.parts != () else '')} with a {bounds} bound"
    return replace(declared, title=f"{subject} ({bounds} bound), {statistic}", term=term)


def _needs_of_groups(by: str) -> tuple[Need, ...]:
    if by not in OWNERS:
        return (TIMED,)
    return (TIMED, owner_need(f"{by}s", cast(Content, by)))


def _share(by: str) -> Metric:
    def function(run: RunTables) -> Mapping[str, float]:
        return {name: 100 * share for name, share in mean_shares(run.with_warm_up, by).items()}

    return Metric(
        f"share_by_{by}", f"Share by {by}", "%", "none", function, parts_default=0.0,
        meaning=f"Dominant share of the cluster that the pods of each {by} held, mean over time.",
        needs=_needs_of_groups(by),
    )  # fmt: skip


@metric(
    "jain_index",
    title="Jain's index",
    unit="",
    better="higher",
    parts=tuple(OWNERS),
    term="Jain's index ({part})",
    needs=(TIMED, owner_need("users, tenants or queues", "user", "tenant", "queue")),
)
def jain_index(run: RunTables) -> Mapping[str, float]:
    """Jain's fairness index over users, tenants or queues: 1 if all were served equally, 1/n if only one was. Service
    is the share of their pods' lifetime spent on a node, weighted by dominant share."""
    if not run.run.pending_time_meaningful or not capacity(run):
        return {}
    submitters = optional_columns(run, "submitters")
    if submitters is None:
        return {}
    total = capacity(run)
    pods = columns_of(run, "pods")
    begins, ends = held(run)
    stayed = end_seconds(run) - pods.seconds("t_create_us")
    weights = np.max([pods.floats(asked) / total[asked] for asked in total], axis=0)
    had, asked_for = np.nan_to_num(ends - begins) * weights, stayed * weights
    found: dict[str, float] = {}
    rows = np.append(submitter_rows(run), -1)[positions(pods.arrow("job"), columns_of(run, "job_records").arrow("job"))]
    for by in OWNERS:
        # Shift the codes, so that 0 collects the pods without an owner.
        owners = np.append(submitters.codes(by)[0], -1)[rows] + 1
        served = np.bincount(owners, had)[1:]
        asked = np.bincount(owners, np.nan_to_num(asked_for))[1:]
        if np.count_nonzero(asked > 0) > 1:
            found[by] = jain(served[asked > 0] / asked[asked > 0])
    return found


def jain(values: object) -> float:
    """Compute Jain, Chiu and Hawe's index of fairness (1984); NaN if all values are 0."""
    x = np.asarray(values, dtype="float64")
    return float(x.sum() ** 2 / (len(x) * (x**2).sum())) if x.any() else math.nan


@once_a_run
def finish_time_fairness(run: RunTables) -> Floats:
    """Divide each finished job's completion time by that on an equal share of the cluster (Themis, 2020).

    That is its run time on its fastest node, multiplied by demand over capacity while the job was there, at least 1.
    """
    if not run.run.pending_time_meaningful or not capacity(run):
        return np.zeros(0)
    jobs = {name: _job_numbers(run)[name] for name in ("submitted", "ended")}
    jobs["nominal_s"] = fastest_seconds(run, "job_records")
    finished = ~np.isnan(jobs["ended"]) & (jobs["nominal_s"] > 0)
    jobs = select_rows(jobs, finished)
    if not finished.any():
        return np.zeros(0)
    total = capacity(run)
    pods = columns_of(run.with_warm_up, "pods")
    created = pods.seconds("t_create_us")
    left = end_seconds(run.with_warm_up)
    times = np.unique(np.concatenate([created, left]))
    demand = np.max([np.diff(integral(created, left, pods.floats(a), times)) / total[a] for a in total], axis=0)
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
        common="t_finished_us", whole_jobs=True, needs=(TIMED,),
        term="jobs slower than with an equal share" if statistic == "unfair" else "",
        meaning=f"{word} of the finish-time fairness of finished jobs: completion time over run time times contention, "
        "which is demand over capacity while the job was there, at least 1. Above 1 an equal share of the cluster "
        "would have served the job better.",
    )  # fmt: skip


_OF_DEADLINES = (TIMED, owner_need("deadlines", "deadline"))


@once_a_run
def has_deadlines(run: RunTables) -> bool:
    submitters = optional_columns(run, "submitters")
    if submitters is None or not submitters.is_known("t_deadline_us").any():  # this saves building run.jobs
        return False
    return bool(run.jobs["deadline"].notna().any())


@metric(
    "deadline_misses",
    title="Missed deadlines",
    unit="%",
    better="lower",
    tested_by="periods",
    is_plural=True,
    beside=("tardiness_mean",),
    needs=_OF_DEADLINES,
)
def deadline_misses(run: RunTables) -> float:
    """Share of the jobs with a deadline that ended after it or were not done by it. A deadline after the end of the run
    does not count unless the job had ended, was lost or was rejected by a job policy by then."""
    if not has_deadlines(run):
        return math.nan
    due = run.jobs[run.jobs["deadline"].notna()]
    late = due["ended"].fillna(math.inf) > due["deadline"]
    known = due["ended"].notna() | due["state"].isin(states.LOST) | (due["deadline"] <= run.run.t_end_us / 1e6)
    return 100 * float(late[known].mean()) if known.any() else math.nan


@metric(
    "tardiness_mean",
    title="Tardiness, mean",
    unit="s",
    better="lower",
    term="mean tardiness",
    tested_by="periods",
    needs=_OF_DEADLINES,
)
def tardiness_mean(run: RunTables) -> float:
    """Time by which a job ended after its deadline, or 0 if it met it; mean over the jobs with a deadline. A job that
    was not done counts until the end of the run."""
    if not has_deadlines(run):
        return math.nan
    due = run.jobs[run.jobs["deadline"].notna()]
    late_s = due["ended"].fillna(run.run.t_end_us / 1e6) - due["deadline"]
    return float(late_s.clip(lower=0).mean())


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
    tardiness_mean,
)
