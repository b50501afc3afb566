"""Decide whether two policies are comparable: neither did less work, and both ran under the same rules.

A policy that did less work is never named the winner (docs/background/statistics.md). Reports and ``ksched tune`` both
apply that through :func:`shortfall`. An experiment without ``on_preemption`` allows different rules. They are read
from the tables, so that results of every release are checked.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Mapping
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.accounting import states
from ksched.accounting.arrays import floats, ints, is_in
from ksched.report.data.job_classes import seconds
from ksched.report.data.occupancy import REQUEST, mean_capacity
from ksched.report.data.results import REPLICA_KEY, Run, RunTables, last_attempts
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import Scale

KEY = "on_preemption"
DIFFERENT_RULES = f"preempted under different rules: set {KEY}"
"""The note of a comparison that this makes incomparable."""
HANDOVER = "handoverSeconds"
"""An argument of the plugin Kueue. It models a delay of the cluster, so no policy may gain by its own value."""
DIFFERENT_HANDOVERS = f"ran under different rules: give them the same {HANDOVER}"
_SELECTORS = ("kind", "queue", "labels")


class Rules(NamedTuple):
    """The rules under which a policy ran.

    Attributes:
        settings: The keys that price a preemption. Runs that differ in them were meant to.
        victims: What became of preempted pods: ``resume``, ``restart`` or both. Empty if the experiment decided it.
        splits_gpu_shares: Whether a share of a GPU could be spread over devices; None if no pod asked for one.
        handover_s: The time until freed quota reaches a waiting job; None if no plugin models it.
    """

    settings: str = ""
    victims: frozenset[str] = frozenset()
    splits_gpu_shares: bool | None = None
    handover_s: float | None = None


def rules_of(run: RunTables) -> Rules:
    """Read the rules that applied in a run."""
    cluster = run.run.config.get("cluster") or {}
    overheads, checkpoints = cluster.get("job_overheads"), (cluster.get("faults") or {}).get("checkpoints") or ()
    is_uniform = KEY in cluster or (overheads is None and any(map(_covers_all_jobs, checkpoints)))
    victims = frozenset() if is_uniform else _victims(run, has_overheads=overheads is not None)
    settings = json.dumps([overheads, checkpoints], sort_keys=True)
    return Rules(settings, victims, _splits_gpu_shares(run), _handover_s(run))


def combined(runs: Iterable[Rules]) -> Rules:
    """Merge the rules of one policy's replicates."""
    merged = Rules()
    for rules in runs:
        splits = merged.splits_gpu_shares if rules.splits_gpu_shares is None else rules.splits_gpu_shares
        merged = Rules(rules.settings, merged.victims | rules.victims, splits, rules.handover_s)
    return merged


def preempt_differently(a: Rules, b: Rules) -> bool:
    """Test whether both sides preempted, and their victims fared differently under the same settings."""
    return a.settings == b.settings and bool(a.victims and b.victims) and a.victims != b.victims


def difference_in_rules(a: Rules, b: Rules) -> str:
    """Return the note that says why two sides' rules make them incomparable; empty if they do not."""
    if preempt_differently(a, b):
        return DIFFERENT_RULES
    if None not in (a.handover_s, b.handover_s) and a.handover_s != b.handover_s:
        return DIFFERENT_HANDOVERS
    return ""


def _handover_s(run: RunTables) -> float | None:
    profiles = (run.run.config.get("policy") or {}).get("profiles") or ()
    entries = (entry for profile in profiles for entry in profile.get("pluginConfig") or ())
    values = (entry["args"].get(HANDOVER) for entry in entries)
    return min((float(value) for value in values if isinstance(value, int | float)), default=None)


def _covers_all_jobs(checkpoints: Mapping[str, Any]) -> bool:
    return checkpoints.get("share", 1) == 1 and not any(map(checkpoints.get, _SELECTORS))


def _victims(run: RunTables, *, has_overheads: bool) -> frozenset[str]:
    pods = run.pods[run.pods["outcome"] == "preempted"] if run.run.pending_time_meaningful else run.pods[:0]
    if not len(pods):
        return frozenset()
    # A service has no work to lose.
    pods = pods[pods["job"].isin(run.replicas["job"][run.replicas["nominal_s"].notna()])]
    useful, wasted = (pods[name].to_numpy(dtype=np.float64, na_value=0) > 0 for name in ("useful_s", "wasted_s"))
    # Overheads are wasted work too, but with them every job that a job policy stops resumes.
    resumed = _stopped_by_job_policy(run, pods) & (useful | wasted if has_overheads else useful & ~wasted)
    return frozenset(rule for rule, some in (("resume", resumed), ("restart", wasted & ~resumed)) if some.any())


def _stopped_by_job_policy(run: RunTables, pods: pd.DataFrame) -> Any:
    """Mark the pods whose job a job policy stopped while they had a node."""
    events = run.optional("job_events")
    if events is None:
        return np.zeros(len(pods), dtype=np.bool_)
    events = events[events["action"].isin(["suspend", "migrate", "resize"])]
    stops = pd.DataFrame({"job": events["job"].astype(str), "stop": events["t_us"].astype(np.int64)})
    begins = pods["t_scheduled_us"].to_numpy(dtype=np.int64, na_value=0)
    ends = pods["t_end_us"].to_numpy(dtype=np.int64, na_value=run.run.t_end_us)
    stays = pd.DataFrame({"job": pods["job"].astype(str).to_numpy(), "end": ends}).astype({"job": stops["job"].dtype})
    stays = stays.sort_values("end")
    latest = pd.merge_asof(stays, stops.sort_values("stop"), left_on="end", right_on="stop", by="job")["stop"]
    return latest.set_axis(stays.index).sort_index().to_numpy(dtype=np.float64) >= begins


def _splits_gpu_shares(run: RunTables) -> bool | None:
    config = run.run.config
    if (config.get("replay") or {}).get("gpus") == "claims" or not (run.replicas["gpu_milli"] % 1000).any():
        return None
    profiles = (config.get("policy") or {}).get("profiles") or ()
    filters = {plugin["name"] for profile in profiles for plugin in profile["plugins"]["filter"]["enabled"]}
    return "GpuShare" not in filters if filters else None


TOLERANCE = 0.01
"""Relative difference below which two volumes of work count as equal."""
UPTIME_TOLERANCE = 0.05
"""Likewise for the uptime of services, which varies more with the order in which jobs start."""
MIN_UPTIME = 0.5
"""Share of its lifetime for which a service that the trace deletes must have had a node."""
_EPSILON = 1e-12
_MEASURES = {
    "survivors": "jobs not lost",
    "jobs": "jobs",
    "work": "requested resource-seconds",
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

    def has_less_uptime(self, other: Work) -> bool:
        """Return whether its services were clearly without nodes for longer."""
        return self.uptime < other.uptime * (1 - UPTIME_TOLERANCE)


WorkBySeed = Mapping[str, Work]


class Shortfall(NamedTuple):
    """The measure (a key of ``_MEASURES``) in which a policy is behind, and both shares."""

    measure: str
    share: float
    other_share: float

    def __str__(self) -> str:
        digits = max(1, math.ceil(-math.log10(100 * (self.other_share - self.share))))
        shown = Scale(0.01, digits, "%")
        return f"{shown.value(self.share)} vs {shown.value(self.other_share)} of the {_MEASURES[self.measure]}"


def shortfall(mine: WorkBySeed, other: WorkBySeed) -> Shortfall | None:
    """Return how a policy did less work than another on average over their common seeds, or None if it did not."""
    seeds = [seed for seed in mine if seed in other]
    if not seeds:
        return None
    a, b = (_mean([side[seed] for seed in seeds]) for side in (mine, other))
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
    """Return True if a run cannot have a :func:`shortfall` against any other. False proves nothing.

    That holds if every job completed, and every service had its first pod for nearly all of its lifetime.
    """
    replicas = run.arrow("replicas")
    lifetime_us = np.minimum(ints(replicas["t_end_us"]), run.t_end_us) - ints(replicas["t_submit_us"])
    is_service = np.isnan(floats(replicas["nominal_s"]))
    served = is_in(replicas["state"], [states.STILL_RUNNING, states.DELETED]) & (ints(replicas["restarts"]) == 0)
    served &= floats(replicas["wait_s"]) <= UPTIME_TOLERANCE * lifetime_us / 1e6
    done = np.where(is_service, served, only_services) | is_in(replicas["state"], [states.COMPLETED])
    return run.pending_time_meaningful and bool(done.all())


def first_shortfall(mine: Mapping[str, WorkBySeed], other: Mapping[str, WorkBySeed]) -> tuple[str, Shortfall] | None:
    """Return the first workload on which a policy did less work than another, with the shortfall."""
    behind = ((workload, shortfall(work, other.get(workload, {}))) for workload, work in mine.items())
    return next(((workload, found) for workload, found in behind if found is not None), None)


def rules_by_seed(work: WorkBySeed) -> Rules:
    """Return the rules under which a policy ran, over all its seeds."""
    return combined(run.rules for run in work.values())


def _mean(runs: list[Work]) -> Work:
    shares = ("jobs", "volume", "lost", "unstarted", "uptime")
    means: dict[str, Any] = {name: fmean(getattr(run, name) for run in runs) for name in shares}
    return Work(cut_off=any(run.cut_off for run in runs), resource=runs[0].resource, **means)


class WorkMeter:
    """Measures the runs of one workload and seed together, so that a replica weighs the same under every policy."""

    def __init__(self) -> None:
        self._replicas: dict[str, pd.DataFrame] = {}
        self._timed: dict[str, bool] = {}
        self._rules: dict[str, Rules] = {}
        self._capacity: dict[str, float] = {}

    def add(self, policy: str, run: RunTables) -> None:
        """Keep a few numbers for each replica of a policy's run."""
        replicas, timed = run.replicas, run.run.pending_time_meaningful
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
        self._replicas[policy] = pd.DataFrame({name: np.asarray(values) for name, values in columns.items()}, keys)
        self._timed[policy] = timed
        self._rules[policy] = rules_of(run)
        self._capacity = mean_capacity(run) | self._capacity

    def measure(self) -> dict[str, Work]:
        """Return the work of each policy."""
        # Results of earlier versions record a run time only under the policies that completed the replica.
        durations = pd.concat(one[["nominal_s", "lifetime"]] for one in self._replicas.values()).groupby(level=0).max()
        scarce = self._scarce_resource()
        work = {
            policy: self._delivered(one, durations.loc[one.index]) if self._timed[policy] else _placed(one, scarce)
            for policy, one in self._replicas.items()
        }
        return {policy: one._replace(rules=self._rules[policy]) for policy, one in work.items()}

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
        runs = list(self._replicas.values())
        if "gpu" in self._capacity and any(one["gpu_milli"][~one["served"]].any() for one in runs):
            return "gpu"
        return max(self._capacity, key=lambda r: runs[0][REQUEST[r]].sum() / self._capacity[r], default="cpu")


def _placed(replicas: pd.DataFrame, resource: str) -> Work:
    demand, jobs = replicas[REQUEST[resource]], replicas["served"].groupby(replicas["job"]).all()
    volume = _share(demand[replicas["served"]].sum(), demand.sum())
    return Work(_share(jobs.sum(), len(jobs)), volume, resource=resource)


def _share(part: float, whole: float) -> float:
    return float(part / whole) if whole else 1.0
