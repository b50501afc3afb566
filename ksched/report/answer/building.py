"""Build the answer to a comparison. It selects what a headline states, and decides no verdict."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from ksched.common import features
from ksched.question import IDLE, WAITS
from ksched.report.analysis.comparison import Comparison, gap_between
from ksched.report.analysis.conflicts import has_nothing_to_judge, lacks_input, missing_inputs
from ksched.report.analysis.difference import Bar, Difference, MetricColumn
from ksched.report.analysis.grid import labelled
from ksched.report.analysis.judge import COUNTS_OF_JOBS, Breach, Gap, Shortfall, harmed_services
from ksched.report.analysis.panel import stored_ranking
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.risks import Harm, risk_metrics
from ksched.report.analysis.rules import Conflict
from ksched.report.answer.assumptions import assumptions_of
from ksched.report.answer.columns import answer_column, cells_of
from ksched.report.answer.crossings import curves_of
from ksched.report.answer.differences import from_baseline, recorded_value, value_placed_again
from ksched.report.answer.guardrails import regressions, summary_rows
from ksched.report.answer.leaders import best_first, focused_policies, gains, leading
from ksched.report.answer.matchups import matchups_of
from ksched.report.answer.record import Answer, Finding, Matchup, Obstacle
from ksched.report.answer.selection import best_of, by_swept_policy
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

    findings = []
    matchups: list[Matchup] = []
    variants_of_subjects = _subjects(comparison, column, studied) if obstacle is None else []
    for variants in variants_of_subjects:
        matchups += matchups_of(comparison, column, variants, studied)
        for workload in comparison.workloads:
            result = from_baseline(comparison, variants[0], workload, column)
            if result is not None:
                findings.append(_finding(comparison, result, len(variants)))

    subjects = [finding.result.policy for finding in findings]
    rows = tuple(summary_rows(comparison, column))
    is_grid = bool(findings) and len(comparison.workloads) > 1
    panel = _panel_of(comparison, column)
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
        leading=leading(comparison, column) if is_grid else (),
        assumptions=assumptions_of(comparison, column, findings, rows),
        compared=() if POLICY_AXIS in comparison.compared else comparison.compared,
        columns=rows,
        service_columns=rows if _is_about_services(comparison, findings) else (),
        curves=curves_of(comparison, column, subjects) if subjects else (),
        missing_inputs=tuple(missing_inputs(comparison)),
        matchups=tuple(matchups),
        only_within_limits=_only_within_limits(comparison),
        workload_noun="workload"
        if len(comparison.results.axes.get("trace", ())) == len(comparison.workloads)
        else "setting",
        best_built_in=panel.best,
        panel_size=panel.size,
        panel_cell=panel.part,
        panel_ties=panel.ties,
    )
    return replace(answer, warnings=tuple(collect_warnings(comparison, answer)))


class _Panel(NamedTuple):
    """What a panel has shown, as the attributes of :class:`Answer` describe it."""

    size: int = 0
    part: str = ""
    ties: tuple[str, ...] = ()
    best: str = ""


def _panel_of(comparison: Comparison, column: MetricColumn) -> _Panel:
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
    if not leaders or best_first(comparison, shown, column, comparison.workloads)[:1] != leaders:
        return _Panel(len(members))
    return _Panel(len(members), best=leaders[0])


def _only_within_limits(comparison: Comparison) -> str:
    """Name the policy that meets the user's limits on all workloads, if it is the only one of several."""
    stated = {limit.key for limit in comparison._limits.stated}
    breaking = set()
    for policy, workload in comparison.cells:
        gap = gap_between(comparison, policy, comparison.baseline, workload, None)
        if isinstance(gap, Breach) and gap.key in stated:
            breaking.add(policy)
    meeting = [policy for policy in comparison.policies if policy not in breaking]
    return meeting[0] if breaking and len(meeting) == 1 else ""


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


def _subjects(comparison: Comparison, column: MetricColumn, studied: Sequence[str]) -> list[list[str]]:
    """List each policy that the answer is about, followed by the other variants from which it was chosen."""
    workloads = comparison.workloads
    defined = {policy for workload in workloads for policy in gains(comparison, workload, column)}
    policies = [policy for policy in studied or comparison.policies if policy in defined]
    informed = [one for one in policies if not all(lacks_input(comparison, one, workload) for workload in workloads)]
    policies = informed or policies
    if comparison.metrics[column.metric].better == "none":
        return [[policy] for policy in policies[:MAX_SUBJECTS]]
    groups = list(by_swept_policy(comparison, policies).values())
    if studied and len(groups) > MAX_SUBJECTS:
        groups = [policies]
    bests = [best_of(comparison, group, column, workloads) for group in (groups if studied else [policies])]
    return [list(dict.fromkeys([best, *group])) for best in bests for group in groups if best in group]


def _is_baseline_best(comparison: Comparison, column: MetricColumn) -> bool:
    if comparison.metrics[column.metric].better == "none":
        return False
    if comparison.results.failed:  # a policy without values may be better
        return False
    if any(has_nothing_to_judge(comparison, workload) for workload in comparison.workloads):
        return False
    for result in filter(None, (from_baseline(comparison, *cell, column) for cell in cells_of(comparison))):
        # A policy is ahead unless it is barred, and the baseline only if it is not.
        if not result.is_zero and result.is_worse != result.is_comparable:
            return False
        if result.overall or result.decision.reason is Reason.OPPOSITE_RESOURCE:
            return False
        if gap_between(comparison, result.other, result.policy, result.workload, None):
            return False
    return True


def _finding(comparison: Comparison, result: Difference, chosen_from: int) -> Finding:
    risks = [row for row in summary_rows(comparison, result.column) if comparison.metrics[row.metric].allowance]
    return Finding(
        result,
        outlasts_periods=_outlasts_periods(comparison, result),
        recorded=recorded_value(comparison, result.workload, result.column),
        placed_again=value_placed_again(comparison, result),
        chosen_from=chosen_from,
        harms=_harms(comparison, result),
        measured_risks=_measured_risks(comparison, result),
        has_higher_risk=bool(regressions(comparison, result.policy, result.other, result.workload, risks)),
        patches=next(filter(None, (module.patches(comparison, result) for module in features.advisers())), None),
    )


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


def _outlasts_periods(comparison: Comparison, result: Difference) -> bool:
    """Return whether separate periods show less than half of the whole replay's change."""
    if result.workload not in comparison.separate or result.is_zero or result.metric.tested_by != "separate_periods":
        return False
    pairs = comparison.paired_values(result.policy, result.workload, result.metric.name, result.part).dropna()
    if not len(pairs):
        return False
    in_periods = replace(result, value=pairs["value"].mean(), other_value=pairs["baseline"].mean()).change
    typical = result.interval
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
        yield Bar(policy, other, next(iter(gaps.values())), tuple(gaps), is_forgone_work=True)
