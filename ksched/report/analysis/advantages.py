"""Disclose what a policy had that others, or a real scheduler, lack: true run times, and other scores."""

from __future__ import annotations

from ksched.common.nouns import first_of
from ksched.report.data.results import POLICY_AXIS, Results, Run

_MAX_NAMED = 4
_FIT = "NodeResourcesFit"


def foresight(results: Results) -> dict[str, tuple[str, ...]]:
    """List the policies by what they knew of the future.

    That is the "exact" run times, estimates "derived" from them, the "outcomes" that the run-time model has read,
    an exact "forecast" of a signal, or a "noisy" one.
    """
    readers = {}
    for kind in ("exact", "derived", "outcomes", "forecast", "noisy"):
        by_policy = runs_by_policy(results).items()
        if names := [name for name, runs in by_policy if any(kind in _foresight_of(run) for run in runs)]:
            readers[kind] = tuple(names)
    return readers


def _foresight_of(run: Run) -> list[str]:
    kinds = [run.facts.get("foresight", "")]
    if run.facts.get("outcomes_read"):
        kinds.append("outcomes")
    if forecast := run.facts.get("forecast"):
        kinds.append("noisy" if forecast["error"] else "forecast")
    return kinds


def unscored_placements(results: Results, baseline: str) -> list[str]:
    """Warn of job policies that spread their pods by the default scores, while the baseline packs them."""
    runs = {policy: own[0] for policy, own in runs_by_policy(results).items()}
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


def runs_by_policy(results: Results) -> dict[str, list[Run]]:
    """Group the finished runs by the name of their policy."""
    runs: dict[str, list[Run]] = {}
    for run in results.finished:
        runs.setdefault(run.axes.get(POLICY_AXIS, "the policy"), []).append(run)
    return runs
