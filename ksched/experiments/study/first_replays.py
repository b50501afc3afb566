"""Measure the facts that a study's defaults depend on. These replays are runs of the study, so most are reused."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from statistics import fmean
from typing import Any

import numpy as np

from ksched.common.result_directory.layout import TABLE
from ksched.common.significance import fewest_replicates
from ksched.errors import NoReplay, PluginError
from ksched.experiments.file import SEED, Experiment, plain_keys, rewritten
from ksched.experiments.plan import Plan
from ksched.experiments.study.bars import lasting_bars
from ksched.experiments.study.defaults import Study
from ksched.experiments.study.defaults.panel import PACKING
from ksched.experiments.study.facts import Barred, Fact, Moves, RecordMatch, Stops, Waits
from ksched.question import BY_DEADLINES, FEW_WAITING
from ksched.report.analysis.diagnosis import suspensions, workload_profile
from ksched.report.analysis.grid import Grid, baseline_of
from ksched.report.analysis.judge import harmed_services
from ksched.report.analysis.limits import risk_limits_of
from ksched.report.analysis.measures import PolicyRecord, measure
from ksched.report.analysis.periods import period_waits
from ksched.report.analysis.primary import keys_of
from ksched.report.analysis.risks import overload_of, risks_of
from ksched.report.answer.service_sentences import harm_text, no_loss
from ksched.report.data.measured_time import MOSTLY_LATE, measured_time, timeline_of
from ksched.report.data.queueing import (
    backlog_share,
    crowded_out_share,
    has_changed_jobs,
    has_lasting_pods,
    waiting_share,
)
from ksched.report.data.results import Results, Run, RunTables
from ksched.report.data.windows import PERIOD, whole_replay
from ksched.report.metrics.fairness import deadline_misses
from ksched.report.metrics.interruptions import moved_pods
from ksched.report.metrics.registry import JobMeans, Metric, all_metrics, part_of
from ksched.report.metrics.totals import deciding_name
from ksched.report.page.numbers import shared_scale

Runner = Callable[[Plan], Results]
_PERIODS_OF_ONE_TEST = fewest_replicates()


class FirstReplays:
    """The replays of a study's first seed, which is the trace itself wherever that is replayed whole."""

    def __init__(
        self, study: Study, metrics: Mapping[str, Metric], plan: Callable[[Experiment], Plan], run: Runner
    ) -> None:
        self._study = study
        self._metrics = metrics
        self._plan = plan
        self._run = run

    def measure(self, fact: Fact) -> Any:
        """Make the replays that reveal a fact, and return it."""
        measures: dict[Fact, Callable[[], Any]] = {
            Fact.INPUTS: self._inputs,
            Fact.ESTIMATES: self._reader_of_estimates,
            Fact.NODE_COLUMNS: self._node_columns,
            Fact.AT_ONCE: self._arrive_at_once,
            Fact.WAITS: self._waits,
            Fact.OVERLOAD: self._overload,
            Fact.OVERFULL: self._is_overfull,
            Fact.BATCH: self._is_batch,
            Fact.STOPS: self._stops,
            Fact.RUN_TIMES: self._changes_run_times,
            Fact.RECORD: self._record,
            Fact.BARRED: self._bars,
            Fact.MOVES: self._moves,
            Fact.MATCHED_MOVES: self._moves,
            Fact.OTHERS_WAIT: self._others_wait,
            Fact.JOB_MEAN: self._is_job_mean,
            Fact.PARTS: self._count_parts,
            Fact.PERIODS: self._periods,
        }
        return measures[fact]()

    def _inputs(self) -> frozenset[str]:
        study = self._study
        read = self._inputs_of(study.experiment, study.studied)
        if not (study.without_baseline and read & self._inputs_of(study.experiment, [study.baseline.label])):
            return read
        # What the baseline's scores read says nothing of the policy.
        keys = plain_keys(study.experiment)
        keys["axes"] = keys["axes"] | {"policy": keys["axes"]["policy"] | study.without_baseline}
        return self._inputs_of(rewritten(study.experiment, keys, "without the baseline's scores"), study.studied)

    def _inputs_of(self, experiment: Experiment, policies: Collection[str]) -> frozenset[str]:
        replays = first_replays(self._plan(experiment), self._run, {"policy": policies, **self._every_table()})
        return frozenset(name for replay in replays for name in replay.run.facts.get("inputs_read", ()))

    def _reader_of_estimates(self) -> str:
        """Name the baseline or a policy under study that reads time limits of which some were filled in."""
        policies = (*self._study.studied, self._study.baseline.label)
        runs = [replay.run for replay in self._replays({"policy": policies, **self._every_table()})]
        return next((run.axes["policy"] for run in runs if run.facts.get("reads_filled_estimates")), "")

    def _node_columns(self) -> frozenset[str]:
        replays = self._replays({"policy": self._deciding_policies(), **self._every_table()})
        read = [replay.run.facts.get("inputs_used", {}).get("nodes", ()) for replay in replays]
        return frozenset(name for names in read for name in names)

    def _arrive_at_once(self) -> bool:
        return all(replay.replicas["t_submit_us"].nunique() == 1 for replay in self._of_baseline())

    def _waits(self) -> Waits:
        replays = self._of_baseline()
        share = max(map(waiting_share, replays))
        if share < FEW_WAITING:
            share = max(share, self._backlog())
        waits = Waits(
            share,
            offered_load=0.0,
            overload=_overload_in(replays),
            is_batch=self._is_batch(),
        )
        if any(map(has_lasting_pods, replays)):
            waits = waits._replace(crowded_out=max(map(crowded_out_share, replays)))
        if share:
            return waits
        streams = [profile for profile in map(workload_profile, replays) if profile.span_s and not profile.is_batch]
        loads = [load for profile in streams for load in profile.load.values()]
        any_started = any(replay.held_node.any() for replay in replays)
        return waits._replace(offered_load=max(loads, default=0.0), any_started=any_started)

    def _backlog(self) -> float:
        """Return the largest backlog of what is compared. A slow scheduler would otherwise seem to save nodes."""
        if "control_plane" not in self._plan(self._study.experiment).features:
            return 0.0
        return max(map(backlog_share, self._replays({"policy": self._deciding_policies(), **self._every_table()})))

    def _is_overfull(self) -> bool:
        plan = self._plan(self._study.experiment)
        wanted: dict[str, Collection[str]] = {"policy": self._deciding_policies()}
        # Without arrival times, each seed has another order, and only some may leave a pod without a node.
        if self._every_table() or not any(spec.config.get("replicate") for spec in plan.selected):
            wanted[SEED] = plan.experiment.axis_values[SEED]
        return any(crowded_out_share(replay) >= FEW_WAITING for replay in first_replays(plan, self._run, wanted))

    def _deciding_policies(self) -> Collection[str]:
        """Name the baseline and the policies under study; all policies if none is."""
        if not self._study.studied:
            return self._study.experiment.axis_values["policy"]
        return (self._study.baseline.label, *self._study.studied)

    def _overload(self) -> str:
        return _overload_in(self._of_baseline())

    def _is_batch(self) -> bool:
        return all(timeline_of(replay).late_share > MOSTLY_LATE for replay in self._of_baseline())

    def _of_baseline(self) -> list[RunTables]:
        baseline = {axis: [value] for axis, value in self._study.experiment.baseline.items()}
        return self._replays(baseline | self._every_table())

    def _every_table(self) -> dict[str, list[str]]:
        """Select all seeds if they are job tables, since the order of the files must not decide the question."""
        plan = self._plan(self._study.experiment)
        return {SEED: plan.experiment.axis_values[SEED]} if has_periods(plan, TABLE) else {}

    def _others_wait(self) -> bool:
        leading = self._study.studied or self._study.experiment.axis_values["policy"][:2]
        return any(map(waiting_share, self._replays({"policy": leading, **self._every_table()})))

    def _stops(self) -> Stops:
        replays = self._replays({"policy": self._study.studied, **self._every_table()})
        suspended = sum(len(suspensions(replay.run)) for replay in replays)
        return Stops(suspended, sum(_own_moves(replay)[0] for replay in replays))

    def _changes_run_times(self) -> bool:
        policies = (self._study.baseline.label, *self._study.studied)
        return any(map(has_changed_jobs, self._replays({"policy": policies, **self._every_table()})))

    def _bars(self) -> Barred | None:
        plan = self._plan(self._study.experiment)
        policies = self._deciding_policies()
        first = first_runs(plan, {"policy": policies, **self._every_table()})
        results = self._run(first)
        run_ids = {spec.run_id for spec in first.selected}
        finished = tuple(run for run in results.finished if run.run_id in run_ids and run.axes["policy"] in policies)
        if {run.run_id for run in finished} != run_ids:  # the study reports the failure
            return None
        seeds = frozenset(run.axes[SEED] for run in finished)
        is_sample = not self._every_table() and any(_is_sample(run) for run in finished)
        keys = keys_of(self._study.question.metrics)
        reasons = lasting_bars(replace(results, finished=finished), keys, self._metrics, is_sample=is_sample)
        return Barred(tuple(reasons), seeds) if reasons else None

    def _moves(self) -> Moves:
        study = self._study
        replays = self._replays({"policy": (*study.studied, *study.movers)})
        rivals = [replay for replay in replays if replay.run.axes["policy"] in study.movers]
        busiest = max((replay for replay in replays if replay.run.axes["policy"] in study.studied), key=_move_rate)
        _, times_us = _own_moves(busiest)
        # Not every round of a policy moves a pod, so the short gaps tell how often it looks.
        interval_s = float(np.quantile(np.diff(times_us, prepend=0), 0.1)) / 1e6 if len(times_us) else math.inf
        return Moves(_move_rate(busiest), max(map(_move_rate, rivals)), interval_s)

    def _record(self) -> RecordMatch:
        experiment = self._study.experiment
        name, _, part = self._study.question.metrics[0].partition(".")
        metric = self._metrics[name]
        assert metric.recorded is not None
        # The user's policies stay, since other axes may refer to them.
        keys = plain_keys(experiment)
        packing = f"{PACKING}-as-baseline"
        keys["axes"] = keys["axes"] | {"policy": keys["axes"]["policy"] | {packing: PACKING}}
        spreading = experiment.baseline["policy"]
        plan = self._plan(rewritten(experiment, keys, f"with {PACKING}"))
        replays = first_replays(plan, self._run, {"policy": (spreading, packing)})
        values = mean_by_policy(replays, metric, part)
        recorded = fmean(part_of(metric.recorded(replay), part) for replay in replays)
        return RecordMatch(recorded, values[spreading], values[packing])

    def _is_job_mean(self) -> bool:
        metric = self._metrics[self._study.question.metric]
        return any(isinstance(metric(replay), JobMeans) for replay in self._of_baseline())

    def _count_parts(self) -> dict[str, int]:
        """Count the parts of the primary metrics that do not declare theirs."""
        replays = self._replays({"policy": self._deciding_policies()})
        counts = {}
        for name in self._study.question.metrics:
            metric = self._metrics.get(name)
            if metric is not None and metric.parts is None:
                with suppress(PluginError, NoReplay):  # the report names a faulty metric
                    counts[name] = len({part for replay in replays for part in metric.defined(replay)})
        return counts

    def _periods(self) -> str:
        plan = self._plan(self._study.experiment)
        policies = self._deciding_policies()
        results = self._run(first_runs(plan, {"policy": policies}))
        finished = tuple(run for run in results.finished if run.axes["policy"] in policies)
        results = replace(results, finished=finished)
        needed = self._study.needed.periods
        obstacle = why_periods_fail(results, needed)
        if not obstacle and self._study.question.metric in BY_DEADLINES.metrics:
            return _why_misses_are_too_rare(results, needed)
        return obstacle

    def _replays(self, wanted: Mapping[str, Collection[str]]) -> list[RunTables]:
        return first_replays(self._plan(self._study.experiment), self._run, wanted)


def _is_sample(run: Run) -> bool:
    """Return whether a run replays a draw or a part of the workload, and not the trace itself."""
    return bool(run.replicate.get("index")) and not run.is_window_of_replay


def _overload_in(replays: list[RunTables]) -> str:
    return next(filter(None, map(overload_of, replays)), "")


def first_runs(plan: Plan, wanted: Mapping[str, Collection[str]]) -> Plan:
    """Select the runs whose axes have the ``wanted`` values; of the first seed, unless others are wanted."""
    selected = tuple(run.spec for run in plan.runs if any(_is_wanted(cell, plan, wanted) for cell in run.cells))
    return replace(plan, selected=selected, places_again=False)


def first_replays(plan: Plan, run: Runner, wanted: Mapping[str, Collection[str]]) -> list[RunTables]:
    """Make the :func:`first_runs`, and return their tables."""
    results = run(first_runs(plan, wanted))
    return [whole_tables(one) for one in results.finished if _is_wanted(one.axes, plan, wanted)]


def _is_wanted(cell: Mapping[str, str], plan: Plan, wanted: Mapping[str, Collection[str]]) -> bool:
    if SEED not in wanted and cell[SEED] != plan.experiment.axes[SEED].values[0].name:
        return False
    return all(cell[axis] in values for axis, values in wanted.items())


def whole_tables(run: Run) -> RunTables:
    """Return the tables of a run or, if it is a window, those of its whole replay."""
    return RunTables(whole_replay(run) if run.is_window_of_replay else run)


def describe_values(replays: list[RunTables], metric: Metric, part: str) -> str:
    """Name a metric and each policy's value; "" if none has one. A mean of nodes gives way to its total."""
    name = deciding_name(metric, any(measured_time(replay).is_open for replay in replays))
    if name != metric.name:
        metric = all_metrics()[name]
    values = mean_by_policy(replays, metric, part)
    if all(map(math.isnan, values.values())):
        return ""
    scale = shared_scale(metric.unit_of(part), values.values())
    figures = ", ".join(f"{policy} {scale.value(value)}" for policy, value in values.items())
    return f"{metric.noun(part)}: {figures}"


def describe_first_saving(replays: list[RunTables], metric: Metric, part: str) -> str:
    """Give each policy's value, and the service that loses most. The first replay is the baseline's."""
    limits = risk_limits_of(replays[0].run)
    baseline, *others = (PolicyRecord({"": measure(replay, limits)}) for replay in replays)
    harms = [harm for own in others for harm in harmed_services(own, baseline, limits) if harm.is_notable]
    risks = [risks_of(replay) for replay in replays[1:]]
    highest = {name: max((one.get(name, 0.0) for one in risks), default=0.0) for name in risks_of(replays[0])}
    risk = no_loss(highest, "the baseline", has_rollout=True)
    if harms:
        risk = harm_text(max(harms, key=lambda harm: harm.severity))
    values = f"first replay, {describe_values(replays, metric, part)}"
    return f"{values}; {risk}" if risk else values


def mean_by_policy(replays: list[RunTables], metric: Metric, part: str) -> dict[str, float]:
    """Average a metric over each policy's replays."""
    values: dict[str, list[float]] = {}
    for replay in replays:
        values.setdefault(replay.run.axes["policy"], []).append(metric(replay).get(part, math.nan))
    return {policy: fmean(own) for policy, own in values.items()}


def _own_moves(replay: RunTables) -> tuple[int, np.ndarray[Any, Any]]:
    """Count the pods that a job policy moved, and list the times at which it stopped any."""
    events = replay.optional("job_events")
    if events is None:
        return 0, np.empty(0)
    stops = events[events["action"].isin(["migrate", "suspend"]) & (events["plugin"] != "Kueue")]
    # An autoscaler moves pods too, and a suspended job may return to its node.
    moves = min(int(stops["size"].clip(lower=1).sum()), int(moved_pods(replay).get("", 0)))
    return moves, np.unique(stops["t_us"])


def _move_rate(replay: RunTables) -> float:
    """Return a job policy's moves per 100 submitted pods."""
    rows = replay.replica_rows
    return 100 * _own_moves(replay)[0] / max(len(np.unique(rows[rows >= 0])), 1)


def why_periods_fail(results: Results, needed: int = _PERIODS_OF_ONE_TEST) -> str:
    """Say why the periods of finished replays cannot give the verdicts that were asked for; "" if they can."""
    grid = Grid(results, baseline_of(results, None))
    # Among many shipped policies, one that congests the cluster is not worth the draws of all.
    deciding = grid.policies if results.plan.get("focus") else (grid.baseline,)
    most_periods = 0
    for workload in grid.workloads:
        totals_s = []
        for policy in grid.policies:
            periods = grid.runs_of(workload, policy)
            if not periods:  # a rival, which does not decide how the others are tested
                continue
            waits = period_waits(RunTables(whole_replay(periods[0])), periods)
            totals_s.append(waits.totals_s)
            if waits.is_congested and policy in deciding:
                load = f" at load {workload}" if len(grid.workloads) > 1 else ""
                late = f"{waits.crossing:.0%} of the waiting falls after the end of the job's period"
                return f"the trace is too congested for periods: under {policy}{load}, {late}"
        most_periods = max(most_periods, int(np.any(totals_s, axis=0).sum()))
    return _too_few_periods("jobs wait", most_periods, needed)


def _why_misses_are_too_rare(results: Results, needed: int) -> str:
    """Say that too few periods have a missed deadline; "" if enough do. Without one, all policies tie in a period."""
    grid = Grid(results, baseline_of(results, None))
    most_periods = 0
    for workload in grid.workloads:
        misses = []
        for policy in grid.policies:
            periods = grid.runs_of(workload, policy)
            if periods:
                replay = RunTables(whole_replay(periods[0]))
                misses.append([deadline_misses(replay.of_window(period)).get("", 0.0) > 0 for period in periods])
        most_periods = max(most_periods, int(np.any(misses, axis=0).sum()))
    return _too_few_periods("jobs miss deadlines", most_periods, needed)


def _too_few_periods(event: str, periods: int, needed: int) -> str:
    if periods >= needed:
        return ""
    return f"the trace is too short for periods: {event} in {periods} of them, and a test needs {needed}"


def has_periods(plan: Plan, kind: str = PERIOD) -> bool:
    """Return whether some run of a plan is measured in periods of this kind."""
    return any(spec.config.get("replicate", {}).get("kind") == kind for spec in plan.selected)
