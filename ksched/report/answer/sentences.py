"""Every sentence of the headline: the result, the evidence and the cost, and then what qualifies them.

These functions see only the :class:`Answer`. None of them claims more than its evidence allows.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from ksched.common.nouns import count
from ksched.common.significance import fewest_replicates
from ksched.report.analysis.comparison import INCOMPARABLE
from ksched.report.analysis.rules import Violation
from ksched.report.answer.record import Answer, Bar, Difference, Finding, Obstacle, Significance
from ksched.report.metrics.registry import COUNTED
from ksched.report.page.numbers import (
    Change,
    capitalised,
    change_text,
    listed,
    p_text,
    pair_scale,
    range_text,
    scale,
    size_text,
)

MOST_WORDS = 60
"""Of the result, the evidence and the cost together."""
MISMATCH = "The replay differs from the record"
VERDICT_NAMES = {
    **{name: name for name in ("better", "worse", "higher", "lower", "equal", INCOMPARABLE)},
    "undecided": "not significant after Holm",
    "exploratory": "not tested",
    "untested": "no CI",
}
"""Display names of the verdicts in the comparison table."""
_MOST_NAMED = 3
_DISAGREE = "no winner without prices"
_OBSTACLES = {
    Obstacle.NO_VALUE: "No answer: no run has a value of {details}.",
    Obstacle.ONE_POLICY: "Only {details} has finished runs, so there is nothing to compare it with.",
    Obstacle.NO_PAIRS: "No run can be paired with a finished run of {baseline}.",
    Obstacle.NO_DIFFERENCE: "No difference: every metric is equal under all policies.",
    Obstacle.OTHER_RULES: "No winner: {details}",
    Obstacle.UNDEFINED: "No winner: {details} is not defined under two policies.",
}
_FORESIGHT = {"exact": "the exact run times", "derived": "estimates made from the true run times"}


def headline(answer: Answer) -> str:
    """State an answer. What voids it comes first, and what qualifies it last."""
    sentences = [*mismatch(answer), *_refusals(answer), *_violations(answer)]
    if answer.compared:
        sentences.append(f"Comparing values of {listed(answer.compared)}.")
    if answer.obstacle:
        sentences.append(_OBSTACLES[answer.obstacle].format(details=answer.details, baseline=answer.baseline))
    if answer.is_baseline_best:
        condition = " with the same work and rules" if answer.bars else ""
        sentences.append(f"No policy does better than {answer.baseline}{condition}.")

    less_work = list(_less_work(answer))
    for policy in answer.policies:
        findings = [finding for finding in answer.findings if finding.result.policy == policy]
        if len(answer.workloads) > 1:
            sentences += _over_workloads(answer, findings)
        else:
            other_words = _words([*sentences, *less_work]) if len(answer.policies) == 1 else 0
            sentences += _on_one_workload(answer, findings[0], MOST_WORDS - other_words)
    sentences += less_work
    if len(answer.leading) == 1:
        sentences.append(f"By mean rank, {answer.leading[0]} is ahead of every other policy.")
    elif answer.leading:
        sentences.append(f"By mean rank, {listed(answer.leading)} lead; their differences are not significant.")
    sentences += _lasting_change(answer)
    sentences += assumed(answer)
    return " ".join(sentences)


def _words(sentences: Sequence[str]) -> int:
    return sum(len(sentence.split()) for sentence in sentences)


# --- the result, the evidence and the cost ------------------------------------------------------------------------


def _on_one_workload(answer: Answer, finding: Finding, most_words: int) -> Iterator[str]:
    result = finding.result
    opening = [_result(result), *_evidence(result, answer.replicate_name)]
    if finding.is_offset:
        name = result.metric.noun(result.part)
        opening = [f"No winner in {name}: the jobs that are not measured offset the lead.", _result(result)]
    elif finding.opposite:
        opening = [_disagreement(result, finding.opposite), "To decide, give the pools prices with `--price`."]
    yield from opening
    if finding.costs:
        yield _cost(finding, most_words - _words(opening))
    if result.overall:
        change = clause(result.overall)
        yield f"Over all jobs, with those that are not measured, it has {change} ({_values(result.overall)})."
    if finding.rival and not finding.opposite:
        yield _rival(finding.rival)
    yield from _today(answer, finding)


def _disagreement(result: Difference, opposite: Difference) -> str:
    first = f"{clause(result)} than {result.other} ({_values(result)})"
    return f"No winner: {result.policy} has {first}, but {clause(opposite)} ({_values(opposite)})."


def _today(answer: Answer, finding: Finding) -> Iterator[str]:
    """Set the record, and what all pods placed again would give, beside the result."""
    result = finding.result
    shown = pair_scale(result.unit, result.value, result.other_value)
    if not math.isnan(finding.recorded) and result.policy == answer.policies[0]:
        record = "The record, without an autoscaler," if answer.assumptions.adds_autoscaler else "The record"
        yield f"{record} has {shown.value(finding.recorded)}."
    if not math.isnan(finding.placed_again):
        value = shown.value(finding.placed_again)
        yield f"Running pods stay on their nodes; if all were placed again, {result.policy} would reach {value}."


def _result(result: Difference) -> str:
    if result.is_zero:
        value = pair_scale(result.unit, result.value, result.value).value(result.value)
        return f"{result.policy} has the same {result.metric.noun(result.part)} as {result.other} ({value})."
    if result.verdict in ("better", "worse"):
        return f"{result.policy} is {result.verdict} than {result.other}: {clause(result)} ({_values(result)})."
    return f"{result.policy} has {clause(result)} than {result.other} ({_values(result)})."


def clause(difference: Difference) -> str:
    """State a difference without its significance: "90% lower mean JCT"."""
    if difference.is_zero:
        return f"the same {difference.metric.noun(difference.part)}"
    change = difference.change
    if difference.unit in COUNTED and change.size > 100:  # "5 more nodes freed" says more than "250% more"
        change = Change(difference.value - difference.other_value)
    return f"{size_text(change, difference.unit)} {_direction(difference)}"


def _direction(difference: Difference) -> str:
    metric = difference.metric
    up, down = ("more", "fewer") if metric.is_plural or metric.unit in COUNTED else ("higher", "lower")
    return f"{up if difference.value > difference.other_value else down} {metric.noun(difference.part)}"


def _values(difference: Difference) -> str:
    shown = pair_scale(difference.unit, difference.value, difference.other_value)
    return f"{shown.value(difference.value)} against {shown.value(difference.other_value)}"


def _evidence(result: Difference, replicate_name: str) -> Iterator[str]:
    evidence = result.evidence
    if evidence.significance is Significance.EQUAL:
        return
    if not result.is_comparable:
        yield "No winner: the two are incomparable."
        return
    support = _own_interval(result) if evidence.is_resampled else _replicates(result, replicate_name)
    yield capitalised(f"{': '.join(filter(None, [caveat(result), support]))}.")


def _own_interval(result: Difference) -> str:
    evidence = result.evidence
    if evidence.typical is None:
        return ""
    text = f"the 95% CI of that change is {range_text(evidence.typical, result.unit)}"
    if evidence.detectable is None:
        return text
    decrease, increase = (_change(result, change) for change in evidence.detectable)
    return f"{text}; this trace could only have shown {decrease} or {increase}"


def _replicates(result: Difference, replicate_name: str) -> str:
    """Count the replicates that agree with a difference, and give the test's own estimate."""
    evidence = result.evidence
    if evidence.replicates < 2 or evidence.significance in (Significance.ONE_RUN, Significance.ONE_REPLAY):
        return ""
    verb, number = ("loses", evidence.losses) if result.is_worse else ("wins", evidence.wins)
    if result.metric.better == "none":
        verb = "is higher in"
    share = f"{number} of {evidence.replicates}"
    if number == evidence.replicates:
        share = "both" if number == 2 else f"all {number}"
    text = f"it {verb} {share} {replicate_name}s"
    if evidence.ties:
        text += f" and ties in {evidence.ties}"
    if evidence.typical is None:
        return text
    if result.verdict in ("better", "worse"):
        return f"{text}, typically by {range_text(evidence.typical, result.unit, signed=False)} (95% CI)"
    return f"{text}, with a typical change of {range_text(evidence.typical, result.unit)} (95% CI)"


def caveat(difference: Difference) -> str:
    """State why a difference has no verdict, or return ""."""
    evidence = difference.evidence
    match evidence.significance:
        case Significance.EQUAL | Significance.SHOWN:
            return ""
        case Significance.UNTESTED:
            return "not tested"
        case Significance.ONE_SEED:
            return "one replicate, no CI"
        case Significance.ONE_RUN:
            return "identical replicates, no CI"
        case Significance.ONE_REPLAY:
            return f"no CI, because {evidence.reason}"
        case Significance.CONTRADICTED:
            return f"no verdict, because {evidence.reason}"
        case Significance.FEW if evidence.replicates >= fewest_replicates():
            return "too many ties for a verdict"
        case Significance.FEW:
            return f"too few replicates for a verdict ({evidence.replicates} of {fewest_replicates()})"
    if math.isnan(evidence.p_holm):
        return "not tested"
    if evidence.significance is Significance.OPEN:
        return "not significant"
    family = f" correction for {evidence.tests} metrics" if evidence.tests > 1 else ""
    return f"not significant after Holm{family} (p = {p_text(evidence.p_holm)})"


def _cost(finding: Finding, most_words: int) -> str:
    """Name every cost. If the words run out, the baseline's values are left to the table, and then the policy's."""
    opening = "It also has" if finding.result.is_worse else "Cost:"
    costs = [cost.overall or cost for cost in finding.costs]
    names = [
        _direction(cost.overall) + " over all jobs" if cost.overall else _direction(cost) for cost in finding.costs
    ]
    both = [f" ({_values(cost)})" for cost in costs]
    own = [f" ({_values(cost).partition(' against')[0]})" for cost in costs]
    for figures in (both, own, [""] * len(costs)):
        sentence = f"{opening} {listed([name + figure for name, figure in zip(names, figures, strict=True)])}."
        if _words([sentence]) <= most_words:
            break
    return sentence


def _change(difference: Difference, change: Change) -> str:
    return change_text(change, pair_scale(difference.unit, difference.value, difference.other_value))


def _rival(rival: Difference) -> str:
    opening = f"Against {rival.other} ({_values(rival).partition('against ')[2]})"
    if rival.verdict == "equal":
        return f"{opening}, it is equal."
    change = _change(rival, rival.change)
    if rival.evidence.significance is Significance.CONTRADICTED:
        return f"{opening}, there is {caveat(rival)}: {change}."
    if rival.verdict == "undecided":
        return f"{opening}, there is no verdict: {change}."
    return f"{opening}, it is {rival.verdict}: {change}."


# --- several workloads --------------------------------------------------------------------------------------------


def _over_workloads(answer: Answer, findings: Sequence[Finding]) -> Iterator[str]:
    first = findings[0].result
    results = [replace(one.result, verdict=_DISAGREE) if one.opposite else one.result for one in findings]
    outcomes = _outcomes(answer, results)
    yield f"{first.policy} against {first.other} in {first.metric.noun(first.part)}: {outcomes}."
    costs = Counter(_direction(cost.overall or cost) for finding in findings for cost in finding.costs)
    if costs:
        yield f"Cost: {listed([f'{name} on {n} of {len(answer.workloads)} workloads' for name, n in costs.items()])}."
    if undone := [finding.result.workload for finding in findings if finding.result.overall]:
        yield f"On {_places(answer, undone)}, the change is in the measured jobs only, and not over all jobs."
    rivals = [finding.rival for finding in findings if finding.rival]
    for name in dict.fromkeys(rival.other for rival in rivals):
        yield f"Against {name}: {_outcomes(answer, [rival for rival in rivals if rival.other == name])}."


def _outcomes(answer: Answer, differences: Sequence[Difference]) -> str:
    """Group workloads by their verdict. A few are named with their changes, and many are counted."""
    groups: dict[str, list[Difference]] = {}
    for difference in differences:
        has_verdict = difference.verdict not in ("undecided", "untested", "exploratory")
        groups.setdefault(difference.verdict if has_verdict else "no verdict", []).append(difference)
    parts = []
    for outcome, group in groups.items():
        if len(group) > _MOST_NAMED or outcome == "equal":
            places = _places(answer, [one.workload for one in group])
            places += "" if outcome == "equal" else _median(group)
        else:
            places = listed([f"{answer.workloads[one.workload]} ({_change(one, one.change)})" for one in group])
        caveats = {caveat(one) for one in group}
        reason = f": {caveats.pop()}" if outcome == "no verdict" and len(caveats) == 1 else ""
        parts.append(f"{outcome} on {places}{reason}")
    return "; ".join(parts)


def _median(differences: Sequence[Difference]) -> str:
    if len({one.change.is_relative for one in differences}) > 1:
        return ""
    middle = sorted(differences, key=lambda one: one.change.size)[len(differences) // 2]
    return f" (median {_change(middle, middle.change)})"


def _places(answer: Answer, workloads: Sequence[str]) -> str:
    if len(workloads) > _MOST_NAMED:
        return f"{len(workloads)} of {len(answer.workloads)} workloads"
    return listed([answer.workloads[workload] for workload in workloads])


# --- what voids or qualifies the result ---------------------------------------------------------------------------


def mismatch(answer: Answer) -> list[str]:
    """Warn if the baseline's replay is further from the record than from the policy of the answer."""
    if not answer.assumptions.mismatches:
        return []
    first, *others = answer.assumptions.mismatches
    text = f"{MISMATCH} in {listed(first.measures)}"
    if len(answer.workloads) > 1:
        text += f" on {first.workload}"
    if first.rival:
        text += f", by more than {first.rival} differs from {answer.baseline}"
    if others:
        text += f"; it also differs on {len(others)} more"
    return [f"{text}."]


def _refusals(answer: Answer) -> Iterator[str]:
    for policy in dict.fromkeys(policy for policy, _ in answer.refusals):
        own = [refusals for (name, _), refusals in answer.refusals.items() if name == policy]
        scope = f" on {len(own)} of {len(answer.workloads)} workloads" if len(answer.workloads) > 1 else ""
        yield f"{policy} placed no pod{scope}: {own[0].sentence()}."


def _bar(answer: Answer, bar: Bar) -> str:
    first, *others = bar.workloads
    scope = f" on {answer.workloads[first]}" if len(answer.workloads) > 1 else ""
    more = f", and likewise on {count(len(others), 'more workload')}" if others else ""
    return f"{bar.policy} {bar.gap.against(bar.other)}{scope} ({bar.gap}){more}."


def _violations(answer: Answer) -> list[str]:
    return [_bar(answer, bar) for bar in answer.bars if isinstance(bar.gap, Violation)]


def _less_work(answer: Answer) -> Iterator[str]:
    bars = [bar for bar in answer.bars if not isinstance(bar.gap, Violation)]
    if len(bars) <= _MOST_NAMED:
        yield from (_bar(answer, bar) for bar in bars)
        return
    yield _bar(answer, bars[0])
    yield f"{names([bar.policy for bar in bars[1:]])} also did less work than another policy."


def _lasting_change(answer: Answer) -> Iterator[str]:
    if results := [finding.result for finding in answer.findings if finding.outlasts_periods]:
        kind = "loss" if all(result.is_worse for result in results) else "gain"
        methods = "`replicates: {cells: 8}` can, or in a small cluster `--draws 12`"
        yield f"Separate periods share no decision, so they cannot see a {kind} that builds up; {methods}."


def assumed(answer: Answer) -> Iterator[str]:
    """State the assumptions that a result rests on."""
    assumptions = answer.assumptions
    if assumptions.running_pods and not assumptions.starts_as_recorded:
        running = f"even the {assumptions.running_pods:,} that were running"
        yield f"All pods are placed afresh, {running}; `replay: {{start: recorded}}` leaves these where they are."
    elif assumptions.running_pods and all(math.isnan(finding.placed_again) for finding in answer.findings):
        yield "Running pods stay on their nodes."
    if assumptions.cell_nodes:
        yield f"Values are per cell of {count(assumptions.cell_nodes, 'node', ',')}."
    if assumptions.counted_sizes:
        yield f"This counts nodes of {assumptions.counted_sizes} sizes alike; `capacity_in_use` weighs them."
    if assumptions.counts_removable:
        yield "Empty nodes count as saved, since they could be removed; `--autoscale` simulates that."
    if assumptions.unscaled_s:
        span = scale("s", assumptions.unscaled_s).value(assumptions.unscaled_s)
        yield f"The autoscaler removed no node in the {span} until the last arrival; it does so only after a delay."
    elif assumptions.window_s:
        yield f"This covers the {scale('s', assumptions.window_s).value(assumptions.window_s)} until the last arrival."
    if assumptions.late_share:
        yield f"{assumptions.late_share:.0%} of the run falls after the last arrival; `cost_provisioned` omits that."
    yield from foresight(assumptions.foresight)
    if any(assumptions.suspension_costs_s):
        yield f"A suspension costs {' or '.join(f'{cost_s:g} s' for cost_s in assumptions.suspension_costs_s)}."
    elif assumptions.suspension_costs_s:
        yield "A suspension costs nothing (see job_overheads)."
    if assumptions.least_pending:
        yield f"Every policy leaves at least {count(assumptions.least_pending, 'replica', ',')} pending."
    if assumptions.places_afresh:
        nodes = f" on the {count(assumptions.snapshot_nodes, 'node', ',')}" if assumptions.snapshot_nodes else ""
        yield f"All pods are scheduled afresh{nodes}; `ksched capacity` finds how few nodes suffice."


def foresight(readers: Mapping[str, Sequence[str]]) -> list[str]:
    """Name the policies that read true run times, or estimates made from them."""
    return [
        f"{names(policies)} read {_FORESIGHT[kind]}, which a real scheduler does not know."
        for kind, policies in readers.items()
    ]


def names(policies: Sequence[str]) -> str:
    """List a few policies, and count the rest."""
    if len(policies) <= _MOST_NAMED + 1:
        return listed(policies)
    return listed([*policies[:_MOST_NAMED], f"{len(policies) - _MOST_NAMED} more policies"])
