"""Keep a policy from winning because it ignores the input's preferences, which the default profile scores.

A policy that weighs a preference, by the default score or by its own, may trade it for something else.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from statistics import fmean
from typing import NamedTuple

from ksched.common.accounting.names import PREFERENCES
from ksched.common.nouns import first_of
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.report.analysis.advantages import runs_by_policy
from ksched.report.analysis.rules import Violation, studied_rules
from ksched.report.data.given_cluster import has_only_autoscaler_taints
from ksched.report.data.measurements import kept
from ksched.report.data.results import SEED_AXIS, Results, Run, RunTables
from ksched.report.data.windows import ALL_WINDOWS
from ksched.report.metrics.placement import preferences_met, untolerated_taints

_NOUNS = {
    "TaintToleration": "PreferNoSchedule taints",
    "NodeAffinity": "preferred node affinity",
    "InterPodAffinity": "preferred pod affinity",
    "PodTopologySpread": "soft topology spread",
}
"""The preferences, by the default score that serves them."""
_MEASURES = {"TaintToleration": untolerated_taints, "NodeAffinity": preferences_met}
_MARGIN_PP = 1.0
_MAX_NAMED = 4


class _Misses(NamedTuple):
    """The percentage of a run's pods whose node goes against a preference, and whether its policy ignored that."""

    share: float
    is_ignored: bool


class MissedPreferences:
    """How often policies went against each preference, in the runs added so far."""

    def __init__(self) -> None:
        self._by_seed: dict[tuple[str, str, str], dict[str, _Misses]] = {}

    def add(self, workload: str, policy: str, seed: str, run: RunTables) -> None:
        """Measure a run, unless its experiment allows policies to ignore preferences."""
        if PREFERENCES in studied_rules(run.run):
            return
        for score in _MEASURES:
            share = _missed_in(run.replay, score)
            if not math.isnan(share):
                self._by_seed.setdefault((workload, policy, score), {})[seed] = _Misses(share, _ignores(run.run, score))

    def violation(self, workload: str, policy: str, other: str) -> Violation | None:
        """Return a preference that a policy ignores, and misses more often than another policy which scores it."""
        for score in _MEASURES:
            own = self._by_seed.get((workload, policy, score), {})
            others = self._by_seed.get((workload, other, score), {})
            seeds = [seed for seed in own if seed in others]
            # The values are those of the trace itself, if that was replayed.
            if ALL_WINDOWS in seeds:
                seeds = [ALL_WINDOWS]
            if not any(own[seed].is_ignored and not others[seed].is_ignored for seed in seeds):
                continue
            share = fmean(own[seed].share for seed in seeds)
            other_share = fmean(others[seed].share for seed in seeds)
            if share > other_share + _MARGIN_PP:
                evidence = f"without the score {score}, {share:.0f}% of the pods go against the input's {_NOUNS[score]}"
                return Violation(PREFERENCES, f"{evidence}, instead of {other_share:.0f}%")
        return None


def _missed_in(replay: RunTables, score: str) -> float:
    """Return the percentage of pods whose node goes against a preference; NaN if the input has none."""
    metric = _MEASURES[score]
    value = kept(replay.run, ("missed", score), partial(metric.function, replay))
    assert isinstance(value, float)
    return value if metric.better == "lower" else 100 - value


def _weighs_affinity_itself(run: Run) -> bool:
    lacks_score = "NodeAffinity" in run.facts.get("unscored", ())
    return bool(lacks_score and run.facts.get("has_own_score") and run.facts.get("reads_preferences"))


def _ignores(run: Run, score: str) -> bool:
    if score not in run.facts.get("unscored", ()):
        return False
    if score == "NodeAffinity":
        return not _weighs_affinity_itself(run)
    # Releases 0.8 and 0.9 took the autoscaler's own taints for the input's.
    return score != "TaintToleration" or not has_only_autoscaler_taints(RunTables(run).replay)


def preference_warnings(results: Results) -> list[WarningRecord]:
    """Name the policies that ignore a preference, and the preferences that no node can meet."""
    by_policy = runs_by_policy(results)
    texts = [*_ignored_preferences(by_policy), *_outweighed_preferences(by_policy)]
    ignored = of_kind("ignored-preferences", texts, Rank.DECISIVE)
    return [*ignored, *of_kind("impossible-preferences", _impossible_preferences(results))]


def _ignored_preferences(by_policy: Mapping[str, Sequence[Run]]) -> Iterator[str]:
    ignoring: dict[tuple[str, ...], list[str]] = {}
    for policy, runs in by_policy.items():
        lacking = (score for score in _NOUNS if any(_ignores(run, score) for run in runs))
        if scores := tuple(score for score in lacking if not _serves_it_itself(policy, score, by_policy)):
            ignoring.setdefault(scores, []).append(policy)
    for scores, policies in ignoring.items():
        verb = "does" if len(policies) == 1 else "do"
        ignored = " or ".join(_NOUNS[score] for score in scores)
        yield (
            f"{first_of(policies, _MAX_NAMED)} {verb} not score the input's {ignored}, as the default "
            f"profile does. To keep that, add {'+'.join(scores)} to the policy, or write default+POLICY."
        )


def _outweighed_preferences(by_policy: Mapping[str, Sequence[Run]]) -> Iterator[str]:
    # Without a policy that has the default score, nothing shows how many preferences can be met.
    if not _keeping("NodeAffinity", by_policy):
        return
    weighing = [policy for policy, runs in by_policy.items() if any(map(_weighs_affinity_itself, runs))]
    if policies := [policy for policy in weighing if not _serves_it_itself(policy, "NodeAffinity", by_policy)]:
        yield (
            f"Fewer pods get a node that they prefer under {first_of(policies, _MAX_NAMED)} than with NodeAffinity. "
            "To meet more preferences, give `pod.prefers` more weight, or add NodeAffinity to the policy."
        )


def _keeping(score: str, by_policy: Mapping[str, Sequence[Run]]) -> list[Sequence[Run]]:
    """List the runs of each policy that has a default score."""
    return [runs for runs in by_policy.values() if not any(score in run.facts.get("unscored", ()) for run in runs)]


def _serves_it_itself(policy: str, score: str, by_policy: Mapping[str, Sequence[Run]]) -> bool:
    """Return whether a user's own score serves a preference as well as the policies that have the default score."""
    if score not in _MEASURES or not any(run.facts.get("has_own_score") for run in by_policy[policy]):
        return False
    usual = max((_missed(runs, score) for runs in _keeping(score, by_policy)), default=0.0)
    # A sweep may include a weight that switches the preference off.
    variants: dict[frozenset[tuple[str, str]], list[Run]] = {}
    for run in by_policy[policy]:
        axes = frozenset(item for item in run.axes.items() if item[0] not in (SEED_AXIS, "trace"))
        variants.setdefault(axes, []).append(run)
    return any(_missed(runs, score) <= usual + _MARGIN_PP for runs in variants.values())


def _missed(runs: Sequence[Run], score: str) -> float:
    """Average :func:`_missed_in` over the first replay of each trace."""
    firsts = {run.axes.get("trace", ""): run for run in reversed(runs)}
    shares = [_missed_in(RunTables(run).replay, score) for run in firsts.values()]
    return fmean([share for share in shares if not math.isnan(share)] or [0.0])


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
