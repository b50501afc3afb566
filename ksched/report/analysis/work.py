"""Measure the work that each policy did, with the rules under which it ran and the risks that it took."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Mapping, Sequence
from functools import cache, cached_property, partial
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Floats, floats, ints, is_in
from ksched.report.analysis.risks import (
    Harm,
    Risk,
    RiskLimits,
    exceeded_harm,
    exceeded_risk,
    mean_harms,
)
from ksched.report.analysis.rules import Moves, Quotas, Rules, Violation, combined, quotas_of, rules_of
from ksched.report.data.column_arrays import Arrays, columns_of, select_rows
from ksched.report.data.measurements import kept, was_measured
from ksched.report.data.occupancy import REQUEST, mean_capacity
from ksched.report.data.results import Run, RunTables, is_among, last_attempts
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
QUEUE = "queue"
"""That of a policy which saves nodes while more of its jobs wait."""
COUNTS_OF_JOBS = frozenset(
    {"completed_jobs", "finished_pods", "scheduled_pods", "unscheduled_pods", "never_started_jobs", "deadline_misses"}
)
"""The metrics that count a refused job against the policy. In these, a smaller volume of work is only a trade-off."""
_EPSILON = 1e-12
_DURATIONS = ["nominal_s", "lifetime"]
_FAULTS = {PACE: "finished later", QUEUE: "queued more jobs"}
_MEASURES = {
    "survivors": "jobs not lost",
    "jobs": "jobs",
    "work": "requested resource-seconds",
    "load": "work on the nodes in the same interval",
    PACE: "work per hour",
    QUEUE: "jobs started without a wait",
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
        return _FAULTS.get(self.measure, "did less work")

    def against(self, other: str) -> str:
        """Say what the policy did, compared with another."""
        return f"{self.fault} than {other}"

    def __str__(self) -> str:
        digits = max(1, math.ceil(-math.log10(100 * (self.other_share - self.share))))
        shown = Scale(0.01, digits, "%")
        return f"{shown.value(self.share)} vs {shown.value(self.other_share)} of the {_MEASURES[self.measure]}"


Gap = Shortfall | Violation | Risk
"""A reason why a policy cannot win against another."""


class WorkSummary:
    """A policy's work over its seeds. It is reduced once, since every policy is checked against every other."""

    def __init__(self, by_seed: WorkBySeed) -> None:
        self.by_seed = by_seed
        self.rules = rules_by_seed(by_seed)
        self._means: dict[tuple[str, ...], Work] = {}

    @cached_property
    def exceeded_limit(self) -> Risk | None:
        """See :func:`exceeded_limit`."""
        return exceeded_limit(self.by_seed)

    def less_work(self, other: WorkSummary, metric: str = "") -> Shortfall | None:
        """Return how it did less work than another policy on their common seeds, of which there must be one.

        With a ``metric``, only a shortfall that bars a win in it counts.
        """
        seeds = tuple(seed for seed in self.by_seed if seed in other.by_seed)
        return _less_work(self._mean(seeds), other._mean(seeds), metric)

    def _mean(self, seeds: tuple[str, ...]) -> Work:
        if seeds not in self._means:
            self._means[seeds] = _mean([self.by_seed[seed] for seed in seeds])
        return self._means[seeds]


def summarized(work: Mapping[str, WorkBySeed]) -> dict[str, WorkSummary]:
    """Reduce the work of each policy."""
    return {policy: WorkSummary(by_seed) for policy, by_seed in work.items()}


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


def _less_work(a: Work, b: Work, metric: str = "") -> Shortfall | None:
    if a.volume < b.volume * (1 - TOLERANCE) and metric not in COUNTS_OF_JOBS:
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
    def replicas(self) -> Arrays:
        return _replica_numbers(RunTables(self.run))

    def _hash_durations(self) -> str:
        return hashlib.sha256(b"".join(self.replicas[name].tobytes() for name in ("key", *_DURATIONS))).hexdigest()


def _replica_numbers(run: RunTables) -> Arrays:
    replicas = columns_of(run, "replicas")
    lifetime = np.fmin(replicas.seconds("t_end_us"), run.run.t_end_us / 1e6) - replicas.seconds("t_submit_us")
    running = replicas.is_in("state", [states.STILL_RUNNING])
    has_uptime = replicas.floats("wait_s") <= (1 - MIN_UPTIME) * lifetime
    deleted_in_service = replicas.is_in("state", [states.DELETED]) & has_uptime
    never_ran = run.optional("never_ran")
    workload_hashes = pd.util.hash_array(replicas["workload"], categorize=False)
    return {
        # Views would keep the whole table in memory.
        **{name: replicas.floats(name).copy() for name in ("nominal_s", "useful_s", "wait_s")},
        **{name: replicas.ints(name).copy() for name in REQUEST.values()},
        "key": workload_hashes + replicas.ints("replica").astype(np.uint64),
        "job": replicas.codes("job")[0],
        "lifetime": lifetime,
        "completed": replicas.is_in("state", [states.COMPLETED]),
        "lost": replicas.is_in("state", states.LOST),
        "running": running,
        "unstarted": replicas.is_in("state", [states.NEVER_STARTED]),
        "served": (running | deleted_in_service) & last_attempts(run, run.held_node, False),
        "never_ran": np.zeros_like(running) if never_ran is None else is_among(replicas["job"], never_ran["job"]),
    }


def _longest_durations(runs: Sequence[Arrays]) -> Arrays:
    """Find each replica's longest known durations in any run. The result is sorted by ``key``."""
    keys, rows = np.unique(np.concatenate([run["key"] for run in runs]), return_inverse=True)
    longest = {"key": keys}
    for name in _DURATIONS:
        longest[name] = np.full(len(keys), np.nan)
        np.fmax.at(longest[name], rows, np.concatenate([run[name] for run in runs]))
    return longest


def _fill_missing(values: Floats, defaults: Floats | float) -> Floats:
    return np.where(np.isnan(values), defaults, values)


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
        def durations() -> Arrays:
            # Results of earlier versions record a run time only under the policies that completed the replica.
            return _longest_durations([one.replicas for one in distinct.values()])

        def delivered(one: _MeteredRun) -> Work:
            rows = np.searchsorted(durations()["key"], one.replicas["key"])
            return self._delivered(one.replicas, select_rows(durations(), rows))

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

    def _delivered(self, replicas: Arrays, durations: Arrays) -> Work:
        nominal = _fill_missing(replicas["nominal_s"], durations["nominal_s"])
        is_batch = ~np.isnan(nominal)
        done = replicas["completed"] | (replicas["served"] & ~is_batch)
        with np.errstate(divide="ignore", invalid="ignore"):  # a job may take no time
            progress = _fill_missing(replicas["useful_s"] / nominal, 0.0).clip(max=1.0)
        progress[replicas["lost"]] = 0.0
        progress[done] = 1.0
        shares = [replicas[REQUEST[resource]] / amount for resource, amount in self._capacity.items()]
        share = np.max(shares, axis=0, initial=0.0)
        size = _fill_missing(np.where(is_batch, nominal, durations["lifetime"]), 0.0) * share
        # A service that has a node when its run ends would keep it for as long as the other runs last.
        lifetime = np.where(done, durations["lifetime"], replicas["lifetime"])
        uptime = share * _fill_missing(lifetime - replicas["wait_s"], 0.0)
        delivered = size * progress
        counts = ~replicas["never_ran"]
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


def _placed(replicas: Arrays, resource: str) -> Work:
    demand = replicas[REQUEST[resource]]
    jobs = np.bincount(replicas["job"], ~replicas["served"]) == 0
    volume = _share(demand[replicas["served"]].sum(), demand.sum())
    return Work(_share(jobs.sum(), len(jobs)), volume, resource=resource)


def _share(part: float, whole: float) -> float:
    return float(part / whole) if whole else 1.0
