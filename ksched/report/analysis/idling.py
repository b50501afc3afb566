"""Keep a policy from winning a measure of the cluster's state by leaving the cluster idle.

An empty cluster is balanced, unfragmented and cheap. So a gain in such a metric counts only if the policy had about as
much work on its nodes in the same interval. A metric that covers each run's own length, as a user's may, must also
keep its lead when both are averaged over the longer run. Separate periods are checked too, since a job that is delayed
beyond the end of a period is missing from the test.

ksched chooses the nodes in use as the primary metric because waits do not matter. A policy that makes jobs queue breaks
that premise, so it can win only if the user chose the metric.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from statistics import fmean
from typing import NamedTuple

import numpy as np

from ksched.common.accounting.arrays import Bools, Floats
from ksched.common.accounting.states import INTERRUPTED
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.question import FEW_WAITING, IN_USE, PROVISIONED
from ksched.report.analysis.preferences import MissedPreferences
from ksched.report.analysis.work import PACE, QUEUE, Shortfall
from ksched.report.data.billing import batch_end_us
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.counting import arrival_periods, arrival_window, common_periods, time_within
from ksched.report.data.measurements import kept
from ksched.report.data.nodes_in_use import stay_times
from ksched.report.data.occupancy import REQUEST
from ksched.report.data.queueing import late_start_share
from ksched.report.data.results import RunTables, once_a_run
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.registry import Covers, Metric

MAX_IDLING = 0.05
"""With this much less work, no gain in nodes or energy counts."""
_EXPLAINED_SHARE = 0.5
"""No gain counts if the missing work is this share of it."""
_MEASURES = (*REQUEST.values(), "pods")


class _Load(NamedTuple):
    """The work of the placed pods, summed over an interval that is the same for every policy.

    It is measured as the trace asked for it, so smaller requests and a higher speed do not make it less.

    Attributes:
        held: Of all pods.
        useful: Of those that were not interrupted.
        duration_us: The time that a metric covers.
    """

    held: Floats
    useful: Floats
    duration_us: int


@once_a_run
def _work_rates(replay: RunTables) -> Floats:
    """Return the submitted requests of each stay times its mean speed, float64[stays, measures]."""
    stays, begin, end = stay_times(replay)
    pods = columns_of(replay, "pods")
    replicas = columns_of(replay, "replicas")
    rows = replay.replica_rows[stays]
    own_rows = rows[rows >= 0]
    amounts = np.ones((len(stays), len(_MEASURES)), order="F")
    for measure, column in enumerate(REQUEST.values()):
        amounts[:, measure] = pods.floats(column)[stays]
        amounts[rows >= 0, measure] = replicas.floats(column)[own_rows]

    work_s = (pods.floats("useful_s") + pods.floats("wasted_s"))[stays]
    held_s = (end - begin) / 1e6
    has_speed = (rows >= 0) & (work_s > 0) & (held_s > 0)
    has_speed[rows >= 0] &= replicas.is_known("nominal_s")[own_rows]  # a service's work is its time
    amounts[has_speed] *= (work_s[has_speed] / held_s[has_speed])[:, None]
    return amounts


def _load(run: RunTables, covers: Covers) -> _Load:
    stays, begins, ends = stay_times(run.replay)
    ends = np.where(ends > run.run.t_end_us, np.iinfo(np.int64).max, ends)  # the final state holds
    periods = common_periods(run.run)
    # A policy that holds pods back catches up later, so only the time of the arrivals shows that.
    if covers == "run":
        periods = arrival_periods(run) or periods
    elif covers == "arrivals":
        periods = arrival_window(run) or periods
    covered = run.periods_us if covers == "run" else periods
    times = time_within(periods, begins, ends)
    amounts = _work_rates(run.replay)
    is_useful = ~columns_of(run.replay, "pods").is_in("outcome", INTERRUPTED)[stays]
    return _Load(times @ amounts, (times * is_useful) @ amounts, sum(end - begin for begin, end in covered))


def _share(own: Sequence[_Load], others: Sequence[_Load], measures: Bools) -> float:
    """Return the least share of the other's load that a policy had. Work that the other repeated is not missing."""
    nothing = np.zeros(len(_MEASURES))
    load = sum((one.held for one in own), nothing)
    other_load = sum((one.useful for one in others), nothing)
    is_relevant = measures & (other_load > 0)
    return float(np.min(load[is_relevant] / other_load[is_relevant], initial=1.0))


class Loads:
    """The work that policies had on their nodes, in the runs added so far.

    Attributes:
        automatic: The names of the primary metrics, if ksched chose them.
        preferences: How often that work was placed against a preference.
    """

    def __init__(self, automatic: Collection[str] = ()) -> None:
        self.automatic = automatic
        self.preferences = MissedPreferences()
        self._waiting: dict[tuple[str, str], dict[str, float]] = {}
        self._by_seed: dict[tuple[str, str, Covers], dict[str, _Load]] = {}
        self._has_separate_periods: set[str] = set()
        self._batches: set[tuple[str, str, str]] = set()

    def add(self, workload: str, policy: str, seed: str, run: RunTables, metrics: Collection[Metric]) -> None:
        """Measure a run for those of the metrics that describe the cluster."""
        self.preferences.add(workload, policy, seed, run)
        if not run.run.pending_time_meaningful:
            return
        if run.run.replicate.get("kind") == SEPARATE_PERIOD:
            self._has_separate_periods.add(workload)
        if kept(run.run, "end of the batch", partial(batch_end_us, run)) is not None:
            self._batches.add((workload, policy, seed))
        if any(metric.name in IN_USE for metric in metrics):
            share = kept(run.run, "late starts", partial(late_start_share, run.replay))
            self._waiting.setdefault((workload, policy), {})[seed] = share
        for covers in {metric.covers for metric in metrics} - {"jobs"}:
            # The total of a whole run covers all of its work, which ksched.report.analysis.work compares.
            if covers != "total" or run.run.is_window_of_replay:
                load = kept(run.run, ("load", covers), partial(_load, run, covers))
                self._by_seed.setdefault((workload, policy, covers), {})[seed] = _Load(*load)

    def shortfall(self, workload: str, metric: Metric, part: str, values: dict[str, float]) -> Shortfall | None:
        """Return how far the first of two policies idled, if that may explain its better value; otherwise None."""
        (policy, value), (other, other_value) = values.items()
        gain = other_value - value if metric.better == "lower" else value - other_value
        own = self._by_seed.get((workload, policy, metric.covers), {})
        others = self._by_seed.get((workload, other, metric.covers), {})
        seeds = [seed for seed in own if seed in others]
        if not seeds or metric.better == "none" or not gain > 0:
            return None

        # The values are those of the trace itself, if that was replayed.
        measured = [ALL_WINDOWS] if ALL_WINDOWS in seeds else seeds
        if metric.name in IN_USE and metric.name in self.automatic:
            own_waiting = fmean(self._waiting[workload, policy][seed] for seed in measured)
            other_waiting = fmean(self._waiting[workload, other][seed] for seed in measured)
            if own_waiting >= other_waiting + FEW_WAITING:
                return Shortfall(QUEUE, 1 - own_waiting, 1 - other_waiting)
        # The bill of a batch covers all of its work, like a total.
        if metric.name in PROVISIONED and all((workload, policy, seed) in self._batches for seed in measured):
            return None
        own_loads = [own[seed] for seed in measured]
        other_loads = [others[seed] for seed in measured]
        measures = np.ones(len(_MEASURES), dtype=np.bool_)
        if part in REQUEST and not metric.name.startswith("stranded"):  # capacity is stranded by other resources
            measures = np.array(_MEASURES) == REQUEST[part]
        share = _share(own_loads, other_loads, measures)
        if workload in self._has_separate_periods:
            periods = [seed for seed in seeds if seed != ALL_WINDOWS]
            in_periods = _share([own[seed] for seed in periods], [others[seed] for seed in periods], measures)
            share = min(share, in_periods)
        relative_gain = gain / max(abs(value), abs(other_value))
        # Nodes and energy are proportional to the load. Balance is not, and every queue shifts some load in time.
        choose = max if metric.covers == "run" else min
        if 1 - share > max(choose(MAX_IDLING, _EXPLAINED_SHARE * relative_gain), 1e-9):
            return Shortfall("load", share, 1.0)

        own_us = sum(load.duration_us for load in own_loads)
        other_us = sum(load.duration_us for load in other_loads)
        if metric.covers == "run" and not metric.is_time_average and other_us < (1 - relative_gain) * own_us:
            return Shortfall(PACE, other_us / own_us, 1.0)
        return None
