"""Warn of preferences that no metric can check. Those that have a metric have a limit instead."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.common.nouns import first_of
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.report.analysis.advantages import runs_by_policy
from ksched.report.data.results import Results, RunTables

_UNMEASURED = {"InterPodAffinity": "preferred pod affinity", "PodTopologySpread": "soft topology spread"}
"""The preferences without a metric, by the default score that serves them."""
_MAX_NAMED = 4


def preference_warnings(results: Results) -> list[WarningRecord]:
    """Name the policies that ignore such a preference, and the preferences that no node can meet."""
    ignored = of_kind("ignored-preferences", _ignored_preferences(results), Rank.DECISIVE)
    return [*ignored, *of_kind("impossible-preferences", _impossible_preferences(results))]


def _ignored_preferences(results: Results) -> Iterator[str]:
    ignoring: dict[tuple[str, ...], list[str]] = {}
    for policy, runs in runs_by_policy(results).items():
        unscored = {score for run in runs for score in run.facts.get("unscored", ())}
        if scores := tuple(score for score in _UNMEASURED if score in unscored):
            ignoring.setdefault(scores, []).append(policy)
    for scores, policies in ignoring.items():
        verb = "does" if len(policies) == 1 else "do"
        ignored = " or ".join(_UNMEASURED[score] for score in scores)
        yield (
            f"{first_of(policies, _MAX_NAMED)} {verb} not score the input's {ignored}, as the default "
            f"profile does. To keep that, add {'+'.join(scores)} to the policy, or write default+POLICY."
        )


def _impossible_preferences(results: Results) -> list[str]:
    """Warn of pods whose preferred node affinity no node matches, since any node then counts as their best."""
    firsts = {run.axes.get("trace", ""): run for run in reversed(results.finished)}
    for run in firsts.values():
        pods = RunTables(run).replay.pods
        if "best_weight" not in pods:
            continue
        best = pods["best_weight"][pods["t_scheduled_us"].notna()].dropna()
        if unmatched := int((best == 0).sum()):
            return [
                f"No node has the labels that {unmatched:,} of {len(best):,} pods with a preference ask for, so these "
                "count as met under every policy. Check the labels of the nodes."
            ]
    return []
