"""One-line descriptions of an experiment's policies, from their configurations and plugin docstrings.

``policies.json`` in a result directory keeps it for reports, which know no plugin::

    {"version": 1,
     "key": "...",                          hash of the runs it was made from; another hash: it is made again
     "ideas": {"<run id>": "BestFit: the node on which the least remains free once the pod is there."}}
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from ksched.common.files import read_json
from ksched.common.result_directory.layout import POLICIES_FILE, ResultDirectory, kubernetes_of
from ksched.errors import InputError
from ksched.experiments.file import SEED
from ksched.experiments.identity import canonical_json, sha256
from ksched.experiments.inspection.reopen import cells_of
from ksched.experiments.store import ResultStore, pretty_json
from ksched.framework import default_configuration
from ksched.framework.configure.about import about
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.configure.registry import find
from ksched.runs.run_spec import RunSpec

VERSION = 1
MOST = 200
"""The most policies to describe, since a sweep may have thousands."""
MAX_NAMED = 4
"""The most plugins to name for one policy."""
_SCORE_ARGUMENTS = (
    "NodeResourcesFit.scoringStrategy",
    "InterPodAffinity.hardPodAffinityWeight",
    "InterPodAffinity.ignorePreferredTermsOfExistingPods",
    "VolumeBinding.shape",
)
"""The arguments of kube-scheduler's filters that only their scores read."""


def write_policy_ideas(results: Path | ResultDirectory, specs: Iterable[RunSpec] = ()) -> None:
    """Write ``policies.json``, unless it already covers the finished runs.

    ``specs`` locate plugins that are not installed. Without them, such plugins are named but not described.
    """
    directory = results if isinstance(results, ResultDirectory) else ResultDirectory(results)
    first: dict[str, str] = {}
    for cell in cells_of(directory, planned_only=True):
        if directory.state(cell.run_id) == "done":
            first.setdefault(canonical_json({a: v for a, v in cell.axes.items() if a != SEED}), cell.run_id)
    run_ids = list(dict.fromkeys(first.values()))[:MOST]
    key = sha256(canonical_json([VERSION, run_ids]))
    if not run_ids or read_json(directory.root / POLICIES_FILE).get("key") == key:
        return
    known = {run_id: directory.facts(run_id) for run_id in run_ids}
    ideas = describe(known, _classes(specs))
    store = ResultStore(directory.root)
    store.write(directory.root / POLICIES_FILE, pretty_json({"version": VERSION, "key": key, "ideas": ideas}))


@own_copy(is_one_policy=False)
def _classes(specs: Iterable[RunSpec]) -> dict[str, type]:
    """Map plugin names to classes for all schedulers of these runs."""
    sources = {canonical_json(spec.scheduler.data): spec.scheduler for spec in specs if spec.scheduler is not None}
    return {
        plugin.name: plugin.cls
        for source in list(sources.values())[:MOST]
        for profile in source.load().profiles
        for plugin in profile.plugins()
    }


def describe(runs: Mapping[str, Mapping[str, Any]], classes: Mapping[str, type]) -> dict[str, str]:
    """Describe each run's policy, given its run.json. Omit arguments and non-score plugins common to all."""
    found = {run_id: line for run_id, facts in runs.items() if (line := _external_line(facts))}
    runs = {run_id: facts for run_id, facts in runs.items() if run_id not in found}
    profiles = {run_id: _profile(facts).get("plugins") or {} for run_id, facts in runs.items()}
    extras = {run_id: _beside_scores(profile, runs[run_id]) for run_id, profile in profiles.items()}
    common = set.intersection(*map(set, extras.values())) if len(extras) > 1 else set()
    arguments = _differing({run_id: _arguments(facts) for run_id, facts in runs.items()})
    for run_id, profile in profiles.items():
        description = _line(profile, [name for name in extras[run_id] if name not in common], runs[run_id], classes)
        used = [f"{name} {value}" for name, value in arguments[run_id].items() if _has_effect(name, profile)]
        found[run_id] = f"{description} With {', '.join(used[:MAX_NAMED])}." if used else description
    return found


def _external_line(facts: Mapping[str, Any]) -> str | None:
    external = facts.get("config", {}).get("policy", {}).get("external")
    if external is None:
        return None
    profile = external["configuration"]["profiles"][0]
    named = [*_names(profile.get("plugins") or {}), *(entry["name"] for entry in profile.get("pluginConfig") or ())]
    configured = f", configured for {', '.join(list(dict.fromkeys(named))[:MAX_NAMED])}" if named else ""
    return f"An external scheduler in real time: {' '.join(external['command'])}{configured}."


def _arguments(facts: Mapping[str, Any]) -> dict[str, str]:
    """Flatten plugin arguments to dotted names: ``NodeResourcesFit.scoringStrategy.type`` -> MostAllocated."""
    leaves: dict[str, str] = {}

    def flatten(name: str, value: Any) -> None:
        if isinstance(value, dict):
            for key, inner in value.items():
                flatten(f"{name}.{key}", inner)
        else:
            leaves[name] = value if isinstance(value, str) else canonical_json(value)

    for entry in _profile(facts).get("pluginConfig") or ():
        flatten(entry["name"], entry.get("args") or {})
    return leaves


def _differing(arguments: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, str]]:
    """Map each run to those of its arguments whose values differ from another run's."""
    values: dict[str, set[str]] = {}
    for leaves in arguments.values():
        for name, value in leaves.items():
            values.setdefault(name, set()).add(value)
    return {
        run_id: {name: value for name, value in leaves.items() if len(values[name]) > 1}
        for run_id, leaves in arguments.items()
    }


def _has_effect(argument: str, profile: Mapping[str, Any]) -> bool:
    """Return whether a profile runs the plugin that reads an argument. A configuration lists those of all plugins."""
    # PreScore only prepares a score, and stays enabled when that is removed.
    points = ["score"] if argument.startswith(_SCORE_ARGUMENTS) else profile.keys() - {"preScore"}
    running = _names({point: profile.get(point, {}) for point in points})
    return any(argument.startswith(f"{plugin}.") for plugin in running)


def _profile(facts: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the first profile of the scheduler's configuration."""
    profiles = facts.get("config", {}).get("policy", {}).get("profiles") or [{}]
    first: Mapping[str, Any] = profiles[0]
    return first


@cache
def _default(kubernetes: str) -> Mapping[str, Any]:
    profile: Mapping[str, Any] = default_configuration(kubernetes).effective()["profiles"][0]["plugins"]
    return profile


def _beside_scores(profile: Mapping[str, Any], facts: Mapping[str, Any]) -> list[str]:
    """List the non-default plugins that do more than score."""
    usual = _names(_default(kubernetes_of(facts) or ""))
    scoring = _names({"score": profile.get("score", {})})
    return [name for name in _names(profile) if name not in usual and name not in scoring]


def _names(profile: Mapping[str, Any]) -> list[str]:
    return list(dict.fromkeys(entry["name"] for point in profile.values() for entry in point.get("enabled", ())))


def _line(profile: Mapping[str, Any], extras: list[str], facts: Mapping[str, Any], classes: Mapping[str, type]) -> str:
    scores = {entry["name"]: entry.get("weight", 1) for entry in profile.get("score", {}).get("enabled", ())}
    usual = {entry["name"]: entry["weight"] for entry in _default(kubernetes_of(facts) or "")["score"]["enabled"]}
    placing = _names({"place": profile.get("place", {})})
    if placing:  # the policy chooses nodes itself, without scores
        description = [] if extras else [_with_idea(placing[0], classes)]
    elif scores == usual:
        description = ["kube-scheduler's default scores."]
    elif not scores:
        description = [] if extras else ["No scoring: any feasible node."]
    else:
        ordered = sorted(scores, key=lambda name: -scores[name])
        description = [_with_idea(ordered[0], classes)]
        others = [f"{name} (weight ratio {scores[name]}:{scores[ordered[0]]})" for name in ordered[1:MAX_NAMED]]
        if others:
            more = f" and {len(ordered) - MAX_NAMED} more" if len(ordered) > MAX_NAMED else ""
            description.append(f"Combined with {', '.join(others)}{more}.")
    return " ".join([*(_with_idea(name, classes) for name in extras[:MAX_NAMED]), *description])


def _with_idea(name: str, classes: Mapping[str, type]) -> str:
    """Format the plugin and the first sentence of its docstring."""
    cls = classes.get(name)
    if cls is None:
        if not name.isidentifier():  # a description is no reason to run a file that a stored run names
            return f"{name}."
        try:
            cls = find(name).cls
        except InputError:  # the user's file may no longer exist
            return f"{name}."
    idea = about(cls).idea.partition(". ")[0].rstrip(".")
    if not idea:
        return f"{name}."
    return f"{name}: {idea if idea[:2].isupper() else idea[0].lower() + idea[1:]}."
