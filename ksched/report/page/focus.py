"""State how the policies under study, the experiment's ``focus``, fare against the baseline and their best rival."""

from __future__ import annotations

import math
from collections import Counter
from typing import NamedTuple

from ksched.common.significance import SIGNIFICANT
from ksched.report.analysis.comparison import INCOMPARABLE, Comparison, change_between
from ksched.report.analysis.estimates import exact_row, typical_row
from ksched.report.analysis.primary import IDLE
from ksched.report.page.evidence import Row, evidence, qualified, trade_off
from ksched.report.page.headlines import (
    Column,
    cell,
    column_name,
    column_scale,
    gaps_beside,
    mean_text,
    separating_column,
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
    column = finding_column(comparison)
    policies = focused_policies(comparison) or _best_filler(comparison, column)
    if not policies or len(policies) > MOST_NAMED:
        return ""
    if len(comparison.workloads) > 1:
        return " ".join(_over_workloads(comparison, policy, column) for policy in policies)
    return " ".join(_against_baseline(comparison, policy, column) for policy in policies)


def finding_column(comparison: Comparison) -> Column:
    """Return the metric by which a policy under study is judged."""
    if comparison.declared and comparison.primary:
        return Column(*comparison.primary[0], "")
    # The default family begins with the number of scheduled pods, which usually ties.
    return separating_column(comparison)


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
        return _idle_sentence(comparison, row, shown) + _rival_sentence(comparison, policy, workload, column)
    if row["diff"] == 0:
        text = f"{policy} has the same {column_name(comparison, column)} as {baseline} ({shown.value(row['value'])})."
    elif row["verdict"] in ("better", "worse"):
        text = f"{policy} is {row['verdict']} than {baseline}: {difference}.{evidence(comparison, row)}"
    else:
        reason = caveat(row, comparison.test_count(policy, workload)) or row["verdict"]
        text = f"{policy} against {baseline}: {difference}; {reason}.{evidence(comparison, row)}"
    if row["verdict"] == "better":
        text += trade_off(comparison, workload, policy)
    return text + _rival_sentence(comparison, policy, workload, column)


def _idle_sentence(comparison: Comparison, row: Row, shown: Scale) -> str:
    """State both idle shares and the verdict in one sentence, so that the rival comes second."""
    own = f"{row['policy']} leaves {shown.value(row['value'])} of the {_CAPACITIES[row['part']]} idle"
    verdict = caveat(row, comparison.test_count(row["policy"], row["workload"])) or row["verdict"]
    if not row["comparable"]:
        verdict = INCOMPARABLE
    size = f", {change(row)}" if has_typical(row) else ""
    return f"{own}, and {comparison.baseline} {shown.value(row['baseline'])}: {verdict}{size}."


def _rival_sentence(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    result = _against_rival(comparison, policy, workload, column)
    if result is None:
        return ""
    opening = f" Against {result.rival} ({mean_text(comparison, result.rival, workload, column)})"
    if result.verdict == "equal":
        return f"{opening}, it is equal."
    subject = "there" if result.verdict == _NO_VERDICT else "it"
    return f"{opening}, {subject} is {result.verdict}: {result.size}."


def _against_rival(comparison: Comparison, policy: str, workload: str, column: Column) -> _RivalResult | None:
    """Compare a policy with the best of those that are neither under study nor the baseline."""
    losses = _losses(comparison, workload, column)
    studied = focused_policies(comparison)
    rivals = [name for name in losses if name not in (policy, *studied)]
    if policy not in losses or not rivals:
        return None
    rival = min(rivals, key=losses.__getitem__)
    own = cell(comparison, policy, workload, column)
    other = cell(comparison, rival, workload, column)
    assert own is not None and other is not None
    overall = change(own | exact_row(own["value"], other["value"]))
    lead = losses[rival] - losses[policy]
    if not lead:
        return _RivalResult(rival, "equal", overall)
    estimate = change_between(comparison, workload, (column.metric, column.part), policy, rival)
    if math.isnan(estimate.low):
        return _RivalResult(rival, _NO_VERDICT, overall)

    size = change(own | typical_row(estimate))
    if workload in comparison.continuous:
        size = f"{overall} overall, and {size} in a typical period"
    # The test is corrected for every choice that was made by the results: of the rival, or of both policies.
    choices = len(rivals) if policy in studied else math.comb(len(losses), 2)
    is_significant = estimate.p * choices < SIGNIFICANT
    is_typically_better = (estimate.estimate < 0) == (own["better"] == "lower")
    leader, follower = (policy, rival) if lead > 0 else (rival, policy)
    is_disputed = is_typically_better != (lead > 0) or overtakers(comparison, workload, column, leader, [follower])
    if not is_significant or is_disputed:
        return _RivalResult(rival, _NO_VERDICT, size)
    return _RivalResult(rival, "better" if lead > 0 else "worse", size)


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
    return text + _rivals_over_workloads(comparison, policy, column)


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
