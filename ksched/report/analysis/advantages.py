"""Disclose what a policy had that others, or a real scheduler, lack: true run times, and freedom from preferences."""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial
from statistics import fmean

from ksched.common.nouns import first_of
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.report.data.given_cluster import has_only_autoscaler_taints
from ksched.report.data.measurements import kept
from ksched.report.data.results import POLICY_AXIS, SEED_AXIS, Results, Run, RunTables
from ksched.report.metrics.placement import preferences_met, untolerated_taints

_PREFERENCES = {
    "TaintToleration": "PreferNoSchedule taints",
    "NodeAffinity": "preferred node affinity",
    "InterPodAffinity": "preferred pod affinity",
    "PodTopologySpread": "soft topology spread",
}
"""By the default score that serves them."""
_MEASURES = {"TaintToleration": untolerated_taints, "NodeAffinity": preferences_met}
_MARGIN_PP = 1.0
_MAX_NAMED = 4
_FIT = "NodeResourcesFit"


def foresight(results: Results) -> dict[str, tuple[str, ...]]:
    """List the policies by what they knew of the future.

    That is the "exact" run times, estimates "derived" from them, an exact "forecast" of a signal, or a "noisy" one.
    """
    readers = {}
    for kind in ("exact", "derived", "forecast", "noisy"):
        by_policy = _by_policy(results).items()
        if names := [name for name, runs in by_policy if any(kind in _foresight_of(run) for run in runs)]:
            readers[kind] = tuple(names)
    return readers


def _foresight_of(run: Run) -> list[str]:
    kinds = [run.facts.get("foresight", "")]
    if forecast := run.facts.get("forecast"):
        kinds.append("noisy" if forecast["error"] else "forecast")
    return kinds


def preference_warnings(results: Results) -> list[WarningRecord]:
    """Return the warnings of :func:`ignored_preferences` and :func:`impossible_preferences`."""
    ignored = of_kind("ignored-preferences", ignored_preferences(results), Rank.DECISIVE)
    return [*ignored, *of_kind("impossible-preferences", impossible_preferences(results))]


def unscored_placements(results: Results, baseline: str) -> list[str]:
    """Warn of job policies that spread their pods by the default scores, while the baseline packs them."""
    runs = {policy: own[0] for policy, own in _by_policy(results).items()}
    if baseline not in runs or _spreads(runs[baseline]):
        return []
    policies = [policy for policy, run in runs.items() if "job_events" in run.counts and _spreads(run)]
    if not policies:
        return []
    return [
        f"{first_of(policies, _MAX_NAMED)}: a job policy without a score spreads its pods by the default scores. To "
        f"measure only its own effect, give it those of {baseline}, as in MostAllocated+POLICY."
    ]


def _spreads(run: Run) -> bool:
    """Return whether a run's policy has the default profile's score on resources."""
    for profile in (run.config.get("policy") or {}).get("profiles", ())[:1]:
        scores = {entry["name"] for entry in profile["plugins"]["score"]["enabled"]}
        arguments = {entry["name"]: entry["args"] for entry in profile.get("pluginConfig", ())}
        strategy = arguments.get(_FIT, {}).get("scoringStrategy") or {}
        return _FIT in scores and strategy.get("type", "LeastAllocated") == "LeastAllocated"
    return False


def ignored_preferences(results: Results) -> list[str]:
    """Warn of the policies that have no score for a preference in the input, and say how to keep the default ones."""
    by_policy = _by_policy(results)
    ignoring: dict[tuple[str, ...], list[str]] = {}
    outweighed = []
    for policy, runs in by_policy.items():
        lacking = (score for score in _PREFERENCES if any(_ignores(run, score) for run in runs))
        scores = tuple(score for score in lacking if not _serves_it_itself(policy, score, by_policy))
        if "NodeAffinity" in scores and _scores_preferences(runs):
            outweighed.append(policy)
            scores = tuple(score for score in scores if score != "NodeAffinity")
        if scores:
            ignoring.setdefault(scores, []).append(policy)

    warnings = []
    for scores, policies in ignoring.items():
        verb = "does" if len(policies) == 1 else "do"
        ignored = " or ".join(_PREFERENCES[score] for score in scores)
        warnings.append(
            f"{first_of(policies, _MAX_NAMED)} {verb} not score the input's {ignored}, as the default "
            f"profile does. To keep that, add {'+'.join(scores)} to the policy, or write default+POLICY."
        )
    if outweighed:
        warnings.append(
            f"Fewer pods get a node that they prefer under {first_of(outweighed, _MAX_NAMED)} than with NodeAffinity. "
            "To meet more preferences, give `pod.prefers` more weight, or add NodeAffinity to the policy."
        )
    return warnings


def _scores_preferences(runs: Sequence[Run]) -> bool:
    return any(run.facts.get("has_own_score") and run.facts.get("reads_preferences") for run in runs)


def _ignores(run: Run, score: str) -> bool:
    if score not in run.facts.get("unscored", ()):
        return False
    # Releases 0.8 and 0.9 took the autoscaler's own taints for the input's.
    return score != "TaintToleration" or not has_only_autoscaler_taints(RunTables(run).replay)


def impossible_preferences(results: Results) -> list[str]:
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


def _serves_it_itself(policy: str, score: str, by_policy: dict[str, list[Run]]) -> bool:
    """Return whether a user's own score serves a preference as well as the policies that have the default score."""
    if score not in _MEASURES or not any(run.facts.get("has_own_score") for run in by_policy[policy]):
        return False
    keeping = [runs for runs in by_policy.values() if not any(score in run.facts.get("unscored", ()) for run in runs)]
    # Without such a policy, nothing shows how many preferences can be met.
    if not keeping and score == "NodeAffinity" and _scores_preferences(by_policy[policy]):
        return True
    usual = max((_missed(runs, score) for runs in keeping), default=0.0)
    # A sweep may include a weight that switches the preference off.
    variants: dict[frozenset[tuple[str, str]], list[Run]] = {}
    for run in by_policy[policy]:
        axes = frozenset(item for item in run.axes.items() if item[0] not in (SEED_AXIS, "trace"))
        variants.setdefault(axes, []).append(run)
    return any(_missed(runs, score) <= usual + _MARGIN_PP for runs in variants.values())


def _missed(runs: Sequence[Run], score: str) -> float:
    """Return the percentage of pods whose node goes against a preference, over the first replay of each trace."""
    metric = _MEASURES[score]
    firsts = {run.axes.get("trace", ""): run for run in reversed(runs)}
    values = [kept(run, ("missed", score), partial(metric.function, RunTables(run).replay)) for run in firsts.values()]
    known = [value for value in values if isinstance(value, float) and not math.isnan(value)]
    if not known:
        return 0.0
    return fmean(known) if metric.better == "lower" else 100 - fmean(known)


def _by_policy(results: Results) -> dict[str, list[Run]]:
    runs: dict[str, list[Run]] = {}
    for run in results.finished:
        runs.setdefault(run.axes.get(POLICY_AXIS, "the policy"), []).append(run)
    return runs
