"""Measure the work that each policy did, with the rules under which it ran and the risks that it took."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Mapping
from functools import cache, cached_property, partial
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import floats, ints, is_in
from ksched.report.analysis.risks import (
    Harm,
    Risk,
    RiskLimits,
    exceeded_harm,
    exceeded_risk,
    mean_harms,
)
from ksched.report.analysis.rules import Moves, Quotas, Rules, Violation, combined, quotas_of, rules_of
from ksched.report.data.job_classes import seconds
from ksched.report.data.measurements import kept, was_measured
from ksched.report.data.occupancy import REQUEST, mean_capacity
from ksched.report.data.results import REPLICA_KEY, Run, RunTables, last_attempts
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import Scale

TOLERANCE = 0.01
"""Relative difference below which two volumes of work count as equal."""
UPTIME_TOLERANCE = 0.05
"""Likewise for the uptime of services, which varies more with the order in which jobs start."""
MIN_UPTIME = 0.5
"""Share of its lifetime for which a service that the trace deletes must have had a node."""
PACE = "pace"
"""The measure of a policy whose lead in a mean over its run comes from a longer run."""
_EPSILON = 1e-12
_DURATIONS = ["nominal_s", "lifetime"]
_MEASURES = {
    "survivors": "jobs not lost",
    "jobs": "jobs",
    "work": "requested resource-seconds",
    "load": "work on the nodes in the same interval",
    PACE: "work per hour",
    "uptime": "uptime that services requested",
    **{resource: f"requested {name}" for resource, name in RESOURCE_NAMES.items()},
}


class Work(NamedTuple):
    """The work that a run did, as shares of the work submitted.

    Attributes:
        jobs: Jobs that completed, services that were served, or jobs that were placed.
        volume: Resource-seconds delivered; in a replay without times, the demand for ``resource`` that was placed.
        lost: Jobs that were lost.
        cut_off: Whether the run ended while a job with a known run time was running.
        resource: The scarce resource of a replay without times; otherwise empty.
        unstarted: Jobs of which a replica never started.
        never_ran: Resource-seconds for jobs that never ran in the trace, which no other measure counts.
        rules: The rules under which it was done.
        uptime: The resource-seconds for which services had nodes.
        risks: What it risked, if that is limited.
        harms: How its services fared, beside the baseline's.
    """

    jobs: float
    volume: float
    lost: float = 0.0
    cut_off: bool = False
    resource: str = ""
    unstarted: float = 0.0
    never_ran: float = 0.0
    rules: Rules = Rules()
    uptime: float = 1.0
    risks: tuple[Risk, ...] = ()
    harms: tuple[Harm, ...] = ()

    def has_less_uptime(self, other: Work) -> bool:
        """Return whether its services were clearly without nodes for longer."""
        return self.uptime < other.uptime * (1 - UPTIME_TOLERANCE)


WorkBySeed = Mapping[str, Work]


class Shortfall(NamedTuple):
    """The measure (a key of ``_MEASURES``) in which a policy is behind, and both shares."""

    measure: str
    share: float
    other_share: float

    @property
    def fault(self) -> str:
        """What the policy did, in a few words."""
        return "finished later" if self.measure == PACE else "did less work"

    def against(self, other: str) -> str:
        """Say what the policy did, compared with another."""
        return f"{self.fault} than {other}"

    def __str__(self) -> str:
        digits = max(1, math.ceil(-math.log10(100 * (self.other_share - self.share))))
        shown = Scale(0.01, digits, "%")
        return f"{shown.value(self.share)} vs {shown.value(self.other_share)} of the {_MEASURES[self.measure]}"


Gap = Shortfall | Violation | Risk
"""A reason why a policy cannot win against another."""


def less_work(own: WorkBySeed, other: WorkBySeed) -> Shortfall | None:
    """Return how a policy did less work than another on their common seeds, of which there must be one."""
    seeds = [seed for seed in own if seed in other]
    return _less_work(*(_mean([side[seed] for seed in seeds]) for side in (own, other)))


def exceeded_limit(work: WorkBySeed) -> Risk | None:
    """Return a risk that is above its limit, in the whole cluster or else for one service."""
    runs = _giving_values(work)
    return exceeded_risk(run.risks for run in runs) or exceeded_harm([run.harms for run in runs])


def harmed_services(work: WorkBySeed) -> list[Harm]:
    """List the services that are worse off than under the baseline, the most harmed first."""
    return mean_harms([run.harms for run in _giving_values(work)])


def _giving_values(work: WorkBySeed) -> list[Work]:
    # The values of an answer are those of the trace itself, if that was replayed.
    return [work[ALL_WINDOWS]] if ALL_WINDOWS in work else list(work.values())


def _less_work(a: Work, b: Work) -> Shortfall | None:
    if a.volume < b.volume * (1 - TOLERANCE):
        return Shortfall(a.resource or "work", a.volume, b.volume)
    if a.resource and a.volume > b.volume + _EPSILON:
        return None  # fewer but larger pods fill the cluster better
    # Which running jobs end just before a horizon is random; losing or refusing a job is not.
    slack = TOLERANCE if a.cut_off and a.unstarted <= b.unstarted + _EPSILON else _EPSILON
    if a.jobs < b.jobs * (1 - slack):
        return Shortfall("jobs", a.jobs, b.jobs)
    if not a.resource and a.lost > b.lost + _EPSILON:
        return Shortfall("survivors", 1 - a.lost, 1 - b.lost)
    return Shortfall("uptime", a.uptime, b.uptime) if a.has_less_uptime(b) else None


def did_all_work(run: Run, *, only_services: bool = False) -> bool:
    """Return True if a run cannot have done less work than any other. False proves nothing.

    That holds if every job completed, and every service had its first pod for nearly all of its lifetime.
    """
    replicas = run.arrow("replicas")
    lifetime_us = np.minimum(ints(replicas["t_end_us"]), run.t_end_us) - ints(replicas["t_submit_us"])
    is_service = np.isnan(floats(replicas["nominal_s"]))
    served = is_in(replicas["state"], [states.STILL_RUNNING, states.DELETED]) & (ints(replicas["restarts"]) == 0)
    served &= floats(replicas["wait_s"]) <= UPTIME_TOLERANCE * lifetime_us / 1e6
    done = np.where(is_service, served, only_services) | is_in(replicas["state"], [states.COMPLETED])
    return run.pending_time_meaningful and bool(done.all())


def rules_by_seed(work: WorkBySeed) -> Rules:
    """Return the rules under which a policy ran, over all its seeds."""
    return combined(run.rules for run in work.values())


def _mean(runs: list[Work]) -> Work:
    shares = ("jobs", "volume", "lost", "unstarted", "uptime")
    means: dict[str, Any] = {name: fmean(getattr(run, name) for run in runs) for name in shares}
    return Work(cut_off=any(run.cut_off for run in runs), resource=runs[0].resource, **means)


class _MeteredRun:
    """A few numbers for each replica of a run. If an earlier report has measured it, they are read on demand."""

    def __init__(self, tables: RunTables) -> None:
        self.run = tables.run
        if not was_measured(self.run):
            self.replicas = _replica_numbers(tables)
        self.durations_digest = kept(self.run, "durations", self._hash_durations)

    @cached_property
    def replicas(self) -> pd.DataFrame:
        return _replica_numbers(RunTables(self.run))

    def _hash_durations(self) -> str:
        columns = [self.replicas.index, *(self.replicas[name] for name in _DURATIONS)]
        return hashlib.sha256(b"".join(np.asarray(column).tobytes() for column in columns)).hexdigest()


def _replica_numbers(run: RunTables) -> pd.DataFrame:
    replicas = run.replicas
    lifetime = np.fmin(seconds(replicas["t_end_us"]), run.run.t_end_us / 1e6) - seconds(replicas["t_submit_us"])
    running = replicas["state"] == states.STILL_RUNNING
    deleted_in_service = (replicas["state"] == states.DELETED) & (replicas["wait_s"] <= (1 - MIN_UPTIME) * lifetime)
    never_ran = run.optional("never_ran")
    columns = {
        **{name: replicas[name] for name in ("nominal_s", "useful_s", "wait_s", *REQUEST.values())},
        "job": pd.factorize(replicas["job"])[0],
        "lifetime": lifetime,
        "completed": replicas["state"] == states.COMPLETED,
        "lost": replicas["state"].isin(states.LOST),
        "running": running,
        "unstarted": replicas["state"] == states.NEVER_STARTED,
        "served": (running | deleted_in_service) & last_attempts(run, run.held_node, False),
        "never_ran": replicas["job"].isin(() if never_ran is None else never_ran["job"]),
    }
    keys = pd.util.hash_pandas_object(replicas[REPLICA_KEY], index=False, categorize=False).to_numpy()
    return pd.DataFrame({name: np.asarray(values) for name, values in columns.items()}, keys)


class WorkMeter:
    """Measures the runs of one workload and seed together, so that a replica weighs the same under every policy.

    The first run is the baseline's. Its quotas apply to all, and its risks set the limits.
    """

    def __init__(self) -> None:
        self._runs: dict[str, _MeteredRun] = {}
        self._rules: dict[str, Rules] = {}
        self._quotas: Quotas | None = None
        self._capacity: dict[str, float] = {}
        self._harms: dict[str, tuple[Harm, ...]] = {}
        self._risks: dict[str, tuple[Risk, ...]] = {}

    def add(self, policy: str, run: RunTables) -> None:
        """Keep a few numbers for each replica of a policy's run."""
        if not self._runs:
            self._quotas = quotas_of(run)
            self._limits = RiskLimits(run)
        self._risks[policy] = self._limits.risks(run)
        self._harms[policy] = self._limits.harms(run)
        self._runs[policy] = _MeteredRun(run)
        baseline = next(iter(self._runs.values())).run
        rules = Rules(*kept(run.run, ("rules", baseline), partial(rules_of, run, self._quotas)))
        violations = tuple(Violation(*violation) for violation in rules.violations)
        self._rules[policy] = rules._replace(violations=violations, moves=Moves(*rules.moves))
        self._capacity = kept(run.run, "capacity", partial(mean_capacity, run)) | self._capacity

    def measure(self) -> dict[str, Work]:
        """Return the work of each policy."""
        # One run stands for all that have the same durations; if possible, one that is in memory.
        in_memory_last = sorted(self._runs.values(), key=lambda one: not was_measured(one.run))
        distinct = {one.durations_digest: one for one in in_memory_last}
        scarce = cache(self._scarce_resource)

        @cache
        def durations() -> pd.DataFrame:
            # Results of earlier versions record a run time only under the policies that completed the replica.
            return pd.concat(one.replicas[_DURATIONS] for one in distinct.values()).groupby(level=0).max()

        def delivered(one: _MeteredRun) -> Work:
            return self._delivered(one.replicas, durations().loc[one.replicas.index])

        work = {}
        for policy, one in self._runs.items():
            if one.run.pending_time_meaningful:
                work[policy] = Work(*kept(one.run, ("work", sorted(distinct), self._capacity), partial(delivered, one)))
            else:
                work[policy] = _placed(one.replicas, scarce())
        return {
            policy: one._replace(rules=self._rules[policy], risks=self._risks[policy], harms=self._harms[policy])
            for policy, one in work.items()
        }

    def _delivered(self, replicas: pd.DataFrame, durations: pd.DataFrame) -> Work:
        nominal = replicas["nominal_s"].fillna(durations["nominal_s"])
        is_batch = nominal.notna()
        done = replicas["completed"] | (replicas["served"] & ~is_batch)
        progress = (replicas["useful_s"] / nominal).fillna(0.0).clip(upper=1.0).mask(replicas["lost"], 0.0)
        shares = [replicas[REQUEST[resource]] / amount for resource, amount in self._capacity.items()]
        share = np.max(shares, axis=0, initial=0.0)
        size = nominal.fillna(durations["lifetime"]) * share
        # A service that has a node when its run ends would keep it for as long as the other runs last.
        uptime = share * (replicas["lifetime"].mask(done, durations["lifetime"]) - replicas["wait_s"])
        delivered, counts = size * progress.mask(done, 1.0), ~replicas["never_ran"]
        flags = (done, is_batch & ~done, replicas["lost"], replicas["unstarted"])
        jobs = np.bincount(replicas["job"], counts) > 0
        some_done, unfinished, lost, unstarted = (np.bincount(replicas["job"], flag)[jobs] > 0 for flag in flags)
        return Work(
            jobs=_share((some_done & ~unfinished & ~lost).sum(), len(lost)),
            volume=_share(delivered[counts].sum(), size[counts].sum()),
            lost=_share(lost.sum(), len(lost)),
            unstarted=_share(unstarted.sum(), len(lost)),
            cut_off=bool((is_batch & replicas["running"]).any()),
            uptime=_share(uptime[counts & ~is_batch].sum(), size[counts & ~is_batch].sum()),
            never_ran=_share(delivered[~counts].sum(), size.sum()),
        )

    def _scarce_resource(self) -> str:
        """Choose GPUs if some policy left a request for them unplaced, otherwise the resource most in demand."""
        runs = [one.replicas for one in self._runs.values()]
        if "gpu" in self._capacity and any(one["gpu_milli"][~one["served"]].any() for one in runs):
            return "gpu"
        return max(self._capacity, key=lambda r: runs[0][REQUEST[r]].sum() / self._capacity[r], default="cpu")


def _placed(replicas: pd.DataFrame, resource: str) -> Work:
    demand, jobs = replicas[REQUEST[resource]], replicas["served"].groupby(replicas["job"]).all()
    volume = _share(demand[replicas["served"]].sum(), demand.sum())
    return Work(_share(jobs.sum(), len(jobs)), volume, resource=resource)


def _share(part: float, whole: float) -> float:
    return float(part / whole) if whole else 1.0
