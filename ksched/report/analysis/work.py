"""Measure the work that a run did, as shares of the work submitted."""

from __future__ import annotations

from collections.abc import Sequence
from statistics import fmean
from typing import Any, NamedTuple

import numpy as np

from ksched.common.accounting import states
from ksched.common.accounting.arrays import Bools, Floats
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.measured_time import timeline_of
from ksched.report.data.occupancy import REQUEST, exceeds_every_node, mean_capacity
from ksched.report.data.results import RunTables, is_among, last_attempts

MIN_UPTIME = 0.5
"""Share of its lifetime for which a service that the trace deletes must have had a node."""
_LIFE_AFTER_START_UP_S = 86_400
"""Where only the state after a start-up counts, its services weigh alike, and their start is no loss of uptime."""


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
        uptime: The resource-seconds for which services had nodes.
        rejected: Jobs that a job policy rejected, even if they never ran in the trace. They are also ``lost``.
    """

    jobs: float
    volume: float
    lost: float = 0.0
    cut_off: bool = False
    resource: str = ""
    unstarted: float = 0.0
    never_ran: float = 0.0
    uptime: float = 1.0
    rejected: float = 0.0


def work_of(replay: RunTables) -> Work:
    """Measure the work of a whole replay."""
    return _delivered(replay) if replay.run.pending_time_meaningful else _placed(replay)


def mean_work(runs: Sequence[Work]) -> Work:
    """Average the work of some replicates."""
    shares = ("jobs", "volume", "lost", "unstarted", "never_ran", "uptime", "rejected")
    means: dict[str, Any] = {name: fmean(getattr(run, name) for run in runs) for name in shares}
    return Work(cut_off=any(run.cut_off for run in runs), resource=runs[0].resource, **means)


def _delivered(replay: RunTables) -> Work:
    replicas = columns_of(replay, "replicas")
    nominal_s = replicas.floats("nominal_s")
    is_batch = ~np.isnan(nominal_s)
    is_lost = replicas.is_in("state", states.LOST)
    is_done = replicas.is_in("state", [states.COMPLETED]) | (_is_served(replay) & ~is_batch)
    with np.errstate(divide="ignore", invalid="ignore"):  # a job may take no time
        progress = np.nan_to_num(replicas.floats("useful_s") / nominal_s).clip(max=1.0)
    progress[is_lost] = 0.0
    progress[is_done] = 1.0

    shares = [replicas.ints(REQUEST[resource]) / amount for resource, amount in mean_capacity(replay).items()]
    share = np.max(shares, axis=0, initial=0.0)
    # Most runs reject a service that no node can hold. It must not weigh more in one that lets it wait.
    planned_s = np.where(exceeds_every_node(replay), 0, _planned_lifetimes_s(replay))
    size = share * np.where(is_batch, nominal_s, planned_s)
    delivered = size * progress
    lifetime_s = np.where(is_done, planned_s, np.minimum(planned_s, _lifetimes_s(replay)))
    uptime = share * np.nan_to_num(lifetime_s - replicas.floats("wait_s")).clip(min=0)
    uptime[replicas.is_in("state", [states.NEVER_STARTED])] = 0.0

    never_ran = replay.optional("never_ran")
    counts = np.ones_like(is_batch) if never_ran is None else ~is_among(replicas["job"], never_ran["job"])
    job_numbers = replicas.codes("job")[0]
    is_counted_job = np.bincount(job_numbers, counts) > 0

    def some_replica(flags: Bools) -> Bools:
        return np.asarray(np.bincount(job_numbers, flags)[is_counted_job] > 0)

    lost_jobs = some_replica(is_lost)
    done_jobs = some_replica(is_done) & ~some_replica(is_batch & ~is_done) & ~lost_jobs
    unstarted_jobs = some_replica(replicas.is_in("state", [states.NEVER_STARTED]))
    rejected_jobs = np.bincount(job_numbers, replicas.is_in("state", [states.REJECTED_BY_POLICY])) > 0
    return Work(
        jobs=_share(done_jobs.sum(), len(done_jobs)),
        volume=_share(delivered[counts].sum(), size[counts].sum()),
        lost=_share(lost_jobs.sum(), len(done_jobs)),
        unstarted=_share(unstarted_jobs.sum(), len(done_jobs)),
        cut_off=bool((is_batch & replicas.is_in("state", [states.STILL_RUNNING])).any()),
        uptime=_share(uptime[counts & ~is_batch].sum(), size[counts & ~is_batch].sum()),
        never_ran=_share(delivered[~counts].sum(), size.sum()),
        rejected=float(rejected_jobs.sum() / max(len(rejected_jobs), 1)),
    )


def _lifetimes_s(replay: RunTables) -> Floats:
    """Return for how long each replica existed in this run."""
    replicas = columns_of(replay, "replicas")
    return np.fmin(replicas.seconds("t_end_us"), replay.run.t_end_us / 1e6) - replicas.seconds("t_submit_us")


def _planned_lifetimes_s(replay: RunTables) -> Floats:
    """Return for how long the input asks for each service, so that it weighs the same under every policy."""
    replicas = columns_of(replay, "replicas")
    timeline = timeline_of(replay)
    if timeline.is_start_up:
        return np.full(len(replicas), float(_LIFE_AFTER_START_UP_S))
    deleted_s = np.where(replicas.is_in("state", states.LOST), np.nan, replicas.seconds("t_end_us"))
    ends_s = np.where(np.isnan(deleted_s), timeline.end_us / 1e6, deleted_s)
    return np.nan_to_num(ends_s - replicas.seconds("t_submit_us")).clip(min=0)


def _is_served(replay: RunTables) -> Bools:
    """Mark the replicas that have a node at the end of the run, or had one when the trace deleted them."""
    replicas = columns_of(replay, "replicas")
    has_uptime = replicas.floats("wait_s") <= (1 - MIN_UPTIME) * _lifetimes_s(replay)
    is_deleted_in_service = replicas.is_in("state", [states.DELETED]) & has_uptime
    is_running = replicas.is_in("state", [states.STILL_RUNNING])
    return np.asarray((is_running | is_deleted_in_service) & last_attempts(replay, replay.held_node, False))


def _placed(replay: RunTables) -> Work:
    replicas = columns_of(replay, "replicas")
    resource = _scarce_resource(replay)
    demand = replicas.ints(REQUEST[resource])
    is_served = _is_served(replay)
    is_placed_job = np.bincount(replicas.codes("job")[0], ~is_served) == 0
    volume = _share(demand[is_served].sum(), demand.sum())
    return Work(_share(is_placed_job.sum(), len(is_placed_job)), volume, resource=resource)


def _scarce_resource(replay: RunTables) -> str:
    """Choose GPUs if the demand for them fills the cluster, and otherwise the resource most in demand."""
    replicas = columns_of(replay, "replicas")
    capacity = mean_capacity(replay)
    loads = {resource: replicas.ints(REQUEST[resource]).sum() / amount for resource, amount in capacity.items()}
    if loads.get("gpu", 0) >= 1:
        return "gpu"
    return max(loads, key=loads.__getitem__, default="cpu")


def _share(part: float, whole: float) -> float:
    return float(part / whole) if whole else 1.0
