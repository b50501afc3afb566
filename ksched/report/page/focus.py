"""State how the policies under study, the experiment's ``focus``, fare against the baseline and their best rival."""

from __future__ import annotations

import math

from ksched.report.analysis.comparison import SIGNIFICANT, Comparison, change_between
from ksched.report.analysis.estimates import typical_row
from ksched.report.page.evidence import evidence, qualified, trade_off
from ksched.report.page.headlines import Column, cell, column_name, column_scale, mean_text, separating_column
from ksched.report.page.leaders import overtakers
from ksched.report.page.numbers import change, listed
from ksched.report.page.overview import MOST_NAMED, workload_title
from ksched.report.page.terms import caveat

_WITHOUT_VERDICT = ("undecided", "untested", "exploratory")


def focused_policies(comparison: Comparison) -> list[str]:
    """List the policies under study that are compared with the baseline, with their variants."""
    names = comparison.results.plan.get("focus", ())
    matching = {policy for (policy, _), axes in comparison.cells.items() if axes.get("policy") in names}
    compared = set(comparison.frame["policy"])
    return [policy for policy in comparison.policies if policy in matching and policy in compared]


def focus_finding(comparison: Comparison) -> str:
    """Describe the policies under study; "" if there are none, or too many to name."""
    policies = focused_policies(comparison)
    if not policies or len(policies) > MOST_NAMED:
        return ""
    if comparison.declared and comparison.primary:
        column = Column(*comparison.primary[0], "")
    else:  # the default family begins with the number of scheduled pods, which usually ties
        column = separating_column(comparison)
    if len(comparison.workloads) > 1:
        return " ".join(_over_workloads(comparison, policy, column) for policy in policies)
    return " ".join(_against_baseline(comparison, policy, column) for policy in policies)


def _against_baseline(comparison: Comparison, policy: str, column: Column) -> str:
    workload = comparison.workloads[0]
    baseline = comparison.baseline
    row = cell(comparison, policy, workload, column)
    if row is None:
        return f"{policy} cannot be compared with {baseline} in {column_name(comparison, column)}."
    shown = column_scale(comparison, [column], [workload])
    difference = f"{qualified(comparison, row)} ({shown.value(row['value'])} vs {shown.value(row['baseline'])})"
    if row["diff"] == 0:
        text = f"{policy} has the same {column_name(comparison, column)} as {baseline} ({shown.value(row['value'])})."
    elif row["verdict"] in ("better", "worse"):
        text = f"{policy} is {row['verdict']} than {baseline}: {difference}.{evidence(comparison, row)}"
    else:
        reason = caveat(row, comparison.test_count(policy, workload)) or row["verdict"]
        text = f"{policy} against {baseline}: {difference}; {reason}.{evidence(comparison, row)}"
    if row["verdict"] == "better":
        text += trade_off(comparison, workload, policy)
    return text + _against_rival(comparison, policy, workload, column)


def _against_rival(comparison: Comparison, policy: str, workload: str, column: Column) -> str:
    """Compare a policy with the best of those that are neither under study nor the baseline."""
    better = comparison.metrics[column.metric].better
    sign = 1 if better == "lower" else -1
    studied = focused_policies(comparison)
    losses = {}
    for rival in comparison.policies[1:]:
        row = cell(comparison, rival, workload, column)
        if row and rival not in studied and not comparison.shortfalls(rival, workload):
            losses[rival] = sign * row["diff"]
    if not losses or better == "none" or comparison.shortfalls(policy, workload):
        return ""
    rival = min(losses, key=losses.__getitem__)
    opening = f" Against {rival} ({mean_text(comparison, rival, workload, column)})"
    own = cell(comparison, policy, workload, column)
    assert own is not None
    lead = losses[rival] - sign * own["diff"]
    if not lead:
        return f"{opening}, it is equal."
    estimate = change_between(comparison, workload, (column.metric, column.part), policy, rival)
    if math.isnan(estimate.low):
        return f"{opening}, there is no verdict."
    leader, follower = (policy, rival) if lead > 0 else (rival, policy)
    # The rival was chosen by its result, so the test is corrected for all candidates.
    is_significant = estimate.p * len(losses) < SIGNIFICANT
    is_disputed = sign * estimate.estimate * lead > 0 or overtakers(comparison, workload, column, leader, [follower])
    size = change(own | typical_row(estimate))
    if not is_significant or is_disputed:
        return f"{opening}, there is no verdict: {size}."
    return f"{opening}, it is {'better' if lead > 0 else 'worse'}: {size}."


def _over_workloads(comparison: Comparison, policy: str, column: Column) -> str:
    titles: dict[str, list[str]] = {}
    for workload in comparison.workloads:
        row = cell(comparison, policy, workload, column)
        outcome = "no verdict" if row is None or row["verdict"] in _WITHOUT_VERDICT else row["verdict"]
        titles.setdefault(outcome, []).append(workload_title(comparison, workload))
    parts = []
    for outcome, names in titles.items():
        places = listed(names) if len(names) <= MOST_NAMED else f"{len(names)} of {len(comparison.workloads)} workloads"
        parts.append(f"{outcome} on {places}")
    return f"{policy} against {comparison.baseline} in {column_name(comparison, column)}: {'; '.join(parts)}."
