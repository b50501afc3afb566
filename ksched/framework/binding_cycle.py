"""The binding cycle: the extension points that run after a node is chosen.

Called by the scheduler, which owns time and the api-server. Upstream: pkg/scheduler/schedule_one.go bindingCycle and
framework/runtime/framework.go.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import replace
from typing import Any

from ksched.framework.configure.profile import Profile
from ksched.framework.cycle import Cycle
from ksched.framework.diagnostics.mistakes import wrong_answer
from ksched.framework.diagnostics.plugin_watch import observe_held_gang
from ksched.framework.extensions.extender_transport import ExtenderError
from ksched.framework.extensions.extenders import Extenders
from ksched.framework.jobs.node_limits import NodeLimits
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.protocols import Handle
from ksched.framework.status import Code, Status
from ksched.tables import Memo, PodView, SpecInfo

_MAX_PERMIT_WAIT_S = 15 * 60
"""A Permit plugin cannot hold a pod longer than this (upstream: maxTimeout)."""


class BindingCycle:
    """Reserve, Permit, PreBind, Bind and PostBind of one profile, in its order. ``plugins`` by name."""

    def __init__(self, profile: Profile, plugins: Mapping[str, Any] | None = None) -> None:
        self.profile = profile
        self.plugins: dict[str, Any] = dict(plugins) if plugins is not None else profile.instances()
        self.records = profile.read_plugins(self.plugins)
        """The hooks and declarations of the ``plugins``, by name."""
        self.at: dict[str, list[PluginRecord]] = {
            point: [self.records[enabled.plugin.name] for enabled in listed] for point, listed in profile.points.items()
        }
        """Plugins by extension point."""
        self.permits = bool(self.at["permit"])
        self.post_binds = bool(self.at["postBind"])
        """Whether the profile has plugins at these points; most have none."""
        self.shipped = frozenset(name for name, plugin in self.records.items() if plugin.is_shipped)
        """The names of the built-in plugins."""
        self.planned: Mapping[str, NodeLimits] = {}
        """By uid, where a job policy's plan wants a pod."""
        self.tentative: Container[str] = ()
        """The uids of pods that get their planned nodes if this attempt fails, and so need no victims."""
        self.skips_by_template = not any(plugin.may_skip_by_amounts for plugin in self.records.values())
        """Whether the same plugins skip all pods of a template."""
        self._acting: Memo[tuple[str, SpecInfo], tuple[PluginRecord, ...]] = Memo()
        self.extenders = Extenders(profile.extenders)
        self._extending = bool(self.extenders)

    def with_hook(self, hook: str) -> list[PluginRecord]:
        """Return the plugins that have a hook, at whichever points they are enabled."""
        return [plugin for plugin in self.records.values() if hook in plugin.hooks]

    def plugins_for(self, point: str, pod: PodView) -> tuple[PluginRecord, ...]:
        """Return the plugins of a point that do not skip pods of this spec: those for volumes skip most."""
        info = pod.info
        if self.skips_by_template:
            info = info.template or info
        plugins = self._acting.get((point, info))
        if plugins is None:
            plugins = tuple(plugin for plugin in self.at[point] if not plugin.always_skips(point, pod))
            self._acting[point, info] = plugins
        return plugins

    def assumed(self, plugin: str, pod: PodView, node_name: str) -> PodView:
        """Return a pod as a plugin sees it from Reserve on. Built-in plugins read only the argument ``node_name``."""
        if plugin not in self.shipped:
            pod.assume(node_name)
        return pod

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Run Reserve. On failure, unreserve all plugins as upstream does and return the status."""
        plugins = self.plugins_for("reserve", pod)
        for plugin in plugins:
            cycle.plugin = plugin.name
            result = plugin.call("reserve", cycle, self.assumed(plugin.name, pod, node_name), node_name)
            if result is not None and (status := failure(plugin, "reserve", result)) is not None:
                self.unreserve(cycle, pod, node_name)
                return status
        if cycle.devices is not None and pod.uid in self.planned:  # a plan's reservations outrank a plugin's choice
            cycle.devices = self.planned[pod.uid].devices_on(node_name, pod) or cycle.devices
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Undo Reserve in reverse order; plugins may be called without a prior Reserve."""
        for plugin in reversed(self.at["reserve"]):
            if "unreserve" in plugin.hooks:
                cycle.plugin = plugin.name
                plugin.call("unreserve", cycle, self.assumed(plugin.name, pod, node_name), node_name)
        pod.unassume()

    def permit(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Run Permit. Return None to proceed, or WAIT with the shortest timeout (at most upstream's 15 minutes).

        Anything else rejects the pod. ``cycle.waits`` has the seconds by plugin.
        """
        waiting: Status | None = None
        for plugin in self.at["permit"]:
            cycle.plugin = plugin.name
            result = plugin.call("permit", cycle, self.assumed(plugin.name, pod, node_name), node_name)
            status = None if result is None else failure(plugin, "permit", result)
            if status is None:
                continue
            if status.code is not Code.WAIT:
                return status
            if pod.gang is not None and not (plugin.keeps_gangs or plugin.is_shipped):
                observe_held_gang(plugin, self.at["permit"])
            timeout_s = cycle.waits[plugin.name] = min(status.timeout_s, _MAX_PERMIT_WAIT_S)
            if waiting is None or timeout_s < waiting.timeout_s:
                waiting = status if timeout_s == status.timeout_s else replace(status, timeout_s=timeout_s)
        return waiting

    def pre_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Run PreBind; the first failure ends it.

        WAIT: a plugin is not done; call this again in ``timeout_s`` seconds, and it resumes at that plugin.
        """
        plugins = self.plugins_for("preBind", pod)
        for plugin in plugins[cycle.pre_bound :]:
            cycle.plugin = plugin.name
            result = plugin.call("pre_bind", cycle, self.assumed(plugin.name, pod, node_name), node_name)
            if result is not None and (status := failure(plugin, "pre_bind", result)) is not None:
                return status
            cycle.pre_bound += 1
        return None

    def bind(self, cycle: Cycle, pod: PodView, node_name: str, handle: Handle) -> Status | None:
        """Let an extender or else the first Bind plugin that does not skip bind the pod through ``handle``."""
        try:
            taken = self._extending and self.extenders.bind(pod, node_name)
        except ExtenderError as error:
            return Status.error(str(error))
        if taken:
            # A real extender posts the Binding itself, but it cannot reach the modelled api-server.
            handle.bind(pod, node_name)
            return None
        for plugin in self.at["bind"]:
            cycle.plugin = plugin.name
            result = plugin.call("bind", cycle, self.assumed(plugin.name, pod, node_name), node_name, handle)
            status = None if result is None else failure(plugin, "bind", result)
            if status is None or status.code is not Code.SKIP:
                return status
        return Status.error("no bind plugin took the pod")

    def post_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Run PostBind."""
        for plugin in self.at["postBind"]:
            cycle.plugin = plugin.name
            plugin.call("post_bind", cycle, self.assumed(plugin.name, pod, node_name), node_name)


def failure(plugin: PluginRecord, method: str, status: Any) -> Status | None:
    """Return the status a plugin returned, None for success."""
    if status is None or (isinstance(status, Status) and status.code is Code.SUCCESS):
        return None
    if not isinstance(status, Status):
        raise wrong_answer(
            plugin, method, status, "None or a Status", "None continues; Status.unschedulable('why') rejects the pod"
        )
    return status.by(plugin.name)
