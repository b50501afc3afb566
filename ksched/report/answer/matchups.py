"""Set a policy against each of its opponents: the baseline, the default profile and the best rival."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import combinations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.conflicts import lacks_input
from ksched.report.analysis.difference import Difference, MetricColumn, Sides
from ksched.report.analysis.reasons import Reason
from ksched.report.answer.differences import between
from ksched.report.answer.guardrails import largest_gain, regressions, trade_off_metrics
from ksched.report.answer.leaders import best_first, overtakers
from ksched.report.answer.record import MAX_NAMED_REGRESSIONS, Matchup
from ksched.report.page.numbers import Change

_DEFAULT = "default"
"""The label of kube-scheduler's default profile."""
_OVERALL_COLUMNS = [
    "policy", "other", "metric", "part", "value", "other_value", "diff",
    "typical", "typical_lo", "typical_hi", "typical_is_relative", "n", "p_holm", "p_variants", "verdict",
    "workloads", "opposite", "depends_on",
]  # fmt: skip


def matchups_of(
    comparison: Comparison, column: MetricColumn, variants: Sequence[str], studied: Sequence[str]
) -> Iterator[Matchup]:
    """Compare the first of some ``variants``, which was chosen from them. Those that are ``studied`` are no rivals."""
    policy = variants[0]
    rows = trade_off_metrics(comparison, column)
    for result in _results(comparison, column, variants, studied):
        is_baseline = result.other == comparison.baseline
        losses = []
        # Regressions are left out if the policy loses to this rival, or cannot be compared with it.
        if is_baseline or not (result.is_worse or result.is_void):
            losses = regressions(comparison, policy, result.other, "", rows)
        # A row is a regression against the first opponent only, and is then no gain.
        lost = [loss.column for loss in losses]
        rows = [row for row in rows if row not in lost]
        gain = None
        if is_baseline and studied and (result.is_worse or result.is_noise):
            gain = largest_gain(comparison, result, rows)
        yield Matchup(result, _named(result, losses), gain, _deciding_axes(comparison, result))


def _results(
    comparison: Comparison, column: MetricColumn, variants: Sequence[str], studied: Sequence[str]
) -> Iterator[Difference]:
    policy = variants[0]
    others = [name for name in comparison.policies[1:] if name not in (*variants, *studied)]
    others = [name for name in others if not all(lacks_input(comparison, name, one) for one in comparison.workloads)]
    rivals = [name for name in others if name != _DEFAULT and between(comparison, policy, name, "", column)]
    opponents = [comparison.baseline, *(name for name in others if name == _DEFAULT)]
    if comparison.metrics[column.metric].better != "none" or len(rivals) == 1:
        ranked = best_first(comparison, rivals, column, comparison.workloads)
        opponents += (overtakers(comparison, "", column, policy, ranked) or ranked)[:1]

    for opponent in opponents:
        choices: list[Sides] = []
        result = between(comparison, policy, opponent, "", column)
        # Choosing the best rival works against a win, but in favour of a loss.
        if result is not None and result.is_worse and opponent in rivals:
            choices = [(variant, rival) for variant in variants for rival in rivals]
        elif opponent != comparison.baseline and not studied:  # the results have picked both
            choices = list(combinations([policy, *others], 2))
        yield from filter(None, [between(comparison, policy, opponent, "", column, choices)])


def _named(result: Difference, losses: Sequence[Difference]) -> tuple[Difference, ...]:
    """Select the largest regressions, one for each metric. The table has them all."""
    largest: dict[str, Difference] = {}
    for loss in losses:
        # The result itself names the limit that it breaks.
        if not (result.breach and result.breach.metric == loss.metric.name):
            largest.setdefault(loss.metric.name, loss)  # wasted GPU and CPU time are the same work
    return tuple(largest.values())[:MAX_NAMED_REGRESSIONS]


def _deciding_axes(comparison: Comparison, result: Difference) -> tuple[str, ...]:
    """Name an axis whose values set the opposite cells apart from the others, or else all axes that vary."""
    if result.decision.reason is not Reason.OPPOSITE_SETTINGS:
        return ()
    axes = {cell.workload: comparison.cells[comparison.baseline, cell.workload] for cell in result.cells}
    varied = [name for name in next(iter(axes.values())) if len({own[name] for own in axes.values()}) > 1]
    opposite = {cell.workload for cell in result.opposite_cells}
    agreeing = {cell.workload for cell in result.cells if not cell.is_zero} - opposite
    for name in varied:
        if {axes[workload][name] for workload in opposite}.isdisjoint(axes[one][name] for one in agreeing):
            return (name,)
    return tuple(varied)


def overall_table(matchups: Sequence[Matchup]) -> pd.DataFrame:
    """Build the report's table ``overall``."""
    rows = []
    for matchup in matchups:
        overall = matchup.result
        row: list[object] = [overall.policy, overall.other, overall.metric.name, overall.part]
        row += [overall.value, overall.other_value, overall.value - overall.other_value]
        row += overall.interval or Change(math.nan)
        row += [overall.found.n, overall.decision.p_holm, overall.decision.p_variants, overall.verdict]
        rows.append([*row, len(overall.cells), len(overall.opposite_cells), ", ".join(matchup.depends_on)])
    return pd.DataFrame(rows, columns=_OVERALL_COLUMNS)
