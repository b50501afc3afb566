"""Every sentence of the headline: the result, the evidence and the trade-off, and then what qualifies them.

These functions see only the :class:`Answer`. None of them claims more than its evidence allows.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import NamedTuple

from ksched.common.nouns import count, first_of
from ksched.common.power.draw import DEFAULT_ARCHITECTURE, UNKNOWN_GPU
from ksched.common.power.options import published
from ksched.common.significance import SIGNIFICANT, fewest_replicates
from ksched.question import SUGGESTED_CELLS
from ksched.report.analysis.comparison import INCOMPARABLE, TRADE_OFF
from ksched.report.analysis.judge import Breach, Shortfall
from ksched.report.analysis.power_model import PowerModel
from ksched.report.analysis.reasons import Reason
from ksched.report.analysis.rules import INPUT_ADVICE, Conflict, Violation
from ksched.report.answer.differences import VERDICTS
from ksched.report.answer.record import (
    MAX_NAMED_REGRESSIONS,
    Answer,
    Bar,
    Curve,
    Difference,
    Evidence,
    Finding,
    GridResult,
    IdlePower,
    Obstacle,
    Rollout,
    Significance,
    SweepPoint,
)
from ksched.report.answer.service_sentences import monthly, no_loss, saving_of_patches, victims
from ksched.report.metrics.registry import COUNTED
from ksched.report.page.numbers import (
    FEW,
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

MAX_WORDS = 80
"""Of the paragraph above the summary table."""
MISMATCH = "The replay differs from the record"
VERDICT_NAMES = {
    **{name: name for name in ("better", "worse", "higher", "lower", "equal", INCOMPARABLE, TRADE_OFF)},
    "undecided": "not significant after Holm",
    "exploratory": "not tested",
    "untested": "no CI",
}
"""Display names of the verdicts in the comparison table."""
_MAX_NAMED = 3
_MAX_NAMED_COLUMNS = 6
_NEEDED = ", which a real scheduler would need too."
_DISAGREE = "no winner without prices"
_CAVEAT_OPENINGS = ("Not significant", "Too few replicates", "Too many ties", "No verdict, because")
_OBSTACLES = {
    Obstacle.NO_VALUE: "No result: no run has a value of {details}.",
    Obstacle.ONE_POLICY: "Only {details} has finished runs, so there is nothing to compare it with.",
    Obstacle.NO_PAIRS: "No run can be paired with a finished run of {baseline}.",
    Obstacle.NO_DIFFERENCE: "No difference: every metric is equal under all policies.",
    Obstacle.UNDEFINED: "No winner: fewer than two policies have a value of {details}.",
}
IDLE_POWER = {
    IdlePower.NEVER: "An empty node draws no power; a full bill needs `energy.switch_off_empty: false` and `horizon`.",
    IdlePower.PLANNED: "Idle power counts while some job would run if none waited; a full bill needs `horizon`.",
    IdlePower.STATED: "Empty nodes draw their idle power throughout the measured time.",
}
_FORESIGHT = {
    "exact": "the exact run times",
    "derived": "estimates made from the true run times",
    "outcomes": "the jobs' outcomes through the run-time model",
    "forecast": "the exact future of a signal",
    "noisy": "the future of a signal with the errors of the key `forecast`",
}


class Advised(NamedTuple):
    """A statement and the option that changes it, without a final stop. A paper has no use for the advice."""

    fact: str
    advice: str

    def __str__(self) -> str:
        return f"{self.fact}; {self.advice}."


class Background(str):
    """A sentence that could not change the verdict, so that a short answer may leave it to the report."""

    __slots__ = ()


class Detail(str):
    """A sentence that moves behind the lead if that is too long."""

    __slots__ = ()


class Support(str):
    """A sentence that stays on the line of the comparison before it. Any other result begins a line."""

    __slots__ = ()


class AdvisedSupport(Advised):
    """Advice that stays on the line of the comparison before it."""

    __slots__ = ()


Sentence = str | Advised


class Headline(NamedTuple):
    """An answer in words. ``lead`` and ``others`` have a line for each comparison.

    Attributes:
        lead: The result, the evidence and the trade-off, after anything that voids them.
        others: The rivals, the record, and the details for which the lead has no space.
        limits: What qualifies the result.
    """

    lead: str
    others: str
    limits: str

    @property
    def context(self) -> str:
        """All that follows the lead."""
        return f"{self.others}\n{self.limits}".strip()

    def __str__(self) -> str:
        return f"{self.lead}\n{self.context}".strip()


def headline(answer: Answer, *, with_advice: bool = True) -> Headline:
    """State an answer. What voids it comes first, and what qualifies it last."""
    lead = _lead(answer, with_values=True)
    if _words(lead) > MAX_WORDS:
        lead = _lead(answer, with_values=False)
    others: list[Sentence] = []
    while _words(lead) > MAX_WORDS and len(lead) > 1:
        details = [position for position, sentence in enumerate(lead) if isinstance(sentence, Detail)]
        others.insert(0, lead.pop(max(details, default=-1)))

    for policy in answer.policies:
        others += _beside_others(answer, _findings_of(answer, policy))
    others += _curves([curve for curve in answer.curves if not (curve.is_decision_time or _is_stated(answer, curve))])
    if len(answer.leading) == 1:
        others.append(f"{answer.leading[0]} is ahead of every other policy.")
    elif answer.leading:
        first, *rest = answer.leading
        others.append(f"{first} has the best value, but is not significantly ahead of {listed(rest)}.")
    others = _with_repeats_marked([*lead, *others])[len(lead) :]
    return Headline(_lines(lead, with_advice), _lines(others, with_advice), _paragraph(limits(answer), with_advice))


def _findings_of(answer: Answer, policy: str) -> list[Finding]:
    return [finding for finding in answer.findings if finding.result.policy == policy]


def _lead(answer: Answer, *, with_values: bool) -> list[Sentence]:
    """State the results. Unless ``with_values``, the values of the regressions are left to the table."""
    lead = [*_missing_inputs(answer), *mismatch(answer), *_refusals(answer), *_violations(answer)]
    if answer.compared:
        lead.append(f"Comparing values of {listed(answer.compared)}.")
    if answer.obstacle and answer.obstacle is not Obstacle.MISSING_INPUT:
        lead.append(_OBSTACLES[answer.obstacle].format(details=answer.details, baseline=answer.baseline))
    # A trade-off begins with its gain.
    if answer.is_baseline_best and not any(finding.result.breach for finding in answer.findings):
        condition = " with the same work and rules" if answer.bars else ""
        if any(isinstance(bar.gap, Breach) for bar in answer.bars):
            condition = " within the limits"
        lead.append(f"No policy does better than {answer.baseline}{condition}.")
    lead += _curves([curve for curve in answer.curves if curve.is_decision_time])

    for policy in answer.policies:
        findings = _findings_of(answer, policy)
        if len(answer.workloads) > 1:
            lead += _over_workloads(answer, findings)
        elif len(answer.policies) > 1:
            lead += _in_brief(answer, findings[0], with_values)
        else:
            lead += _on_one_workload(answer, findings[0], with_values)
    return _with_repeats_marked(lead)


def _with_repeats_marked(sentences: Sequence[Sentence]) -> list[Sentence]:
    """Begin a result with "Also" if the sentence before it begins or ends with the same caveat."""
    marked = list(sentences)
    for position, (previous, sentence) in enumerate(pairwise(map(str, sentences)), start=1):
        opening = sentence.partition(":")[0]
        is_repeated = previous.startswith(f"{opening}:") or previous.endswith(f": {opening.lower()}.")
        if is_repeated and opening.startswith(_CAVEAT_OPENINGS):
            marked[position] = f"Also {sentence[0].lower()}{sentence[1:]}"
    return marked


def limits(answer: Answer) -> list[Sentence]:
    """List what qualifies a result."""
    return [*_other_bars(answer), *_selection(answer), *_lasting_change(answer), *assumed(answer)]


def _paragraph(sentences: Iterable[Sentence], with_advice: bool) -> str:
    texts = []
    for sentence in sentences:
        if isinstance(sentence, Advised) and not with_advice:
            texts.append(f"{sentence.fact}.")
        else:
            texts.append(str(sentence))
    return " ".join(texts)


def _lines(sentences: Iterable[Sentence], with_advice: bool) -> str:
    lines: list[list[Sentence]] = []
    for sentence in sentences:
        if not (lines and isinstance(sentence, Support | AdvisedSupport)):
            lines.append([])
        lines[-1].append(sentence)
    return "\n".join(_paragraph(line, with_advice) for line in lines)


def _words(sentences: Sequence[Sentence]) -> int:
    return sum(len(str(sentence).split()) for sentence in sentences)


# --- the result, the evidence and the cost ------------------------------------------------------------------------


def _on_one_workload(answer: Answer, finding: Finding, with_values: bool) -> list[Sentence]:
    result = finding.result
    sentences: list[Sentence] = [*_against_stronger(answer, finding), f"{_against_baseline(answer, finding)}."]
    sentences += [*_evidence(result, answer.replicate_name), *_no_win(answer, result)]
    if finding.is_offset:
        name = result.metric.noun(result.part)
        sentences = [
            f"No winner in {name}: the jobs that are not measured offset the lead.",
            f"{_result(answer, result)}.",
        ]
    elif finding.opposite:
        sentences = [
            Advised(_disagreement(result, finding.opposite), "to decide, give the pools prices with `--price`")
        ]
    sentences += _details(answer, finding, _money(finding))
    if finding.named_costs:
        opening = "It also has" if result.is_worse or result.breach else "Trade-off:"
        sentences.append(f"{opening} {_named_costs(finding, with_values)}.")
    if finding.gain:
        sentences.append(f"Its largest gain is {costs_text([finding.gain], with_values=with_values)}.")
    sentences += _details(answer, finding, _risk(answer, finding))
    if result.overall:
        change = clause(result.overall)
        sentences.append(
            f"Over all jobs, with those that are not measured, it has {change} ({_values(result.overall)})."
        )
    return sentences


def _named_costs(finding: Finding, with_values: bool) -> str:
    return costs_text(finding.named_costs, with_values=with_values, rivals=finding.rival_costs)


def _money(finding: Finding) -> list[str]:
    """Give the saving of the patches, which is what an operator gets, or else the policy's own in a month."""
    sentences = list(saving_of_patches(finding))
    money = monthly(finding.result, finding.result.value - finding.result.other_value)
    if money and not finding.result.is_void and not sentences:
        sentences.append(f"The difference is {money}.")
    return sentences


def _details(answer: Answer, finding: Finding, sentences: Sequence[str]) -> list[Detail]:
    """Mark sentences as details. Among several policies they name their own, since they may be moved."""
    if len(answer.policies) == 1:
        return [Detail(sentence) for sentence in sentences]
    return [Detail(f"{sentence.removesuffix('.')} ({finding.result.policy}).") for sentence in sentences]


def _exceeded_limit(answer: Answer, policy: str) -> Breach | None:
    return next((bar.gap for bar in answer.bars if bar.policy == policy and isinstance(bar.gap, Breach)), None)


def _risk(answer: Answer, finding: Finding) -> list[str]:
    """Name the service that loses most, unless its limit has; or else the measured losses that none suffers."""
    if not answer.service_columns:
        return []
    limit = _exceeded_limit(answer, finding.result.policy)
    if victim := victims(finding, limit.service if limit else ""):
        return [f"Risk: {victim}."]
    if limit:
        return []
    # Losses that are too small to name a service may still add up.
    for difference in (finding.result, *finding.costs):
        if difference.metric.allowance is not None and difference.is_worse and difference.is_notable:
            return []
    denial = no_loss(finding.measured_risks, finding.result.other, has_rollout=finding.patches is not None)
    return [f"{capitalised(denial)}."] if denial else []


def _in_brief(answer: Answer, finding: Finding, with_values: bool) -> list[Sentence]:
    """State one of several findings in one sentence, and leave its evidence to the table."""
    result = finding.result
    # Why there is no winner takes more than a clause.
    if finding.is_offset or finding.opposite or result.overall or not result.is_comparable:
        return _on_one_workload(answer, finding, with_values)
    text = _against_baseline(answer, finding)
    if caveat(result) and not _failed_test(result):
        text += f": {caveat(result)}"
    if finding.named_costs:
        text += f"; it has {_named_costs(finding, with_values)}"
    if finding.gain:
        text += f"; its largest gain is {costs_text([finding.gain], with_values=with_values)}"
    details = _details(answer, finding, [*_money(finding), *_risk(answer, finding)])
    return [*_against_stronger(answer, finding), f"{text}.", *details]


def _leads_with_rival(finding: Finding) -> bool:
    """Return whether a gain on the baseline is stated, and a rival is stronger than that."""
    return finding.is_rival_stronger and not (finding.is_offset or finding.opposite)


def _against_baseline(answer: Answer, finding: Finding) -> str:
    """State the result, without the policy's own value if the line before has that."""
    rival = finding.rival if _leads_with_rival(finding) else None
    is_repeated = rival and not rival.is_void and _value_texts(rival)[0] == _value_texts(finding.result)[0]
    return _qualified_result(answer, finding.result, values=_other_value(finding.result) if is_repeated else "")


def _against_stronger(answer: Answer, finding: Finding) -> list[Sentence]:
    """Begin with the strongest policy shown, since a gain on a weaker baseline would flatter."""
    rival = finding.rival
    if rival is None or not _leads_with_rival(finding):
        return []
    if rival.is_void:
        return [f"No winner: {_incomparable(rival)}."]
    text = _qualified_result(answer, rival)
    if caveat(rival) and not _failed_test(rival) and caveat(finding.result) == "":
        text += f": {caveat(rival)}"
    return [f"{text}.", *_no_win(answer, rival)]


def _incomparable(rival: Difference) -> str:
    """Give the reason and no values, since the two means may be over different jobs."""
    assert rival.bar is not None
    fault = rival.bar.gap.fault(rival.bar.policy, rival.bar.other)
    if isinstance(rival.bar.gap, Conflict):
        return f"{fault} ({rival.bar.gap.evidence})"
    return f"{rival.policy} and {rival.other} are incomparable in {rival.metric.noun(rival.part)}, since {fault}"


def _but(answer: Answer, difference: Difference) -> str:
    """Continue a result with what keeps its leader from winning, unless the answer has opened with that."""
    bar = difference.bar
    if bar is None or _voids(bar):
        return ""
    subject = "it" if bar.policy == difference.policy else bar.policy
    return f", but {_fault(answer, bar, subject)}"


def _no_win(answer: Answer, difference: Difference) -> Iterator[Sentence]:
    """Say what a bar means for a result, and how to lift it."""
    bar = difference.bar
    if bar is None:
        return
    if difference.breach:
        yield AdvisedSupport("That is a trade-off, and no win", bar.gap.advice)
    elif not _voids(bar):
        yield AdvisedSupport("No winner, since the two are incomparable", bar.gap.advice)
    elif any(opening.gap == bar.gap for opening in answer.bars):
        yield Support("No winner, since the two are incomparable.")
    else:
        yield AdvisedSupport(f"No winner, since {_fault(answer, bar, bar.policy)}", bar.gap.advice)


def _opponent(answer: Answer, name: str, following: str = "") -> str:
    """Name the other side of a difference. ``following`` is the text in brackets after its name."""
    text = f"{name} ({following})" if following else name
    if name == answer.best_built_in and answer.panel_size > 1:
        return f"{text}, the best of {answer.panel_size} built-in policies"
    return text


def _beside_others(answer: Answer, findings: Sequence[Finding]) -> Iterator[str]:
    """Set one policy against its rivals and the record."""
    first = findings[0]
    is_only = len(answer.policies) == 1
    costs = [cost for finding in findings for cost in finding.rival_costs]
    if len(answer.workloads) == 1:
        named = {cost.column for cost in first.named_costs}
        costs = [cost for cost in costs if cost.column not in named]
        if first.rival and _leads_with_rival(first):
            if costs and not first.rival.is_void:
                subject = "it" if is_only else first.result.policy
                yield f"Against {first.rival.other}, {subject} has {costs_text(costs[:MAX_NAMED_REGRESSIONS])}."
        elif first.rival and not (first.opposite or _is_outclassed(answer, first.rival)):
            if not first.rival.is_void:
                yield f"{_rival(answer, first.rival, is_only)}{_with_costs(costs[:MAX_NAMED_REGRESSIONS])}."
            else:
                yield f"{_incomparable(first.rival)}."
        yield from _today(answer, first)
        return
    for result in _grid_results_of(answer, first.result.policy)[1:]:
        if result.difference.other != answer.baseline and not _is_outclassed(answer, result.difference):
            yield f"{_in_grid_briefly(answer, result)}."
    for name in dict.fromkeys(cost.other for cost in costs):
        subject = "it" if is_only else first.result.policy
        yield f"Against {name}, {subject} has {_counted_costs(answer, [one for one in costs if one.other == name])}."


def _is_outclassed(answer: Answer, rival: Difference) -> bool:
    """Return whether a lead over a rival says nothing, since the panel has shown the baseline to be stronger."""
    return answer.best_built_in == answer.baseline and not rival.is_worse


def _disagreement(result: Difference, opposite: Difference) -> str:
    first = f"{clause(result)} than {result.other} ({_values(result)})"
    return f"No winner: {result.policy} has {first}, but {clause(opposite)} ({_values(opposite)})"


def _today(answer: Answer, finding: Finding) -> Iterator[str]:
    """Set the record, and what all pods placed again would give, beside the result."""
    result = finding.result
    shown = pair_scale(result.unit, result.value, result.other_value)
    if not math.isnan(finding.recorded) and result.policy == answer.policies[0]:
        recorded = shown.value(finding.recorded)
        if answer.assumptions.adds_autoscaler:
            yield f"The real cluster, without an autoscaler, had {recorded}."
        elif finding.matches_record:
            yield f"The real cluster had {recorded}, as if it already ran {result.policy}."
            yield f"If it ran {result.other}, the replay differs from the record, and the change may not hold."
        else:
            yield f"The real cluster had {recorded}."
    if not math.isnan(finding.placed_again):
        value = shown.value(finding.placed_again)
        opening = "Running pods stay on their nodes; if all" if result.policy == answer.policies[0] else "If all pods"
        yield f"{opening} were placed again, {result.policy} would reach {value}."


def _failed_test(result: Difference) -> bool:
    """Return whether a difference was tested, or had too few replicates that differ, and got no verdict."""
    significance = result.evidence.significance
    if result.is_void or result.is_tie:
        return False
    if significance in (Significance.OPEN, Significance.LIKELY):
        return not math.isnan(result.evidence.p_holm)
    return significance in (Significance.CONTRADICTED, Significance.FEW)


def _qualified_result(answer: Answer, result: Difference, scope: str = "", values: str = "") -> str:
    """State a result. One that is not significant says so before its size can impress a reader."""
    for kind in ("exact", "outcomes"):
        if result.policy in answer.assumptions.foresight.get(kind, ()):
            scope = f"given {_FORESIGHT[kind]}, {scope}"
    text = _result(answer, result, values) + _but(answer, result)
    if _failed_test(result):
        return f"{capitalised(caveat(result))}: {scope}{text}"
    return capitalised(scope) + text


def _result(answer: Answer, result: Difference, values: str = "") -> str:
    """State a difference with its two values, or with another text in their place."""
    if result.is_zero:
        value = pair_scale(result.unit, result.value, result.value).value(result.value)
        return f"{result.policy} has {clause(result)} as {_opponent(answer, result.other, value)}"
    if result.is_tie:
        value = pair_scale(result.unit, result.value, result.value).value(result.value)
        return (
            f"{result.policy} ties in {result.metric.noun(result.part)} with {_opponent(answer, result.other, value)}"
        )
    values = values or _values(result)
    if result.verdict in ("better", "worse"):
        other = _opponent(answer, result.other)
        return f"{result.policy} is {result.verdict} than {other}: {clause(result)} ({values})"
    return f"{result.policy} has {clause(result)} than {_opponent(answer, result.other, values)}"


def clause(difference: Difference) -> str:
    """State a difference without its significance: "90% lower mean JCT"."""
    if difference.is_zero:
        return f"the same {difference.metric.noun(difference.part)}"
    return f"{size_text(difference.readable_change, difference.unit)} {_direction(difference)}"


def _direction(difference: Difference) -> str:
    metric = difference.metric
    up, down = ("more", "fewer") if metric.is_plural or metric.unit in COUNTED else ("higher", "lower")
    if metric.noun(difference.part).startswith("time "):
        up, down = ("more", "less")
    return f"{up if difference.value > difference.other_value else down} {metric.noun(difference.part)}"


def _value_texts(difference: Difference) -> tuple[str, str]:
    if difference.is_negligible:
        own, other = (f"under {FEW:g}%" if value else "0%" for value in (difference.value, difference.other_value))
        return own, other
    shown = pair_scale(
        difference.unit, difference.value, difference.value if difference.is_tie else difference.other_value
    )
    return shown.value(difference.value), shown.value(difference.other_value)


def _values(difference: Difference) -> str:
    return " against ".join(_value_texts(difference))


def _other_value(difference: Difference) -> str:
    return f"against {_value_texts(difference)[1]}"


def _evidence(result: Difference, replicate_name: str) -> Iterator[str]:
    evidence = result.evidence
    if evidence.significance is Significance.EQUAL or result.is_void:
        return
    support = _own_interval(result) if evidence.is_resampled else _replicates(result, replicate_name)
    reason = "" if _failed_test(result) else caveat(result)
    if reason and support:
        yield Support(capitalised(f"{reason}: {support}."))
    elif reason or support:
        yield Support(capitalised(f"{reason or support}."))


def _interval(change: Change, unit: str, *, signed: bool = True) -> str:
    """Format an interval, and name what it counts. After a change in percent, a bare number would read as one too."""
    if unit == "%" and max(abs(change.low), abs(change.high)) < FEW:
        return f"under {FEW:g} pp"
    text = range_text(change, unit, signed=signed)
    return f"{text} {unit}" if unit in COUNTED and not change.is_relative else text


def _own_interval(result: Difference) -> str:
    evidence = result.evidence
    if evidence.typical is None:
        return ""
    return f"the 95% CI of that change is {_interval(evidence.typical, result.unit)}"


def _replicates(result: Difference, replicate_name: str) -> str:
    """Count the replicates that agree with a difference, and give the test's own estimate."""
    evidence = result.evidence
    if evidence.replicates < 2 or evidence.significance in (Significance.ONE_RUN, Significance.ONE_REPLAY):
        return ""
    if not evidence.wins + evidence.ties + evidence.losses:  # over a grid without a test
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
    scope = " where they differ" if evidence.ties else ""  # the test drops ties
    if result.verdict in ("better", "worse", TRADE_OFF):
        return f"{text}, typically by {_interval(evidence.typical, result.unit, signed=False)}{scope} (95% CI)"
    return f"{text}, with a typical change of {_interval(evidence.typical, result.unit)}{scope} (95% CI)"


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
        case Significance.ONE_REPLAY if evidence.reason is Reason.WINDOWS:
            return "one replay, no CI"
        case Significance.ONE_REPLAY:
            return f"no CI, because {evidence.reason}"
        case Significance.CONTRADICTED:
            return f"no verdict, because {evidence.reason}"
    if evidence.needed:
        return _too_few(evidence)
    if math.isnan(evidence.p_holm):
        return "not tested"
    if evidence.significance is Significance.OPEN:
        return "not significant"
    if evidence.p_holm < SIGNIFICANT <= evidence.p_variants:
        return f"not significant after correction for {evidence.variants} variants (p = {p_text(evidence.p_variants)})"
    family = f" correction for {evidence.tests} tests" if evidence.tests > 1 else ""
    return f"not significant after Holm{family} (p = {p_text(evidence.p_holm)})"


def _too_few(evidence: Evidence) -> str:
    """Say how many replicates a verdict needs. With fewer, no result could have been significant."""
    need = f"it needs {evidence.needed}"
    if evidence.needed > fewest_replicates():
        need = f"{evidence.tests} tests need {evidence.needed}"
    if evidence.replicates < evidence.needed:
        return f"too few replicates for a verdict ({evidence.replicates}; {need})"
    return f"too many ties for a verdict ({evidence.replicates - evidence.ties} replicates differ; {need})"


def costs_text(
    regressions: Sequence[Difference], *, with_values: bool = True, rivals: Sequence[Difference] = ()
) -> str:
    """Name some changes: "higher mean JCT (9 s against 7 s)". A loss to one of the ``rivals`` adds its value."""
    texts = []
    for regression in regressions:
        counted = regression.overall or regression
        text = _direction(counted)
        if regression.overall:
            text += " over all jobs"
        elif regression.is_of_subset:
            text += " where both have a value"
        if with_values:
            beside = (f"; {one.other}: {_value_texts(one)[1]}" for one in rivals if one.column == regression.column)
            text += f" ({_values(counted)}{''.join(beside)})"
        texts.append(text)
    return listed(texts)


def _with_costs(costs: Sequence[Difference]) -> str:
    return f", with {costs_text(costs)}" if costs else ""


def _change(difference: Difference, change: Change) -> str:
    if difference.is_negligible:
        return size_text(change, difference.unit)
    return change_text(change, pair_scale(difference.unit, difference.value, difference.other_value))


def _rival(answer: Answer, rival: Difference, is_only: bool) -> str:
    opening = f"Against {_opponent(answer, rival.other, _value_texts(rival)[1])}"
    subject = "it" if is_only else rival.policy
    if rival.verdict == "equal":
        return f"{opening}, {subject} is equal"
    if rival.is_tie:
        return f"{opening}, {subject} ties"
    change = _change(rival, rival.change)
    if rival.breach:
        return f"{opening}, {subject} differs by {change}{_but(answer, rival)}"
    if rival.verdict != "undecided":
        return f"{opening}, {subject} is {rival.verdict}: {change}"
    return f"{opening}, {subject} differs by {change}: {caveat(rival) or 'no verdict'}"


# --- sweeps ---------------------------------------------------------------------------------------------------------


def _curves(curves: Sequence[Curve]) -> Iterator[str]:
    for curve in curves[:_MAX_NAMED]:
        yield f"{_curve(curve)}."
    if omitted := curves[_MAX_NAMED:]:
        yield f"The report has the values of {count(len(omitted), 'more curve')}."


def _is_stated(answer: Answer, curve: Curve) -> bool:
    """Return whether the lead says that a policy's difference from the baseline depends on the axis of its curve."""
    results = (result for result in answer.grid_results if result.difference.other == answer.baseline)
    return any(curve.policies == {one.difference.policy} and one.depends_on == (curve.axis,) for one in results)


def _has_whole_curve(answer: Answer, policy: str) -> bool:
    """Return whether the lead states a curve that covers a policy on all workloads."""
    stated = [curve for curve in answer.curves if curve.is_decision_time][:_MAX_NAMED]
    return any(curve.policies == {policy} and len(curve.points) == len(answer.workloads) for curve in stated)


def _curve(curve: Curve) -> str:
    """State where a policy crosses the baseline, and which values give no evidence."""
    first = curve.points[0]
    last = curve.points[-1]
    baseline = first.difference.other
    subject = curve.name
    if curve.moves_baseline:
        subject = f"With the same {curve.axis} for both, {curve.name}"
    label = "" if curve.moves_baseline else f"{curve.axis} "
    span = f"from {label}{_point(first)} to {_short_point(last)}"
    differences = [point.difference for point in curve.points]
    if all(difference.is_void for difference in differences):
        return f"{subject} is incomparable with {baseline} {span}"
    if all(difference.evidence.significance is Significance.OPEN for difference in differences):
        return f"{subject} does not differ significantly from {baseline} {span}"
    if not curve.crossings:
        return "; ".join([f"{subject} shows no crossing with {baseline} {span}", *_point_caveats(curve)])

    crossing, *further = curve.crossings
    verb = "crosses" if crossing.is_significant else "appears to cross"
    text = f"{subject} {verb} {baseline} between {label}{_point(crossing.before)} and {_short_point(crossing.after)}"
    for before, after in further:
        text += f", and again between {before.value} and {_short_point(after)}"
    return "; ".join([text, *_point_caveats(curve)])


def _point(point: SweepPoint) -> str:
    return f"{point.value} ({clause(point.difference)})"


def _short_point(point: SweepPoint) -> str:
    """State a point without the metric, which the sentence has named."""
    noun = point.difference.metric.noun(point.difference.part)
    return f"{point.value} ({clause(point.difference).removesuffix(noun).strip()})"


def _point_caveats(curve: Curve) -> Iterator[str]:
    values_by_reason: dict[str, list[str]] = {}
    for value, difference in curve.points:
        reason = caveat(difference)
        if not difference.is_comparable:
            reason = TRADE_OFF if difference.breach else INCOMPARABLE
        elif difference.evidence.significance is Significance.LIKELY and _failed_test(difference):
            reason = "not significant"  # without its own p-value
        if reason:
            values_by_reason.setdefault(reason, []).append(value)
    for reason, values in values_by_reason.items():
        if len(values) < len(curve.points):
            yield f"at {listed(values)}: {reason}"
        elif curve.moves_baseline:  # otherwise the sentence on the best variant gives this reason
            yield reason


# --- several workloads --------------------------------------------------------------------------------------------


def _over_workloads(answer: Answer, findings: Sequence[Finding]) -> Iterator[Sentence]:
    first = findings[0].result
    # A curve through all workloads says more than their mean.
    if not _has_whole_curve(answer, first.policy) or any(finding.opposite for finding in findings):
        yield from _grid_lead(answer, findings)
    if costs := [cost for finding in findings for cost in finding.costs if cost.is_notable]:
        opening = "Trade-off" if len(answer.policies) == 1 else f"Trade-off of {first.policy}"
        yield f"{opening}: {_counted_costs(answer, costs)}."
    if gains := [finding.gain for finding in findings if finding.gain]:
        largest = max(gains, key=lambda gain: gain.share)
        yield f"The largest gain of {first.policy} is {costs_text([largest])} on {_places(answer, [largest.workload])}."
    if undone := [finding.result.workload for finding in findings if finding.result.overall]:
        yield f"On {_places(answer, undone)}, the change is in the measured jobs only, and not over all jobs."


def _grid_results_of(answer: Answer, policy: str) -> list[GridResult]:
    return [result for result in answer.grid_results if result.difference.policy == policy]


def _grid_lead(answer: Answer, findings: Sequence[Finding]) -> Iterator[Sentence]:
    """State the overall estimate against the strongest policy, then its cells, and then that against the baseline."""
    results = _grid_results_of(answer, findings[0].result.policy)
    if not results:
        return
    strongest, *others = results
    overall = strongest.difference
    if strongest.depends_on:
        yield f"{_dependence(answer, strongest)}."
    else:
        yield f"{_qualified_result(answer, overall, _scope(answer, strongest))}."
        yield from _evidence(overall, strongest.replicate_name)
    yield from _no_win(answer, overall)

    cells = list(strongest.cells)
    if overall.other == answer.baseline:
        disputed = {finding.result.workload for finding in findings if finding.opposite}
        cells = [replace(cell, verdict=_DISAGREE) if cell.workload in disputed else cell for cell in cells]
    if len(cells) <= _MAX_NAMED and overall.verdict != "equal":
        yield f"By {answer.workload_noun}: {_outcomes(answer, cells)}."
    elif overall.verdict != "equal":
        yield from _range(answer, strongest._replace(cells=tuple(cells)))
    for result in others:
        if result.difference.other == answer.baseline:
            yield f"{_in_grid_briefly(answer, result)}."


def _scope(answer: Answer, result: GridResult) -> str:
    nouns = f"{answer.workload_noun}s"
    if result.covered < len(answer.workloads):
        return f"over {result.covered} of the {len(answer.workloads)} {nouns}, "
    return f"over both {nouns}, " if result.covered == 2 else f"over all {result.covered} {nouns}, "


def _dependence(answer: Answer, result: GridResult) -> str:
    """State a mean that most cells do not share, and the axes that decide which policy is ahead."""
    overall = result.difference
    axes = listed([f"the {'workload' if axis == 'trace' else axis}" for axis in result.depends_on])
    direction = "lower" if overall.value > overall.other_value else "higher"
    places = _places(answer, [cell.workload for cell in result.opposite])
    mean = f"{_scope(answer, result)}{_result(answer, overall)}"
    text = f"It depends on {axes}: {mean}, but a {direction} value on {places}"
    if overall.bar:
        text += f"; {_fault(answer, overall.bar, overall.bar.policy)}"
    if _failed_test(overall) and overall.evidence.reason is not Reason.OPPOSITE_SETTINGS:
        text += f"; for the mean: {caveat(overall)}"
    return text


def _in_grid_briefly(answer: Answer, result: GridResult) -> str:
    overall = result.difference
    values = _other_value(overall)
    if overall.evidence.typical is not None and not overall.is_void:
        values += f"; 95% CI: {_interval(overall.evidence.typical, overall.unit)}"
    text = _qualified_result(answer, overall, "overall, ", values)
    if result.depends_on:
        text = _dependence(answer, result)
    if overall.is_void:
        return f"{text}; the two are incomparable"
    if losses := [cell for cell in result.cells if cell.verdict == "worse" and not overall.is_worse]:
        text += f"; it is worse on {_with_changes(answer, losses)}"
    return text


def _range(answer: Answer, result: GridResult) -> Iterator[str]:
    """Give the extremes over many cells, and name those on the other side of the policy that it is compared with."""
    overall = result.difference
    cells = result.cells
    changes = [cell.change for cell in cells if not cell.is_zero]
    if not all(change.is_relative for change in changes):  # a change from zero has no ratio
        changes = [Change(cell.value - cell.other_value) for cell in cells if not cell.is_zero]
    sizes = [change.size for change in changes] + [0.0] * (len(cells) - len(changes))
    extremes = Change(math.nan, min(sizes), max(sizes), any(change.is_relative for change in changes))
    yield Support(f"The change ranges from {_interval(extremes, overall.unit)}.")

    side = overall.verdict if overall.verdict in VERDICTS else "worse" if overall.is_worse else "better"
    if any(not math.isnan(cell.evidence.p_holm) for cell in cells):
        agreeing = [cell.workload for cell in cells if cell.verdict == side]
        share = f"{len(agreeing)} of {len(cells)} {answer.workload_noun}s"
        named = f": {'; '.join(map(answer.workloads.__getitem__, agreeing))}" if 0 < len(agreeing) < _MAX_NAMED else ""
        yield Support(f"Tested alone, it is significantly {side} on {share}{named}.")
    for verdict in VERDICTS:
        if verdict != side and (others := [cell for cell in cells if cell.verdict == verdict]):
            yield f"It is significantly {verdict} on {_with_changes(answer, others)}."
    if crossed := [cell for cell in result.opposite if cell.verdict not in VERDICTS]:
        position = "ahead of" if overall.is_worse else "behind"
        doubt = ", but not significantly" if all(cell.verdict == "undecided" for cell in crossed) else ""
        yield f"It is {position} {overall.other} on {_with_changes(answer, crossed)}{doubt}."
    if disputed := [cell.workload for cell in cells if cell.verdict == _DISAGREE]:
        yield f"There is {_DISAGREE} on {_places(answer, disputed)}."


def _with_changes(answer: Answer, cells: Sequence[Difference]) -> str:
    """Name the workloads with the largest changes, and count the others."""
    largest_first = sorted(cells, key=lambda cell: -abs(cell.change.size))
    texts = [f"{answer.workloads[cell.workload]} ({_change(cell, cell.change)})" for cell in largest_first]
    if len(texts) > _MAX_NAMED + 1:
        texts[_MAX_NAMED:] = [f"{len(texts) - _MAX_NAMED} more"]
    return listed(texts)


def _counted_costs(answer: Answer, costs: Sequence[Difference]) -> str:
    """Name the metrics with the largest regressions, and count the workloads on which each is worse."""
    largest_first = sorted(costs, key=lambda cost: -cost.share)
    places: dict[str, list[str]] = {}
    for cost in largest_first:
        places.setdefault(_direction(cost.overall or cost), []).append(cost.workload)
    named = list(places.items())[:MAX_NAMED_REGRESSIONS]
    total = len(answer.workloads)
    texts = []
    for name, workloads in named:
        counted = f"{len(workloads)} of {total} {answer.workload_noun}s"
        texts.append(f"{name} on {answer.workloads[workloads[0]] if len(workloads) == 1 else counted}")
    text = listed(texts)
    if all(len(workloads) == total for _, workloads in named):
        return text
    # The tables also show the differences that are small.
    return f"{text}, not counting small changes"


def _outcomes(answer: Answer, differences: Sequence[Difference]) -> str:
    """Group a few workloads by their verdict, and name them with their changes."""
    groups: dict[str, list[Difference]] = {}
    for difference in differences:
        has_verdict = difference.verdict not in ("undecided", "untested", "exploratory")
        groups.setdefault(difference.verdict if has_verdict else "no verdict", []).append(difference)
    parts = []
    for outcome, group in groups.items():
        if outcome in ("equal", INCOMPARABLE):
            places = _places(answer, [one.workload for one in group])
        else:
            places = listed([f"{answer.workloads[one.workload]} ({_change(one, one.change)})" for one in group])
        caveats = {caveat(one) for one in group}
        if outcome == "no verdict" and len(caveats) == 1:
            parts.append(f"{places}: {caveats.pop()}")
        else:
            parts.append(f"{outcome} on {places}")
    return "; ".join(parts)


def _places(answer: Answer, workloads: Sequence[str]) -> str:
    if len(workloads) > _MAX_NAMED:
        return f"{len(workloads)} of {len(answer.workloads)} {answer.workload_noun}s"
    return listed([answer.workloads[workload] for workload in workloads])


# --- what voids or qualifies the result ---------------------------------------------------------------------------


def _missing_inputs(answer: Answer) -> Iterator[str]:
    """Name the first input that each group of policies lacked, with the remedy. The warnings list the others."""
    named: set[str] = set()
    for missing in answer.missing_inputs:
        if named.issuperset(missing.policies):
            continue
        readers = names(missing.policies)
        is_everywhere = len(missing.workloads) == len(answer.workloads)
        scope = "" if is_everywhere else f" on {_places(answer, missing.workloads)}"
        opening = f"No verdict{scope}"
        if answer.obstacle is Obstacle.MISSING_INPUT and not named:
            opening = f"No winner{scope}"
        elif not scope:
            opening = f"No verdict on {readers}"
        problem = f"an input that {readers} read is missing"
        if missing.name in INPUT_ADVICE:
            problem = f"this replay has no {missing.name} for {readers} to read or to be judged by"
        stop = "" if missing.remedy.endswith("?") else "."
        yield f"{opening}: {problem}: {missing.remedy}{stop}"
        named.update(missing.policies)


def mismatch(answer: Answer) -> list[str]:
    """Warn if the baseline's replay is further from the record than from the policy of the answer."""
    if not answer.assumptions.mismatches:
        return []
    first, *others = answer.assumptions.mismatches
    place = f" on {first.workload}" if len(answer.workloads) > 1 else ""
    text = f"{MISMATCH} in {listed(first.measures)}{place}"
    if first.shares:
        change, error = first.shares
        text = f"Too close to call{place}: the change is {change:.1%}, but {MISMATCH.lower()} by {error:.1%}"
    elif first.rival:
        text += f", by more than {first.rival} differs from {answer.baseline}"
    if others:
        text += f"; it also differs on {len(others)} more"
    return [f"{text}."]


def _refusals(answer: Answer) -> Iterator[str]:
    for policy in dict.fromkeys(policy for policy, _ in answer.refusals):
        own = [refusals for (name, _), refusals in answer.refusals.items() if name == policy]
        scope = f" on {len(own)} of {len(answer.workloads)} workloads" if len(answer.workloads) > 1 else ""
        yield f"{policy} placed no pod{scope}: {own[0].sentence()}."


def _fault(answer: Answer, bar: Bar, subject: str) -> str:
    """State what a policy did, and where, with the evidence from the first of these workloads."""
    first, *others = bar.workloads
    scope = f" on {answer.workloads[first]}" if len(answer.workloads) > 1 else ""
    more = f", and likewise on {count(len(others), f'more {answer.workload_noun}')}" if others else ""
    evidence = bar.gap.evidence
    if isinstance(bar.gap, Shortfall) and answer.service_columns:  # Kubernetes' word for services and jobs alike
        evidence = evidence.replace("jobs", "workloads")
    return f"{bar.gap.fault(subject, bar.other)}{scope} ({evidence}){more}"


def _bar(answer: Answer, bar: Bar) -> Sentence:
    fault = _fault(answer, bar, bar.policy)
    return f"{fault}." if isinstance(bar.gap, Shortfall) else Advised(fault, bar.gap.advice)


def _voids(bar: Bar) -> bool:
    """Return whether a reader has to know of a bar before the result."""
    return isinstance(bar.gap, Violation | Conflict)


def _violations(answer: Answer) -> list[Sentence]:
    return [_bar(answer, bar) for bar in answer.bars if _voids(bar)]


def _other_bars(answer: Answer) -> Iterator[Sentence]:
    """State the bars that neither the opening nor a result has stated."""
    results = [result.difference for result in answer.grid_results] or [one.result for one in answer.findings]
    stated = [result.bar[:2] for result in results if result.bar]
    bars = [bar for bar in answer.bars if not _voids(bar) and bar[:2] not in stated]
    yield from (f"Trade-off: {_bar(answer, bar)}" for bar in bars if bar.is_trade_off)
    for kind, summary in ((Shortfall, "Less work also rules out"), (Breach, "A limit also rules out")):
        alike = [bar for bar in bars if isinstance(bar.gap, kind) and not bar.is_trade_off]
        yield from (_bar(answer, bar) for bar in alike[:1])
        if alike[1:]:
            yield f"{summary} {names([bar.policy for bar in alike[1:]])}."


def _selection(answer: Answer) -> Iterator[str]:
    """Say where the rival was picked, and that a variant was picked by its results, which flatters them."""
    if answer.panel_cell and answer.panel_size > 1 and answer.findings:
        yield f"The built-in policies were ranked on {answer.panel_cell} only; another may be better elsewhere."
    elif answer.panel_ties and answer.findings:
        yield f"Of {answer.panel_size} built-in policies, {names(answer.panel_ties)} tie for the first place."
    sizes = {finding.result.policy: finding.chosen_from for finding in answer.findings if finding.chosen_from > 1}
    if not sizes:
        return
    text = listed([f"{policy} was chosen from {size} variants" for policy, size in sizes.items()])
    if any(finding.result.evidence.variants > 1 for finding in answer.findings):
        text += ", and the test is stricter to make up for that"
    yield f"{text}."


def _lasting_change(answer: Answer) -> Iterator[Sentence]:
    if results := [finding.result for finding in answer.findings if finding.outlasts_periods]:
        kind = "loss" if all(result.is_worse for result in results) else "gain"
        # A cell lacks most of the recorded nodes.
        if answer.assumptions.starts_as_recorded:
            methods = "try `--draws 12`, which starts from an empty cluster"
        elif answer.assumptions.allows_cells:
            methods = f"try `replicates: {{cells: {SUGGESTED_CELLS}}}`, or in a small cluster `--draws 12`"
        else:
            methods = "try `--draws 12`"
        yield Advised(f"The test restarts in each period, so it cannot see a {kind} that builds up", methods)


def _guessed_bounds(answer: Answer) -> Iterator[Sentence]:
    for key, bound, effect in (("min", "minimum", "kept unneeded nodes"), ("max", "maximum", "delayed pods")):
        binding = [one for one in answer.assumptions.guessed_bounds if one.key == key]
        if not binding:
            continue
        first, *others = binding
        groups = f"{first.group} ({count(first.nodes, 'node')})"
        if others:
            groups += f" and of {count(len(others), 'other group')}"
        yield Advised(
            f"ksched guessed the {bound} size of {groups}, which {effect}",
            f"`autoscaling.overrides.{first.group}.{key}` sets it",
        )


def assumed(answer: Answer) -> Iterator[Sentence]:
    """State the assumptions that a result rests on."""
    assumptions = answer.assumptions
    if assumptions.deciding_input:
        reason = f"The policy reads {assumptions.deciding_input}, which decides the primary metric"
        yield Advised(reason, "`--metric` sets another")
    if assumptions.outranked:
        yield f"Pod priorities outranked the order of {names(assumptions.outranked)}."
    if assumptions.running_pods and not assumptions.starts_as_recorded:
        running = f"even the {assumptions.running_pods:,} that were running"
        yield Advised(
            f"All pods are placed afresh, {running}", "`replay: {start: recorded}` leaves these where they are"
        )
    elif (
        assumptions.running_pods
        and not assumptions.rollout
        and all(math.isnan(finding.placed_again) for finding in answer.findings)
    ):
        yield Background("Running pods stay on their nodes.")
    if assumptions.cell_nodes:
        yield f"Values are per cell of {count(assumptions.cell_nodes, 'node', ',')}."
    if assumptions.counted_sizes:
        yield Advised(
            f"The nodes have {assumptions.counted_sizes} sizes, and each counts as one",
            "`capacity_in_use` weighs them by size",
        )
    if assumptions.rollout:
        yield from _rollout(answer, assumptions.rollout)
    elif assumptions.counts_removable:
        text = "Empty nodes count as saved capacity, since they could be removed"
        yield Advised(text, "`--autoscale` simulates that") if assumptions.can_autoscale else f"{text}."
    has_patches = any(finding.patches and finding.patches.offered for finding in answer.findings)
    if assumptions.unscaled_s and not has_patches:  # their replay may have removed nodes
        span = scale("s", assumptions.unscaled_s).value(assumptions.unscaled_s)
        yield f"The autoscaler removed no node in the {span} that the result covers; it does so only after a delay."
    if assumptions.late_share:
        yield f"{assumptions.late_share:.0%} of the work lies after the last arrival; `horizon` sets an earlier end."
    if assumptions.traffic_units:
        yield f"Traffic is counted in {' or '.join(assumptions.traffic_units)}."
    if assumptions.routing:
        condition = "Depending on the Service, " if len(assumptions.routing) > 1 else ""
        yield f"{condition}kube-proxy sends requests to {'; or to '.join(assumptions.routing)} (`traffic.service`)."
    if assumptions.idle_power is not None:
        yield IDLE_POWER[assumptions.idle_power]
    if assumptions.power is not None:
        yield from power_sentences(assumptions.power)
    yield from _traces(answer)
    yield from _guessed_bounds(answer)
    yield from _node_pools(answer)
    yield from foresight(assumptions.foresight)
    yield from _columns_read(assumptions.columns_read)
    if any(assumptions.suspension_costs_s):
        yield f"A suspension costs {' or '.join(f'{cost_s:g} s' for cost_s in assumptions.suspension_costs_s)}."
    elif assumptions.suspension_costs_s:
        yield "A suspension costs nothing (see job_overheads)."
    if assumptions.least_pending:
        yield f"Every policy leaves at least {count(assumptions.least_pending, 'replica', ',')} pending."
    if assumptions.places_afresh:
        nodes = f" on the {count(assumptions.snapshot_nodes, 'node', ',')}" if assumptions.snapshot_nodes else ""
        yield Advised(f"All pods are scheduled afresh{nodes}", "`ksched capacity` finds how few nodes suffice")


def power_sentences(model: PowerModel) -> Iterator[Sentence]:
    """Name the curves that a power model assumed, and its options that had no effect or replaced an input."""
    if model.unused_patterns:
        yield f"No node name matches {listed([repr(pattern) for pattern in model.unused_patterns])} in `machines`."
    if model.default_nodes:
        nodes = "" if model.default_nodes == model.nodes else f" for {model.default_nodes:,} of {model.nodes:,} nodes"
        idle, full = published()["per_thread"][DEFAULT_ARCHITECTURE]
        curve = f"Power{nodes} is assumed to be that of {DEFAULT_ARCHITECTURE}, {idle:g} to {full:g} W per thread"
        yield Advised(curve, "the node columns `idle_watts` and `max_watts` set it")
    if model.unknown_gpus:
        idle, full = published()["gpus"][UNKNOWN_GPU]
        curve = f"GPU model {listed(model.unknown_gpus)} is assumed to draw {idle:g} to {full:g} W"
        yield Advised(curve, "`energy.gpus` sets that")
    if model.unshared:
        options = listed([f"`{name}`" for name in model.unshared])
        yield Advised(
            f"PowerAware decided without the report's {options}", "give it the same under its argument `energy`"
        )
    if model.replaced:
        yield f"The options of `energy` replace {listed(model.replaced)}."


def _rollout(answer: Answer, rollout: Rollout) -> Iterator[Sentence]:
    taught = f"New requests begin after {rollout.taught:.3g} h of history"
    yield Background(f"{taught}; the next {rollout.measured:.3g} h are measured.")
    for policy, pods in rollout.replaced.items():
        if pods > 0:
            yield Background(f"{policy} has to replace {count(round(pods), 'running pod', ',')}.")
    if any(finding.result.evidence.replicates > 1 for finding in answer.findings):
        yield Background("All seeds replay the same days, so other days may give another result.")
    if answer.assumptions.counts_removable:
        yield Advised("Nothing removes the empty nodes, although they count as saved", "`--autoscale` simulates that")


def _traces(answer: Answer) -> Iterator[str]:
    assumptions = answer.assumptions
    for name, invented in assumptions.invented.items():
        yield f"Invented in {name}: {invented}." if len(answer.workloads) > 1 else f"Invented: {invented}."
    if assumptions.redraws_rollouts:
        yield Background("All draws replay the same services, and differ in when their pods are replaced.")
    if assumptions.unmeasured_s:
        yield Background(f"The first {assumptions.unmeasured_s / 3600:.4g} h are not measured.")
    if assumptions.request_factors:
        factors = " or ".join(_factors(cpu, memory) for cpu, memory in assumptions.request_factors)
        yield f"An edit scales the requests to {factors}, and keeps usage and limits."


def _factors(cpu: float, memory: float) -> str:
    if cpu == memory:
        return f"{cpu * 100:.4g}%"
    return f"{cpu * 100:.4g}% (CPU) and {memory * 100:.4g}% (memory)"


def _node_pools(answer: Answer) -> Iterator[Sentence]:
    assumptions = answer.assumptions
    if assumptions.guessed_pools:
        guess = f"The trace lacks the current NodePools ({names(assumptions.guessed_pools)}), so they are guessed"
        yield Advised(guess, "`--baseline FILE` gives the real ones")
    if assumptions.estimated_types:
        types = count(assumptions.estimated_types, "instance type")
        properties = listed(assumptions.assumed_properties)
        examples = f", such as {assumptions.estimated_example}" if assumptions.estimated_example else ""
        yield f"For {types} that the trace lacks{examples}, the {properties} are assumed from recorded nodes."
    if architectures := [name for name in assumptions.untried if name != "spot"]:
        yield f"Pods move to {listed(architectures)}, where their images may not start."
    if "spot" in assumptions.untried:
        yield "Pods move to spot machines, which the model never interrupts."
    if assumptions.lacking_labels:
        lack = f"A NodePool requires {listed(assumptions.lacking_labels)}, which the price table lacks"
        yield Advised(lack, "`--verbose` says how that is handled")
    if assumptions.drifted_nodes:
        yield f"A changed NodePool first has to replace {count(assumptions.drifted_nodes, 'drifted node')}."
    if assumptions.unmodelled_fields:
        yield f"Not modelled in NodePools: {listed(assumptions.unmodelled_fields)}."


def foresight(readers: Mapping[str, Sequence[str]]) -> list[str]:
    """Name the policies that read true run times, estimates made from them, or forecasts."""
    sentences = []
    for kind, policies in readers.items():
        limit = "" if kind == "noisy" else ", which a real scheduler does not know"
        sentences.append(f"{names(policies)} read {_FORESIGHT[kind]}{limit}.")
    return sentences


def _columns_read(by_policy: Mapping[str, Mapping[str, Sequence[str]]]) -> Iterator[str]:
    """Name the own columns that each policy read. Policies that read the same share a clause."""
    readers: dict[str, list[str]] = {}
    for policy, by_subject in by_policy.items():
        parts = []
        for subject, headers in by_subject.items():
            noun = "column" if len(headers) == 1 else "columns"
            kind = "run-time model" if subject == "model" else f"{subject} {noun}"
            parts.append(f"the {kind} {first_of(headers, _MAX_NAMED_COLUMNS)}")
        readers.setdefault(" and ".join(parts), []).append(policy)
    if readers:
        yield "; ".join(f"{names(policies)} read {columns}" for columns, policies in readers.items()) + _NEEDED


def names(policies: Sequence[str]) -> str:
    """List a few policies, and count the rest."""
    if len(policies) <= _MAX_NAMED + 1:
        return listed(policies)
    return listed([*policies[:_MAX_NAMED], f"{len(policies) - _MAX_NAMED} more policies"])
