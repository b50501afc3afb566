"""What a real kube-scheduler lacks of the profiles that ksched accepts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ksched.errors import InputError
from ksched.framework import SchedulerConfiguration
from ksched.framework.configure import registry
from ksched.framework.configure.profile import Enabled, Profile
from ksched.framework.configure.registry import PluginClass
from ksched.framework.kubernetes.version import Version, known_versions
from ksched.objects.machinery.base import camel

_NEAREST = {
    **dict.fromkeys(("BestFit", "FirstFit", "GpuBestFit", "GpuPacking", "BestFitDecreasing"), "MostAllocated"),
    **dict.fromkeys(("CheapestFit", "DotProduct", "L2Norm"), "MostAllocated"),
    **dict.fromkeys(("WorstFit", "FreeMemory"), "LeastAllocated"),
}
"""The scoring strategy with the same aim, packing or spreading, as a plugin that only ksched has."""
_PREPARED = (("NodeResourcesFit", "preFilter", "filter"), ("TaintToleration", "preScore", "score"))
"""Upstream's plugin fails at the second point without the state from the first, which ksched's does not need."""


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
