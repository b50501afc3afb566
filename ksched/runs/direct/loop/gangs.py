"""The gangs of the table loop, whose pods are equal and all needed. ``Coscheduling`` specifies what happens to them.

The first pod of a gang asks for room for all. If there is none, the others fail once and then *follow*: only the
first waits in the queue, and it activates them when it has a node. Holding nodes in vain needs the store.
"""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from ksched.framework import Status
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.tables import NodeView


class LoopGangs:
    """Asks the plugin that keeps gangs together. Without one, their pods are like any others.

    Attributes:
        plugins: The name of that plugin, if there is one.
        follows: By pod, whether it is in a gang and not its first.
        needs_freed_node: Whether a gang that lacked room can have it only once a freed node fits one of its pods.
    """

    def __init__(self, jobs: TableJobs) -> None:
        framework = jobs.framework
        plain = jobs.plain
        self._keepers = [plugin for plugin in framework.records.values() if plugin.passes_whole_gangs]
        self.plugins = frozenset(plugin.name for plugin in self._keepers)
        is_kept = plain.is_gang[plain.job] & bool(self._keepers)
        self.follows = is_kept & (np.diff(plain.job, prepend=-1) == 0)
        # The plugin counts the room of tainted nodes too.
        self.needs_freed_node = not any(node.spec.taints for node in framework.table.nodes)
        self._table = framework.table
        self._of_followers: dict[str, Status] = {}
        """By gang, for as long as it lacks room."""

    def keeps_together(self, pod: TablePod) -> bool:
        """Return whether a pod starts only with the rest of its gang."""
        return pod.gang is not None and bool(self._keepers)

    def is_first(self, pod: TablePod) -> bool:
        """Return whether a pod asks for room for its gang."""
        return self.keeps_together(pod) and not self.follows[pod.number]

    def refusal(self, pod: TablePod) -> Status | None:
        """Return why such a pod may not even look for a node."""
        if self.follows[pod.number]:
            return self._of_followers.get(pod.workload)
        self._of_followers.pop(pod.workload, None)
        for plugin in (plugin for plugin in self._keepers if plugin.is_shipped):
            statuses: tuple[Status, Status] | None = plugin.instance.statuses_without_room(pod, NodeView(self._table))
            if statuses is not None:
                first, others = (status.by(plugin.name) for status in statuses)
                self._of_followers[pod.workload] = others
                return first
        return None

    def show_waiting(self, pods: Iterable[TablePod]) -> None:
        """Tell the plugin of the gangs among some pods that still wait, so that it can say why at the run's end."""
        for pod in filter(self.keeps_together, pods):
            for plugin in self._keepers:
                plugin.call("pre_enqueue", pod)
