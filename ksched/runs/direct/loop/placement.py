"""The steps that give a pod of any loop its node: choose, reserve and bind."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NoReturn

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Cycle, Decision, Framework, Status
from ksched.framework.decide.evaluation import Placed, Rejected
from ksched.framework.decide.templates import WithRoom
from ksched.framework.decide.uncached import is_dormant
from ksched.framework.plugin_record import PluginRecord
from ksched.objects.gpu import device_annotations
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.direct.pod_row import PodRow
from ksched.tables import NodeTable, PodView

Devices = tuple[int, ...] | None
"""The GPUs of a pod on its node; None unless a plugin has chosen them."""


class _NoQueue:
    """Stands for the scheduling queue and the pods that Permit holds, of which a loop has neither."""

    def waiting(self, plugin: str = "") -> NoReturn:
        leave_table_loop("a plugin reads cycle.queue or the waiting pods, or activates pods")

    def activate(self, uids: Iterable[str]) -> NoReturn:
        self.waiting()


class Placer:
    """Calls the plugins of a scheduler's only profile, and keeps its node table up to date."""

    def __init__(self, scheduler: Scheduler) -> None:
        (self._framework,) = scheduler.frameworks.values()
        self._scheduler = scheduler
        self._kernel = scheduler.state.kernel
        self._table = scheduler.cache.table
        self._others = _NoQueue()
        self._framework.pods.before_listing = self._others.waiting

    def choose(self, pod: PodRow, with_room: WithRoom | None = None) -> Placed | Rejected:
        """Filter and score the nodes for a pod, whose gang may start."""
        return self._framework.choose(pod, self._new_cycle(pod), with_room, checks_gang=False)

    def refuse(self, pod: PodRow, status: Status) -> Rejected:
        """Fail the attempt of a pod whose gang may not start."""
        return self._framework.refuse(pod, self._new_cycle(pod), status)

    def _new_cycle(self, pod: PodRow) -> Cycle:
        cycle = self._framework.new_cycle(pod, now=self._kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._others
        return cycle

    def decision(self, choice: Placed) -> Decision:
        """Return the record of an attempt that has found a node, before the pod takes it."""
        return self._framework.decision(choice, self._scheduler.state.candidates)

    def reserve(self, pod: PodRow, choice: Placed, *, has_reserve_plugins: bool) -> Devices:
        """Count a pod on its node."""
        framework = self._framework
        cycle = choice.evaluation.cycle
        if has_reserve_plugins and framework.reserve(cycle, pod, self._table.node_names[choice.row]) is not None:
            leave_table_loop("a Reserve plugin rejects a pod")
        add_to_table(self._table, pod, choice.row, cycle.devices)
        return cycle.devices

    def bind(self, pod: PodRow, row: int, devices: Devices) -> None:
        """Let a pod start on the node that it has reserved."""
        pod.bind(self._table.node_names[row], device_annotations(devices), self._kernel.now)
        self._table.renewed.touch(row)


def add_to_table(table: NodeTable, pod: PodRow, row: int, devices: Devices = None) -> None:
    """Count a pod on a node. Unless a plugin has chosen ``devices``, it gets the first free GPUs."""
    if devices is None and pod.gpu is not None:  # or the table would read the pod's annotations
        devices = table.devices.fullest_fitting(row, pod.gpu)
    table.add_pod(pod, table.node_names[row], devices)


def has_reserve_plugins(framework: Framework, pod: PodView) -> bool:
    """Return whether a Reserve plugin acts on such pods. Leave the loop if one acts at a point that it lacks."""
    # A dormant plugin waits for kinds of object that the direct path does not have, so it stays dormant.
    contents = framework.objects.kinds_seen, framework.table.counts.any_terms

    def is_idle(plugin: PluginRecord) -> bool:
        return plugin.only_gangs or (plugin.dormant_at_all_points and is_dormant(plugin, pod, contents))

    def any_acts(point: str) -> bool:
        return not all(map(is_idle, framework.plugins_for(point, pod)))

    binders = framework.plugins_for("bind", pod)
    only_binds = len(binders) == 1 and binders[0].only_posts_binding and framework.plan is None
    permits = not all(plugin.only_gangs for plugin in framework.at["permit"])
    if permits or not only_binds or any_acts("preEnqueue") or any_acts("preBind"):
        leave_table_loop("a plugin takes part in queueing, permitting or binding pods")
    return any_acts("reserve")
