"""What happens to the pods of the store when their node crashes and comes back.

The modelled kubelet and node controller handle the node itself: they mark it as not ready, and taint it. This module
does their part for its pods. Whatever else it would take, such as the restart of a service, needs the full model.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from ksched.cluster.apiserver.cacher import MODIFIED, WatchEvent
from ksched.cluster.controllers.nodes.taints import (
    EvictionTimers,
    disruption_by_taint,
    no_execute_taints,
    ready_status,
)
from ksched.objects import Condition, Node
from ksched.objects.machinery.meta import set_condition
from ksched.objects.wellknown import RUNNING
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.jobs import DirectJobs, TraceJob
from ksched.runs.direct.nodes import Nodes
from ksched.runs.direct.omitted import NeedsFullModel, conditions_of
from ksched.runs.direct.store import PodStore, StoredPod

_NOT_READY = Condition(type="Ready", status="False")


class Crashes:
    """Stops the pods of a node that is down, evicts them in time, and reports their fate once it is back."""

    def __init__(self, cluster: AssembledCluster, store: PodStore, nodes: Nodes, jobs: DirectJobs) -> None:
        self._kernel = cluster.kernel
        self._api = cluster.api
        self._find_node: Callable[[str], Any] = partial(cluster.api.lookup.find, "nodes", None)
        self._store = store
        self._nodes = nodes
        self._jobs = jobs
        self._timers: EvictionTimers[StoredPod] = EvictionTimers(cluster.kernel, self._evict)
        self._succeeded: dict[str, StoredPod] = {}
        """The pods that have succeeded, and that a taint may delete before their Job does, by uid."""
        cluster.kubelets.on_machine.append(self._machine_changed)
        cluster.api.observe(Node, self._node_changed)
        cluster.pod_observers.purged.append(self._purged)
        nodes.on_unserved = self._pod_changed
        nodes.on_exit = self._pod_exits

    def _pod_exits(self, stored: StoredPod) -> None:
        _job_of(stored)
        self._succeeded[stored.uid] = stored

    def _purged(self, uids: Sequence[str], t_us: int | None) -> None:
        for uid in uids:
            self._succeeded.pop(uid, None)

    def _machine_changed(self, node: str) -> None:
        self._jobs.catch_up()
        if node in self._nodes.down:
            self._nodes.power_on(node)
            return
        for stored in self._nodes.power_off(node):
            self._pod_changed(stored, node)

    def _pod_changed(self, stored: StoredPod, node: str) -> None:
        """Follow a pod of a node that is down."""
        _job_of(stored)
        if stored.pod.status.phase != RUNNING and stored.pod.metadata.deletion_timestamp is None:
            self._consider(stored, self._find_node(node))

    def _node_changed(self, event: WatchEvent) -> None:
        if event.type == MODIFIED:
            self._kernel.post(self._follow_node, event.object)

    def _follow_node(self, node: Node) -> None:
        for stored in self._nodes.pods_on(node.name):
            if ready_status(node) == "Unknown" and stored.pod.status.phase == RUNNING:
                self._jobs.require_no_tie(_job_of(stored))
                self._add_condition(stored, _NOT_READY)
            self._consider(stored, node)
        succeeded = [stored for stored in self._succeeded.values() if stored.pod.spec.node_name == node.name]
        for stored in (*self._nodes.failed_on(node.name), *succeeded):
            self._consider(stored, node)

    def _consider(self, stored: StoredPod, node: Node) -> None:
        self._timers.consider(stored, no_execute_taints(node), stored.pod.spec.tolerations)

    def _evict(self, stored: StoredPod) -> None:
        self._jobs.require_no_tie(_job_of(stored))
        self._jobs.catch_up()  # a Job that has finished took its pods with it
        if stored.exists:
            self._evict_stored(stored)
        elif stored.uid in self._succeeded:
            _job_of(stored).success_deleted(stored.uid)
            self._store.purge((stored.uid,), self._kernel.now // 1000)

    def _evict_stored(self, stored: StoredPod) -> None:
        if stored.pod.spec.node_name not in self._nodes.down:
            raise NeedsFullModel("a NoExecute taint evicts a pod")
        self._add_condition(stored, disruption_by_taint(stored.pod))
        self._kernel.post(self._store.delete, stored)

    def _add_condition(self, stored: StoredPod, condition: Condition) -> None:
        known = conditions_of(stored.pod.status)
        conditions = set_condition(known, condition, self._api.clock.timestamp())
        if conditions != known:
            self._store.set_status(stored, conditions=conditions)


def _job_of(stored: StoredPod) -> TraceJob:
    """Return the Job of a pod, or hand over."""
    if not isinstance(stored.owner, TraceJob) or stored.pod.spec.restart_policy != "Never":
        raise NeedsFullModel("nodes crash, and a pod belongs to no Job or restarts on its node")
    return stored.owner
