"""Profiles that name plugins as earlier releases did."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from ksched.framework.configure.configuration import PluginSet
from ksched.framework.configure.registry import PluginClass
from ksched.framework.protocols import had_point, has_requests_helper
from ksched.objects.machinery.base import camel


def as_job_policy(plugin: PluginClass) -> PluginClass:
    """Let a subclass of ``Backfill`` that is named at ``jobs`` keep its job plan: 0.2.0 had no such point."""
    cls = plugin.cls
    if plugin.record.implements("jobs") or getattr(cls, "places_planned_jobs", False) is not None:
        return plugin
    members = {"places_planned_jobs": True, "__module__": cls.__module__}
    return replace(plugin, cls=type(cls.__name__, (cls,), members))


def as_requests_plugin(plugin: PluginClass) -> PluginClass:
    """Make ``set_requests`` the hook of a plugin that is named at ``requests``, even if the plugin calls it too."""
    cls = plugin.cls
    if not has_requests_helper(cls):
        return plugin
    members = {"changes_requests": True, "__module__": cls.__module__}
    return replace(plugin, cls=type(cls.__name__, (cls,), members))


def move_job_policies(sets: dict[str, PluginSet], find: Callable[[str], PluginClass]) -> dict[str, list[str]]:
    """Enable job policies at ``jobs`` if they are named at a point that they had in earlier releases.

    Returns, by plugin, the switches that are off because they took effect only at PostFilter, where it is not named.
    """
    complete = {find(entry.name).cls for point in ("multiPoint", "jobs", "postFilter") for entry in sets[point].enabled}
    switched_off = {}
    for point in ("preEnqueue", "queueSort", "preFilter", "place", "postFilter", "reserve", "postBind"):
        for entry in sets[point].enabled:
            plugin, own, jobs = find(entry.name), sets[point], sets["jobs"]
            cls = plugin.cls
            if not plugin.record.implements("jobs") or (plugin.record.implements(point) and not had_point(cls, point)):
                continue
            if all(find(other.name).cls is not cls for other in jobs.enabled):
                sets["jobs"] = PluginSet(enabled=(*jobs.enabled, entry), disabled=jobs.disabled)
            if cls not in complete:
                known = {camel(name) for name in getattr(getattr(cls, "Args", None), "model_fields", ())}
                switched_off[plugin.name] = [name for name in getattr(cls, "post_filter_args", ()) if name in known]
            if not plugin.record.implements(point):
                rest = tuple(other for other in own.enabled if other is not entry)
                sets[point] = PluginSet(enabled=rest, disabled=own.disabled)
    return switched_off
