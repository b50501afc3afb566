"""Summarize a comparison in sentences: the main finding and each policy's gains and losses."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched import features
from ksched.question import PLACEMENT
from ksched.report.analysis import diagnosis
from ksched.report.analysis.advantages import foresight
from ksched.report.analysis.comparison import INCOMPARABLE, Comparison
from ksched.report.analysis.grid import joined
from ksched.report.analysis.rules import Violation
from ksched.report.data.results import POLICY_AXIS
from ksched.report.page.evidence import (
    evidence,
    large_losses,
    losses_over_workloads,
    qualified,
    resolution,
    trade_off,
    whole_note,
)
from ksched.report.page.focus import focus_finding
from ksched.report.page.headlines import (
    HEADLINES,
    Column,
    answer_column,
    cell,
    change_name,
    column_name,
    column_scale,
    gaps_beside,
    headline_columns,
    mean_text,
    rows_of,
)
from ksched.report.page.leaders import Leaders, is_contradicted, leaders, overtakers, ranks, whole_sentence
from ksched.report.page.numbers import Scale, change, has_typical, listed, row_scale
from ksched.report.page.overview import MOST_NAMED, scope, suspension_cost
from ksched.report.page.record_check import mismatch_sentence
from ksched.report.page.terms import Significance, caveat, clause, is_resampled, name_of, row_name, significance
from ksched.report.page.validity import cannot_separate, rule_conflict

Row = Mapping[str, Any]
_MOST_EXPLAINED = 3
_MOST_LISTED = 6


@dataclass(frozen=True)
class Statement:
    """One finding about one policy and its colour: better, worse, neutral, undecided, equal."""

    text: str
    tone: str


def statements(comparison: Comparison, policy: str) -> list[Statement]:
    """List a policy's gains and losses against the baseline, then its nonsignificant differences."""
    columns = headline_columns(comparison)[:HEADLINES]
    # Untested metrics appear only in the tables.
    tested_keys = {*comparison.primary, ("scheduled_pods", "")} if comparison.primary else None
    columns = [c for c in columns if tested_keys is None or (c.metric, c.part) in tested_keys]
    if len(comparison.workloads) > 1:
        return [s for c in columns[:4] if (s := _across(comparison, policy, c)) is not None]
    rows = [row for c in columns if (row := cell(comparison, policy, comparison.workloads[0], c)) is not None]
    by_significance = {one: [row for row in rows if significance(row) is one] for one in Significance}
    order = {"better": 0, "worse": 1}
    shown = sorted(by_significance[Significance.SHOWN], key=lambda row: order.get(row["verdict"], 2))
    found = [Statement(qualified(comparison, r), r["verdict"] if r["verdict"] in order else "neutral") for r in shown]
    by_caveat: dict[str, list[str]] = {}
    for one in (one for one in Significance if one not in (Significance.SHOWN, Significance.OPEN, Significance.EQUAL)):
        for row in by_significance[one]:
            by_caveat.setdefault(caveat(row), []).append(qualified(comparison, row))
    found += [Statement(f"{', '.join(wording)}; {note}", "undecided") for note, wording in by_caveat.items()]
    for note in dict.fromkeys(map(caveat, by_significance[Significance.OPEN])):
        names = [row_name(row) for row in by_significance[Significance.OPEN] if caveat(row) == note]
        found.append(Statement(f"{note}: {', '.join(names)}", "undecided"))
    same = [clause(row) for row in by_significance[Significance.EQUAL] if row["metric"] == "scheduled_pods"]
    return [*found, *(Statement(text, "equal") for text in same)]


def _across(comparison: Comparison, policy: str, column: Column) -> Statement | None:
    """Count one metric's verdicts over many workloads."""
    selected = rows_of(comparison.frame[comparison.frame["policy"] == policy], column)
    if not len(selected):
        return None
    records = [{str(name): value for name, value in record.items()} for record in selected.to_dict("records")]
    words = {verdict: verdict for verdict in ("better", "worse", "higher", "lower", "equal", INCOMPARABLE)}
    words["undecided"] = "not significant"
    counts = Counter(dict.fromkeys(words.values(), 0))
    counts.update(words.get(row["verdict"]) or _untested(comparison, row) for row in records)
    wording = [f"{word} on {count}" for word, count in counts.items() if count]
    one = records[0]
    relative = one["unit"] != "%" and bool(selected["relative"].notna().all())
    median = float(selected["relative" if relative else "diff"].median())
    size = f"{Scale(1.0, 1, '').signed(median)}%" if relative else row_scale(one).difference(median)
    better, worse = counts["better"], counts["worse"]
    tone = "better" if better and not worse else "worse" if worse and not better else "neutral"
    if counts["equal"] == len(selected):
        return Statement(f"{row_name(one)}: equal on all workloads", "equal")
    text = f"{row_name(one)}: {', '.join(wording)} of {len(selected)} workloads (median difference {size})"
    return Statement(text, tone if better or worse else "undecided")


def _untested(comparison: Comparison, row: Row) -> str:
    """Give the direction of a difference that was not tested, and the reason."""
    direction = "higher" if row["diff"] > 0 else "lower" if row["diff"] < 0 else "unchanged"
    if is_contradicted(comparison, row):
        return f"{direction} in the measured jobs only"
    return f"{direction} ({caveat(row).partition(', because')[0]})"


def finding(comparison: Comparison) -> str:
    """State the headline and its scope."""
    return " ".join(filter(None, [headline(comparison), method(comparison)]))


def headline(comparison: Comparison) -> str:
    """State the answer, after a warning if the replay does not match the record."""
    return f"{mismatch_sentence(comparison)} {main_finding(comparison)}".strip()


def method(comparison: Comparison) -> str:
    """State what the replicates vary, unless a feature words the answer."""
    return scope(comparison) if len(comparison.frame) and not _feature_finding(comparison) else ""


def main_finding(comparison: Comparison) -> str:
    """Answer the question. Broken rules come before the answer; less work and foresight qualify it."""
    if unanswered := _unanswered(comparison):
        return unanswered
    focus = "" if rule_conflict(comparison) else focus_finding(comparison)
    if own := _feature_finding(comparison):
        return " ".join(filter(None, [focus, own, *foresight(comparison.results)]))
    empty = diagnosis.sentences(comparison.refusals, comparison.policies, comparison.workloads)
    best = _best_variants(comparison) if comparison.variants and len(comparison.frame) else []
    axes = [] if POLICY_AXIS in comparison.compared else [f"Comparing values of {listed(comparison.compared)}."]
    contradictions = _contradictions(comparison) if len(comparison.frame) else []
    violations, less_work = _work_sentences(comparison)
    answer = (
        [*violations, focus, *empty, *less_work] if focus else [*empty, *violations, *less_work, _answer(comparison)]
    )
    answer += foresight(comparison.results)
    return " ".join([*axes, *answer, *suspension_cost(comparison), *contradictions, *best])


def _unanswered(comparison: Comparison) -> str:
    """Say that no metric which the experiment names has a value; "" if one has."""
    if not comparison.declared or comparison.primary or comparison.refusals:
        return ""
    names = comparison.question.metrics
    return f"No answer: {listed(names)} {'has' if len(names) == 1 else 'have'} no value in any run."


def _feature_finding(comparison: Comparison) -> str:
    is_unfair = any(_broke_a_rule(comparison, comparison.policies, workload) for workload in comparison.workloads)
    if comparison.declared or is_unfair:
        return ""
    modules = (module for module in features.modules("report") if hasattr(module, "finding"))
    return next(filter(None, (module.finding(comparison) for module in modules)), "")


def _work_sentences(comparison: Comparison) -> tuple[list[str], list[str]]:
    """Report which policies broke a rule, and which did less work than another and by how much."""
    sentences = {}
    violations = []
    column = answer_column(comparison)
    for policy in comparison.policies:
        # A policy that placed no pod has a sentence of its own.
        workloads = [
            w
            for w in comparison.workloads
            if gaps_beside(comparison, policy, w, column) and (policy, w) not in comparison.refusals
        ]
        if not workloads:
            continue
        other, gap = next(iter(gaps_beside(comparison, policy, workloads[0], column).items()))
        scope = f" on {workloads[0]}" if len(comparison.workloads) > 1 else ""
        if isinstance(gap, Violation):
            violations.append(f"{policy} {gap.against(other)}{scope} ({gap}).")
            continue
        more = f", and less than another policy on {len(workloads) - 1} more" if len(workloads) > 1 else ""
        sentences[policy] = f"{policy} did less work than {other}{scope} ({gap}){more}."
    if len(sentences) <= _MOST_EXPLAINED:
        return violations, list(sentences.values())
    first, *rest = sentences
    names = listed(rest) if len(rest) <= _MOST_LISTED else f"{len(rest)} more policies"
    return violations, [sentences[first], f"{names} also did less work than another policy."]


def _broke_a_rule(comparison: Comparison, policies: Sequence[str], workload: str) -> bool:
    gaps = (gap for policy in policies for gap in comparison.shortfalls(policy, workload).values())
    return any(isinstance(gap, Violation) for gap in gaps)


def _contradictions(comparison: Comparison) -> list[str]:
    """State the differences over all jobs in the metric of the finding, where they contradict the measured ones."""
    column, rows = answer_column(comparison), []
    for workload in comparison.workloads:
        ahead = leaders(comparison, workload, column)
        disputed = (ahead.best, *ahead.overtakers) if ahead and ahead.overtakers else ()
        for policy in dict.fromkeys([*disputed, *comparison.policies]):
            row = cell(comparison, policy, workload, column)
            if row and (policy in disputed or is_contradicted(comparison, row)):
                rows.append(row)
    more = [f"All jobs disagree in {len(rows) - MOST_NAMED} more cases."] if len(rows) > MOST_NAMED else []
    return [*(whole_sentence(comparison, row, column) for row in rows[:MOST_NAMED]), *more]


def _best_variants(comparison: Comparison) -> list[str]:
    """Name, for each policy that has variants, the axis values with the best mean in the metric of the finding."""
    column = answer_column(comparison)
    metric = comparison.metrics[column.metric]
    sign, sentences = -1 if metric.better == "higher" else 1, []
    for workload in comparison.workloads[:MOST_NAMED] if metric.better != "none" else ():
        families: dict[str, dict[str, float]] = {}
        for policy in comparison.policies:
            axes = comparison.cells.get((policy, workload), {})
            mean = comparison.mean(policy, workload, column.metric, column.part)
            if axes.keys() & set(comparison.variants) and not (
                math.isnan(mean) or gaps_beside(comparison, policy, workload, column)
            ):
                families.setdefault(joined(axes, comparison.compared), {})[policy] = sign * mean
        for family, means in list(families.items())[:MOST_NAMED]:
            best = [policy for policy, mean in means.items() if mean == min(means.values())]
            values = " or ".join(policy.removeprefix(f"{family}, ") for policy in best[:MOST_NAMED])
            place = f" on {workload}" if len(comparison.workloads) > 1 else ""
            if overtakers(comparison, workload, column, best[0], means):
                sentences.append(f"The measured jobs and all jobs disagree on the best variant of {family}{place}.")
                continue
            name = column_name(comparison, column)
            value = mean_text(comparison, best[0], workload, column)
            sentences.append(
                f"The variants of {family} have equal {name}{place}."
                if len(best) == len(means) > 1
                else f"The best {name} of {family}{place} is at {values} ({value})."
            )
    return sentences


def _answer(comparison: Comparison) -> str:
    if len(comparison.policies) < 2:
        return f"Only {comparison.policies[0]} has finished runs, so there is nothing to compare it with."
    if not len(comparison.frame):
        return f"No run can be paired with a finished run of {comparison.baseline}."
    if cannot_separate(comparison):
        if _contradictions(comparison):
            return "No difference in the measured jobs."
        return "No difference: every metric is equal under all policies."
    if conflict := rule_conflict(comparison):
        return f"No winner: {conflict}"
    column = answer_column(comparison)
    if len(comparison.workloads) > 1:
        return _finding_across(comparison, column)
    workload = comparison.workloads[0]
    ahead = leaders(comparison, workload, column)
    name = column_name(comparison, column)
    if ahead is None:
        if all(gaps_beside(comparison, policy, workload, column) for policy in comparison.policies):
            if _broke_a_rule(comparison, comparison.policies, workload):
                return "No winner: each policy broke a rule, or left work undone that another did."
            return "No winner: each policy left work undone that another did."
        rows = [cell(comparison, p, workload, column) for p in comparison.policies[1:]]
        wording = [f"{row['policy']}: {_with_caveat(comparison, row)}" for row in rows if row is not None]
        return f"{'. '.join(wording)}." if wording else f"No winner: {name} is not defined under two policies."
    if comparison.baseline in ahead.excluded:
        if _broke_a_rule(comparison, [comparison.baseline], workload):
            return f"No winner in {name}: the value of {comparison.baseline} comes with a broken rule."
        return f"No winner in {name}: the value of {comparison.baseline} comes with less work."
    if ahead.overtakers:
        beats = _better(comparison, workload, column)
        others = f" Significantly better than {comparison.baseline}: {listed(beats)}." if beats else ""
        return f"No winner in {name}: the jobs that are not measured offset the lead.{others}"
    if ahead.best == comparison.baseline or comparison.baseline in ahead.equal:
        answer = _baseline_ahead(comparison, column, ahead) + _objections(comparison, workload, column)
        undecided = cell(comparison, ahead.open[0], workload, column) if ahead.open else None
        return answer + resolution(comparison, undecided) if undecided else answer
    answer = _policy_ahead(comparison, workload, column, ahead)
    return f"Among the other policies: {answer}" if ahead.excluded else answer


def _with_caveat(comparison: Comparison, row: Row) -> str:
    """State a difference and why it is not significant."""
    note = caveat(row, comparison.test_count(row["policy"], row["workload"]))
    return "; ".join(filter(None, [qualified(comparison, row), note]))


def _baseline_ahead(comparison: Comparison, column: Column, ahead: Leaders) -> str:
    baseline, name = comparison.baseline, column_name(comparison, column)
    wording = f"No policy does better than {baseline} in {name}"
    if ahead.excluded:
        is_unfair = any(_broke_a_rule(comparison, ahead.excluded, workload) for workload in comparison.workloads)
        wording += " within the rules" if is_unfair else " without doing less work"
    level = [p for p in (ahead.best, *ahead.equal) if p != baseline]
    if level:
        wording += f"; {listed(level)} {'does' if len(level) == 1 else 'do'} equally well"
    return f"{wording}.{_unproven(ahead, f'The lead of {baseline}', {p: p for p in ahead.open})}"


def _objections(comparison: Comparison, workload: str, column: Column) -> str:
    """State the significant changes that have no verdict, where the baseline leads."""
    text = ""
    for policy in comparison.policies[1:]:
        row = cell(comparison, policy, workload, column)
        if row is None or significance(row) is not Significance.CONTRADICTED:
            continue
        objection = str(row["note"]).partition(";")[0]
        if is_resampled(row):
            text += f" The change of {policy} is {change(row)}, but {objection}."
        elif row["n_better"] > row["n_worse"]:
            wins = f"{row['n_better']} of {row['n']} {comparison.replicate_name}s"
            text += f" {policy} is better in {wins}, but {objection}."
    return text


def _unproven(ahead: Leaders, subject: str, rivals: Mapping[str, str]) -> str:
    """Describe the leads that the test of the leader against all other policies does not establish.

    ``rivals`` maps policies to their names in the sentence.
    """
    states = dict.fromkeys(ahead.after_holm, "not significant after Holm correction over the policies")
    states |= dict.fromkeys(ahead.untested, "not tested")
    groups: dict[str, list[str]] = {}
    for policy, text in rivals.items():
        groups.setdefault(states.get(policy, "not significant"), []).append(text)
    for names in groups.values():
        if len(names) > _MOST_EXPLAINED + 1:
            names[_MOST_EXPLAINED:] = [f"{len(names) - _MOST_EXPLAINED} more policies"]
    return "".join(f" {subject} over {listed(names)} is {state}." for state, names in groups.items())


def _policy_ahead(comparison: Comparison, workload: str, column: Column, ahead: Leaders) -> str:
    row = cell(comparison, ahead.best, workload, column)
    assert row is not None
    best, baseline = listed([ahead.best, *ahead.equal]), comparison.baseline
    tied = bool(ahead.equal)
    shown = column_scale(comparison, [column], [workload])
    means = f"{shown.value(row['value'])} vs {shown.value(row['baseline'])}"
    level = significance(row)
    beats = [] if level is Significance.SHOWN else _better(comparison, workload, column)
    others = f" Significantly better than {baseline}: {listed(beats)}." if beats else ""
    if level is Significance.CONTRADICTED:
        why = str(row["note"]).partition(";")[0]
        typical = f"The {change_name(comparison)} of {best} is {change(row)}"
        return f"No winner in {row_name(row)}. {typical}, but {why} ({means} under {baseline}).{others}"
    if level is Significance.OPEN:
        return (
            f"No winner in {row_name(row)}: {best} {'are' if tied else 'is'} ahead of {baseline} ({means}), but the "
            f"difference is {caveat(row)}.{evidence(comparison, row)}{others}"
        )
    established = level in (Significance.SHOWN, Significance.ONE_RUN)
    verb = ("do best" if tied else "does best") if established else "are ahead" if tied else "is ahead"
    wording = f"{best} {verb}: {clause(row)} than {baseline} ({means})"
    if note := caveat(row, comparison.test_count(row["policy"], row["workload"])):
        wording += f"; {note}"
    wording += f".{evidence(comparison, row)}"
    jct = comparison.row(ahead.best, workload, "job_completion_mean")
    # A large loss is a trade-off, and where no job waits there is nothing to tell.
    is_plain = jct not in large_losses(comparison, workload, ahead.best)
    if jct is not None and jct is not row and is_plain and (jct["diff"] or comparison.question.topic is not PLACEMENT):
        amount = (
            f"{'typically ' * (has_typical(jct) and not is_resampled(jct))}{change(jct)}" if jct["diff"] else "equal"
        )
        wording += f" Mean JCT: {amount}{whole_note(comparison, jct)}."
    wording += f"{trade_off(comparison, workload, ahead.best)}{others}"
    # The lead over a policy that equals the baseline is the one that has been stated.
    same = [
        p for p in ahead.open if (one := cell(comparison, p, workload, column)) is None or one["verdict"] == "equal"
    ]
    rivals = {p: f"{p} ({mean_text(comparison, p, workload, column)})" for p in ahead.open if p not in same}
    return wording + _unproven(ahead, "The lead", rivals)


def _better(comparison: Comparison, workload: str, column: Column) -> list[str]:
    """Name the policies that are significantly better than the baseline."""
    rows = [cell(comparison, policy, workload, column) for policy in comparison.policies[1:]]
    return [str(row["policy"]) for row in rows if row is not None and row["verdict"] == "better"]


def _finding_across(comparison: Comparison, column: Column) -> str:
    subset = rows_of(comparison.frame, column)
    wins = {p: int(((subset["policy"] == p) & (subset["verdict"] == "better")).sum()) for p in comparison.policies[1:]}
    excluded = [p for p in wins if wins[p] and _mostly_did_less(comparison, p)]
    wins = {policy: count for policy, count in wins.items() if policy not in excluded}
    name, most = column_name(comparison, column), max(wins.values(), default=0)
    if not most and (excluded or not subset["comparable"].all()):
        wording = f"No overall winner in {name}, because the policies did unequal work."
    elif not most and len(subset) and subset["p_holm"][subset["verdict"] != "equal"].isna().all():
        untested = [s for p in comparison.policies[1 : MOST_NAMED + 1] if (s := _across_text(comparison, p, column))]
        wording = f"The differences from {comparison.baseline} were not tested. {' '.join(untested)}"
    elif not most:
        scope = "any workload with a CI" if (subset["verdict"] == "untested").any() else "any workload"
        wording = f"No policy is significantly better than {comparison.baseline} in {name} on {scope}."
    else:
        best = [policy for policy in wins if wins[policy] == most]
        lost = [int(((subset["policy"] == p) & (subset["verdict"] == "worse")).sum()) for p in best]
        worse = str(lost[0]) if len(set(lost)) == 1 else listed([str(n) for n in lost])
        wording = (
            f"In {name}, {listed(best)} {'does' if len(best) == 1 else 'each do'} better than {comparison.baseline} on "
            f"{most} of {len(comparison.workloads)} workloads and worse on {worse if any(lost) else 'none'}"
        )
        wording += "; no other policy is better on as many." if len(wins) > len(best) and not excluded else "."
        wording += losses_over_workloads(comparison, best[0])
    return f"{wording}{_rank_sentence(comparison, column)}"


def _across_text(comparison: Comparison, policy: str, column: Column) -> str:
    statement = _across(comparison, policy, column)
    return f"{policy}, {statement.text}." if statement else ""


def _mostly_did_less(comparison: Comparison, policy: str) -> bool:
    """Test whether a policy did less work than some other on more workloads than the reverse."""
    behind = Counter(other for w in comparison.workloads for other in comparison.shortfalls(policy, w))
    return any(
        count > sum(policy in comparison.shortfalls(other, w) for w in comparison.workloads)
        for other, count in behind.items()
    )


def _rank_sentence(comparison: Comparison, column: Column) -> str:
    found = ranks(comparison, column)
    if found is None or not found.p_f < 0.05:
        return ""
    apart = found.critical_difference
    level = [p for p, rank in zip(found.policies, found.ranks, strict=True) if rank - found.ranks[0] <= apart]
    is_overtaken = any(overtakers(comparison, w, column, level[0], found.policies) for w in comparison.workloads)
    if is_overtaken or _mostly_did_less(comparison, level[0]):
        return ""
    if len(level) == 1:
        return f" By mean rank {level[0]} is ahead of every other policy."
    level = [policy for policy in level if not _mostly_did_less(comparison, policy)]
    return f" By mean rank {listed(level)} lead; their differences are not significant." if len(level) > 1 else ""


def tested_text(comparison: Comparison) -> str:
    """State which metrics were tested together, and whether the experiment file or ksched chose them."""
    names = [name_of(m, comparison.metrics[m].label(p), p) for m, p in comparison.primary]
    if not names:
        return "No primary metric has a value, so no difference was tested."
    chosen = "from the experiment file" if comparison.declared else "the default set"
    return (
        f"Holm correction covers the primary metrics ({chosen}): {listed(names)}. All others are exploratory. "
        "A metric that restates another, or ties too often to be significant, adds no test."
    )
