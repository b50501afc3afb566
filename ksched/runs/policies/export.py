"""The smallest KubeSchedulerConfiguration that makes a real kube-scheduler act as a policy.

The policy is resolved to its effective configuration, which is written as a difference from the version's defaults.
Then every key is removed that does not change what loading the result gives.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from dataclasses import replace
from typing import Any, NamedTuple

import yaml

from ksched.errors import InputError
from ksched.framework import SchedulerConfiguration, load_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.profile import EVERYTHING, Enabled, Profile
from ksched.framework.configure.registry import FIT, PluginClass
from ksched.framework.kubernetes.version import Version, known_versions
from ksched.objects.machinery.base import camel
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.policies.cluster_traits import ClusterTraits
from ksched.runs.policies.completion import complete
from ksched.runs.policies.reading import Policy

_PERCENTAGE = "percentageOfNodesToScore"
_CONTROL_PLANE_LEASES = ("kube-scheduler", "kube-controller-manager", "cloud-controller-manager")
_MAX_LEASE_NAME = 240
_PROCESS_KEYS = (
    "leaderElection",
    "parallelism",
    "enableProfiling",
    "enableContentionProfiling",
    "delayCacheUntilActive",
)
_NEAREST = {
    **dict.fromkeys(("BestFit", "FirstFit", "GpuBestFit", "GpuPacking", "BestFitDecreasing"), "MostAllocated"),
    **dict.fromkeys(("CheapestFit", "DotProduct", "L2Norm", "FirstFitDecreasing"), "MostAllocated"),
    **dict.fromkeys(("WorstFit", "FreeMemory", "RoundRobin", "TwoChoices"), "LeastAllocated"),
}
"""The scoring strategy with the same aim, packing or spreading, as a plugin that only ksched has."""
_PREPARED = (("NodeResourcesFit", "preFilter", "filter"), ("TaintToleration", "preScore", "score"))
"""Upstream's plugin fails at the second point without the state from the first, which ksched's does not need."""


class Export(NamedTuple):
    """A KubeSchedulerConfiguration, the version that it is for, and what its user should know."""

    configuration: dict[str, Any]
    kubernetes: str
    notes: list[str]

    def text(self) -> str:
        """Format the configuration as YAML, below the version and the notes as comments."""
        lines = [f"For kube-scheduler {self.kubernetes}.", *"\n".join(self.notes).splitlines()]
        return "".join(f"# {line}\n" for line in lines) + yaml.safe_dump(self.configuration, sort_keys=False)


def export_policy(policy: Policy, kubernetes: str | None = None, scheduler_name: str | None = None) -> Export:
    """Return a policy as a KubeSchedulerConfiguration with only what differs from kube-scheduler's defaults.

    Args:
        policy: The policy to export.
        kubernetes: The version of kube-scheduler; by default the one that ksched models by default.
        scheduler_name: The name of the profile and of its lease. Of several profiles, it selects one.

    Raises:
        InputError: The policy is invalid, or kube-scheduler of this version cannot act as it.
    """
    completed = complete(policy, ClusterTraits(), kubernetes)
    source = completed.source
    whole = completed.load_scheduler()
    named = whole.named(scheduler_name)
    loaded = replace(named, profiles=tuple(map(without_gpu_share, named.profiles)))
    check_exportable(loaded, policy.where)
    written = source.data["profiles"]
    if len(loaded.profiles) < len(written):
        written = [written[whole.profiles.index(named.profiles[0])]]
    is_asked = [any(keys.get(_PERCENTAGE) is not None for keys in (source.data, one)) for one in written]

    data = _effective(loaded)
    for profile in data["profiles"]:
        profile["plugins"] = _plugins(profile["plugins"], loaded.kubernetes)
        _remove_extender_resources(profile, loaded)
    goal = _effective(loaded)
    if _reloaded(data, loaded.kubernetes) != goal:
        raise InputError("no KubeSchedulerConfiguration gives this policy's profile", where=policy.where)
    while _prune(data, lambda: _reloaded(data, loaded.kubernetes) == goal):
        pass
    _restore_required(data, loaded, is_asked)

    notes = list(_notes(source.data, loaded, all(is_asked)))
    if scheduler_name and scheduler_name != DEFAULT_SCHEDULER:
        # With the default lease, it would wait for the cluster's own scheduler to fail.
        lease = _lease_name(scheduler_name)
        data["leaderElection"] = {"resourceName": lease}
        notes.append(
            f"As a second scheduler, it must be allowed to create, get and update the Lease kube-system/{lease}."
        )
    elif loaded.profile(DEFAULT_SCHEDULER) is None:
        notes.append("A second scheduler needs its own leaderElection.resourceName, which --scheduler-name writes.")
    if any(len(old.plugins()) != len(new.plugins()) for old, new in zip(named.profiles, loaded.profiles, strict=True)):
        notes.append("GpuShare is left out: kube-scheduler counts whole GPUs, and cannot place shares of one.")
    return Export(data, loaded.kubernetes.name, notes)


def _restore_required(data: dict[str, Any], loaded: SchedulerConfiguration, is_asked: list[bool]) -> None:
    """Add the profile keys that equal ksched's defaults but not kube-scheduler's."""
    for index, (profile, asked) in enumerate(zip(loaded.profiles, is_asked, strict=True)):
        keys: dict[str, Any] = {"schedulerName": profile.scheduler_name} if len(is_asked) > 1 else {}
        if asked:
            keys[_PERCENTAGE] = profile.percentage_of_nodes_to_score
        if keys:
            profiles = data.setdefault("profiles", [{}])
            profiles[index] = keys | profiles[index]


def _notes(written: Mapping[str, Any], loaded: SchedulerConfiguration, has_percentage: bool) -> Iterator[str]:
    if not has_percentage:
        yield (
            "ksched scores all nodes, whereas kube-scheduler stops early in clusters of more than 100 nodes.\n"
            f"To score all nodes there too, add {_PERCENTAGE}: 100."
        )
    connection = [
        f"clientConnection.{key}" for key in written.get("clientConnection", ()) if key not in ("qps", "burst")
    ]
    if dropped := [*(key for key in _PROCESS_KEYS if key in written), *connection]:
        yield f"Settings of the process are left out: {', '.join(dropped)}."


def _lease_name(scheduler_name: str) -> str:
    """Name a second scheduler's Lease after it, unless that name is invalid or the control plane has it."""
    name = "-".join(re.findall("[a-z0-9]+", scheduler_name.lower()[:_MAX_LEASE_NAME]))
    if name == scheduler_name and name not in _CONTROL_PLANE_LEASES:
        return name
    return f"{name or 'scheduler'}-{zlib.crc32(scheduler_name.encode()):08x}"


def _effective(loaded: SchedulerConfiguration) -> dict[str, Any]:
    """Return the effective configuration, in which an absent rate limit equals the default one."""
    return replace(loaded, client_connection=loaded.rate_limit).effective()


def _reloaded(data: Mapping[str, Any], version: Version) -> dict[str, Any] | None:
    try:
        return _effective(load_configuration(data, kubernetes=version.name))
    except InputError:
        return None


def _remove_extender_resources(profile: dict[str, Any], loaded: SchedulerConfiguration) -> None:
    """Remove the ignored resources that loading adds for the extenders."""
    managed = [resource for extender in loaded.profiles[0].extenders for resource in extender.managed_resources]
    added = sum(resource.ignored_by_scheduler for resource in managed)
    for entry in profile["pluginConfig"]:
        if added and entry["name"] == FIT:
            del entry["args"]["ignoredResources"][-added:]


def _plugins(goal: dict[str, Any], version: Version) -> dict[str, Any]:
    """Return a short ``plugins`` that expands to ``goal``, which lists every plugin at every point."""
    weights = {entry["name"]: entry["weight"] for entry in goal["score"]["enabled"]}
    defaults = [plugin["name"] for plugin in version.plugins]
    used = dict.fromkeys(entry["name"] for point in goal.values() for entry in point["enabled"])
    names = [*(name for name in defaults if name in used), *(name for name in used if name not in defaults)]
    enabled = [{"name": name, "weight": weights.get(name, 1)} for name in names]

    def expanded(plugins: dict[str, Any]) -> dict[str, Any]:
        effective = _reloaded({"profiles": [{"plugins": plugins}]}, version)
        return effective["profiles"][0]["plugins"] if effective else {}

    def shortest(disabled: list[str]) -> dict[str, Any]:
        multi = {"multiPoint": {"enabled": deepcopy(enabled), "disabled": [{"name": name} for name in disabled]}}
        plugins, usual = dict(multi), expanded(multi)
        for point, wanted in goal.items():
            if usual[point] != wanted:
                forms = sorted(_forms(wanted["enabled"], usual[point]["enabled"]), key=_size)
                plugins[point] = next(form for form in forms if expanded(multi | {point: form}).get(point) == wanted)
        while _prune(plugins, lambda: expanded(plugins) == goal):
            pass
        return plugins

    unused = [name for name in defaults if name not in used]
    options = [unused, [EVERYTHING]] if len(unused) > len(used) else [unused]
    return min(map(shortest, options), key=_size)


def _forms(wanted: list[dict[str, Any]], usual: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yield the candidates for one extension point, at which multiPoint alone gives ``usual``."""
    names = [entry["name"] for entry in wanted]
    disabled = [{"name": entry["name"]} for entry in usual if entry["name"] not in names]
    # Plugins that a point enables run first, unless it also disables them: then they run last.
    for first in range(len(wanted) + 1):
        for last in range(first, len(wanted) + 1):
            moved = [{"name": name} for name in names[last:]]
            kept = [entry for entry in usual if entry["name"] in names[first:last]]
            if kept == wanted[first:last]:
                yield deepcopy({"enabled": wanted[:first] + wanted[last:], "disabled": disabled + moved})
    yield {"enabled": deepcopy(wanted), "disabled": [{"name": EVERYTHING}]}


def _size(value: Any) -> tuple[int, int]:
    """Count the plugins that a value names, and then its characters."""
    text = json.dumps(value)
    return text.count('"name"'), len(text)


def _prune(value: Any, is_same: Callable[[], bool], key_in_parent: str | int = "") -> bool:
    """Remove keys and items in place for as long as ``is_same`` holds; return whether any were removed."""
    if not isinstance(value, dict | list):
        return False
    removed = False
    # From the end, so that the positions of the remaining items stay valid.
    keys: list[Any] = list(value) if isinstance(value, dict) else list(range(len(value)))
    for key in reversed(keys):
        if key in ("apiVersion", "kind") or (key_in_parent, key) == ("scoringStrategy", "type"):
            continue  # ksched has defaults for these, and kube-scheduler has none
        before = value.copy()
        del value[key]
        if is_same():
            removed = True
            continue
        if isinstance(value, dict):
            value.clear()
            value.update(before)
        else:
            value[:] = before
        removed |= _prune(value[key], is_same, key)
    return removed


def without_gpu_share(profile: Profile) -> Profile:
    """Remove GpuShare, which GPU scores need. It changes no decision for pods that take whole GPUs."""

    def others(points: Mapping[str, tuple[Enabled, ...]]) -> dict[str, tuple[Enabled, ...]]:
        return {
            point: tuple(e for e in entries if e.plugin.reference != "GpuShare") for point, entries in points.items()
        }

    return replace(profile, points=others(profile.points), listed=others(profile.listed))


def check_exportable(loaded: SchedulerConfiguration, where: str) -> None:
    """Raise InputError unless kube-scheduler, with its default feature gates, can run a configuration."""
    version = loaded.kubernetes
    for profile in loaded.profiles:
        _check_plugins(profile, version, where)
        _check_arguments(profile, version, where)
        at = {point: {entry.plugin.name for entry in entries} for point, entries in profile.listed.items()}
        for name, first, second in _PREPARED:
            if name in at[second] - at[first]:
                problem = f"kube-scheduler cannot run {name} at {second} without its {first}"
                raise InputError(problem, where=where, hint=f"enable it at {first} too")
        for extender in profile.extenders:
            if extender.url_prefix.startswith("python:"):
                problem = f"kube-scheduler cannot call the extender {extender.url_prefix}"
                raise InputError(problem, where=where, hint="serve it over HTTP, and give its URL as urlPrefix")


def _has(version: Version, plugin: PluginClass) -> bool:
    """Return whether a plugin is in-tree in a version. One that a later version removes may be off by default."""
    names = {entry["name"] for entry in version.plugins} | set(known_versions()[-1].removed)
    return plugin.name in names - set(version.removed) and registry.registered_name(plugin.cls) == plugin.name


def _check_plugins(profile: Profile, version: Version, where: str) -> None:
    plugins = {entry.plugin.name: entry.plugin for entries in profile.listed.values() for entry in entries}
    missing = [plugin for plugin in plugins.values() if not _has(version, plugin)]
    if not missing:
        return
    names = ", ".join(plugin.name if ":" not in plugin.reference else plugin.reference for plugin in missing)
    similar = next((_NEAREST[plugin.reference] for plugin in missing if plugin.reference in _NEAREST), None)
    if later := next((other for other in known_versions() if all(_has(other, one) for one in missing)), None):
        hint = f"pass --kubernetes {later.name}, or leave {names} out"
    else:
        hint = "`ksched scheduler --profile` runs the policy itself in a cluster"
        if similar:
            hint = f"the nearest policy that it can run is {similar}; {hint}"
        elif any(entry.plugin not in missing for entry in profile.listed["score"]):
            hint = f"the nearest policy that it can run is this one without {names}; {hint}"
    raise InputError(f"a standard kube-scheduler {version.name} has no plugin {names}", where=where, hint=hint)


def _check_arguments(profile: Profile, version: Version, where: str) -> None:
    for plugin in profile.plugins():
        for key in (camel(key) for key, value in profile.args.get(plugin.name, {}).items() if value is not None):
            if key in version.not_yet.get(plugin.name, ()):
                since = next(
                    v for v in known_versions() if _has(v, plugin) and key not in v.not_yet.get(plugin.name, ())
                )
                problem = f"kube-scheduler {version.name} does not accept the argument {key} of {plugin.name}"
                raise InputError(problem, where=where, hint=f"remove it, or pass --kubernetes {since.name}")
