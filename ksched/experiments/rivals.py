"""Choose the shipped policy that a policy under study has to beat.

Each rival is the best of its kind in a measurement, which docs/guides/public-traces.md lists.
"""

from __future__ import annotations

from pathlib import Path

from ksched.framework.configure import registry
from ksched.policies import ClusterTraits, complete, read_policy
from ksched.policies.names import DEFAULT, is_profile_file, plugins_of, split_names

_ORDERING_POINTS = {"jobs", "preEnqueue", "queueSort"}
_PLACING_POINTS = {"place", "filter", "score", "placementGenerate", "placementScore"}
_ORDERING = {"requested": ["shortest-first", "Backfill"], "run-time": ["shortest-oracle", "Backfill"]}
"""By the source of the run time estimates."""
_PREEMPTIVE = ["shortest-remaining-time"]


def rival_of(policy: str, *, estimates: str | None, preempts: bool, score: str) -> str:
    """Name a rival that orders jobs, places pods or does both, as the policy does.

    Args:
        policy: The policy under study, as for ``--policy``.
        estimates: The source of the run time estimates; None in a replay without times.
        preempts: Whether the rival should suspend running jobs.
        score: The node score to beat in this question.
    """
    points = extension_points(policy, "--policy")
    names = []
    if estimates is not None and points & _ORDERING_POINTS:
        names += _PREEMPTIVE if preempts else _ORDERING[estimates]
    if points & _PLACING_POINTS or not names:
        names.append(score)
    return "+".join(names)


def orders_jobs(policy: str, where: str) -> bool:
    """Return whether a named policy decides when jobs start, and not only where."""
    return bool(extension_points(policy, where) & _ORDERING_POINTS)


def extension_points(policy: str, where: str) -> set[str]:
    """Return the extension points of a policy's own plugins. A file that has none counts as a score."""
    if is_profile_file(Path(policy)):
        return _points_in_file(policy) or {"score"}
    points = set()
    for name in split_names(policy, where=where):
        for plugin in plugins_of(name, where=where):
            if plugin in registry.SCORING_STRATEGIES:
                points.add("score")
            elif plugin != DEFAULT:
                points.update(registry.points_of(registry.find(plugin, where=where).cls))
    return points


def _points_in_file(file: str) -> set[str]:
    policy = read_policy(file)
    if policy.fragment.command is not None:
        return set()
    loaded = complete(policy, ClusterTraits(shares_gpus=True)).load()
    in_tree = {entry["name"] for entry in loaded.kubernetes.plugins}
    plugins = [plugin for profile in loaded.profiles for plugin in profile.plugins() if plugin.name not in in_tree]
    return {point for plugin in plugins if plugin.name != "GpuShare" for point in registry.points_of(plugin.cls)}
