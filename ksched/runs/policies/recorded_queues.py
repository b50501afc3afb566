"""Run a policy under the queues of Kueue that a cluster's history has recorded."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from ksched.common.documents import Document
from ksched.errors import InputError
from ksched.framework.configure import configuration, registry
from ksched.objects.machinery.base import camel
from ksched.runs.run_spec import SchedulerSource
from ksched.traces.kubernetes.queue_configuration import HANDOVER
from ksched.traces.kubernetes.reduction import Json, at

KUEUE = "Kueue"


def under_recorded_queues(source: SchedulerSource, manifests: Sequence[Json], *, enable: bool) -> SchedulerSource:
    """Give the plugin Kueue a trace's objects, unless it has its own.

    With ``enable``, the plugin is added to each profile that neither disables it nor has another with quotas.
    """
    configuration.parse(Document(source.data, source.where))
    profiles = [_with_queues(profile, source, manifests, enable) for profile in source.data["profiles"]]
    return replace(source, data={**source.data, "profiles": profiles})


def _with_queues(profile: Json, source: SchedulerSource, manifests: Sequence[Json], enable: bool) -> Json:
    plugins = profile.get("plugins") or {}
    plugin = _quota_plugin(names_under(plugins, "enabled"), source)
    if plugin is None:
        if not enable or KUEUE in names_under(plugins, "disabled"):
            return profile
        plugin = registry.find(KUEUE)
        # At its own point, since a profile may disable all of multiPoint's plugins there.
        jobs = plugins.get("jobs") or {}
        plugins = {**plugins, "jobs": {**jobs, "enabled": [*(jobs.get("enabled") or ()), {"name": KUEUE}]}}
    if "manifests" not in getattr(getattr(plugin.cls, "Args", None), "model_fields", ()):
        return profile
    entries = profile.get("pluginConfig") or []
    own: Json = next(
        (entry for entry in entries if entry["name"] in (plugin.name, plugin.reference)), {"name": plugin.name}
    )
    given = {camel(key): value for key, value in (own.get("args") or {}).items()}
    others = [entry for entry in entries if entry is not own]
    completed = {**own, "args": _recorded_args(given, manifests) | _handover(manifests) | given}
    return {**profile, "plugins": plugins, "pluginConfig": [*others, completed]}


def names_under(plugins: Mapping[str, Any], key: str) -> list[str]:
    """List the plugins that a profile's ``plugins`` have under ``enabled`` or ``disabled``, at any point."""
    return [entry["name"] for point in plugins.values() for entry in (point or {}).get(key) or ()]


def _quota_plugin(names: Sequence[str], source: SchedulerSource) -> registry.PluginClass | None:
    for name in names:
        try:
            plugin = registry.find(name, base=source.base)
        except InputError:  # loading the profile reports it, unless upstream has removed the plugin
            continue
        if plugin.record.has_quotas:
            return plugin
    return None


def _recorded_args(given: Json, manifests: Sequence[Json]) -> Json:
    """Return defaults for the plugin's arguments. ``clusterQueues`` keeps the objects that lead jobs to them."""
    queues = given.get("clusterQueues")
    if given.get("file") or given.get("manifests") or (queues and not isinstance(queues, dict)):
        return {}
    if queues:
        kept = [
            manifest
            for manifest in manifests
            if manifest["kind"] == "WorkloadPriorityClass" or at(manifest, "spec.clusterQueue") in queues
        ]
    else:
        kept = list(manifests)
    # Kueue's own settings are in a ConfigMap, which is never read. They may exclude resources from quota, its webhook
    # has labelled jobs with the default queue and class, and it reports shares only under fair sharing.
    args = {"manifests": kept, "quotaCheckStrategy": "IgnoreUndeclared", "localQueueDefaulting": False}
    args["workloadPriorityClassDefaulting"] = False
    if any(at(manifest, "status.fairSharing") is not None for manifest in manifests):
        args["fairSharing"] = {}
    return args


def _handover(manifests: Sequence[Json]) -> Json:
    """Return the cluster's delay as an argument. It also applies to other queues, or they would gain by it."""
    for manifest in manifests:
        if seconds := (at(manifest, "metadata.annotations") or {}).get(HANDOVER):
            return {"handoverSeconds": float(seconds)}
    return {}


def quota_policy(text: str) -> Json:
    """Convert the value of ``--quota``, such as ``research:gpu=24,production:gpu=8``, to a policy."""
    quotas: dict[str, dict[str, str]] = {}
    for part in text.split(","):
        target, _, amount = part.strip().partition("=")
        queue, _, resource = target.partition(":")
        if not (queue and resource and amount):
            hint = "write for example research:gpu=24, or several changes with commas between them"
            raise InputError(f"{part!r} is not QUEUE:RESOURCE=AMOUNT", where="--quota", hint=hint)
        if resource in quotas.setdefault(queue, {}):
            raise InputError(f"{target} is set twice", where="--quota", hint="repeat the option for each alternative")
        quotas[queue][resource] = amount
    return {"args": {KUEUE: {"nominalQuotas": quotas}}, "plugins": [KUEUE]}
