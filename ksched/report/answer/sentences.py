"""The lines of the headline: one for each opponent, in one form for each verdict, and then the notes.

These functions see only the :class:`Answer`, and decide nothing.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.common.nouns import count, first_of
from ksched.common.power.draw import DEFAULT_ARCHITECTURE, UNKNOWN_GPU
from ksched.common.power.options import published
from ksched.common.significance import SIGNIFICANT, fewest_replicates
from ksched.question import SUGGESTED_CELLS
from ksched.report.analysis.difference import INCOMPARABLE, TRADE_OFF, VERDICTS, Bar, Difference
from ksched.report.analysis.power_model import PowerModel
from ksched.report.analysis.reasons import NO_INTERVAL, OBJECTIONS, Reason
from ksched.report.analysis.rules import INPUT_ADVICE
from ksched.report.answer.input_notes import input_notes
from ksched.report.answer.record import Answer, Curve, Finding, IdlePower, Matchup, Obstacle, Rollout, SweepPoint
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

MISMATCH = "The replay differs from the record"
VERDICT_NAMES = {
    **{name: name for name in ("better", "worse", "higher", "lower", "equal", INCOMPARABLE, TRADE_OFF)},
    "undecided": "not significant",
    "exploratory": "not tested",
    "untested": "no CI",
}
"""Display names of the verdicts in the comparison table."""
_MAX_NAMED = 3
_MAX_NAMED_COLUMNS = 6
_NEEDED = ", which a real scheduler would need too."
_CAVEATS = {Reason.SINGLE: "one replicate, no CI", Reason.NO_REPLICATION: "identical replicates, no CI"}
_OF_CHANCE = (Reason.CHANCE, Reason.CORRECTED, Reason.FEW, Reason.MANY_TIES)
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
    """A statement and the option that changes it, without a final stop."""

    fact: str
    advice: str

    def __str__(self) -> str:
        return f"{self.fact}; {self.advice}."


class Background(str):
    """A sentence that could not change the verdict, so that a short answer may leave it to the report."""

    __slots__ = ()


Sentence = str | Advised


class Headline(NamedTuple):
    """An answer in words. ``lead`` and ``others`` have a line for each statement.

    Attributes:
        lead: The result against each opponent and the regressions, after anything that voids them.
        others: The services, the record and the curves of a sweep.
        limits: The notes that qualify the result.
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


def headline(answer: Answer) -> Headline:
    """State an answer. What voids it comes first, and what qualifies it last."""
    lead = list(_opening(answer))
    others: list[str] = []
    for policy in answer.policies:
        matchups = [matchup for matchup in answer.matchups if matchup.result.policy == policy]
        lead += [_line(answer, matchup) for matchup in matchups]
        lead += _side_effects(answer, matchups)
    if len(answer.workloads) == 1:
        for finding in answer.findings:
            others += _details(answer, finding)
    others += _curves(answer.curves)
    if len(answer.leading) == 1:
        others.append(f"{answer.leading[0]} is ahead of every other policy.")
    elif answer.leading:
        first, *rest = answer.leading
        others.append(f"{first} has the best value, but is not significantly ahead of {listed(rest)}.")
    return Headline("\n".join(lead), "\n".join(others), " ".join(map(str, limits(answer))))


def limits(answer: Answer) -> list[Sentence]:
    """List what qualifies a result."""
    return [*_of_tests(answer), *_other_bars(answer), *_selection(answer), *_lasting_change(answer), *assumed(answer)]


def _opening(answer: Answer) -> Iterator[str]:
    """State what a reader has to know before any result."""
    if answer.only_within_limits:
        yield f"Only {answer.only_within_limits} meets your limits."
    yield from _missing_inputs(answer)
    yield from mismatch(answer)
    yield from _refusals(answer)
    if answer.compared:
        yield f"Comparing values of {listed(answer.compared)}."
    if answer.obstacle and answer.obstacle is not Obstacle.MISSING_INPUT:
        yield _OBSTACLES[answer.obstacle].format(details=answer.details, baseline=answer.baseline)
    # A trade-off begins with its gain.
    if answer.is_baseline_best and not any(finding.result.breach for finding in answer.findings):
        condition = " with the same work and rules" if answer.bars else ""
        if any(bar.breach for bar in answer.bars):
            condition = " within the limits"
        yield f"No policy does better than {answer.baseline}{condition}."


# --- one line for each opponent -----------------------------------------------------------------------------------


def _line(answer: Answer, matchup: Matchup) -> str:
    """State a result, and then what belongs to it: the key that lifts a bar, the rival's rank, and the cells."""
    result = matchup.result
    sentences = [f"{_result(answer, matchup)}."]
    if result.decision.bar:
        sentences.append(f"{capitalised(result.decision.bar.gap.advice)}.")
    if result.decision.reason is Reason.OPPOSITE_RESOURCE:
        sentences.append("Only prices can weigh the two: give them with `--price`.")
    if overall := result.overall:
        sentences.append(f"Over all jobs, it has {clause(overall)} ({_values(overall)}).")
    if result.other == answer.best_built_in and answer.panel_size > 1:
        sentences.append(f"{result.other} is the best of {answer.panel_size} built-in policies.")
    return " ".join([*sentences, *_cells(answer, result)])


def _result(answer: Answer, matchup: Matchup) -> str:
    result = matchup.result
    policy = result.policy
    opponent = result.other
    if result.cells:
        opponent += f" over {_share(len(result.cells), len(answer.workloads), answer.workload_noun)}"
    noun = result.metric.noun(result.part)
    bar = result.decision.bar
    if bar and result.is_void:
        return (
            f"{policy} cannot be compared with {opponent} in {noun} ({_values(result)}): {_fault(answer, bar, policy)}"
        )
    if result.is_tie and not matchup.depends_on:
        degree = "the same" if result.is_zero else "almost the same"
        return f"{policy} has {degree} {noun} as {opponent} ({_value_texts(result)[1]})"

    for kind in ("exact", "outcomes"):
        if policy in answer.assumptions.foresight.get(kind, ()):
            opponent += f", given {_FORESIGHT[kind]}"
    values = _values(result) + _interval(answer, result)
    but = f", but {_fault(answer, bar, policy)}" if bar else ""
    if result.verdict in ("better", "worse"):
        return f"{policy} is {result.verdict} than {opponent}: {clause(result)} ({values})"
    if result.verdict == TRADE_OFF:
        return f"{policy} is a trade-off against {opponent}: {clause(result)} ({values}){but}"
    link = "as" if result.is_zero else "than"
    return f"{policy} has {clause(result)} {link} {opponent} ({values}){_doubt(matchup)}{but}"


def _share(number: int, total: int, noun: str) -> str:
    if number < total:
        return f"{number} of {total} {noun}s"
    return f"both {noun}s" if total == 2 else f"all {total} {noun}s"


def _doubt(matchup: Matchup) -> str:
    """Continue a result that has no verdict."""
    reason = matchup.result.decision.reason
    if matchup.depends_on:
        axes = [f"the {'workload' if axis == 'trace' else axis}" for axis in matchup.depends_on]
        return f", but it depends on {listed(axes)}"
    if reason in OBJECTIONS:
        return f", but there is no winner, because {reason}"
    if reason in _OF_CHANCE:
        return ", which may be chance"
    return "" if reason is Reason.SIGNIFICANT else ", which was not tested"


def _interval(answer: Answer, result: Difference) -> str:
    """Give the interval of a verdict. Unless the trace was resampled, it is that of the change in one replicate."""
    interval = result.interval
    if interval is None or result.verdict not in (*VERDICTS, TRADE_OFF):
        return ""
    scope = ""
    if not result.is_resampled:
        scope = f" per {result.replicate_name or answer.replicate_name}"
        scope += " that differs" if result.typical.tied else ""
    return f"; 95% CI{scope}: {_range(interval, result.unit, signed=False)}"


def _range(change: Change, unit: str, *, signed: bool = True) -> str:
    """Format an interval, and name what it counts. After a change in percent, a bare number would read as one too."""
    if unit == "%" and max(abs(change.low), abs(change.high)) < FEW:
        return f"under {FEW:g} pp"
    text = range_text(change, unit, signed=signed)
    return f"{text} {unit}" if unit in COUNTED and not change.is_relative else text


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


def _fault(answer: Answer, bar: Bar, subject: str = "") -> str:
    """State what a policy did, and where, with the evidence from the first of these workloads."""
    first, *others = bar.workloads
    scope = f" on {answer.workloads[first]}" if len(answer.workloads) > 1 else ""
    more = f", and likewise on {count(len(others), f'more {answer.workload_noun}')}" if others else ""
    evidence = bar.gap.evidence
    if bar.is_mutual and subject:
        return f"{evidence}{scope}{more}"
    if bar.is_less_work and answer.service_columns:  # Kubernetes' word for services and jobs alike
        evidence = evidence.replace("jobs", "workloads")
    return f"{bar.gap.fault('it' if bar.policy == subject else bar.policy, bar.other)}{scope} ({evidence}){more}"


def _cells(answer: Answer, result: Difference) -> Iterator[str]:
    """Give the extremes over the workloads, count their verdicts, and name all that point the other way."""
    cells = result.cells
    if not cells or result.verdict == "equal" or result.is_void:
        return
    changes = _changes(cells)
    sizes = [change.size for change in changes]
    if result.other == answer.baseline and min(sizes) < max(sizes):
        extremes = Change(math.nan, min(sizes), max(sizes), changes[0].is_relative)
        yield f"The change ranges from {_range(extremes, result.unit)}."
    outcomes = []
    for verdict in VERDICTS:
        workloads = [cell.workload for cell in cells if cell.verdict == verdict]
        if workloads and (result.other == answer.baseline or verdict != result.verdict):
            outcomes.append(f"{verdict} on {_places(answer, workloads)}")
    if outcomes:
        yield f"Tested alone, it is {', and '.join(outcomes)}."
    if opposite := result.opposite_cells:
        position = "behind" if opposite[0].is_worse else "ahead"
        if result.metric.better == "none":
            position = "higher" if opposite[0].is_higher else "lower"
        opposite.sort(key=lambda cell: -abs(cell.change.size))
        texts = [f"{answer.workloads[cell.workload]} ({_change(cell)})" for cell in opposite]
        if len(texts) > _MAX_NAMED + 1:
            texts[_MAX_NAMED:] = [f"{len(texts) - _MAX_NAMED} more"]
        yield f"It is {position} on {listed(texts)}."


def _changes(cells: Sequence[Difference]) -> list[Change]:
    """Return the changes on some workloads in one unit. A change from zero has no ratio."""
    if all(cell.change.is_relative or cell.is_zero for cell in cells):
        is_relative = any(cell.change.is_relative for cell in cells)
        return [Change(0.0 if cell.is_zero else cell.change.size, is_relative=is_relative) for cell in cells]
    return [Change(cell.value - cell.other_value) for cell in cells]


def _change(difference: Difference) -> str:
    if difference.is_negligible:
        return size_text(difference.change, difference.unit)
    return change_text(difference.change, pair_scale(difference.unit, difference.value, difference.other_value))


def _places(answer: Answer, workloads: Sequence[str]) -> str:
    if len(workloads) > _MAX_NAMED or len(workloads) == len(answer.workloads) > 1:
        return _share(len(workloads), len(answer.workloads), answer.workload_noun)
    return listed([answer.workloads[workload] for workload in workloads])


# --- the other metrics --------------------------------------------------------------------------------------------


def _side_effects(answer: Answer, matchups: Sequence[Matchup]) -> Iterator[str]:
    for matchup in matchups:
        result = matchup.result
        if matchup.regressions:
            opening = "Also" if len(answer.policies) == 1 else f"{result.policy} is also"
            texts = [_regression(answer, regression) for regression in matchup.regressions]
            yield f"{opening} worse than {result.other}: {'; '.join(texts)}."
        if matchup.gain:
            yield f"The largest gain of {result.policy} is {costs_text([matchup.gain])}."


def _regression(answer: Answer, regression: Difference) -> str:
    """State a regression. Over several workloads, it counts every one on which the tables show a loss."""
    losses = [cell.overall or cell for cell in regression.cells if (cell.overall or cell).is_worse]
    if not losses:
        return costs_text([regression])
    largest = max(_changes(losses), key=lambda change: abs(change.size))
    size = f"{'up to ' if len(losses) > 1 else ''}{size_text(largest, regression.unit)}"
    return f"{size} {_direction(losses[0])} on {_places(answer, [loss.workload for loss in losses])}"


def costs_text(differences: Sequence[Difference]) -> str:
    """Name some changes: "29% higher mean JCT (9 s against 7 s)"."""
    texts = []
    for difference in differences:
        counted = difference.overall or difference
        scope = " where both have a value" if difference.is_of_subset else ""
        if difference.overall:
            scope = " over all jobs"
        texts.append(f"{clause(counted)}{scope} ({_values(counted)})")
    return listed(texts)


def _details(answer: Answer, finding: Finding) -> Iterator[str]:
    """State a policy's money and risk on one line, and the record on the next. One of several policies is named."""
    if sentences := [*_money(finding), *_risk(answer, finding)]:
        opening = f"{finding.result.policy}: " if len(answer.policies) > 1 else ""
        yield opening + " ".join(sentences)
    if sentences := list(_today(answer, finding)):
        yield " ".join(sentences)


def _money(finding: Finding) -> list[str]:
    """Give the saving of the patches, which is what an operator gets, or else the policy's own in a month."""
    sentences = list(saving_of_patches(finding))
    money = monthly(finding.result, finding.result.value - finding.result.other_value)
    if money and not finding.result.is_void and not sentences:
        sentences.append(f"The difference is {money}.")
    return sentences


def _risk(answer: Answer, finding: Finding) -> list[str]:
    """Name the service that loses most, unless its limit has; or else the measured losses that none suffers."""
    if not answer.service_columns:
        return []
    result = finding.result
    limit = next((bar.breach for bar in answer.bars if bar.policy == result.policy and bar.breach), None)
    if victim := victims(finding, limit.service if limit else ""):
        return [f"Risk: {victim}."]
    if limit or finding.has_higher_risk:
        return []
    denial = no_loss(finding.measured_risks, result.other, has_rollout=finding.patches is not None)
    return [f"{capitalised(denial)}."] if denial else []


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


# --- the notes on the tests ---------------------------------------------------------------------------------------


def _of_tests(answer: Answer) -> list[str]:
    """Count the replicates against the baseline, and say why a line has no verdict. Equal notes appear once."""
    notes: list[str] = []
    for result in (matchup.result for matchup in answer.matchups):
        if not (result.is_void or result.is_tie):
            noun = result.replicate_name or answer.replicate_name
            notes += _counts(result, noun) if result.other == answer.baseline else ()
            notes += _why_no_verdict(result, noun)
    return list(dict.fromkeys(notes))


def _counts(result: Difference, noun: str) -> Iterator[str]:
    wins, ties, losses = result.counts
    total = sum(result.counts)
    if result.is_resampled or result.overall or total < 2 or result.obstacle in (*NO_INTERVAL, Reason.NO_REPLICATION):
        return
    is_behind = result.is_worse if wins and losses else bool(losses)
    position, number = ("behind", losses) if is_behind else ("ahead of", wins)
    if result.metric.better == "none":
        position, number = ("higher than", wins)
    equal = f", and equal in {ties}" if ties else ""
    yield f"{result.policy} is {position} {result.other} in {_share(number, total, noun)}{equal}."


def _why_no_verdict(result: Difference, noun: str) -> Iterator[str]:
    decision = result.decision
    needed = fewest_replicates(max(decision.tests, 1))
    metrics = f" on {decision.tests} metrics" if needed > fewest_replicates() else ""
    if decision.reason is Reason.FEW and not result.is_resampled:
        yield f"A verdict{metrics} needs {needed} {noun}s, and there are {result.found.n}."
    elif decision.reason is Reason.MANY_TIES:
        differing = result.found.n - result.typical.tied
        yield f"A verdict{metrics} needs {needed} {noun}s that differ; against {result.other}, there are {differing}."
    elif decision.reason is Reason.CORRECTED:
        yield f"Against {result.other}, the change of {result.policy} is {caveat(result)}."
    elif decision.reason in NO_INTERVAL:
        yield f"There is no test, because {decision.reason}."


def caveat(difference: Difference) -> str:
    """State why a difference has no verdict, or return ""."""
    decision = difference.decision
    if decision.reason in (Reason.SIGNIFICANT, Reason.BARRED, Reason.TIED):
        return ""
    if decision.reason in OBJECTIONS:
        return f"no verdict, because {decision.reason}"
    if decision.reason in NO_INTERVAL:
        return f"no CI, because {decision.reason}"
    if decision.reason is not Reason.CORRECTED:
        return _CAVEATS.get(decision.reason, str(decision.reason))
    tried = f"{decision.tests} metrics tested (p = {p_text(decision.p_holm)})"
    if decision.p_holm < SIGNIFICANT:
        tried = f"{decision.variants} policies tried (p = {p_text(decision.p_variants)})"
    return f"significant alone, but not as one of {tried}"


# --- sweeps ---------------------------------------------------------------------------------------------------------


def _curves(curves: Sequence[Curve]) -> Iterator[str]:
    for curve in curves[:_MAX_NAMED]:
        yield f"{_curve(curve)}."
    if omitted := curves[_MAX_NAMED:]:
        yield f"The report has the values of {count(len(omitted), 'more curve')}."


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
    if all(difference.may_be_chance for difference in differences):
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
        reason = Reason.CHANCE if difference.decision.reason in _OF_CHANCE else caveat(difference)
        if not difference.is_comparable:
            reason = "beyond a limit" if difference.breach else INCOMPARABLE
        if reason:
            values_by_reason.setdefault(reason, []).append(value)
    for reason, values in values_by_reason.items():
        if len(values) < len(curve.points):
            yield f"at {listed(values)}: {reason}"
        elif curve.moves_baseline:  # otherwise the sentence on the best variant gives this reason
            yield reason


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


def _other_bars(answer: Answer) -> Iterator[Sentence]:
    """State the bars that no line has: the first of each kind, and who else has that kind."""
    stated = [{bar.policy, bar.other} for matchup in answer.matchups if (bar := matchup.result.decision.bar)]
    by_kind: dict[type, list[Bar]] = {}
    for bar in answer.bars:
        if bar.is_forgone_work:
            yield f"However, {_fault(answer, bar)}."
        elif {bar.policy, bar.other} not in stated:
            by_kind.setdefault(type(bar.gap), []).append(bar)
    for first, *others in by_kind.values():
        yield Advised(_fault(answer, first), first.gap.advice)
        if others:
            kind = "A limit" if first.breach else "Less work" if first.is_less_work else "A rule"
            yield f"{kind} also rules out {names([bar.policy for bar in others])}."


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
    if any(finding.result.decision.variants > 1 for finding in answer.findings):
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
        yield Advised(
            f"Each separate period is replayed by itself, so the test cannot see a {kind} that builds up", methods
        )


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
    yield from input_notes(assumptions.inputs)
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
        yield f"The autoscaler removed no node in the {span} that were replayed; it does so only after a delay."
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
        yield Background(f"{curve}.")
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
    if any(finding.result.found.n > 1 for finding in answer.findings):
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
