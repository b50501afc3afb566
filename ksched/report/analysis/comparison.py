"""Compare each policy with the baseline on every metric, pairing runs by all other axes.

Two runs form a pair when they agree on all axes but the compared ones: same trace, same cluster, same seed. The axes
compared are those the baseline names (``baseline: {policy: default}``), so a weight can be compared like a policy,
and those that change only policies. What is left, without the seed, is the workload group; one table row is (policy,
workload group, metric).
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import cached_property, reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common import features
from ksched.common.significance import SIGNIFICANT
from ksched.errors import InputError
from ksched.question import WAITS, Question
from ksched.report import statistics
from ksched.report.analysis.causes import split_differences
from ksched.report.analysis.collection import Collected, collect
from ksched.report.analysis.diagnosis import STILL_COMPARED, Fingerprint, Refusals, WorkloadProfile
from ksched.report.analysis.estimates import (
    Estimate,
    estimate,
    pair_values,
    rests_on_one_failure,
    trace_objection,
    typical_of,
    why_no_bootstrap,
    why_parts_give_no_test,
)
from ksched.report.analysis.grid import Grid, baseline_of, joined
from ksched.report.analysis.judge import COUNTS_OF_JOBS, Breach, Gap, judge
from ksched.report.analysis.limits import NO_LIMITS, Limits
from ksched.report.analysis.measures import Records
from ksched.report.analysis.periods import PeriodWaits
from ksched.report.analysis.primary import (
    Key,
    NamedMetrics,
    by_pressure,
    keys_of,
    limits_of,
    metrics_of,
    named_primary,
    question_of,
)
from ksched.report.analysis.reasons import WITHOUT_SPREAD, Reason
from ksched.report.analysis.recorded import beside_recorded
from ksched.report.analysis.rules import Conflict
from ksched.report.analysis.ties import is_tie
from ksched.report.analysis.variants import PairedTest, corrected_p, variant_sets
from ksched.report.analysis.work import Work
from ksched.report.data.opening import open_results
from ksched.report.data.results import SEED_AXIS, Results, Run, RunTables
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.fairness import with_slowdown_bound
from ksched.report.metrics.outcomes import since_release
from ksched.report.metrics.registry import Function, JobMeans, Metric, part_value
from ksched.report.page.numbers import Change, change, has_typical, shown_change
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import TypicalChange
from ksched.report.statistics.trace_bootstrap import trace_change

if TYPE_CHECKING:
    from ksched.report.answer.record import Answer

PRIMARY, SECONDARY = "primary", "secondary"
INCOMPARABLE = "incomparable"
"""The verdict on a significant difference that favours the side that did less work, or broke a rule."""
TRADE_OFF = "trade-off"
"""That on one which favours the side that breaks a limit."""

COLUMNS = [
    "policy", "workload", "metric", "part", "title", "unit", "better",
    "value", "baseline", "diff", "lo", "hi", "relative", "relative_lo", "relative_hi",
    "effect", "rank_biserial", "p", "p_wilcoxon", "p_permutation", "p_holm", "n", "method", "family", "verdict", "note",
    "comparable", "typical", "typical_lo", "typical_hi", "typical_is_relative", "p_typical",
    "n_better", "n_tied", "n_worse", "p_variants", "why_incomparable",
]  # fmt: skip
PAIR_COLUMNS = ["policy", "workload", "seed", "metric", "part", "value", "baseline", "diff"]
OVERLAP_COLUMNS = [
    "policy", "workload", "seed", "common", "moved",
    "scheduled_here_only", "scheduled_there_only", "finished_here_only", "finished_there_only", "retimed",
]  # fmt: skip
KEYS = ["policy", "workload", "metric", "part"]

_COMMON_NOTE = {
    "t_scheduled_us": "scheduled",
    "t_finished_us": "finished",
    "t_running_us": "started",
    "t_start_us": "started",
}


@dataclass(frozen=True)
class Comparison:
    """The comparison of one experiment, as returned by :func:`compare`.

    ``frame`` has one row per policy, workload, metric and part, without rows for the baseline. Its columns are
    those of the report's table ``comparison`` (see "Result tables" in the manual).

    Attributes:
        pairs: The pairs behind ``frame``, one row each.
        per_run: The policy, workload, seed, run_id, metric, part and value of every run.
        overlap: Per pair, the pods on another node than under the baseline, and those scheduled or finished only under
            the policy (``here``) or only under the baseline (``there``).
        censoring: Per run, the pods created, never scheduled (with their share of the demand, 0..1) and unfinished.
        failed_metrics: The first failure of each omitted metric.
        primary: The (metric, part) that are tested.
        declared: Whether the experiment chose them.
        question: The primary metrics, as the experiment or else the workload chose them.
        cells: The axes of each (policy, workload), without the seed.
        refusals: Why a (policy, workload) placed no pod. Only its numbers of pods and jobs are compared.
        profiles: Each workload's size and load in each of the baseline's runs.
        replicate_kinds: "period", "separate period", "cell", "window", "table" or "draw" for each workload that the
            seed selects.
        variants: The axes whose values make variants of policies.
        continuous: The workloads whose pairs are windows of one replay per policy. ``frame``, ``mean``, ``summary`` and
            ``per_replay`` then hold the value of all windows measured together. Periods are such windows.
        resampled: The workloads whose pairs are draws of a recorded trace, with "days" or "users". These then hold
            the values of the trace itself. ``typical*`` is its own change, with a bootstrap interval; the other
            intervals and tests are NaN, and the counts of draws are no evidence.
        separate: The workloads whose pairs are separate periods. The values are those of the whole trace, and
            ``typical*`` is the change in a period.

    Examples:
        >>> comparison = ksched.compare(ksched.open_results("results/example"))
        >>> comparison.policies, round(comparison.mean("pack", "generated", "job_wait_mean"), 1)
        (('default', 'pack'), 41.2)
    """

    results: Results
    compared: tuple[str, ...]
    baseline: str
    policies: tuple[str, ...]
    workloads: tuple[str, ...]
    seeds: tuple[str, ...]
    metrics: Mapping[str, Metric]
    frame: pd.DataFrame
    pairs: pd.DataFrame
    per_run: pd.DataFrame
    overlap: pd.DataFrame
    censoring: pd.DataFrame
    fingerprints: Mapping[str, tuple[Fingerprint, ...]] = field(repr=False)
    unpaired: tuple[str, ...] = ()
    failed_metrics: Mapping[str, InputError] = field(default_factory=dict)
    primary: tuple[Key, ...] = ()
    declared: bool = False
    cells: Mapping[tuple[str, str], Mapping[str, str]] = field(default_factory=dict)
    refusals: Mapping[tuple[str, str], Refusals] = field(default_factory=dict)
    profiles: Mapping[str, Sequence[WorkloadProfile]] = field(default_factory=dict, repr=False)
    replicate_kinds: Mapping[str, str] = field(default_factory=dict)
    _tables: Mapping[str, RunTables] = field(default_factory=dict, repr=False, compare=False)
    continuous: frozenset[str] = frozenset()
    variants: tuple[str, ...] = ()
    _grid: Grid | None = field(default=None, repr=False, compare=False)
    _estimates: Mapping[tuple[str, ...], Estimate] = field(default_factory=dict, repr=False, compare=False)
    _per_replay: pd.DataFrame | None = field(default=None, repr=False, compare=False)
    resampled: Mapping[str, str] = field(default_factory=dict)
    _times_by_period: Mapping[tuple[str, str], Floats] = field(default_factory=dict, repr=False, compare=False)
    _period_waits: Mapping[tuple[str, str], PeriodWaits] = field(default_factory=dict, repr=False, compare=False)
    separate: frozenset[str] = frozenset()
    question: Question = field(default_factory=Question)
    _records: Records = field(default_factory=Records, repr=False, compare=False)
    _limits: Limits = field(default=NO_LIMITS, repr=False, compare=False)
    _unequal_periods: tuple[str, ...] = field(default=(), repr=False, compare=False)
    _totals: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)

    @property
    def of_whole_replays(self) -> set[str]:
        """The workloads whose values are those of one replay per policy, and not means over replicates."""
        return {*self.continuous, *self.resampled, *self.separate}

    @property
    def is_resampled(self) -> bool:
        """Whether every workload is a recorded trace with draws."""
        return set(self.resampled) == set(self.workloads)

    @property
    def per_replay(self) -> pd.DataFrame:
        """``per_run``, with one value for all windows of a replay or for a resampled trace, whose seed is "all"."""
        return self.per_run if self._per_replay is None else self._per_replay

    def policy_of(self, axes: Mapping[str, str]) -> str:
        """Name the policy that has these axis values."""
        return self._grid.policy_of(axes) if self._grid else joined(axes, self.compared)

    def estimate(self, policy: str, workload: str, metric: str, part: str = "") -> Estimate | None:
        """Return the estimate behind a :meth:`row`, or None if there is no such row."""
        return self._estimates.get((policy, workload, metric, part))

    def tables(self, run: Run) -> RunTables:
        """Return a run's tables. Those of a small experiment stay in memory, so they are read only once."""
        kept = self._tables.get(run.run_id)
        if kept is None:
            return RunTables(run)
        return kept if kept.run.replicate == run.replicate else kept.of_window(run)

    @cached_property
    def answer(self) -> Answer:
        """The result, its evidence, its regressions, its assumptions and its warnings. ``str`` words them."""
        from ksched.report.answer.building import build_answer

        return build_answer(self)

    @cached_property
    def defined(self) -> frozenset[Key]:
        """The (metric, part) that have a value in some run."""
        return frozenset(key[2:] for key in self._means)

    @cached_property
    def timed(self) -> bool:
        """Whether some run is a replay with times."""
        return any(run.pending_time_meaningful for run in self.results.finished)

    @cached_property
    def resources(self) -> list[str]:
        """The resources, most contended first."""
        return by_pressure(self.per_replay, self.baseline)

    @cached_property
    def runs(self) -> dict[str, dict[str, list[Run]]]:
        """Workload -> policy -> its finished runs, ordered by seed; the windows of a replay are one run."""
        found: dict[str, dict[str, list[Run]]] = {w: {p: [] for p in self.policies} for w in self.workloads}
        for workload in self.workloads:
            groups = self._grid.replays(workload, windows=False) if self._grid else []
            for policy, run in (item for group in groups for runs in group.values() for item in runs.items()):
                found[workload][policy].append(run)
        return {w: {policy: runs for policy, runs in group.items() if runs} for w, group in found.items()}

    @property
    def replicate_name(self) -> str:
        """The term for one pair of runs: seed, period, window or draw; replicate if workloads differ in that."""
        kinds = {self.replicate_kinds.get(workload, "seed") for workload in self.workloads}
        return kinds.pop() if len(kinds) == 1 else "replicate"

    @cached_property
    def work(self) -> dict[tuple[str, str], dict[str, Work]]:
        """The work done, by (policy, workload) and seed."""
        records = self._records.by_cell.items()
        return {cell: {seed: run.work for seed, run in record.by_seed.items()} for cell, record in records}

    def shortfalls(self, policy: str, workload: str, *, metric: str = "") -> dict[str, Gap]:
        """Map each policy against which this one cannot win to the reason: a broken rule, less work or a limit.

        With ``metric``, the limits on a gain in that metric apply too.
        """
        others = (other for other in self.policies if other != policy)
        gaps = {other: gap_between(self, policy, other, workload, self.metrics.get(metric)) for other in others}
        return {other: gap for other, gap in gaps.items() if gap is not None and not isinstance(gap, Conflict)}

    @cached_property
    def _rows(self) -> dict[tuple[str, str, str, str], dict[str, Any]]:
        records = self.frame.to_dict("records")
        return {(r["policy"], r["workload"], r["metric"], r["part"]): {str(k): r[k] for k in r} for r in records}

    @cached_property
    def _without_ratios(self) -> set[tuple[str, str, str]]:
        """The (workload, metric, part) in which some policy's change is a difference, as when a value is zero."""
        return {key[1:] for key, row in self._rows.items() if not shown_change(row).is_relative}

    @cached_property
    def _means(self) -> dict[tuple[str, str, str, str], float]:
        rows = self.summary()[[*KEYS, "mean"]]
        return {(p, w, m, part): float(mean) for p, w, m, part, mean in rows.itertuples(index=False)}

    @cached_property
    def _differences(self) -> dict[tuple[str, str, str, str], dict[str, float]]:
        found: dict[tuple[str, str, str, str], dict[str, float]] = {}
        columns = [self.pairs[name].tolist() for name in (*KEYS, "seed", "diff")]
        for policy, workload, metric, part, seed, diff in zip(*columns, strict=True):
            found.setdefault((policy, workload, metric, part), {})[seed] = float(diff)
        return found

    def row(self, policy: str, workload: str, metric: str, part: str = "") -> dict[str, Any] | None:
        """Look up one row of ``frame``.

        Args:
            policy: A name in ``policies``.
            workload: A name in ``workloads``.
            metric: The metric's name.
            part: The part of a metric that has several, such as "cpu".

        Returns:
            The row by column name; None for the baseline and for an undefined metric.
        """
        return self._rows.get((policy, workload, metric, part))

    def mean(self, policy: str, workload: str, metric: str, part: str = "") -> float:
        """Return a policy's own mean over seeds, selected as in :meth:`row`; NaN if undefined or it placed no pod."""
        if (policy, workload) in self.refusals and metric not in STILL_COMPARED:
            return math.nan
        return self._means.get((policy, workload, metric, part), math.nan)

    def test_count(self, policy: str, workload: str) -> int:
        """Count the tests in a policy's Holm correction: the distinct primary metrics that could be significant."""
        estimates = {key: self.estimate(policy, workload, *key) for key in self.primary}
        tested = [key for key, one in estimates.items() if one and _can_reject(one)]
        return len({_shape(list(self.differences(policy, workload, *key).values())) for key in tested} - {()})

    def causes(self, policy: str, workload: str) -> pd.DataFrame:
        """Split a policy's differences in mean wait and JCT by groups of jobs, as in the report's table ``causes``."""
        if (policy, workload) not in self._causes:
            groups = self._grid.replays(workload, windows=False) if self._grid else []
            pairs = (runs for group in groups for runs in group.values() if {policy, self.baseline} <= runs.keys())
            tables = ((self.tables(runs[policy]), self.tables(runs[self.baseline])) for runs in pairs)
            self._causes[policy, workload] = split_differences(tables)
        return self._causes[policy, workload]

    @cached_property
    def _causes(self) -> dict[tuple[str, str], pd.DataFrame]:
        return {}

    def against_record(self, policy: str, workload: str) -> dict[str, float]:
        """Measure the same jobs under a policy and in the trace's recorded schedule; empty if there is none."""
        if (policy, workload) not in self._against_record:
            runs = self.runs[workload].get(policy, ())
            self._against_record[policy, workload] = beside_recorded(map(self.tables, runs))
        return dict(self._against_record[policy, workload])

    @cached_property
    def _against_record(self) -> dict[tuple[str, str], dict[str, float]]:
        return {}

    def paired_values(self, policy: str, workload: str, metric: str, part: str = "") -> pd.DataFrame:
        """Return the columns ``value`` and ``baseline`` of ``pairs`` by seed, selected as in :meth:`row`."""
        rows = self._pair_rows.get((policy, workload, metric, part), [])
        return self._values_by_seed.take(rows)

    @cached_property
    def _values_by_seed(self) -> pd.DataFrame:
        return self.pairs.set_index("seed")[["value", "baseline"]]

    @cached_property
    def _pair_rows(self) -> dict[Any, Any]:
        return dict(self.pairs.groupby(KEYS, sort=False).indices)

    def differences(self, policy: str, workload: str, metric: str, part: str = "") -> dict[str, float]:
        """Map each seed to its difference from the baseline, selected as in :meth:`row`; empty without pairs."""
        return self._differences.get((policy, workload, metric, part), {})

    def summary(self) -> pd.DataFrame:
        """Compute the mean, standard deviation, minimum and maximum over seeds per (policy, workload, metric, part).

        For a trace that is also measured as a whole, ``mean``, ``min`` and ``max`` are that one value. ``n``, ``sd``
        and the columns that begin with ``replicate_`` describe its windows, periods or draws.
        """
        replicates = _spread(self.per_run).add_prefix("replicate_")
        table = replicates.join(_spread(self.per_replay))
        table["n"] = table["replicate_n"]
        table["sd"] = table["replicate_sd"]
        return table[["n", "mean", "sd", "min", "max", *replicates.columns]].reset_index()


def _spread(values: pd.DataFrame) -> pd.DataFrame:
    grouped = values.dropna(subset=["value"]).groupby(KEYS, sort=False)["value"]
    return grouped.agg(["count", "mean", "std", "min", "max"]).rename(columns={"count": "n", "std": "sd"})


def compare(
    results: Results | Path | str,
    *,
    baseline: str | Mapping[str, str] | None = None,
    metrics: Iterable[Metric | Function] = (),
    primary: Iterable[str] | None = None,
) -> Comparison:
    """Compare every policy with the baseline.

    Args:
        results: A result directory, or the results from :func:`ksched.open_results`.
        baseline: A policy's name, or axis -> value name. Defaults to the experiment's, else its first policy.
        metrics: Metrics to add to the built-in, installed and declared ones.
        primary: Names of the metrics tested as one family. Defaults to the experiment's, else the workload's.

    Returns:
        The comparison. A metric that fails on a run, or needs a replay that is impossible, is omitted and listed in
        its ``failed_metrics``.

    Raises:
        InputError: An axis, value or primary metric is unknown, or a metric cannot be loaded.

    Examples:
        >>> comparison = ksched.compare(ksched.open_results("results/example"))
        >>> round(comparison.row("pack", "generated", "imbalance_mean", "cpu")["diff"], 1)
        1.3
    """
    if not isinstance(results, Results):
        results = open_results(results)
    return _compare(results, baseline, metrics_of(results, metrics, primary))


def compare_for_report(
    results: Results, *, baseline: str | Mapping[str, str] | None = None, metrics: Iterable[Metric | Function] = ()
) -> Comparison:
    """Do :func:`compare`, but leave out the metrics that would cost a replay, unless they are asked for."""
    metrics = list(metrics)
    known, declared = metrics_of(results, metrics)
    deferred = {table for run in results.finished for table in run.deferred_tables}
    asked = {text.partition(".")[0] for text in declared}
    kept = {}
    for name, metric in known.items():
        costs_replay = any(need.table in deferred for need in metric.needs)
        if name in asked or metric in metrics or not costs_replay:
            kept[name] = metric
    return _compare(results, baseline, NamedMetrics(kept, declared))


def _compare(results: Results, baseline: str | Mapping[str, str] | None, named: NamedMetrics) -> Comparison:
    reference = baseline_of(results, baseline)
    grid = Grid(results, reference)
    everything, declared = named
    limits = limits_of(results, everything)
    collected = collect(grid, everything, limits)
    known = {name: metric for name, metric in everything.items() if name not in collected.failures}
    known = {name: with_slowdown_bound(metric, results.finished) for name, metric in known.items()}
    if any(features.holder(run.facts) for run in results.finished):
        known = {name: since_release(metric) for name, metric in known.items()}
    known = _with_periods_for_job_means(known, collected)
    parts = _parts(collected, known)
    pairs = _pairs(grid, known, parts, collected)
    values = _per_run(known, parts, collected)
    per_replay = _of_replays(values, grid)
    question = question_of(results, named, max(collected.waiting_shares, default=1.0))
    # Without a stated time, a mean of nodes is no count of them, so its total is shown and tested instead.
    totals = {name: one.total for name, one in known.items() if one.total in known and collected.has_open_time}
    question = question._replace(metrics=tuple(_as_total(text, totals) for text in question.metrics))
    family = _family(results, grid, everything, parts, per_replay, question, is_declared=bool(declared))
    estimates = _estimates(grid, known, pairs, collected)
    for variants in variant_sets(grid.cells, results.plan.get("focus", ())):
        estimates |= _among_variants(variants, known, family, pairs, estimates)
    return Comparison(
        results=results,
        compared=tuple(reference),
        baseline=grid.baseline,
        policies=grid.policies,
        workloads=grid.workloads,
        seeds=tuple(seed for seed in results.axes.get(SEED_AXIS, ()) if seed != "0" or not grid.wholes),
        metrics=_named_for_services(known, values, question),
        frame=_frame(known, pairs, collected, set(family), grid.baseline, estimates, limits, totals),
        pairs=pairs,
        per_run=values[values["seed"] != ALL_WINDOWS].reset_index(drop=True),
        overlap=pd.DataFrame(collected.overlap, columns=OVERLAP_COLUMNS),
        censoring=pd.DataFrame(collected.censoring),
        fingerprints=collected.fingerprints,
        unpaired=tuple(grid.unpaired()),
        failed_metrics=collected.failures,
        primary=tuple(family),
        declared=bool(declared),
        cells=grid.cells,
        refusals=collected.refusals,
        profiles=collected.profiles,
        replicate_kinds=collected.replicate_kinds,
        _tables=collected.tables,
        _grid=grid,
        _estimates=estimates,
        _per_replay=per_replay,
        continuous=grid.continuous,
        variants=grid.variants,
        resampled={w: grid.replicate(w)["resampled"] for w in grid.workloads if w in grid.resampled},
        _times_by_period=collected.times_by_period,
        _period_waits=collected.period_waits,
        separate=grid.separate,
        question=question,
        _records=collected.records,
        _limits=limits,
        _unequal_periods=tuple(collected.unequal_periods),
        _totals=totals,
    )


def _as_total(text: str, totals: Mapping[str, str]) -> str:
    name, dot, part = text.partition(".")
    return totals.get(name, name) + dot + part


def _with_periods_for_job_means(known: Mapping[str, Metric], collected: Collected) -> dict[str, Metric]:
    """Let periods test the metrics that have turned out to be means over jobs."""
    metrics = dict(known)
    for name, metric in known.items():
        is_job_mean = any(isinstance(values[name], JobMeans) for values in collected.values.values())
        if is_job_mean and metric.tested_by == "draws":
            metrics[name] = replace(metric, tested_by="periods")
    return metrics


def _named_for_services(known: Mapping[str, Metric], values: pd.DataFrame, question: Question) -> Mapping[str, Metric]:
    """Title the metrics of jobs as those of services, if the workloads have nothing else."""
    defined = set(values["metric"][values["value"].notna()])
    if question.topic is WAITS or "service_outage" not in defined or "job_completion_mean" in defined:
        return known
    renamed = dict(known)
    for name in known.keys() & {"waiting_jobs", "job_wait_mean", "job_wait_p95", "job_wait_p99", "lost_jobs"}:
        renamed[name] = replace(known[name], title=known[name].title.replace("job", "service"), term="")
    return renamed


def gap_between(
    comparison: Comparison, policy: str, other: str, workload: str, metric: Metric | None, limits: Limits | None = None
) -> Gap | None:
    """Judge a policy's gain on another in a metric, under the experiment's limits or these."""
    own, theirs, baseline = (comparison._records.of(side, workload) for side in (policy, other, comparison.baseline))
    return judge(own, theirs, metric, comparison._limits if limits is None else limits, baseline)


def change_on_shared_scale(comparison: Comparison, row: Mapping[Any, Any]) -> Change:
    """Return the change of a row in percent, or in the metric's unit if that of any other policy is.

    A ratio is converted at the baseline's mean, so its interval excludes zero exactly if its test rejects.
    """
    own = shown_change(row)
    key = (row["workload"], row["metric"], row["part"])
    if not own.is_relative or key not in comparison._without_ratios:
        return own
    baseline = row["baseline"]
    if has_typical(row) and row["workload"] not in comparison.resampled:  # the change is that of one replicate
        baseline = comparison.paired_values(row["policy"], *key)["baseline"].mean()
    one_percent = abs(baseline) / 100
    return Change(own.size * one_percent, own.low * one_percent, own.high * one_percent)


def all_frame_rows(comparison: Comparison) -> Iterable[Mapping[str, Any]]:
    """Return the rows of ``frame`` as :meth:`Comparison.row` does, without converting it again."""
    return comparison._rows.values()


def has_reason(comparison: Comparison, *reasons: Reason) -> pd.Series[bool]:
    """Mark the rows of ``frame`` whose estimate has one of some reasons."""
    keys = zip(*(comparison.frame[name].tolist() for name in KEYS), strict=True)
    marks = [comparison._estimates[key].reason in reasons for key in keys]
    return pd.Series(marks, comparison.frame.index, dtype=bool)


def change_between(comparison: Comparison, workloads: Sequence[str], key: Key, policy: str, rival: str) -> PairedTest:
    """Estimate the change from a rival to a policy like one from the baseline; undefined if it cannot be tested.

    With several workloads, a policy's value in a replicate is its mean over them.
    """
    metric = comparison.metrics[key[0]]
    sides = (policy, rival)
    cells = [_paired_sides(comparison, workload, key, sides) for workload in workloads]
    paired = (reduce(pd.DataFrame.add, (pairs for pairs, _ in cells)) / len(cells)).dropna()
    value, other_value = np.mean([whole for _, whole in cells], axis=0)
    values, reference = paired.to_numpy(dtype=np.float64).T
    if not _can_test(comparison, workloads, metric, sides):
        return PairedTest(TypicalChange(), paired)
    if workloads[0] in comparison.resampled:
        return PairedTest(trace_change((value, other_value), values, reference, relative=metric.unit != "%"), paired)
    if len(paired.drop_duplicates()) < 2:
        return PairedTest(TypicalChange(), paired)
    return PairedTest(typical_of(metric, values, reference), paired)


def _paired_sides(
    comparison: Comparison, workload: str, key: Key, sides: tuple[str, str]
) -> tuple[pd.DataFrame, list[float]]:
    """Return two policies' values in each replicate of a workload, and in all of it."""
    replicates = []
    whole = []
    for side, other in (sides, sides[::-1]):
        # The baseline has no rows of its own: its values are in those of the other side.
        owner, name = (other, "baseline") if side == comparison.baseline else (side, "value")
        replicates.append(comparison.paired_values(owner, workload, *key)[name])
        whole.append((comparison.row(owner, workload, *key) or {}).get(name, math.nan))
    paired = pd.concat(replicates, axis=1, join="inner", ignore_index=True)
    ties = [is_tie(comparison.metrics[key[0]], value, other) for value, other in paired.itertuples(index=False)]
    paired[0] = paired[0].mask(np.array(ties, dtype=np.bool_), paired[1])
    return paired, whole


def _can_test(comparison: Comparison, workloads: Sequence[str], metric: Metric, sides: tuple[str, str]) -> bool:
    """Return whether the replicates of some workloads can test the mean difference of two policies."""
    grid = comparison._grid
    if grid is None:
        return True
    if any(rests_on_one_failure(grid, metric, workload) for workload in workloads):
        return False
    resampled = [workload for workload in workloads if workload in grid.resampled]
    if resampled:
        # The draws of a recorded trace are no replicates, so they cannot be averaged with any.
        if len(resampled) < len(workloads) or any(why_no_bootstrap(grid.replicate(name)) for name in resampled):
            return False
        if not all({comparison.baseline, *sides} <= grid.wholes[name].keys() for name in resampled):
            return False
        return not trace_objection(grid, comparison._times_by_period, metric, resampled, sides)
    for workload in (name for name in workloads if name in grid.continuous | grid.separate):
        if why_parts_give_no_test(grid, comparison._period_waits, metric, workload, sides):
            return False
        if any(grid.is_tuned(workload, side) for side in sides):
            return False
    return True


def pairs_and_estimates(
    results: Results, known: Mapping[str, Metric]
) -> tuple[pd.DataFrame, dict[tuple[str, ...], Estimate]]:
    """Compute only ``Comparison.pairs`` of some metrics and estimates by KEYS. Raise PluginError if one fails."""
    grid = Grid(results, baseline_of(results, None))
    collected = collect(grid, known, diagnose=False)
    for failure in collected.failures.values():
        raise failure
    pairs = _pairs(grid, known, _parts(collected, known), collected)
    return pairs, _estimates(grid, known, pairs, collected)


def _family(
    results: Results,
    grid: Grid,
    known: Mapping[str, Metric],
    parts: Mapping[str, Sequence[str]],
    per_run: pd.DataFrame,
    question: Question,
    *,
    is_declared: bool,
) -> list[Key]:
    """Return the primary metrics that have a value in some run, the most important first."""
    rows = per_run.dropna(subset=["value"])
    defined = set(zip(rows["metric"], rows["part"], strict=True))
    if is_declared:
        family = named_primary(question.metrics, known, parts, where=results.where("primary"))
    else:
        resource = next(iter(by_pressure(per_run, grid.baseline)), "")
        family = keys_of([*question.metrics, *question.further], resource)
    return [key for key in dict.fromkeys(family) if key in defined]


def _parts(collected: Collected, known: Mapping[str, Metric]) -> dict[str, list[str]]:
    """List each metric's parts over all runs: the largest first if they are amounts, or else as they appear."""
    parts: dict[str, list[str]] = {}
    for name, metric in known.items():
        totals: dict[str, float] = {}
        for by_metric in collected.values.values():
            for part, value in by_metric[name].items():
                totals[part] = totals.get(part, 0.0) + (0.0 if math.isnan(value) else abs(value))
        order = list(totals)
        if metric.parts_default == 0.0:
            order.sort(key=lambda part: (-totals[part], part))
        parts[name] = order
    return parts


def _per_run(known: Mapping[str, Metric], parts: Mapping[str, Sequence[str]], collected: Collected) -> pd.DataFrame:
    rows = [
        (
            policy,
            workload,
            pair,
            collected.runs[workload, pair, policy].run_id,
            name,
            part,
            part_value(metric, own[name], part),
        )
        for (workload, pair, policy), own in collected.values.items()
        for name, metric in known.items()
        for part in parts[name]
    ]
    return pd.DataFrame(rows, columns=["policy", "workload", "seed", "run_id", "metric", "part", "value"])


def _of_replays(values: pd.DataFrame, grid: Grid) -> pd.DataFrame:
    """Keep one row per stored run: that of all windows of a replay, or of a trace beside its replicates."""
    pooled = [*grid.continuous, *(workload for workload, runs in grid.wholes.items() if runs)]
    return values[~values["workload"].isin(pooled) | (values["seed"] == ALL_WINDOWS)].reset_index(drop=True)


def _pairs(
    grid: Grid, known: Mapping[str, Metric], parts: Mapping[str, Sequence[str]], collected: Collected
) -> pd.DataFrame:
    rows: list[tuple[Any, ...]] = []
    for policy in grid.policies[1:] if grid.baseline in grid.policies else ():
        for workload in grid.workloads:
            shared = [pair for pair, runs in grid.of(workload) if policy in runs and grid.baseline in runs]
            empty = any((name, workload) in collected.refusals for name in (policy, grid.baseline))
            for metric in known.values():
                if empty and metric.name not in STILL_COMPARED:
                    continue
                for part in parts[metric.name]:
                    for pair in shared:
                        value, base = pair_values(collected, metric, part, (workload, pair, policy), grid.baseline)
                        rows.append((policy, workload, pair, metric.name, part, value, base, value - base))
    return pd.DataFrame(rows, columns=PAIR_COLUMNS)


def _estimates(
    grid: Grid, known: Mapping[str, Metric], pairs: pd.DataFrame, collected: Collected
) -> dict[tuple[str, ...], Estimate]:
    """Estimate every difference that has a value in some pair, by KEYS."""
    found = {key: estimate(grid, collected, known[key[2]], key, *sample) for key, sample in _samples(pairs).items()}
    return {key: one for key, one in found.items() if one.found.n}


def _among_variants(
    variants: Sequence[str],
    known: Mapping[str, Metric],
    primary: Sequence[Key],
    pairs: pd.DataFrame,
    estimates: Mapping[tuple[str, ...], Estimate],
) -> dict[tuple[str, ...], Estimate]:
    """Return those estimates of the primary metrics that need a correction for the number of variants, with it."""
    corrected: dict[tuple[str, ...], Estimate] = {}
    rows = pairs[pairs["policy"].isin(variants) & pairs["metric"].isin([name for name, _ in primary])]
    positions: Mapping[Any, Any] = rows.groupby(KEYS, sort=False).indices
    values = rows.set_index("seed")[["value", "baseline"]]
    for workload, (name, part) in itertools.product(rows["workload"].unique(), primary):
        tests = {}
        for policy in variants:
            key = (policy, workload, name, part)
            if key in estimates:
                tests[policy] = PairedTest(estimates[key].typical, values.take(positions[key]))
        p_values = corrected_p(known[name], tests)
        for policy, p in p_values.items():
            key = (policy, workload, name, part)
            corrected[key] = replace(estimates[key], p_variants=p, variants=len(p_values))
    return corrected


def _samples(pairs: pd.DataFrame) -> dict[tuple[str, ...], npt.NDArray[np.float64]]:
    """Group the pairs by KEYS, as the policy's values and the baseline's."""
    positions: dict[tuple[str, ...], list[int]] = {}
    for position, key in enumerate(zip(*(pairs[name].tolist() for name in KEYS), strict=True)):
        positions.setdefault(key, []).append(position)
    values = pairs[["value", "baseline"]].to_numpy(dtype=np.float64)
    return {key: values[rows].T for key, rows in positions.items()}


def _frame(
    known: Mapping[str, Metric],
    pairs: pd.DataFrame,
    collected: Collected,
    primary: Set[Key],
    baseline: str,
    estimates: Mapping[tuple[str, ...], Estimate],
    limits: Limits,
    totals: Mapping[str, str],
) -> pd.DataFrame:
    families: dict[tuple[str, str], list[dict[str, Any]]] = {}
    samples = _samples(pairs)
    for key, found in estimates.items():
        policy, workload, name, part = key
        row = _row(key, known[name], found, samples[key][0] - samples[key][1], collected)
        row["family"] = PRIMARY if (name, part) in primary else SECONDARY
        families.setdefault((policy, workload), []).append(row)
    for family in families.values():
        _correct(family)
        _withdraw_unearned(family, known, collected.records, baseline, limits)
        rows = {(row["metric"], row["part"]): row for row in family}
        for (name, part), row in rows.items():
            if total := rows.get((totals.get(name), part)):
                row |= {
                    column: total[column]
                    for column in ("family", "p_holm", "verdict", "comparable", "why_incomparable")
                }
    return pd.DataFrame([row for family in families.values() for row in family], columns=COLUMNS)


def _withdraw_unearned(
    family: Sequence[dict[str, Any]], known: Mapping[str, Metric], records: Records, baseline: str, limits: Limits
) -> None:
    """Withdraw the verdict from each difference whose leader may not win. A secondary row needs only equal work."""
    policy = family[0]["policy"]
    sides = {name: records.of(name, family[0]["workload"]) for name in (policy, baseline)}
    gaps: dict[tuple[object, ...], Gap | None] = {}
    for row in family:
        metric = known[row["metric"]]
        leader, follower = (
            (policy, baseline) if (row["diff"] > 0) == (metric.better == "higher") else (baseline, policy)
        )
        # Hundreds of rows share a few judgements.
        kind = (leader, row["family"], metric.covers, metric.name in COUNTS_OF_JOBS)
        if kind not in gaps:
            applying = limits if row["family"] == PRIMARY else limits.of_work()
            gaps[kind] = judge(sides[leader], sides[follower], metric, applying, sides[baseline])
        gap = gaps[kind]
        if row["diff"] == 0 or (metric.better == "none" and not isinstance(gap, Conflict)):
            gap = None

        row["comparable"] = gap is None
        row["why_incomparable"] = "" if gap is None else gap.fault(leader, follower)
        row["note"] = "; ".join(filter(None, [row["note"], row["why_incomparable"]]))
        is_void = isinstance(gap, Conflict) and row["family"] == PRIMARY
        if gap is not None and (is_void or row["verdict"] in ("better", "worse")):
            row["verdict"] = verdict_after(gap)


def verdict_after(gap: Gap) -> str:
    """Return the verdict on a difference whose leader has a gap."""
    return TRADE_OFF if isinstance(gap, Breach) else INCOMPARABLE


def _correct(family: Sequence[dict[str, Any]]) -> None:
    """Fill ``p_holm`` and ``verdict``. Only primary metrics are tested.

    Those that restate each other, with differences that are proportional pair by pair, are one test. One that ties too
    often to be significant cannot cause a false verdict, and is none (Tarone, Biometrics 46, 1990).
    """
    tests: dict[tuple[float, ...], float] = {}
    for row in family:
        if row["family"] == PRIMARY and row["can_reject"]:
            tests[row["shape"]] = max(tests.get(row["shape"], 0.0), row["p_typical"])
    adjusted = dict(zip(tests, statistics.holm(list(tests.values())), strict=True))
    for row in family:
        row["p_holm"] = float(adjusted.get(row["shape"], row["p_typical"])) if row["family"] == PRIMARY else math.nan
        row["verdict"] = _verdict(row)


def _can_reject(found: Estimate) -> bool:
    return found.typical.smallest_p < SIGNIFICANT


def _shape(differences: Sequence[float]) -> tuple[float, ...]:
    """Normalize differences so that proportional ones are equal; zeros stay zero."""
    d = np.nan_to_num(np.asarray(differences, dtype=np.float64), nan=0.0)
    largest = d[np.argmax(np.abs(d))] if len(d) else 0.0
    return tuple(np.round(d / largest, 9).tolist()) if largest else ()


def _row(
    key: tuple[str, ...], metric: Metric, result: Estimate, differences: npt.NDArray[np.float64], collected: Collected
) -> dict[str, Any]:
    policy, workload, _, part = key
    found, typical = result.found, result.typical
    is_whole_replay = (workload, ALL_WINDOWS, policy) in collected.values
    notes = list(_notes(result, found.n if is_whole_replay else len(differences), metric))
    if result.is_contradicted:
        notes.append(f"over all jobs: {change({'unit': metric.unit, **result.whole_row()})}")
    better, worse = (typical.lower, typical.higher) if metric.better == "lower" else (typical.higher, typical.lower)
    return {
        "policy": policy, "workload": workload, "metric": metric.name, "part": part,
        "title": metric.label(part), "unit": metric.unit_of(part), "better": metric.better,
        **result.as_row(),
        "effect": found.effect, "rank_biserial": found.rank_biserial,
        "p": found.p, "p_wilcoxon": found.p_wilcoxon, "p_permutation": found.p_permutation,
        "n": found.n, "method": found.method, "note": "; ".join(notes),
        "n_better": better, "n_tied": typical.tied, "n_worse": worse, "p_variants": result.p_variants,
        "obstacle": result.obstacle, "objection": result.objection,
        "shape": _shape(differences.tolist()), "can_reject": _can_reject(result),
    }  # fmt: skip


def _notes(result: Estimate, pairs: int, metric: Metric) -> Iterable[str]:
    for reason in (result.objection, result.obstacle):
        if reason:
            yield reason.value
    if result.found.n < pairs:
        yield f"not defined in {pairs - result.found.n} of {pairs} pairs"
    if result.common:
        compared, total = result.common
        verb = _COMMON_NOTE.get(str(metric.common), f"with {metric.common}")
        counted = "jobs" if metric.whole_jobs else "pods"
        yield f"over the {compared:,.0f} of {total:,.0f} {counted} {verb} under both"


def _verdict(row: Mapping[str, Any]) -> str:
    if row["diff"] == 0 and row["obstacle"] in WITHOUT_SPREAD:
        return "equal"
    if math.isnan(row["p_holm"]):
        return "untested" if math.isnan(row["p_typical"]) else "exploratory"
    if row["p_holm"] >= SIGNIFICANT or row["p_variants"] >= SIGNIFICANT or row["objection"]:
        return "undecided"
    up = row["diff"] > 0
    if row["better"] == "none":
        return "higher" if up else "lower"
    return "better" if up == (row["better"] == "higher") else "worse"
