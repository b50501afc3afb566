"""Estimate one difference over all cells of a grid, and find the policies that lead it.

Each policy's value is its mean over the cells. Cells that share a seed or a recorded trace share its luck, so they are
averaged within each replicate, and these means are tested like the values of one workload. Without replicates, the
test is across the traces that have independent sources.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from statistics import fmean
from typing import NamedTuple

import numpy as np
import pandas as pd

from ksched.common.significance import fewest_replicates
from ksched.report.analysis.comparison import Comparison, change_between, verdict_after
from ksched.report.analysis.conflicts import lacks_input
from ksched.report.analysis.estimates import typical_of
from ksched.report.analysis.judge import Breach
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.variants import PairedTest, corrected_p
from ksched.report.answer.differences import from_baseline, from_rival, with_obstacle_of, with_test
from ksched.report.answer.leaders import bar_of, gains, mostly_did_less, overtakers
from ksched.report.answer.record import Difference, Evidence, GridResult, MetricColumn, Significance
from ksched.report.page.numbers import Change

Pair = tuple[str, str]
"""A policy, and the one that it is compared with."""
Check = Callable[[Comparison, str, str, MetricColumn], object]
"""Returns a true value if a policy is disqualified on a workload."""
_OVERALL_COLUMNS = [
    "policy", "other", "metric", "part", "value", "other_value", "diff",
    "typical", "typical_lo", "typical_hi", "typical_is_relative", "n", "p_holm", "p_variants", "verdict",
    "workloads", "opposite", "depends_on",
]  # fmt: skip


class _Mean(NamedTuple):
    """A pair's difference in each cell, and the test of their mean across the replicates of this name."""

    cells: list[Difference]
    test: PairedTest
    replicate_name: str


class GridEstimates:
    """The overall differences between the policies of a comparison in one metric. Each is computed once."""

    def __init__(self, comparison: Comparison, column: MetricColumn) -> None:
        self._comparison = comparison
        self._column = column
        self._metric = comparison.metrics[column.metric]
        self._means: dict[Pair, _Mean | None] = {}

    def gain(self, policy: str) -> float:
        """Return how much better than the baseline a policy is, as a mean over its cells."""
        by_cell = (gains(self._comparison, workload, self._column) for workload in self._comparison.workloads)
        return fmean([gain[policy] for gain in by_cell if policy in gain] or [0.0])

    def is_barred(self, policy: str, check: Check = bar_of) -> bool:
        """Return whether a policy fails a check in most cells."""
        workloads = self._comparison.workloads
        barred = [name for name in workloads if check(self._comparison, policy, name, self._column)]
        return 2 * len(barred) > len(workloads)

    def best_first(self, policies: Sequence[str], check: Check = bar_of) -> list[str]:
        """Order some policies by their gain. Those that fail a check in most cells come last.

        Means over different cells rank nothing, so a policy that lacks a value in a cell follows those that have all.
        """
        ranks = {name: (self.is_barred(name, check), self._count_missing(name), -self.gain(name)) for name in policies}
        return sorted(policies, key=ranks.__getitem__)

    def _count_missing(self, policy: str) -> int:
        comparison = self._comparison
        key = (self._column.metric, self._column.part)
        return sum(math.isnan(comparison.mean(policy, workload, *key)) for workload in comparison.workloads)

    def result(self, pair: Pair, rivals: Sequence[Pair] = (), tests: int = 1) -> GridResult | None:
        """Return the overall difference of a pair; None if no cell has one.

        The test is corrected for the ``rivals``, which are the pairs among which the results have chosen this one, and
        for the number of metrics that are tested.
        """
        mean = self._mean(pair)
        if mean is None:
            return None
        cells = mean.cells
        value = fmean(cell.other_value if cell.is_zero else cell.value for cell in cells)
        other_value = fmean(cell.other_value for cell in cells)
        overall = replace(cells[0], workload="", value=value, other_value=other_value, overall=None)
        overall = replace(overall, is_comparable=True, is_of_subset=False, bar=None)
        p_variants = self._corrected_p([pair, *rivals])
        overall = with_test(overall, mean.test, tests, p_variants.get(pair, math.nan), len(p_variants))

        result = GridResult(overall, tuple(cells), len(cells), mean.replicate_name)
        if _is_split(result):
            result = result._replace(depends_on=self._deciding_axes(result))
        return result._replace(difference=_qualified(result))

    def leading(self) -> tuple[str, ...]:
        """List the best policy and those that are not significantly behind it; none if that is all of them."""
        comparison = self._comparison
        if len(comparison.policies) < 3 or self._metric.better == "none":
            return ()
        leader, *others = self.best_first(comparison.policies)
        if self.is_barred(leader) or mostly_did_less(comparison, leader, others):
            return ()
        if any(overtakers(comparison, workload, self._column, leader, others) for workload in comparison.workloads):
            return ()
        pairs = [(leader, other) for other in others]
        results = {other: self.result((leader, other), pairs) for other in others}
        behind = {other for other, result in results.items() if result and result.difference.verdict == "better"}
        if not behind:
            return ()
        # A significant lead whose verdict was withdrawn is no tie.
        if any(one and one.difference.evidence.significance is Significance.CONTRADICTED for one in results.values()):
            return ()
        level = [other for other in others if other not in behind and results[other] and not self.is_barred(other)]
        return (leader, *(other for other in level if not mostly_did_less(comparison, other, comparison.policies)))

    def _deciding_axes(self, result: GridResult) -> tuple[str, ...]:
        """Name an axis whose values set the opposite cells apart from the others, or else all axes that vary."""
        comparison = self._comparison
        axes = {cell.workload: comparison.cells[comparison.baseline, cell.workload] for cell in result.cells}
        varied = [name for name in next(iter(axes.values())) if len({own[name] for own in axes.values()}) > 1]
        opposite = {cell.workload for cell in result.opposite}
        agreeing = {cell.workload for cell in result.cells if not cell.is_zero} - opposite
        for name in varied:
            if {axes[workload][name] for workload in opposite}.isdisjoint(axes[one][name] for one in agreeing):
                return (name,)
        return tuple(varied)

    def _corrected_p(self, pairs: Sequence[Pair]) -> dict[Pair, float]:
        means = {repr(pair): self._mean(pair) for pair in pairs}
        corrected = corrected_p(self._metric, {name: mean.test for name, mean in means.items() if mean})
        return {pair: corrected[repr(pair)] for pair in pairs if repr(pair) in corrected}

    def _mean(self, pair: Pair) -> _Mean | None:
        if pair not in self._means:
            differences = (self._difference(pair, workload) for workload in self._comparison.workloads)
            cells = [cell for cell in differences if cell is not None]
            self._means[pair] = _test_mean(self._comparison, cells) if cells else None
        return self._means[pair]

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


def _test_mean(comparison: Comparison, cells: list[Difference]) -> _Mean:
    first = cells[0]
    workloads = [cell.workload for cell in cells]
    test = change_between(comparison, workloads, (first.metric.name, first.part), first.policy, first.other)
    sources = [_source(comparison, cell) for cell in cells]
    if not math.isnan(test.typical.p) or len(set(sources)) < fewest_replicates():
        return _Mean(cells, test, comparison.replicate_name)
    values = pd.DataFrame([(cell.other_value if cell.is_zero else cell.value, cell.other_value) for cell in cells])
    by_source = values.groupby(np.array(sources)).mean()
    return _Mean(cells, PairedTest(typical_of(first.metric, *by_source.to_numpy().T), by_source), "trace")


def _source(comparison: Comparison, cell: Difference) -> str:
    """Name what a cell's trace was made from. Edits of one trace, and generators with one seed, have the same."""
    trace = next((run.trace for run in comparison.runs[cell.workload].get(cell.policy, ())), {})
    return f"seed {trace.get('generator_seed')}" if trace.get("synthetic") else str(trace.get("name"))


def _is_split(result: GridResult) -> bool:
    """Return whether most cells point the other way than the mean, or half of them do by more than noise."""
    differences = (result.difference, *result.cells)
    if all(one.evidence.significance is Significance.OPEN for one in differences):  # chance may decide each direction
        return False
    opposite = result.opposite
    agreeing = sum(not cell.is_zero for cell in result.cells) - len(opposite)
    # Gains and losses that cancel out leave the mean without a direction, whichever are more.
    if len(opposite) == agreeing or result.difference.is_zero:
        return not all(cell.is_noise for cell in opposite)
    return len(opposite) > agreeing


def _qualified(result: GridResult) -> Difference:
    """Let what keeps the cells from a verdict keep their mean from one too."""
    overall = result.difference
    differing = [cell for cell in result.cells if not cell.is_zero]
    if not differing:
        return replace(overall, verdict="equal", evidence=Evidence(Significance.EQUAL))
    agreeing = [cell for cell in differing if cell not in result.opposite]
    overall = with_obstacle_of(overall, differing)
    if overall.evidence.significance is Significance.SHOWN:
        if any(cell.overall or cell.evidence.reason is Reason.NOT_OVERALL for cell in agreeing):
            overall = withdrawn(overall, Reason.NOT_OVERALL)
        elif result.depends_on:
            overall = withdrawn(overall, Reason.OPPOSITE_SETTINGS)
    bars = [cell.bar for cell in agreeing if cell.bar is not None]
    if not bars:
        return overall
    # A reason that voids the result comes before a trade-off.
    first = min(bars, key=lambda bar: isinstance(bar.gap, Breach))
    others = [bar.workloads[0] for bar in bars if bar is not first]
    bar = first._replace(workloads=(*first.workloads, *others))
    return replace(overall, verdict=verdict_after(bar.gap), is_comparable=False, bar=bar)


def withdrawn(difference: Difference, reason: str) -> Difference:
    """Take the verdict from a difference, because of an objection."""
    evidence = replace(difference.evidence, significance=Significance.CONTRADICTED, reason=reason)
    return replace(difference, verdict="undecided", evidence=evidence)


def overall_table(results: Sequence[GridResult]) -> pd.DataFrame:
    """Build the report's table ``overall``."""
    rows = []
    for result in results:
        overall = result.difference
        typical = overall.evidence.typical or Change(math.nan)
        row: list[object] = [overall.policy, overall.other, overall.metric.name, overall.part]
        row += [overall.value, overall.other_value, overall.value - overall.other_value]
        row += [typical.size, typical.low, typical.high, typical.is_relative]
        row += [overall.evidence.replicates, overall.evidence.p_holm, overall.evidence.p_variants, overall.verdict]
        rows.append([*row, result.covered, len(result.opposite), ", ".join(result.depends_on)])
    return pd.DataFrame(rows, columns=_OVERALL_COLUMNS)
