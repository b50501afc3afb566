"""Compare each policy with the baseline on every metric, pairing runs by all other axes.

Two runs form a pair when they agree on all axes but the compared ones: same trace, same cluster, same seed. The axes
compared are those the baseline names (``baseline: {policy: default}``), so a weight can be compared like a policy,
and those that change only policies. What is left, without the seed, is the workload group; one table row is (policy,
workload group, metric).
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import pandas as pd

from ksched.common import features
from ksched.errors import InputError
from ksched.question import WAITS, Question
from ksched.report import statistics
from ksched.report.analysis.causes import split_differences
from ksched.report.analysis.collection import Collected, collect
from ksched.report.analysis.diagnosis import STILL_COMPARED, Fingerprint, Refusals, WorkloadProfile
from ksched.report.analysis.difference import Difference, Estimate, Sides
from ksched.report.analysis.differences import Differences
from ksched.report.analysis.estimates import Estimator
from ksched.report.analysis.grid import Grid, baseline_of, joined
from ksched.report.analysis.judge import Eligibility, Gap
from ksched.report.analysis.limits import Limits
from ksched.report.analysis.measures import Records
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
from ksched.report.analysis.reasons import OBJECTIONS, Reason
from ksched.report.analysis.recorded import beside_recorded
from ksched.report.analysis.rules import Conflict
from ksched.report.analysis.variants import variant_sets
from ksched.report.analysis.work import Work
from ksched.report.data.opening import open_results
from ksched.report.data.results import SEED_AXIS, Results, Run, RunTables
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.fairness import with_slowdown_bound
from ksched.report.metrics.outcomes import since_release
from ksched.report.metrics.registry import Function, JobMeans, Metric, part_value
from ksched.report.metrics.totals import deciding_name
from ksched.report.page.numbers import Change, change_text, has_typical, scale, shown_change

if TYPE_CHECKING:
    from ksched.report.answer.record import Answer

PRIMARY, SECONDARY = "primary", "secondary"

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
_Cell = tuple[Sides, str, Key]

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
    _per_replay: pd.DataFrame | None = field(default=None, repr=False, compare=False)
    resampled: Mapping[str, str] = field(default_factory=dict)
    separate: frozenset[str] = frozenset()
    question: Question = field(default_factory=Question)
    _unequal_periods: tuple[str, ...] = field(default=(), repr=False, compare=False)
    _differences: Differences = field(kw_only=True, repr=False, compare=False)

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

    @property
    def _records(self) -> Records:
        return self._differences.eligibility.records

    @property
    def _limits(self) -> Limits:
        return self._differences.eligibility.limits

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
        differences = (self._differences.of((policy, self.baseline), workload, key) for key in self.primary)
        return max((difference.decision.tests for difference in differences if difference), default=0)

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
        pairs = self._differences.estimator.pairs((policy, self.baseline), workload, (metric, part))
        seeds = pd.Index(list(pairs), name="seed")
        return pd.DataFrame(list(pairs.values()), seeds, columns=["value", "baseline"], dtype=np.float64)

    def differences(self, policy: str, workload: str, metric: str, part: str = "") -> dict[str, float]:
        """Map each seed to its difference from the baseline, selected as in :meth:`row`; empty without pairs."""
        pairs = self._differences.estimator.pairs((policy, self.baseline), workload, (metric, part))
        return {seed: value - baseline for seed, (value, baseline) in pairs.items()}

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
        2.1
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
    values = _per_run(known, parts, collected)
    per_replay = _of_replays(values, grid)
    question = question_of(results, named, max(collected.waiting_shares, default=1.0))
    totals = {name: deciding_name(one, collected.has_open_time) for name, one in known.items() if one.total in known}
    question = question._replace(metrics=tuple(_as_total(text, totals) for text in question.metrics))
    family = _family(results, grid, everything, parts, per_replay, question, is_declared=bool(declared))
    known = _named_for_services(known, values, question)
    estimator = Estimator(grid, collected, known)
    eligibility = Eligibility(collected.records, limits, grid.baseline)
    variants = variant_sets(grid.cells, results.plan.get("focus", ()))
    differences = Differences(estimator, eligibility, family, variants, totals)
    cells = _cells(grid, parts)
    return Comparison(
        results=results,
        compared=tuple(reference),
        baseline=grid.baseline,
        policies=grid.policies,
        workloads=grid.workloads,
        seeds=tuple(seed for seed in results.axes.get(SEED_AXIS, ()) if seed != "0" or not grid.wholes),
        metrics=known,
        frame=_frame(differences, cells, collected),
        pairs=_pairs(estimator, cells),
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
        _differences=differences,
        _per_replay=per_replay,
        continuous=grid.continuous,
        variants=grid.variants,
        resampled={w: grid.replicate(w)["resampled"] for w in grid.workloads if w in grid.resampled},
        separate=grid.separate,
        question=question,
        _unequal_periods=tuple(collected.unequal_periods),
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


def _named_for_services(known: Mapping[str, Metric], values: pd.DataFrame, question: Question) -> dict[str, Metric]:
    """Title the metrics of jobs as those of services, if the workloads have nothing else."""
    defined = set(values["metric"][values["value"].notna()])
    if question.topic is WAITS or "service_outage" not in defined or "job_completion_mean" in defined:
        return dict(known)
    renamed = dict(known)
    for name in known.keys() & {"waiting_jobs", "job_wait_mean", "job_wait_p95", "job_wait_p99", "lost_jobs"}:
        renamed[name] = replace(known[name], title=known[name].title.replace("job", "service"), term="")
    return renamed


def gap_between(
    comparison: Comparison, policy: str, other: str, workload: str, metric: Metric | None, *, with_limits: bool = True
) -> Gap | None:
    """Judge a policy's gain on another in a metric. Without the limits, only rules and less work count."""
    return comparison._differences.eligibility.gap(policy, other, workload, metric, with_limits=with_limits)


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
    """Mark the rows of ``frame`` that have no interval for one of some reasons."""
    marks = []
    for policy, workload, *key in comparison.frame[KEYS].itertuples(index=False):
        estimate = comparison._differences.estimator.estimate((policy, comparison.baseline), workload, (key[0], key[1]))
        marks.append(estimate is not None and estimate.obstacle in reasons)
    return pd.Series(marks, comparison.frame.index, dtype=bool)


def estimates_of(results: Results, metric: Metric) -> list[Estimate]:
    """Estimate only the differences from the baseline in one metric. Raise PluginError if it fails."""
    grid = Grid(results, baseline_of(results, None))
    known = {metric.name: metric}
    collected = collect(grid, known, diagnose=False)
    for failure in collected.failures.values():
        raise failure
    estimator = Estimator(grid, collected, known)
    return list(filter(None, (estimator.estimate(*cell) for cell in _cells(grid, _parts(collected, known)))))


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


def _cells(grid: Grid, parts: Mapping[str, Sequence[str]]) -> list[_Cell]:
    """List what the rows of ``frame`` compare."""
    others = grid.policies[1:] if grid.baseline in grid.policies else ()
    keys = [(name, part) for name, own in parts.items() for part in own]
    return list(itertools.product([(policy, grid.baseline) for policy in others], grid.workloads, keys))


def _pairs(estimator: Estimator, cells: Sequence[_Cell]) -> pd.DataFrame:
    rows = []
    for sides, workload, key in cells:
        for seed, (value, base) in estimator.pairs(sides, workload, key).items():
            rows.append((sides[0], workload, seed, *key, value, base, value - base))
    return pd.DataFrame(rows, columns=PAIR_COLUMNS)


def _frame(differences: Differences, cells: Sequence[_Cell], collected: Collected) -> pd.DataFrame:
    rows = []
    for sides, workload, key in cells:
        if difference := differences.of(sides, workload, key):
            rows.append(_row(difference, collected) | {"family": PRIMARY if differences.is_primary(key) else SECONDARY})
    return pd.DataFrame(rows, columns=COLUMNS)


def _row(difference: Difference, collected: Collected) -> dict[str, Any]:
    metric = difference.metric
    found = difference.found
    typical = difference.typical
    decision = difference.decision
    is_whole_replay = (difference.workload, ALL_WINDOWS, difference.policy) in collected.values
    pairs = list(difference.pairs.values())
    if is_whole_replay or difference.obstacle is Reason.NO_OWN_REPLAY:
        pairs = [(difference.value, difference.other_value)]
    relative = statistics.relative_difference(*np.array(pairs).T)
    fault = "" if decision.bar is None else decision.bar.gap.fault(decision.bar.policy, decision.bar.other)
    notes = [*_notes(difference, collected, found.n if is_whole_replay else len(difference.pairs)), fault]
    return {
        "policy": difference.policy, "workload": difference.workload, "metric": metric.name, "part": difference.part,
        "title": metric.label(difference.part), "unit": difference.unit, "better": metric.better,
        "value": found.value, "baseline": found.baseline, "diff": found.difference, "lo": found.low, "hi": found.high,
        **dict(zip(("relative", "relative_lo", "relative_hi"), relative, strict=True)),
        "effect": found.effect, "rank_biserial": found.rank_biserial,
        "p": found.p, "p_wilcoxon": found.p_wilcoxon, "p_permutation": found.p_permutation,
        "n": found.n, "method": found.method, "note": "; ".join(filter(None, notes)),
        "typical": typical.estimate, "typical_lo": typical.low, "typical_hi": typical.high,
        "typical_is_relative": typical.is_relative, "p_typical": typical.p,
        **dict(zip(("n_better", "n_tied", "n_worse"), difference.counts, strict=True)),
        "p_holm": decision.p_holm, "p_variants": decision.p_variants, "verdict": decision.name,
        "comparable": decision.bar is None, "why_incomparable": fault,
    }  # fmt: skip


def _notes(difference: Difference, collected: Collected, pairs: int) -> Iterable[str]:
    metric = difference.metric
    yield difference.found.note
    if difference.decision.reason in OBJECTIONS:
        yield difference.decision.reason
    if difference.found.n < pairs:
        yield f"not defined in {pairs - difference.found.n} of {pairs} pairs"
    cell = (difference.workload, difference.policy, str(metric.common), metric.whole_jobs)
    if by_pair := collected.common_pods.get(cell):
        compared, total = by_pair.get(ALL_WINDOWS) or np.mean(list(by_pair.values()), axis=0)
        verb = _COMMON_NOTE.get(str(metric.common), f"with {metric.common}")
        counted = "jobs" if metric.whole_jobs else "pods"
        if compared < total:
            yield f"over the {compared:,.0f} of {total:,.0f} {counted} {verb} under both"
    if overall := difference.overall:
        shown = scale(overall.unit, overall.value, overall.other_value)
        yield f"over all jobs: {change_text(overall.change, shown)}"
