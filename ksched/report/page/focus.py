"""State how the policies under study, the experiment's ``focus``, fare against the baseline and their best rival."""

from __future__ import annotations

import math
from collections import Counter
from typing import NamedTuple

from ksched.common.significance import SIGNIFICANT
from ksched.question import IDLE, PLACEMENT
from ksched.report.analysis.comparison import INCOMPARABLE, Comparison, change_between
from ksched.report.analysis.estimates import exact_row, typical_row
from ksched.report.page.evidence import Row, evidence, losses_over_workloads, qualified, trade_off
from ksched.report.page.headlines import (
    Column,
    answer_column,
    cell,
    column_name,
    column_scale,
    gaps_beside,
    mean_text,
)
from ksched.report.page.leaders import overtakers
from ksched.report.page.numbers import Scale, change, has_typical, listed
from ksched.report.page.overview import MOST_NAMED, workload_title
from ksched.report.page.terms import caveat

_WITHOUT_VERDICT = ("undecided", "untested", "exploratory")
_NO_VERDICT = "no verdict"
_MOST_LISTED = 10
_CAPACITIES = {"gpu": "GPUs", "cpu": "CPUs", "memory": "memory"}


class _RivalResult(NamedTuple):
    """A policy's verdict against a rival, and the size of the change as text."""

    rival: str
    verdict: str
    size: str


def focused_policies(comparison: Comparison) -> list[str]:
    """List the policies under study that are compared with the baseline, with their variants."""
    names = comparison.results.plan.get("focus", ())
    matching = {policy for (policy, _), axes in comparison.cells.items() if axes.get("policy") in names}
    compared = set(comparison.frame["policy"])
    return [policy for policy in comparison.policies if policy in matching and policy in compared]


def focus_finding(comparison: Comparison) -> str:
    """Describe the policies under study; "" if there are none, or too many to name.

    On one filled cluster, the policy that leaves the least capacity idle takes their place.
    """
    if not len(comparison.frame):
        return ""
    column = answer_column(comparison)
    policies = focused_policies(comparison) or _best_filler(comparison, column)
    if not policies or len(policies) > MOST_NAMED:
        return ""
    if len(comparison.workloads) > 1:
        return " ".join(_over_workloads(comparison, policy, column) for policy in policies)
    return " ".join(_against_baseline(comparison, policy, column) for policy in policies)


def _best_filler(comparison: Comparison, column: Column) -> list[str]:
    if column.metric != IDLE or len(comparison.workloads) > 1:
        return []
    losses = _losses(comparison, comparison.workloads[0], column)
    return sorted(losses, key=losses.__getitem__)[:1]


def _losses(comparison: Comparison, workload: str, column: Column) -> dict[str, float]:
    """Map each policy that may win to how much worse than the baseline it is."""
    better = comparison.metrics[column.metric].better
    losses = {}
    for policy in comparison.policies[1:]:
        row = cell(comparison, policy, workload, column)
        if row and better != "none" and not gaps_beside(comparison, policy, workload, column):
            losses[policy] = row["diff"] if better == "lower" else -row["diff"]
    return losses


def _against_baseline(comparison: Comparison, policy: str, column: Column) -> str:
    workload = comparison.workloads[0]
    baseline = comparison.baseline
    row = cell(comparison, policy, workload, column)
    if row is None:
        return f"{policy} cannot be compared with {baseline} in {column_name(comparison, column)}."
    shown = column_scale(comparison, [column], [workload])
    difference = f"{qualified(comparison, row)} ({shown.value(row['value'])} vs {shown.value(row['baseline'])})"
    if column.metric == IDLE:
        text = _idle_sentence(comparison, row, shown) + trade_off(comparison, workload, policy, tested=False)
        return text + _rival_sentence(comparison, policy, workload, column)
    if row["diff"] == 0:
        text = f"{policy} has the same {column_name(comparison, column)} as {baseline} ({shown.value(row['value'])})."
    elif row["verdict"] in ("better", "worse"):
        text = f"{policy} is {row['verdict']} than {baseline}: {difference}.{evidence(comparison, row)}"
    else:
        reason = caveat(row, comparison.test_count(policy, workload)) or row["verdict"]
        text = f"{policy} against {baseline}: {difference}; {reason}.{evidence(comparison, row)}"
    text += trade_off(comparison, workload, policy, tested=row["verdict"] == "better")
    text += _rival_sentence(comparison, policy, workload, column)
    return text + _preference_sentence(comparison, policy, workload, column)


def _preference_sentence(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """State the preferences that a placement meets, since ignoring them saves nodes."""
    met = Column("preferences_met", "", "")
    if comparison.question.topic is not PLACEMENT or column.metric == met.metric:
        return ""
    if (met.metric, "") not in comparison.defined or len(comparison.policies) > MOST_NAMED + 1:
        return ""
    others = [f"{name} {mean_text(comparison, name, workload, met)}" for name in comparison.policies if name != policy]
    return f" It meets {mean_text(comparison, policy, workload, met)} of the preferences ({', '.join(others)})."


def _idle_sentence(comparison: Comparison, row: Row, shown: Scale) -> str:
    """State both idle shares and the verdict in one sentence, so that the rival comes second."""
    own = f"{row['policy']} leaves {shown.value(row['value'])} of the {_CAPACITIES[row['part']]} idle"
    verdict = caveat(row, comparison.test_count(row["policy"], row["workload"])) or row["verdict"]
    if not row["comparable"]:
        verdict = INCOMPARABLE
    size = f", {change(row)}" if has_typical(row) else ""
    return f"{own}, and {comparison.baseline} {shown.value(row['baseline'])}: {verdict}{size}."


def _rival_sentence(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """State the result against the best rival, and the values of the others."""
    result = _against_rival(comparison, policy, workload, column)
    if result is None:
        return ""
    values = {name: mean_text(comparison, name, workload, column) for name in _rivals(comparison, policy)}
    text = f" Against {result.rival} ({values.pop(result.rival)})"
    if result.verdict == "equal":
        text += ", it is equal."
    else:
        text += f", {'there' if result.verdict == _NO_VERDICT else 'it'} is {result.verdict}: {result.size}."
    if 0 < len(values) <= _MOST_LISTED and policy in focused_policies(comparison):
        text += f" Other rivals: {', '.join(f'{name} ({value})' for name, value in values.items())}."
    return text


def _rivals(comparison: Comparison, policy: str) -> list[str]:
    studied = focused_policies(comparison)
    return [name for name in comparison.policies[1:] if name not in (policy, *studied)]


def _against_rival(comparison: Comparison, policy: str, workload: str, column: Column) -> _RivalResult | None:
    """Compare a policy with the best of those that are neither under study nor the baseline."""
    own = cell(comparison, policy, workload, column)
    rows = {name: row for name in _rivals(comparison, policy) if (row := cell(comparison, name, workload, column))}
    if own is None or not rows:
        return None
    losses = _losses(comparison, workload, column)
    rival = min(rows, key=lambda name: losses.get(name, math.inf))
    overall = change(own | exact_row(own["value"], rows[rival]["value"]))
    difference = own["diff"] - rows[rival]["diff"]
    if not difference:
        return _RivalResult(rival, "equal", overall)
    has_direction = own["better"] != "none"
    is_ahead = (difference < 0) == (own["better"] == "lower")
    leader = policy if is_ahead else rival
    follower = rival if is_ahead else policy
    if has_direction and leader not in losses:
        return _RivalResult(rival, INCOMPARABLE, overall)
    estimate = change_between(comparison, workload, (column.metric, column.part), policy, rival)
    if math.isnan(estimate.low):
        return _RivalResult(rival, _NO_VERDICT, overall)

    size = change(own | typical_row(estimate))
    if workload in comparison.continuous | comparison.separate:
        size = f"{overall} overall, and {size} in a typical period"
    # The test is corrected for every choice that was made by the results: of the rival, or of both policies.
    choices = len(rows) if policy in focused_policies(comparison) else math.comb(len(rows) + 1, 2)
    is_disputed = (estimate.estimate < 0) != (difference < 0)
    is_disputed |= has_direction and bool(overtakers(comparison, workload, column, leader, [follower]))
    if estimate.p * choices >= SIGNIFICANT or is_disputed:
        return _RivalResult(rival, _NO_VERDICT, size)
    if has_direction:
        return _RivalResult(rival, "better" if is_ahead else "worse", size)
    return _RivalResult(rival, "lower" if difference < 0 else "higher", size)


def _over_workloads(comparison: Comparison, policy: str, column: Column) -> str:
    titles: dict[str, list[str]] = {}
    for workload in comparison.workloads:
        row = cell(comparison, policy, workload, column)
        outcome = _NO_VERDICT if row is None or row["verdict"] in _WITHOUT_VERDICT else row["verdict"]
        titles.setdefault(outcome, []).append(workload_title(comparison, workload))
    parts = []
    for outcome, names in titles.items():
        places = listed(names) if len(names) <= MOST_NAMED else f"{len(names)} of {len(comparison.workloads)} workloads"
        parts.append(f"{outcome} on {places}")
    text = f"{policy} against {comparison.baseline} in {column_name(comparison, column)}: {'; '.join(parts)}."
    return text + losses_over_workloads(comparison, policy) + _rivals_over_workloads(comparison, policy, column)


def _rivals_over_workloads(comparison: Comparison, policy: str, column: Column) -> str:
    """State the verdict against the rival on each workload, or count the verdicts if there are many."""
    by_rival: dict[str, dict[str, _RivalResult]] = {}
    for workload in comparison.workloads:
        if result := _against_rival(comparison, policy, workload, column):
            by_rival.setdefault(result.rival, {})[workload_title(comparison, workload)] = result
    text = ""
    for rival, results in by_rival.items():
        if len(comparison.workloads) > _MOST_LISTED:
            counts = Counter(result.verdict for result in results.values())
            parts = [f"{verdict} on {count} of {len(comparison.workloads)}" for verdict, count in counts.items()]
        else:
            parts = [f"{result.verdict} on {title} ({result.size})" for title, result in results.items()]
        text += f" Against {rival}: {'; '.join(parts)}."
    return text
