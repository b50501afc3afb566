"""Build the answer to a comparison. Everything that a headline states is decided here."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from ksched.common import features
from ksched.question import FILL, IDLE, WAITS
from ksched.report.analysis.comparison import Comparison, gap_between
from ksched.report.analysis.conflicts import has_nothing_to_judge, lacks_input, missing_inputs
from ksched.report.analysis.grid import labelled
from ksched.report.analysis.judge import COUNTS_OF_JOBS, Gap, Shortfall, harmed_services
from ksched.report.analysis.panel import stored_ranking
from ksched.report.analysis.risks import Harm, risk_metrics
from ksched.report.analysis.rules import Conflict
from ksched.report.answer.assumptions import assumptions_of
from ksched.report.answer.columns import (
    answer_column,
    cells_of,
    columns_of,
)
from ksched.report.answer.crossings import curves_of
from ksched.report.answer.differences import from_baseline, from_rival, recorded_value, value_placed_again
from ksched.report.answer.grid_estimates import GridEstimates, withdrawn
from ksched.report.answer.guardrails import largest_gain, regressions, summary_rows, trade_off_metrics
from ksched.report.answer.leaders import (
    focused_policies,
    gains,
    is_unfit,
    overtakers,
    standings,
)
from ksched.report.answer.record import (
    Answer,
    Bar,
    Difference,
    Finding,
    GridResult,
    MetricColumn,
    Obstacle,
    Significance,
)
from ksched.report.answer.selection import best_of, by_swept_policy, costs_against
from ksched.report.answer.validity import cannot_separate, collect_warnings
from ksched.report.data.results import POLICY_AXIS, SEED_AXIS
from ksched.report.page.numbers import listed

MAX_SUBJECTS = 3
"""With more policies under study, the answer is about the best of them."""


def build_answer(comparison: Comparison) -> Answer:
    """Turn a comparison into its answer."""
    column = answer_column(comparison)
    obstacle, details = _obstacle(comparison, column)
    studied = focused_policies(comparison)
    is_study = bool(studied)
    # A policy under study gets its figures even if all are equal.
    if is_study and obstacle is Obstacle.NO_DIFFERENCE:
        obstacle = None

    trade_offs = trade_off_metrics(comparison, column)
    estimates = GridEstimates(comparison, column)
    findings: list[Finding] = []
    if obstacle is None:
        for policy, chosen_from in _subjects(comparison, column, studied).items():
            own = []
            for workload in comparison.workloads:
                if result := from_baseline(comparison, policy, workload, column):
                    costs = regressions(comparison, policy, comparison.baseline, workload, trade_offs)
                    finding = _finding(comparison, result, tuple(costs), is_study)
                    own.append(replace(finding, chosen_from=chosen_from))
            findings += _with_gains(comparison, estimates, own, trade_offs) if is_study else own

    subjects = [finding.result.policy for finding in findings]
    rows = tuple(summary_rows(comparison, column))
    is_grid = bool(findings) and len(comparison.workloads) > 1
    panel = _panel_of(comparison, column, estimates)
    answer = Answer(
        column,
        comparison.baseline,
        {workload: workload_title(comparison, workload) for workload in comparison.workloads},
        comparison.replicate_name,
        findings=tuple(findings),
        is_baseline_best=bool(findings) and not is_study and _is_baseline_best(comparison, column),
        obstacle=obstacle,
        details=details,
        bars=tuple(_bars(comparison, column, subjects)),
        refusals=comparison.refusals,
        leading=estimates.leading() if is_grid else (),
        assumptions=assumptions_of(comparison, column, findings, rows),
        compared=() if POLICY_AXIS in comparison.compared else comparison.compared,
        columns=rows,
        service_columns=rows if _is_about_services(comparison, findings) else (),
        curves=curves_of(comparison, column, subjects) if subjects else (),
        missing_inputs=tuple(missing_inputs(comparison)),
        grid_results=tuple(_grid_results(comparison, estimates, findings, studied)) if is_grid else (),
        workload_noun="workload"
        if len(comparison.results.axes.get("trace", ())) == len(comparison.workloads)
        else "setting",
        best_built_in=panel.best,
        panel_size=panel.size,
        panel_cell=panel.part,
        panel_ties=panel.ties,
    )
    return replace(answer, warnings=tuple(collect_warnings(comparison, answer)))


def _with_gains(
    comparison: Comparison, estimates: GridEstimates, findings: list[Finding], rows: Sequence[MetricColumn]
) -> list[Finding]:
    """Add the largest gains to the findings of one policy, if its overall result is worse or unchanged."""
    result = findings[0].result
    if len(findings) > 1 and (overall := estimates.result((result.policy, result.other))):
        result = overall.difference
    if not (result.is_worse or result.is_noise):
        return findings
    # A metric that is a trade-off on one workload is no gain of the policy, whatever it does on the others.
    costs = {(cost.metric.name, cost.part) for finding in findings for cost in finding.costs if cost.is_notable}
    rows = [row for row in rows if (row.metric, row.part) not in costs]
    return [replace(finding, gain=largest_gain(comparison, finding.result, rows)) for finding in findings]


class _Panel(NamedTuple):
    """What a panel has shown, as the attributes of :class:`Answer` describe it."""

    size: int = 0
    part: str = ""
    ties: tuple[str, ...] = ()
    best: str = ""


def _panel_of(comparison: Comparison, column: MetricColumn, estimates: GridEstimates) -> _Panel:
    """Name the best built-in policy only if it is alone ahead on all that the summary covers."""
    ranking = stored_ranking(comparison.results)
    if ranking is None or ranking.metric != column.metric:
        return _Panel()
    members = [one.policy for one in ranking.standings if one.part == column.part and one.value is not None]
    places = [f"{axis} {value}" for axis, value in ranking.axes.items() if axis not in comparison.variants]
    if part := ", ".join(filter(None, [*places, ranking.replicate])):
        return _Panel(len(members), part)
    leaders = ranking.leaders(comparison.metrics[column.metric], column.part)
    if len(leaders) > 1:
        return _Panel(len(members), ties=tuple(leaders))
    # The summary compares the jobs that both policies completed.
    shown = [policy for policy in comparison.policies if policy in members]
    if not leaders or estimates.best_first(shown, is_unfit)[:1] != leaders:
        return _Panel(len(members))
    return _Panel(len(members), best=leaders[0])


def _grid_results(
    comparison: Comparison, estimates: GridEstimates, findings: Sequence[Finding], studied: Sequence[str]
) -> Iterator[GridResult]:
    """Compare each policy of the summary with the baseline, and one under study with the best of the others too."""
    baseline = comparison.baseline
    rivals = estimates.best_first([name for name in comparison.policies[1:] if name not in studied], is_unfit)
    for policy in dict.fromkeys(finding.result.policy for finding in findings):
        own = [finding for finding in findings if finding.result.policy == policy]
        # The best of several policies or variants has had several chances.
        variants = [policy] if studied and own[0].chosen_from == 1 else studied or comparison.policies[1:]
        tests = max(1, *(finding.result.evidence.tests for finding in own))
        result = estimates.result((policy, baseline), [(variant, baseline) for variant in variants], tests)
        if result is None:
            continue
        results = [_without_winner(result) if any(finding.opposite for finding in own) else result]
        if studied and rivals and result.difference.metric.better != "none":
            # Choosing the best rival works against a win, but in favour of a loss.
            is_behind = estimates.gain(policy) < estimates.gain(rivals[0])
            pairs = [(variant, rival) for variant in variants for rival in (rivals if is_behind else rivals[:1])]
            results += filter(None, [estimates.result((policy, rivals[0]), pairs, tests)])
            is_stronger = estimates.gain(rivals[0]) > 0 and not estimates.is_barred(rivals[0], is_unfit)
            if is_stronger and not result.difference.is_worse:
                results.reverse()
        yield from results


def _without_winner(result: GridResult) -> GridResult:
    """Withdraw a verdict on the capacity in one resource, since only prices can weigh it against another."""
    return result._replace(difference=withdrawn(result.difference, "another resource changes the other way"))


def _is_about_services(comparison: Comparison, findings: Sequence[Finding]) -> bool:
    """Return whether the replays model what services risk, and jobs' times are not the subject."""
    if not findings or findings[0].harms is None or comparison.question.topic is WAITS:
        return False
    return any(table in run.counts for run in comparison.results.finished for table in ("usage", "faults", "traffic"))


def workload_title(comparison: Comparison, workload: str) -> str:
    """Name a workload for a reader. The value of a single axis gets that axis's name: "load 1.5", "overhead 5s"."""
    of_runs = (*comparison.compared, *comparison.variants, SEED_AXIS)
    varied = [axis for axis, values in comparison.results.axes.items() if len(values) > 1 and axis not in of_runs]
    if len(varied) != 1:
        return workload
    (axis,) = varied
    if re.fullmatch(r"[\d.]+%?", workload):
        return f"{axis} {workload}"
    return workload if axis == "workload" else labelled(axis, workload)


def _obstacle(comparison: Comparison, column: MetricColumn) -> tuple[Obstacle | None, str]:
    if comparison.declared and not comparison.primary and not comparison.refusals:
        return Obstacle.NO_VALUE, listed(comparison.question.metrics)
    if len(comparison.policies) < 2:
        return Obstacle.ONE_POLICY, comparison.policies[0]
    if not len(comparison.frame):
        return Obstacle.NO_PAIRS, ""
    if all(has_nothing_to_judge(comparison, workload) for workload in comparison.workloads):
        return Obstacle.MISSING_INPUT, ""
    differences = [from_baseline(comparison, *cell, column) for cell in cells_of(comparison)]
    if not any(differences):
        return Obstacle.UNDEFINED, comparison.metrics[column.metric].noun(column.part)
    if cannot_separate(comparison) and not any(one and one.overall for one in differences):
        return Obstacle.NO_DIFFERENCE, ""
    return None, ""


def _subjects(comparison: Comparison, column: MetricColumn, studied: Sequence[str]) -> dict[str, int]:
    """Map each policy that the answer is about to the number of variants from which it was chosen."""
    workloads = comparison.workloads
    defined = {policy for workload in workloads for policy in gains(comparison, workload, column)}
    policies = [policy for policy in studied or comparison.policies if policy in defined]
    informed = [one for one in policies if not all(lacks_input(comparison, one, workload) for workload in workloads)]
    policies = informed or policies
    if comparison.metrics[column.metric].better == "none":
        return dict.fromkeys(policies[:MAX_SUBJECTS], 1)
    groups = list(by_swept_policy(comparison, policies).values())
    if not studied:
        best = best_of(comparison, policies, column, workloads)
        return {best: next(len(group) for group in groups if best in group)}
    if len(groups) > MAX_SUBJECTS:
        groups = [policies]
    return {best_of(comparison, group, column, workloads): len(group) for group in groups}


def _is_baseline_best(comparison: Comparison, column: MetricColumn) -> bool:
    if comparison.metrics[column.metric].better == "none":
        return False
    if comparison.results.failed:  # a policy without values may be better
        return False
    baseline = comparison.baseline
    for workload in comparison.workloads:
        if has_nothing_to_judge(comparison, workload):
            return False
        if overtakers(comparison, workload, column, baseline, comparison.policies[1:]):
            return False
        for policy, gain in gains(comparison, workload, column).items():
            result = from_baseline(comparison, policy, workload, column)
            assert result is not None
            # A policy is ahead unless it is barred, and the baseline only if it is not.
            if (gain > 0) == result.is_comparable and not result.is_zero:
                return False
            if gap_between(comparison, baseline, policy, workload, None):
                return False
            if _opposite(comparison, result):
                return False
    return True


def _finding(comparison: Comparison, result: Difference, costs: tuple[Difference, ...], is_study: bool) -> Finding:
    rival = _against_rival(comparison, result, is_study)
    has_lead = not result.is_zero and result.evidence.significance is not Significance.OPEN
    is_offset = has_lead and result.overall is not None
    # A policy that was chosen as the best needs no word on the others, unless its lead is in doubt. On a filled
    # cluster, the next best is a published score that readers know.
    if rival and not is_study and comparison.question.topic is not FILL:
        is_offset |= rival.evidence.significance is Significance.CONTRADICTED
        beats_baseline = not replace(result, value=rival.other_value).is_worse
        # The sentence on the best variant compares it with the others.
        is_variant = len(by_swept_policy(comparison, [result.policy, rival.other])) == 1 and bool(comparison.variants)
        if rival.verdict == "better" or not rival.is_comparable or not beats_baseline or is_variant:
            rival = None
    rival_costs = []
    if rival and not rival.is_worse:
        rival_costs = costs_against(comparison, result.policy, rival.other, result.workload, result.column)
    return Finding(
        result,
        costs,
        rival,
        is_offset,
        _outlasts_periods(comparison, result),
        _opposite(comparison, result),
        recorded_value(comparison, result.workload, result.column),
        value_placed_again(comparison, result),
        tuple(rival_costs),
        harms=_harms(comparison, result),
        measured_risks=_measured_risks(comparison, result),
        patches=next(filter(None, (module.patches(comparison, result) for module in features.advisers())), None),
        is_rival_stronger=is_study and rival is not None and _is_stronger(comparison, rival.other, result),
    )


def _is_stronger(comparison: Comparison, rival: str, result: Difference) -> bool:
    """Return whether a rival may win, and beats the baseline, on which the policy under study gains."""
    if result.metric.better == "none":
        return False
    if result.is_worse or result.is_zero or not result.is_comparable:
        return False
    if is_unfit(comparison, rival, result.workload, result.column):
        return False
    return gains(comparison, result.workload, result.column)[rival] > 0


def _measured_risks(comparison: Comparison, result: Difference) -> dict[str, float]:
    rows = {name: comparison.row(result.policy, result.workload, name) for name in risk_metrics()}
    return {name: row["value"] for name, row in rows.items() if row}


def _harms(comparison: Comparison, result: Difference) -> tuple[Harm, ...] | None:
    if not any(comparison.metrics[name].by_service for name, _ in comparison.defined):
        return None
    return tuple(harms_of(comparison, result.policy, result.workload))


def harms_of(comparison: Comparison, policy: str, workload: str) -> list[Harm]:
    """List the services that are worse off under a policy than under the baseline, the most harmed first."""
    own, baseline = (comparison._records.of(side, workload) for side in (policy, comparison.baseline))
    return harmed_services(own, baseline, comparison._limits)


def _opposite(comparison: Comparison, result: Difference) -> Difference | None:
    """Find a tested resource in which the capacity changes the other way. Only prices can weigh one against another."""
    if not result.metric.part_units or result.is_zero:
        return None
    for column in columns_of(comparison, (key for key in comparison.primary if key[0] == result.metric.name)):
        other = from_baseline(comparison, result.policy, result.workload, column)
        if other is not None and not other.is_zero and other.is_worse != result.is_worse:
            return other
    return None


def _against_rival(comparison: Comparison, result: Difference, is_study: bool) -> Difference | None:
    """Compare a policy with the best of those that are neither under study nor the baseline."""
    studied = focused_policies(comparison) if is_study else [result.policy]
    rivals = [name for name in standings(comparison, result.workload, result.column) if name not in studied]
    rivals = [name for name in rivals if not lacks_input(comparison, name, result.workload)]
    can_choose = result.metric.better != "none" or (is_study and len(rivals) == 1)
    if not (rivals and can_choose):
        return None
    passing = overtakers(comparison, result.workload, result.column, result.policy, rivals)
    rival = from_baseline(comparison, (passing or rivals)[0], result.workload, result.column)
    assert rival is not None
    if is_study:
        # Choosing the best rival works against a win, but in favour of a loss.
        is_behind = replace(result, other_value=rival.value).is_worse
        return from_rival(comparison, result, rival, len(rivals) if is_behind else 1, studied)
    return from_rival(comparison, result, rival, math.comb(len(rivals) + 1, 2))


def _outlasts_periods(comparison: Comparison, result: Difference) -> bool:
    """Return whether separate periods show less than half of the whole replay's change."""
    if result.workload not in comparison.separate or result.is_zero or result.metric.tested_by != "separate_periods":
        return False
    pairs = comparison.paired_values(result.policy, result.workload, result.metric.name, result.part).dropna()
    if not len(pairs):
        return False
    in_periods = replace(result, value=pairs["value"].mean(), other_value=pairs["baseline"].mean()).change
    typical = result.evidence.typical
    if typical and typical.is_relative == result.change.is_relative:
        in_periods = typical
    return in_periods.size / result.change.size < 0.5


def _bars(comparison: Comparison, column: MetricColumn, subjects: Sequence[str]) -> Iterator[Bar]:
    """Judge each policy against the baseline, and the baseline against the ``subjects`` of the answer."""
    baseline = comparison.baseline
    pairs = [(baseline, policy) for policy in dict.fromkeys(subjects)]
    pairs += [(policy, baseline) for policy in comparison.policies[1:]]
    barred = set()
    for policy, other in pairs:
        gaps = {name: _gap(comparison, policy, other, name, column) for name in comparison.workloads}
        workloads = tuple(name for name in gaps if gaps[name])
        gap = next(filter(None, gaps.values()), None)
        if gap is not None and policy not in barred:
            barred.add(policy)
            yield Bar(policy, other, gap, workloads)
        elif gap is None and column.metric in COUNTS_OF_JOBS:
            yield from _forgone_work(comparison, policy, other, column)


def _gap(comparison: Comparison, policy: str, other: str, workload: str, column: MetricColumn) -> Gap | None:
    """Return the gap of a policy that the answer states as a bar."""
    # That a policy placed no pod, or lacked an input, is stated with its reason.
    if (policy, workload) in comparison.refusals:
        return None
    is_ahead = _is_ahead(comparison, policy, other, workload, column)
    gap = gap_between(comparison, policy, other, workload, comparison.metrics[column.metric] if is_ahead else None)
    if isinstance(gap, Conflict):
        is_uninformed = lacks_input(comparison, policy, workload) or lacks_input(comparison, other, workload)
        return None if is_uninformed or policy == comparison.baseline else gap
    # Idle capacity is itself work not done.
    if isinstance(gap, Shortfall) and (column.metric, column.part) == (IDLE, gap.measure):
        return None
    return gap


def _is_ahead(comparison: Comparison, policy: str, other: str, workload: str, column: MetricColumn) -> bool:
    gain = {comparison.baseline: 0.0, **gains(comparison, workload, column)}
    return comparison.metrics[column.metric].better != "none" and gain.get(policy, math.nan) > gain.get(other, math.nan)


def _forgone_work(comparison: Comparison, policy: str, other: str, column: MetricColumn) -> Iterator[Bar]:
    """Yield the smaller volume of work with which a policy is ahead of another in a count of jobs."""
    ahead = [name for name in comparison.workloads if _is_ahead(comparison, policy, other, name, column)]
    gaps = {name: gap for name in ahead if (gap := gap_between(comparison, policy, other, name, None))}
    if gaps:
        yield Bar(policy, other, next(iter(gaps.values())), tuple(gaps), is_trade_off=True)
