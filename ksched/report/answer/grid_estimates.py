"""Estimate one difference over all cells of a grid, and find the policies that lead it.

Cells that share a seed or a recorded trace share its luck. So each replicate's changes are averaged over the cells,
and the test is across the replicates. Without replicates, it is across the traces that have independent sources.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from statistics import fmean
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.common.significance import SIGNIFICANT, fewest_replicates
from ksched.report.analysis.comparison import INCOMPARABLE, Comparison, change_between
from ksched.report.analysis.conflicts import lacks_input, rule_conflict
from ksched.report.analysis.estimates import changes_of, typical_of
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.variants import PairedTest, corrected_p
from ksched.report.answer.differences import from_baseline, from_rival
from ksched.report.answer.leaders import gaps_beside, mostly_did_less, overtakers
from ksched.report.answer.record import Difference, Evidence, GridResult, MetricColumn, Significance
from ksched.report.page.numbers import Change
from ksched.report.statistics.samples import Floats
from ksched.report.statistics.signed_ranks import TypicalChange, paired_changes
from ksched.report.statistics.trace_bootstrap import TraceChange, trace_change

Pair = tuple[str, str]
"""A policy, and the one that it is compared with."""
_WITHOUT_TEST = (
    Significance.ONE_SEED,
    Significance.FEW,
    Significance.ONE_RUN,
    Significance.ONE_REPLAY,
    Significance.CONTRADICTED,
)


class _Average(NamedTuple):
    """The mean change over some of a pair's ``cells``, as a log ratio or a difference, and its test."""

    cells: list[Difference]
    covered: list[Difference]
    change: float
    is_ratio: bool
    test: PairedTest
    replicate_name: str


class GridEstimates:
    """The overall differences between the policies of a comparison in one metric. Each is computed once."""

    def __init__(self, comparison: Comparison, column: MetricColumn) -> None:
        self._comparison = comparison
        self._column = column
        self._metric = comparison.metrics[column.metric]
        self._averages: dict[Pair, _Average | None] = {}
        rows = (comparison.row(*cell, column.metric, column.part) for cell in comparison.cells)
        self._has_ratios = all(min(row["value"], row["baseline"]) > 0 for row in rows if row and row["diff"])

    def gain(self, policy: str) -> float:
        """Return how much better than the baseline a policy is, as a mean over its cells on one scale for all."""
        comparison = self._comparison
        key = (self._column.metric, self._column.part)
        changes = []
        for row in filter(None, (comparison.row(policy, workload, *key) for workload in comparison.workloads)):
            if self._metric.unit == "%" or not row["diff"]:
                changes.append(row["diff"])
            elif self._has_ratios:
                changes.append(math.log(row["value"] / row["baseline"]))
            else:  # unlike a ratio, this share exists if one side is zero
                changes.append(row["diff"] / (abs(row["value"]) + abs(row["baseline"])))
        mean = fmean(changes) if changes else 0.0
        return -mean if self._metric.better == "lower" else mean

    def is_barred(self, policy: str) -> bool:
        """Return whether a policy may not win in most cells."""
        workloads = self._comparison.workloads
        barred = [name for name in workloads if gaps_beside(self._comparison, policy, name, self._column)]
        uninformed = [name for name in workloads if lacks_input(self._comparison, policy, name)]
        return 2 * len({*barred, *uninformed}) > len(workloads)

    def best_first(self, policies: Sequence[str]) -> list[str]:
        """Order some policies by their gain. Those that may not win come last."""
        return sorted(policies, key=lambda policy: (self.is_barred(policy), -self.gain(policy)))

    def result(self, pair: Pair, rivals: Sequence[Pair] = (), tests: int = 1) -> GridResult | None:
        """Return the overall difference of a pair; None if no cell has one.

        The test is corrected for the ``rivals``, which are the pairs among which the results have chosen this one, and
        for the number of metrics that are tested.
        """
        average = self._average(pair)
        if average is None:
            return None
        # The other side's mean, and that mean after the average change.
        other_value = fmean(cell.other_value for cell in average.covered)
        value = other_value * math.exp(average.change) if average.is_ratio else other_value + average.change
        overall = replace(average.cells[0], workload="", value=value, other_value=other_value, overall=None)
        overall = replace(overall, verdict="undecided", is_comparable=True, is_of_subset=False)
        evidence = _evidence(overall, average, tests, self._corrected_p([pair, *rivals]))
        overall = _with_verdict(replace(overall, evidence=evidence), average.cells)
        return GridResult(overall, tuple(average.cells), len(average.covered), average.replicate_name)

    def leading(self) -> tuple[str, ...]:
        """List the best policy and those that are not significantly behind it; none if that is all of them."""
        comparison = self._comparison
        if len(comparison.policies) < 3 or self._metric.better == "none" or rule_conflict(comparison):
            return ()
        leader, *others = self.best_first(comparison.policies)
        if self.is_barred(leader) or mostly_did_less(comparison, leader):
            return ()
        if any(overtakers(comparison, workload, self._column, leader, others) for workload in comparison.workloads):
            return ()
        pairs = [(leader, other) for other in others]
        results = {other: self.result((leader, other), pairs) for other in others}
        behind = {other for other, result in results.items() if result and result.difference.verdict == "better"}
        if not behind:
            return ()
        level = [other for other in others if other not in behind and results[other] and not self.is_barred(other)]
        return (leader, *(other for other in level if not mostly_did_less(comparison, other)))

    def _corrected_p(self, pairs: Sequence[Pair]) -> dict[Pair, float]:
        averages = {repr(pair): self._average(pair) for pair in pairs}
        corrected = corrected_p(self._metric, {name: average.test for name, average in averages.items() if average})
        return {pair: corrected[repr(pair)] for pair in pairs if repr(pair) in corrected}

    def _average(self, pair: Pair) -> _Average | None:
        if pair not in self._averages:
            differences = (self._difference(pair, workload) for workload in self._comparison.workloads)
            cells = [cell for cell in differences if cell is not None]
            self._averages[pair] = _average(self._comparison, cells) if cells else None
        return self._averages[pair]

    def _difference(self, pair: Pair, workload: str) -> Difference | None:
        comparison = self._comparison
        if any(lacks_input(comparison, policy, workload) for policy in pair):
            return None
        own, other = (from_baseline(comparison, policy, workload, self._column) for policy in pair)
        if pair[1] == comparison.baseline:
            return own
        if other is None:
            return None
        if pair[0] == comparison.baseline:
            own = replace(other, policy=comparison.baseline, value=other.other_value)
        return None if own is None else from_rival(comparison, own, other, choices=1)


def _average(comparison: Comparison, cells: list[Difference]) -> _Average:
    """Average the cells whose replicates can test them. If there are none, average all, and test across traces."""
    first = cells[0]
    key = (first.metric.name, first.part)
    tests = {cell.workload: change_between(comparison, cell.workload, key, cell.policy, cell.other) for cell in cells}
    differing = [cell for cell in cells if not cell.is_zero]
    tested = [cell for cell in cells if not math.isnan(tests[cell.workload].typical.p)]
    kinds = {type(tests[cell.workload].typical) for cell in tested}
    if len(kinds) != 1:  # the draws of a recorded trace are no replicates, so they cannot be averaged with any
        return _across_traces(comparison, cells)
    covered = [cell for cell in cells if cell in tested or cell not in differing]
    pairs = pd.concat({cell.workload: tests[cell.workload].pairs for cell in tested})
    changes, is_ratio = changes_of(first.metric, pairs)
    of_cells, has_ratios = _cell_changes(covered, is_ratio)
    if is_ratio and not has_ratios:
        changes = (pairs.iloc[:, 0] - pairs.iloc[:, 1]).dropna()
    # A cell in which the policies tie counts as no change in every replicate.
    by_replicate = changes.groupby(level=-1).mean() * len(tested) / len(covered)
    change = float(of_cells.mean())
    averaged = _as_pairs(by_replicate, has_ratios)
    values, references = averaged.to_numpy().T
    typical = typical_of(first.metric, values, references)
    if kinds == {TraceChange}:
        on_trace = (math.exp(change), 1.0) if has_ratios else (change, 0.0)
        typical = trace_change(on_trace, values, references, relative=has_ratios)
    return _Average(cells, covered, change, has_ratios, PairedTest(typical, averaged), comparison.replicate_name)


def _across_traces(comparison: Comparison, cells: list[Difference]) -> _Average:
    metric = cells[0].metric
    changes, is_ratio = _cell_changes(cells, metric.unit != "%")
    sources = [_source(comparison, cell) for cell in cells]
    by_source = pd.Series(changes).groupby(np.array(sources)).mean()
    averaged = _as_pairs(by_source, is_ratio)
    typical = TypicalChange()
    if len(by_source) >= fewest_replicates():
        typical = typical_of(metric, *averaged.to_numpy().T)
    return _Average(cells, cells, float(changes.mean()), is_ratio, PairedTest(typical, averaged), "trace")


def _source(comparison: Comparison, cell: Difference) -> str:
    """Name what a cell's trace was made from. Edits of one trace, and generators with one seed, have the same."""
    trace = next((run.trace for run in comparison.runs[cell.workload].get(cell.policy, ())), {})
    return f"seed {trace.get('generator_seed')}" if trace.get("synthetic") else str(trace.get("name"))


def _cell_changes(cells: Sequence[Difference], relative: bool) -> tuple[Floats, bool]:
    values = np.array([cell.other_value if cell.is_zero else cell.value for cell in cells])
    references = np.array([cell.other_value for cell in cells])
    return paired_changes(values, references, relative=relative, offset=0.0)


def _as_pairs(changes: pd.Series[float], is_ratio: bool) -> pd.DataFrame:
    """Express changes as the values of two policies, which the tests take."""
    if is_ratio:
        return pd.DataFrame({"value": np.exp(changes), "baseline": 1.0})
    return pd.DataFrame({"value": changes, "baseline": 0.0})


def _evidence(overall: Difference, average: _Average, tests: int, p_values: Mapping[Pair, float]) -> Evidence:
    test = average.test.typical
    differing = [cell for cell in average.cells if not cell.is_zero]
    if math.isnan(test.p):
        if not differing:
            return Evidence(Significance.EQUAL)
        # What keeps a cell from a verdict keeps the grid from one too.
        own = differing[0].evidence
        significance = own.significance if own.significance in _WITHOUT_TEST else Significance.UNTESTED
        return Evidence(significance, own.reason, own.replicates if significance is Significance.FEW else 1)

    wins, losses = (test.lower, test.higher) if overall.metric.better == "lower" else (test.higher, test.lower)
    evidence = Evidence(
        Significance.OPEN,
        replicates=len(average.test.pairs),
        wins=wins,
        ties=test.tied,
        losses=losses,
        typical=None if math.isnan(test.low) else Change(test.estimate, test.low, test.high, test.is_relative),
        is_resampled=isinstance(test, TraceChange),
        p_holm=min(test.p * tests, 1.0),
        tests=tests,
        p_variants=p_values.get((overall.policy, overall.other), math.nan),
        variants=max(len(p_values), 1),
    )
    if test.p >= SIGNIFICANT:
        return evidence
    if (test.estimate < 0) != (average.change < 0):
        return replace(evidence, significance=Significance.CONTRADICTED, reason=Reason.OPPOSITE_MEANS)
    for cell in differing:
        if cell.is_worse == overall.is_worse and (cell.overall or cell.evidence.reason is Reason.NOT_OVERALL):
            return replace(evidence, significance=Significance.CONTRADICTED, reason=Reason.NOT_OVERALL)
    if evidence.p_holm >= SIGNIFICANT or evidence.p_variants >= SIGNIFICANT:
        return replace(evidence, significance=Significance.LIKELY)
    return replace(evidence, significance=Significance.SHOWN)


def _with_verdict(overall: Difference, cells: Sequence[Difference]) -> Difference:
    if overall.evidence.significance is Significance.EQUAL:
        return replace(overall, verdict="equal")
    if any(not cell.is_comparable and cell.is_worse == overall.is_worse for cell in cells):
        return replace(overall, verdict=INCOMPARABLE, is_comparable=False)
    if overall.evidence.significance is not Significance.SHOWN:
        return overall
    if overall.metric.better == "none":
        return replace(overall, verdict="higher" if overall.value > overall.other_value else "lower")
    return replace(overall, verdict="worse" if overall.is_worse else "better")
