"""Decide over which time the cluster is measured (docs/reference/rules/measurements.md).

Node-hours, cost and energy are sums over all of the work, whenever it runs. Only a time that the input or the user
states cuts such a sum: a horizon, a history, a window or a rollout. Without one, what no policy can switch off counts
for the *planned time*, in which some job would run if none waited. A mean is a sum divided by one of these lengths,
so that no policy can change its divisor.
"""

from __future__ import annotations

import math
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.common import features
from ksched.common.accounting.arrays import US_PER_S, Bools, Floats
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.common.signals import Series, constant_series
from ksched.common.strays import span_of_work
from ksched.report.data.column_arrays import Arrays, columns_of
from ksched.report.data.counting import Period, arrivals_us, durations_us, periods_until, time_within
from ksched.report.data.given_cluster import largest_cluster
from ksched.report.data.job_classes import fastest_seconds, is_daemon
from ksched.report.data.occupancy import REQUEST, exceeds_every_node
from ksched.report.data.results import Run, RunTables, once_a_run
from ksched.report.data.windows import PERIOD, horizon_us
from ksched.units import US_PER_HOUR

MOSTLY_LATE = 0.5
"""Above this share of the work after the last arrival, periods miss most of it, and a summary says so."""
_MAX_START_UP_US = US_PER_HOUR
"""If pods that never end arrive over a longer time, that is the growth of a cluster, whose mean has a meaning."""
_NEGLIGIBLE_SHARE = 0.01
"""Pods that end, but run for less than this share of the time of those that do not, are negligible."""
_OVERRUN = "counts_overrun"
_ALWAYS = constant_series(1)


class Timeline(NamedTuple):
    """What the input says about the time of a replay.

    Attributes:
        first_us: The first arrival of a pod.
        last_us: The last one, or the end of a history.
        end_us: When all pods but strays would have ended without waits, or the stated end.
        planned: The begin and end of each span of the planned time, in two columns.
        late_share: The share of the work that would be done after the last arrival, if no job waited.
        is_batch: Whether most pods would run mainly after the last arrival.
        only_grows: Whether nearly all of the work is that of pods which never end.
        is_start_up: Whether these also arrive within a short time. Only the state that they reach counts.
    """

    first_us: int = 0
    last_us: int = 0
    end_us: int = 0
    planned: Floats = np.zeros((0, 2))
    late_share: float = 0.0
    is_batch: bool = False
    only_grows: bool = False
    is_start_up: bool = False


class MeasuredTime(NamedTuple):
    """The time over which the cluster of one run is measured.

    Attributes:
        periods: What a sum covers. Unless their end is stated, they last until the end of the run.
        planned: The spans for which that counts which no policy can switch off, as in :class:`Timeline`.
        is_open: Whether no stated time cuts the sums.
        is_instant: Whether only one state counts: that after a start-up, or that of a replay without times.
    """

    periods: list[Period]
    planned: Floats
    is_open: bool = False
    is_instant: bool = False

    @property
    def length_us(self) -> float:
        """The divisor of a mean. It follows from the input."""
        return float((self.planned[:, 1] - self.planned[:, 0]).sum())

    def within(self, begins_us: npt.ArrayLike, ends_us: npt.ArrayLike, rate: Series = _ALWAYS) -> Floats:
        """Integrate a rate from each begin to its end, as far as that is measured."""
        integrals = [rate.integral(np.clip(begins_us, *period), np.clip(ends_us, *period)) for period in self.periods]
        return np.asarray(np.sum(integrals, axis=0), dtype=np.float64)

    def within_plan(self, begins_us: npt.ArrayLike, ends_us: npt.ArrayLike, rate: Series = _ALWAYS) -> Floats:
        """Integrate a rate from each begin to its end, as far as that is planned."""
        if not len(self.planned):
            return np.zeros(np.shape(begins_us))
        firsts, lasts = self.planned.T
        earlier = np.append(0, np.cumsum(rate.integral(firsts, lasts)))

        def until(times_us: npt.ArrayLike) -> Floats:
            span = np.maximum(np.searchsorted(firsts, times_us, side="right") - 1, 0)
            return np.asarray(earlier[span] + rate.integral(firsts[span], np.clip(times_us, firsts[span], lasts[span])))

        return until(ends_us) - until(begins_us)


@once_a_run
def measured_time(tables: RunTables) -> MeasuredTime:
    """Return the time over which the cluster of a run, or of one of its windows, is measured."""
    run = tables.run
    timeline = timeline_of(tables)
    end_us = stated_end_us(run)
    if not run.pending_time_meaningful:
        return _of_periods([(0, run.t_end_us)])._replace(is_instant=True)
    if end_us is not None:
        stated = _of_periods(_since(timeline.first_us, periods_until(run, end_us)))
        if run.replicate.get(_OVERRUN):
            return stated._replace(periods=periods_until(run, max(end_us, run.t_end_us)))
        return stated
    if timeline.is_start_up:
        return _of_periods([(run.t_end_us, run.t_end_us + 1)])._replace(is_instant=True)

    begin_us = run.replicate.get("measure_from_us", 0)  # the end of a stated warm-up
    periods = [(begin_us, max(begin_us, run.t_end_us))]
    return MeasuredTime(periods, timeline.planned.clip(min=begin_us), is_open=True)


def _of_periods(periods: list[Period]) -> MeasuredTime:
    return MeasuredTime(periods, np.array(periods, dtype=np.float64))


def _since(first_us: int, periods: list[Period]) -> list[Period]:
    return [(min(max(begin, first_us), end), end) for begin, end in periods]


def stated_end_us(run: Run) -> int | None:
    """Return the earliest end of a horizon, a history, a window or a rollout; None if the run has none."""
    ends_us = [horizon_us(run), run.facts.get("observed_us")]
    if _is_part(run):
        ends_us.append(run.replicate["measure_to_us"])
    return min((int(end_us) for end_us in ends_us if end_us is not None), default=None)


def _is_part(run: Run) -> bool:
    """Return whether a run measures a part of its trace, which other jobs may follow."""
    replicate = run.replicate
    if replicate.get("kind") == SEPARATE_PERIOD:
        return bool(replicate["index"])  # 0 is the trace itself
    if replicate.get("includes_drain"):
        return False
    return run.keeps_running or replicate.get("kind") in ("window", PERIOD)


def runs_as_batch(tables: RunTables) -> bool:
    """Return whether most pods run mainly after the last arrival. Any short part of a stream would seem to."""
    return timeline_of(tables).is_batch and not _is_part(tables.run)


def with_overrun(tables: RunTables) -> RunTables | None:
    """Return tables whose sums go on after the stated end; None unless some job with a run time does."""
    run = tables.run
    end_us = stated_end_us(run)
    if end_us is None or run.t_end_us <= end_us:
        return None
    replicas = columns_of(tables.replay, "replicas")
    if not (replicas.is_known("nominal_s") & (replicas.floats("t_end_us") > end_us)).any():
        return None
    return tables.of_window(replace(run, config={**run.config, "replicate": {**run.replicate, _OVERRUN: True}}))


def without_lasting_tail(replay: RunTables, intervals: Arrays) -> Arrays:
    """Cut those intervals of nodes at the planned end that have only pods which never end.

    Otherwise the policy whose last job ends later would also pay for all services in the meantime.
    """
    end_us = timeline_of(replay).end_us
    if measured_time(replay).is_instant or replay.run.t_end_us <= end_us:
        return intervals
    until_us = np.clip(end_us, intervals["begin"], intervals["end"])
    is_lasting = (intervals["workload_pods"] > 0) & (intervals["ending_pods"] == 0)
    return intervals | {"end": np.where(is_lasting, until_us, intervals["end"])}


def state_weights(tables: RunTables, times_us: npt.ArrayLike, load_times_us: npt.ArrayLike, loads: Floats) -> Floats:
    """Weigh each state for a mean of imbalance or fragmentation.

    A load that only grows has no tail to discount, so all of its moments count alike.
    """
    if timeline_of(tables).only_grows:
        loads = np.sign(loads)
    return weights_by_load(tables, times_us, load_times_us, loads)


def weights_by_load(tables: RunTables, times_us: npt.ArrayLike, load_times_us: npt.ArrayLike, loads: Floats) -> Floats:
    """Weigh each state of the cluster, given when it begins, by the load that runs during it.

    An idle cluster thus has no weight, however long it waits for a job. Without any load, the weight is the time.
    """
    periods = measured_time(tables).periods
    times_us = np.asarray(times_us)
    # Of equal times, all but the last have no duration, so they need not be removed.
    changes_us = np.sort(np.concatenate([times_us, load_times_us]))
    changes_us = changes_us[changes_us >= times_us[0]]
    load = loads[np.searchsorted(load_times_us, changes_us, side="right") - 1]
    state = np.searchsorted(times_us, changes_us, side="right") - 1
    weights = np.bincount(state, load * durations_us(periods, changes_us), minlength=len(times_us))
    return np.asarray(weights if weights.any() else durations_us(periods, times_us), dtype=np.float64)


# --- the timeline ---------------------------------------------------------------------------------------------------


def timeline_of(tables: RunTables) -> Timeline:
    """Return the timeline of a run's input."""
    shared = tables.run._shared
    if shared is None:
        return _read_timeline(tables.replay)
    if shared.timeline is None:
        first = tables if shared.first.path == tables.run.path else RunTables(shared.first)
        shared.timeline = _read_timeline(first.replay)
    return shared.timeline


@once_a_run
def _read_timeline(replay: RunTables) -> Timeline:
    run = replay.run
    replicas = columns_of(replay, "replicas")
    begins_us = arrivals_us(run, replicas)
    # The pods of DaemonSets follow the nodes, and not the trace.
    is_submitted = ~np.isnan(begins_us)
    if (daemons := is_daemon(replay)).any():
        is_submitted &= ~np.isin(np.arange(len(begins_us)), replay.replica_rows[daemons])
    if not run.pending_time_meaningful or not is_submitted.any():
        return Timeline()
    if "observed_us" in run.facts:
        observed_us = int(min(run.facts["observed_us"], horizon_us(run) or math.inf))
        return Timeline(0, observed_us, observed_us)

    first_us = int(begins_us[is_submitted].min())
    last_us = int(begins_us[is_submitted].max())
    # A job that fits nowhere runs under no policy.
    can_run = is_submitted & ~exceeds_every_node(replay)
    begins_us = begins_us[can_run]
    ends_us = begins_us + US_PER_S * fastest_seconds(replay, "replicas")[can_run]
    ends_us = np.where(np.isnan(ends_us), replicas.floats("t_end_us")[can_run], ends_us)
    is_lasting = np.isnan(ends_us)
    spans_us = _earliest_spans_us(replay, begins_us, ends_us)
    end_us = int(horizon_us(run) or _last_end_us(spans_us, last_us))

    # What never ends is planned to last as long as the rest of the input.
    ends_us[is_lasting] = end_us
    spans_us = np.nan_to_num(spans_us, nan=end_us)
    requests = {resource: replicas.floats(column, 0.0)[can_run] for resource, column in REQUEST.items()}
    least_us = _least_time_us(replay, requests, ends_us - begins_us)
    runs_mainly_afterwards = spans_us.mean(axis=0) > last_us
    only_grows = _only_grows(ends_us - begins_us, is_lasting)
    arrives_at_once = only_grows and bool(np.ptp(begins_us[is_lasting]) <= _MAX_START_UP_US)
    return Timeline(
        first_us,
        last_us,
        end_us,
        planned=_lengthened(_covered_spans(*spans_us), least_us),
        late_share=_late_share(requests, begins_us, ends_us),
        is_batch=bool(2 * runs_mainly_afterwards.sum() > len(runs_mainly_afterwards)),
        only_grows=only_grows,
        is_start_up=arrives_at_once and horizon_us(run) is None,
    )


def _earliest_spans_us(replay: RunTables, begins_us: Floats, ends_us: Floats) -> Floats:
    """Return the begins and the ends in two rows. A job that depends on others can end only after these."""
    holder = features.holder(replay.run.facts)
    if holder is None:
        return np.array([begins_us, ends_us])
    spans_us = np.array(holder.earliest_spans_us(replay))
    return spans_us if spans_us.size else np.array([begins_us, ends_us])


def _last_end_us(spans_us: Floats, last_us: int) -> float:
    """Return when the work would end, which is not before its last arrival. A stray job does not prolong it."""
    begins_us, ends_us = spans_us
    if not len(begins_us):
        return last_us
    _, arrival_us = span_of_work(begins_us, ends_us - begins_us)
    return float(np.fmax.reduce(ends_us[begins_us <= arrival_us], initial=arrival_us))


def _only_grows(lengths_us: Floats, is_lasting: Bools) -> bool:
    if not is_lasting.any():
        return False
    return bool(lengths_us[~is_lasting].sum() <= _NEGLIGIBLE_SHARE * lengths_us[is_lasting].sum())


def _least_time_us(replay: RunTables, requests: dict[str, Floats], lengths_us: Floats) -> float:
    """Divide the work by the capacity, in the scarcest resource."""
    # What such a cluster can buy is not known before the run.
    if "node_pools" in replay.run.counts or "recorded_groups" in replay.run.counts:
        return 0.0
    _, capacities = largest_cluster(replay)
    times_us = [float(requests[resource] @ lengths_us) / capacity for resource, capacity in capacities.items()]
    return max(times_us, default=0.0)


def _covered_spans(begins_us: Floats, ends_us: Floats) -> Floats:
    """Merge the spans that overlap."""
    if not len(begins_us):
        return np.zeros((0, 2))
    order = np.argsort(begins_us, kind="stable")
    begins_us = begins_us[order]
    reach_us = np.maximum.accumulate(ends_us[order])
    follows_gap = np.append(True, begins_us[1:] > reach_us[:-1])
    return np.column_stack([begins_us[follows_gap], reach_us[np.roll(follows_gap, -1)]]).round()


def _lengthened(spans_us: Floats, least_us: float) -> Floats:
    """Bring some spans to a total length, by filling the gaps after the longest. That is where a queue would form."""
    lengths_us = spans_us[:, 1] - spans_us[:, 0]
    lacking_us = round(least_us - lengths_us.sum())
    if lacking_us <= 0:
        return spans_us
    gaps_us = np.append(spans_us[1:, 0] - spans_us[:-1, 1], lacking_us)
    gaps_us[: np.argmax(lengths_us)] = 0
    filled_us = np.diff(np.minimum(np.cumsum(gaps_us), lacking_us), prepend=0)
    return np.column_stack([spans_us[:, 0], spans_us[:, 1] + filled_us])


def _late_share(requests: dict[str, Floats], begins_us: Floats, ends_us: Floats) -> float:
    """Return the share of the work after the last arrival. A pod's size is its largest share of all requests."""
    sizes = np.max([amounts / max(amounts.sum(), 1) for amounts in requests.values()], axis=0)
    work = sizes * (ends_us - begins_us)
    if not work.any():
        return 0.0
    _, last_us = span_of_work(begins_us, ends_us - begins_us)
    early_us = time_within([(0, last_us)], begins_us, ends_us)
    return float(1 - sizes @ early_us / work.sum())
