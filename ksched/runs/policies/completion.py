"""The second step: complete a policy for the cluster on which it will run.

A plugin that the policy disables is never added. An explicit profile keeps its own way of placing GPUs; it only gets
the plugins without which gangs would be split or recorded quotas ignored.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any, Literal, NamedTuple

from ksched.errors import InputError
from ksched.framework import SchedulerConfiguration
from ksched.framework.configure import registry
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.policies.cluster_traits import ClusterTraits
from ksched.runs.policies.expansion import scheduler_source
from ksched.runs.policies.names import Addition, companions_of, names_oracle
from ksched.runs.policies.reading import Policy
from ksched.runs.policies.recorded_queues import KUEUE, names_under, under_recorded_queues
from ksched.runs.run_spec import SchedulerSource

GANG_PLUGIN = "ksched_plugins.groups.coscheduling:Coscheduling"
ONE_PER_NODE_PLUGIN = "ksched_plugins.groups.one_pod_per_node:OnePodPerNode"
_GPU_PLUGIN = "GpuShare"
_FIRST_FIT = "FirstFit"
_REASONS = {
    _GPU_PLUGIN: "places a pod that asks for a share of a GPU on one device",
    KUEUE: "enforces the recorded quotas",
    GANG_PLUGIN: "starts the pods of a gang together",
    ONE_PER_NODE_PLUGIN: "keeps apart the pods of a job that limits its pods per node",
}


class CompletedPolicy(NamedTuple):
    """A scheduler configuration, the plugins in it that the policy does not name, and whether it is an oracle."""

    source: SchedulerSource
    additions: tuple[Addition, ...]
    is_oracle: bool = False
    routes: tuple[ProfileRoute, ...] = ()
    """The pods that each profile with its own name places."""

    def load(self) -> SchedulerConfiguration:
        """Return the checked configuration."""
        return self.source.load()

    def load_scheduler(self) -> SchedulerConfiguration:
        """Return the configuration for a scheduler alone. Raise InputError if the policy needs more."""
        loaded = self.load().without_sizing()
        return loaded.without_autoscaler("only a simulation has one: use `ksched compare TRACE --autoscale`")


def complete(policy: Policy, cluster: ClusterTraits, kubernetes: str | None = None) -> CompletedPolicy:
    """Expand a policy for a cluster and a version of Kubernetes, by default the policy's own.

    Raises:
        InputError: The policy is invalid, or is an external scheduler.
    """
    if policy.fragment.command is not None:
        hint = "name its configuration instead"
        raise InputError("this policy is an external scheduler", where=policy.where, hint=hint)
    written = as_written(policy, kubernetes)
    routes: tuple[ProfileRoute, ...] = ()
    if cluster.scheduler_names is not None:
        written, routes = routed(written, cluster.scheduler_names)
    source = written
    if cluster.shares_gpus and not policy.is_explicit:
        source = _with_gpu_devices(source)
    if cluster.has_node_order:
        source = replace(source, data={**source.data, "profiles": list(map(_in_table_order, source.data["profiles"]))})
    if cluster.queues:
        source = under_recorded_queues(source, json.loads(cluster.queues), enable=cluster.enforces_quotas)
    if cluster.has_gangs:
        source = keeping_gangs_whole(source, one_per_node=cluster.one_per_node)
    elif cluster.one_per_node:
        source = _with_job_plugins(source, [ONE_PER_NODE_PLUGIN])

    additions = companions_of(policy.names, policy.folder, policy.where)
    added = {
        name
        for before, after in zip(written.data["profiles"], source.data["profiles"], strict=True)
        for name in set(_enabled(after)).difference(_enabled(before))
    }
    additions += [Addition(_short(name), reason) for name, reason in _REASONS.items() if name in added]
    return CompletedPolicy(source, tuple(additions), policy.fragment.oracle or names_oracle(policy.names), routes)


def as_written(policy: Policy, kubernetes: str | None = None) -> SchedulerSource:
    """Expand a policy without additions, as an external scheduler gets it."""
    version = kubernetes or policy.kubernetes
    return scheduler_source(policy.fragment, policy.folder, where=policy.where, kubernetes=version)


def _with_gpu_devices(source: SchedulerSource) -> SchedulerSource:
    """Add GpuShare to the only profile, unless that has a plugin of this name or disables it."""
    # The profile cannot be loaded yet, since it may have arguments for the missing plugin.
    (profile,) = source.data["profiles"]
    if _GPU_PLUGIN in (*_plugin_names(profile, source), *names_under(profile.get("plugins") or {}, "disabled")):
        return source
    return replace(source, data={**source.data, "profiles": [_enabling(profile, [_GPU_PLUGIN])]})


def _in_table_order(profile: dict[str, Any]) -> dict[str, Any]:
    """Make FirstFit follow the node table, unless the profile gives it an order."""
    if _FIRST_FIT not in map(_short, _enabled(profile)):
        return profile
    others = []
    args = {"order": "table"}
    for entry in profile.get("pluginConfig") or ():
        if _short(entry["name"]) == _FIRST_FIT:
            args |= entry.get("args") or {}
        else:
            others.append(entry)
    return {**profile, "pluginConfig": [*others, {"name": _FIRST_FIT, "args": args}]}


def _plugin_names(profile: Mapping[str, Any], source: SchedulerSource) -> Iterator[str]:
    for reference in _enabled(profile):
        yield registry.find(reference, base=source.base, where=source.where).name


def keeping_gangs_whole(source: SchedulerSource, *, one_per_node: bool = False) -> SchedulerSource:
    """Add gang scheduling to the profiles of ``source`` that lack it, and OnePodPerNode if asked to.

    A Permit plugin replaces Coscheduling only if it declares ``keeps_gangs``. A run warns if another one holds a gang.
    """
    return _with_job_plugins(source, [GANG_PLUGIN, ONE_PER_NODE_PLUGIN] if one_per_node else [GANG_PLUGIN])


def _with_job_plugins(source: SchedulerSource, plugins: list[str]) -> SchedulerSource:
    """Add plugins to the profiles that neither have, disable nor replace them."""
    loaded = source.load()
    gang_schedulers = {plugin.name for plugin in loaded.declarations if plugin.keeps_gangs}
    profiles = []
    for profile, written in zip(loaded.profiles, source.data["profiles"], strict=True):
        needed = plugins
        if any(entry.plugin.name in gang_schedulers for entry in profile.points["permit"]):
            needed = [name for name in plugins if name != GANG_PLUGIN]
        multi_point = (written.get("plugins") or {}).get("multiPoint") or {}
        known = {entry["name"] for entry in multi_point.get("disabled") or ()}
        known.update(plugin.name for plugin in profile.plugins())
        profiles.append(_enabling(written, [name for name in needed if known.isdisjoint((name, _short(name)))]))
    return replace(source, data={**source.data, "profiles": profiles})


def _enabling(profile: dict[str, Any], names: list[str]) -> dict[str, Any]:
    """Return a profile in which further plugins are enabled at all their extension points."""
    if not names:
        return profile
    plugins = profile.get("plugins") or {}
    multi_point = plugins.get("multiPoint") or {}
    enabled = [*(multi_point.get("enabled") or ()), *({"name": name} for name in names)]
    return {**profile, "plugins": {**plugins, "multiPoint": {**multi_point, "enabled": enabled}}}


def _enabled(profile: Mapping[str, Any]) -> list[str]:
    return names_under(profile.get("plugins") or {}, "enabled")


def _short(reference: str) -> str:
    return reference.rpartition(":")[2]


class ProfileRoute(NamedTuple):
    """The pods that a named profile places."""

    profile: str
    pods: Literal["all", "named", "none"]

    def __str__(self) -> str:
        if self.pods == "all":
            return f"no pod has the schedulerName {self.profile}, so that profile places all pods"
        if self.pods == "named":
            return f"{self.profile} places the pods with that schedulerName, and the others keep the default scheduler"
        return f"no pod has the schedulerName {self.profile}, so that profile places none; by itself it would place all"


def routed(source: SchedulerSource, named: Collection[str]) -> tuple[SchedulerSource, tuple[ProfileRoute, ...]]:
    """Give every pod a profile. ``named`` has the schedulers that pods name."""
    profiles = list(source.data["profiles"])
    names = [str(profile.get("schedulerName") or DEFAULT_SCHEDULER) for profile in profiles]
    routes = [ProfileRoute(name, "named" if name in named else "none") for name in names if name != DEFAULT_SCHEDULER]
    if DEFAULT_SCHEDULER in names:
        return source, tuple(routes)
    if any(name in named for name in names):  # it is a second scheduler, beside the cluster's own
        profiles.append({"schedulerName": DEFAULT_SCHEDULER})
    else:
        profiles[0] = {**profiles[0], "schedulerName": DEFAULT_SCHEDULER}
        routes[0] = ProfileRoute(names[0], "all")
    return replace(source, data={**source.data, "profiles": profiles}), tuple(routes)
