"""Which hooks an extender can call. kube-scheduler owns the queue and the binding, and asks only about nodes."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.errors import InputError
from ksched.framework.configure.profile import Profile
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import POINTS

ALTERNATIVE = "run the policy as a second scheduler: ksched scheduler --scheduler-name NAME --bind"
_UNREACHABLE = {
    "jobs": "kube-scheduler asks about one pod at a time",
    "place": "kube-scheduler asks about one pod at a time",
    "placementGenerate": "kube-scheduler asks about one pod at a time",
    "placementScore": "kube-scheduler asks about one pod at a time",
    "offeringScore": "an autoscaler asks no extender",
    "consolidation": "an autoscaler asks no extender",
    "requests": "a pod has its requests before it is scheduled",
    "queueSort": "kube-scheduler orders its own queue",
    "postFilter": "kube-scheduler does not report a pod that fits nowhere",
    "permit": "kube-scheduler binds a pod without asking",
    "preBind": "kube-scheduler binds a pod without asking",
    "bind": "kube-scheduler binds a pod without asking",
}
"""The extension points that an extender never gets to, and why."""
_WATCHED_POINTS = ("reserve", "postBind")
_WATCHED_HOOKS = ("pod_gone", "pod_ended")
"""These, and the points before, follow the pods of the cluster."""


def is_in_tree(plugin: PluginRecord) -> bool:
    """Return whether a plugin is a port of one that kube-scheduler runs itself."""
    return plugin.cls.__module__.startswith("ksched_plugins.kubernetes.")


def check_hooks(profile: Profile, *, watches: bool) -> list[str]:
    """Return warnings about what an extender leaves out of a policy, if it ``watches`` the cluster or not.

    Raises:
        InputError: The policy has a hook that would never be called.
    """
    where = "ksched extender"
    if profile.extenders:
        raise InputError(
            "the policy has extenders of its own, which would not be called", where=where, hint=ALTERNATIVE
        )
    refused = [text for plugin, text in _unreachable(profile) if not plugin.only_gangs]
    if refused:
        raise InputError("; ".join(refused), where=where, hint=ALTERNATIVE)
    warnings = []
    if problem := gang_problem(profile):
        warnings.append(f"the pods of gangs will stay pending: {problem}")
    if watches:
        return warnings

    warnings.append("without --kubeconfig the policy sees nothing but nodes: each looks empty, and no pod is expected")
    for plugin, hook in _watched(profile):
        text = f"plugin {plugin.name}: {hook} is not called without --kubeconfig"
        # What shipped plugins choose in these hooks concerns the pods on a node, of which they see none.
        if not plugin.is_shipped:
            raise InputError(text, where=where, hint="pass --kubeconfig FILE, so that the extender watches the cluster")
        warnings.append(text)
    return warnings


def gang_problem(profile: Profile) -> str | None:
    """Say why the pods of a gang cannot be scheduled, if the policy has a plugin that only concerns them."""
    texts = [text for plugin, text in _unreachable(profile) if plugin.only_gangs]
    return f"{texts[-1]}; {ALTERNATIVE}" if texts else None


def _unreachable(profile: Profile) -> Iterator[tuple[PluginRecord, str]]:
    for point, reason in _UNREACHABLE.items():
        for plugin in _added_at(profile, point):
            yield plugin, f"plugin {plugin.name}: {POINTS[point]} cannot be called, as {reason}"
    for plugin in _added(profile):
        if "placement_feasible" in plugin.hooks:
            yield plugin, f"plugin {plugin.name}: placement_feasible cannot be called, as {_UNREACHABLE['place']}"


def _watched(profile: Profile) -> Iterator[tuple[PluginRecord, str]]:
    for point in _WATCHED_POINTS:
        for plugin in _added_at(profile, point):
            yield plugin, POINTS[point]
    for plugin in _added(profile):
        for hook in _WATCHED_HOOKS:
            if hook in plugin.hooks:
                yield plugin, hook


def _added(profile: Profile) -> list[PluginRecord]:
    return [plugin.record for plugin in profile.plugins() if not is_in_tree(plugin.record)]


def _added_at(profile: Profile, point: str) -> list[PluginRecord]:
    return [entry.plugin.record for entry in profile.points.get(point, ()) if not is_in_tree(entry.plugin.record)]
