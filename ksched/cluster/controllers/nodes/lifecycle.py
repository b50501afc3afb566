"""Mark unresponsive nodes Unknown and taint failing nodes (pkg/controller/nodelifecycle).

Upstream polls; here nodes are checked on a change or an overdue heartbeat. A node without a lease counts as healthy. A
node without a Ready condition is ignored, except under a full control plane.

Tainting is rate-limited per zone (rate_limited_queue.go, handleDisruption), and slows when many nodes fail, which
suggests a network fault.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from typing import Any

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.status import set_pod_condition
from ksched.cluster.controllers.common.workqueue import Steps, WorkQueue, call, if_found, unless_gone
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.nodes.taints import (
    NOT_READY,
    UNREACHABLE,
    has_taint,
    no_schedule_changes,
    ready_status,
    swap_taints,
)
from ksched.objects.apis.scheduling import Lease
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE
from ksched.objects.machinery.meta import Condition, ObjectReference, condition_of, set_condition
from ksched.objects.node_labels import BETA_LABELS
from ksched.objects.wellknown import NODE_LEASES, REGION_LABEL, ZONE_LABEL
from ksched.sim.kernel import SECOND

Zone = tuple[str, str]
"""Region and zone of a node, "" where it has no such label."""


class ZoneState(Enum):
    """The health of a zone."""

    INITIAL = "not looked at yet"
    NORMAL = "most are"
    PARTIAL_DISRUPTION = "too few are"
    FULL_DISRUPTION = "none is"


def zone_of(node: Node) -> Zone:
    """Return the zone that counts for evictions."""
    labels = node.metadata.labels
    return labels.get(REGION_LABEL, ""), labels.get(ZONE_LABEL, "")


class EvictionQueue:
    """Nodes of one zone that wait to be tainted, limited to ``per_second``: the first immediately, then evenly."""

    def __init__(self, per_second: float) -> None:
        self.state = ZoneState.INITIAL
        self.waiting: dict[str, None] = {}
        self._every = _interval(per_second)
        self._next_free = 0

    def set_rate(self, per_second: float, now: int) -> None:
        """Set the rate in nodes per second, restarting any wait."""
        interval = _interval(per_second)
        is_waiting = self._every is None or now < self._next_free
        self._next_free = now + (interval or 0) if is_waiting else now
        self._every = interval

    def next_time(self, now: int) -> int | None:
        """Return when the next node may be taken (ns); None while none waits or evictions are stopped."""
        return max(self._next_free, now) if self.waiting and self._every is not None else None

    def take(self, now: int) -> str:
        """Return the node that has waited longest."""
        assert self._every is not None
        self._next_free = now + self._every
        name = next(iter(self.waiting))
        del self.waiting[name]
        return name


def _interval(per_second: float) -> int | None:
    return int(SECOND / per_second) if per_second > 0 else None


def state_of(ready: Sequence[bool], config: ControllersConfig) -> ZoneState:
    """Return the state of a zone by which of its nodes are ready."""
    failed = ready.count(False)
    if failed and failed == len(ready):
        return ZoneState.FULL_DISRUPTION
    if failed > 2 and failed / len(ready) >= config.unhealthy_zone_threshold:
        return ZoneState.PARTIAL_DISRUPTION
    return ZoneState.NORMAL


def rate_in(state: ZoneState, nodes: int, config: ControllersConfig) -> float:
    """Return the eviction rate in nodes per second for a zone of this size."""
    if state is not ZoneState.PARTIAL_DISRUPTION:
        return config.node_eviction_rate
    return config.secondary_node_eviction_rate if nodes > config.large_cluster_size_threshold else 0


def adapt_rates(
    zones: Mapping[Zone, EvictionQueue], ready: Mapping[Zone, Sequence[bool]], config: ControllersConfig, now: int
) -> tuple[bool, bool]:
    """Update zone states and rates. Return whether all nodes have failed, now and before.

    Evictions stop in that case, because the controller itself is presumably partitioned.
    """
    found = {zone: state_of(flags, config) for zone, flags in ready.items()}
    all_fail = all(state is ZoneState.FULL_DISRUPTION for state in found.values())
    all_failed = all(zones[zone].state is ZoneState.FULL_DISRUPTION for zone in found)
    for zone, state in found.items():
        queue = zones[zone]
        if all_fail and not all_failed:
            queue.set_rate(0, now)
        elif not all_fail and (all_failed or queue.state is not state):
            queue.set_rate(rate_in(state, len(ready[zone]), config), now)
        queue.state = state
    return all_fail, all_failed


EXCLUDED = "node.kubernetes.io/exclude-disruption"
"""Label that excludes a node from zone health."""

KUBELET_CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")

_NEVER_POSTED = {"reason": "NodeStatusNeverUpdated", "message": "Kubelet never posted node status."}
_STOPPED_POSTING = {"reason": "NodeStatusUnknown", "message": "Kubelet stopped posting node status."}
_MONITOR = "look"


class NodeLifecycleController(Controller):
    """``queue`` holds the names of changed nodes. Other queues serve health checks, evictions and newly bound pods."""

    COMPONENT = "node-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._config = context.config
        self._nodes = context.informer(Node)
        self._heartbeats: dict[str, int] = {}
        """By name of a node with a lease, when the lease was last seen to be renewed (ns)."""
        self._zones: dict[Zone, EvictionQueue] = {}
        self._known: dict[str, Node] = {}
        self._bound_pods: WorkQueue | None = None
        self.monitor_queue = WorkQueue(context.kernel, self.monitor, context.config, workers=1)
        self.evictions = WorkQueue(context.kernel, self.evict_from, context.config, workers=1)
        self._nodes.follow(self._node_changed, self._node_gone)
        context.informer(Lease).follow(self._lease_renewed, self._lease_gone)

    # -- events -----------------------------------------------------------------------------------------------

    def _node_changed(self, node: Node) -> None:
        if self._context.manages(node):
            self.queue.add(node.name)
            self._monitor_at(self._kernel.now + 1)

    def _node_gone(self, node: Node) -> None:
        self._heartbeats.pop(node.name, None)
        if node.name in self._known:
            self._monitor_at(self._kernel.now + 1)

    def _lease_renewed(self, lease: Lease) -> None:
        if lease.namespace == NODE_LEASES:
            if lease.name not in self._heartbeats:
                self._monitor_at(self._kernel.now + self._config.node_monitor_grace_period)
            self._heartbeats[lease.name] = self._kernel.now

    def _lease_gone(self, lease: Lease) -> None:
        if lease.namespace == NODE_LEASES:
            self._heartbeats.pop(lease.name, None)

    def _monitor_at(self, time: int) -> None:
        """Schedule a health check at the first monitor period at or after ``time``."""
        period = self._config.node_monitor_period
        self.monitor_queue.add_after(_MONITOR, -(-time // period) * period - self._kernel.now)

    def _given_up_at(self, node: Node) -> int | None:
        """Return when the node becomes Unknown without a further heartbeat, or None."""
        heartbeat, patience = self._heartbeats.get(node.name), self._config.node_monitor_grace_period
        if ready_status(node) is None:
            patience = self._config.node_startup_grace_period
            if heartbeat is None:
                heartbeat = self._clock.parse(node.metadata.creation_timestamp or "")
        period = self._config.node_monitor_period
        return None if heartbeat is None else -(-heartbeat // period) * period + patience + 1

    # -- one node ---------------------------------------------------------------------------------------------

    def sync(self, name: str) -> Steps:
        """Bring the node's NoSchedule taints in line with its conditions, and its old labels with the new ones."""
        node = self._nodes.get(None, name)
        if node is None:
            return
        missing, outdated = no_schedule_changes(node)
        yield from swap_taints(self._client, node, NO_SCHEDULE, missing, outdated, self._clock.timestamp())
        labels = node.metadata.labels
        repeated = {old: labels[new] for old, new in BETA_LABELS if new in labels and labels.get(old) != labels[new]}
        if repeated:
            yield from unless_gone(
                call(self._client.patch, Node, None, name, lambda current: _labelled(current, repeated))
            )

    # -- all nodes --------------------------------------------------------------------------------------------

    def monitor(self, key: str) -> Steps:
        """Check the health of all nodes and update the eviction rates."""
        nodes = [node for node in self._nodes.list() if self._context.manages(node)]
        yield from self._track_nodes(nodes)
        ready: dict[Zone, list[bool]] = {}
        for node in self._nodes.store.values():
            if not self._context.manages(node):
                self._zone(node)
                ready.setdefault(zone_of(node), []).append(True)
        for node in nodes:
            before = ready_status(node)
            now = yield from self._health(node)
            if EXCLUDED not in node.metadata.labels:
                ready.setdefault(zone_of(node), []).append(now == "True")
            if now is not None:
                yield from self._mark_for_eviction(node, before)
            if now != "True" and before == "True":
                self._record(_reference(node), "NodeNotReady", f"Node {node.name} status is now: NodeNotReady")
                yield from self._pods_are_not_ready(node.name)
        all_fail, all_failed = adapt_rates(self._zones, ready, self._config, self._kernel.now)
        if all_fail and not all_failed:
            for node in nodes:
                yield from self._cancel_eviction(node)
        elif all_failed and not all_fail:
            self._heartbeats = dict.fromkeys(self._heartbeats, self._kernel.now)
        self._plan()

    def _track_nodes(self, nodes: list[Node]) -> Any:
        """Register new nodes and drop deleted ones."""
        current = {node.name: node for node in nodes}
        for name, node in current.items():
            if name not in self._known:
                self._record(_reference(node), "RegisteredNode", f"Registered Node {name} in Controller")
                self._zone(node)
                yield from self._cancel_eviction(node)
        for name, node in self._known.items():
            if name not in current:
                self._record(_reference(node), "RemovingNode", f"Removing Node {name} from Controller")
        self._known = current

    def _health(self, node: Node) -> Any:
        """Return the node's Ready status, first setting it to Unknown if its heartbeat is overdue."""
        status, given_up = ready_status(node), self._given_up_at(node)
        if given_up is None or status == "Unknown" or self._kernel.now < given_up:
            return status
        lost = node.replaced(status=node.status.replaced(conditions=self._unknown_conditions(node)))
        if (yield from if_found(self._client.update_status, lost)) is None:
            del self._known[node.name]  # the informer is stale, and the next check would be due at once
        return "Unknown"

    def _unknown_conditions(self, node: Node) -> tuple[Condition, ...]:
        conditions = node.status.conditions
        for kind in KUBELET_CONDITIONS:
            old, why = condition_of(conditions, kind), _STOPPED_POSTING
            if old is None:
                old, why = Condition(type=kind, last_heartbeat_time=node.metadata.creation_timestamp), _NEVER_POSTED
            if old.status != "Unknown":
                conditions = set_condition(conditions, old.replaced(status="Unknown", **why), self._clock.timestamp())
        return conditions

    def _mark_for_eviction(self, node: Node, status: str | None) -> Any:
        """Swap the node's NoExecute taint to match its status, or queue the node if it has none."""
        if status == "True":
            yield from self._cancel_eviction(node)
            return
        taint, opposite = _no_execute_keys(status)
        if has_taint(node, opposite, NO_EXECUTE):
            now = self._clock.timestamp()
            yield from swap_taints(self._client, node, NO_EXECUTE, [taint], [opposite], now)
        elif not has_taint(node, taint, NO_EXECUTE):
            self._zone(node).waiting[node.name] = None

    def _cancel_eviction(self, node: Node) -> Any:
        """Cancel eviction from a recovered node."""
        self._zone(node).waiting.pop(node.name, None)
        for taint in (UNREACHABLE, NOT_READY):
            yield from swap_taints(self._client, node, NO_EXECUTE, [], [taint], self._clock.timestamp())

    def _zone(self, node: Node) -> EvictionQueue:
        zone = zone_of(node)
        queue = self._zones.get(zone)
        if queue is None:
            queue = self._zones[zone] = EvictionQueue(self._config.node_eviction_rate)
        return queue

    def _plan(self) -> None:
        """Schedule the next health check and the next taints."""
        awaited = (self._given_up_at(node) for node in self._known.values() if ready_status(node) != "Unknown")
        times = [time for time in awaited if time is not None]
        if times:
            self._monitor_at(min(times))
        for zone in self._zones:
            self._plan_eviction(zone)

    # -- evictions --------------------------------------------------------------------------------------------

    def _plan_eviction(self, zone: Zone) -> None:
        now = self._kernel.now
        due = self._zones[zone].next_time(now)
        if due is not None:
            self.evictions.add_after(zone, due - now)

    def evict_from(self, zone: Zone) -> Steps:
        """Taint the next node of the zone, so that pods leave it."""
        queue = self._zones[zone]
        now = self._kernel.now
        if queue.next_time(now) == now:
            node = self._nodes.get(None, queue.take(now))
            status = ready_status(node) if node is not None else None
            if node is not None and status in ("False", "Unknown"):
                taint, opposite = _no_execute_keys(status)
                timestamp = self._clock.timestamp()
                try:
                    yield from swap_taints(self._client, node, NO_EXECUTE, [taint], [opposite], timestamp)
                except ApiError:
                    queue.waiting[node.name] = None
                    raise
        self._plan_eviction(zone)

    # -- pods -------------------------------------------------------------------------------------------------

    def _pods_are_not_ready(self, node_name: str) -> Any:
        """Set the node's pods to not ready, as its kubelet does not report that any more."""
        if self._bound_pods is None:
            self._watch_pods()
        for pod in (yield from self._context.pods_on(node_name)):
            yield from self._pod_is_not_ready(pod)

    def _watch_pods(self) -> None:
        """Start watching for pods bound to failed nodes."""
        self._bound_pods = queue = WorkQueue(self._kernel, self.sync_pod, self._config)

        def updated(old: Pod, new: Pod) -> None:
            if new.spec.node_name and new.spec.node_name != old.spec.node_name:
                queue.add((new.namespace, new.name))

        self._context.informer(Pod).add_handler(on_update=updated)

    def sync_pod(self, key: tuple[str, str]) -> Steps:
        """Mark a pod on a failed node as not ready."""
        pod = self._context.informer(Pod).get(*key)
        node = self._nodes.get(None, pod.spec.node_name) if pod is not None else None
        if pod is not None and node is not None and ready_status(node) in ("False", "Unknown"):
            yield from self._pod_is_not_ready(pod)

    def _pod_is_not_ready(self, pod: Pod) -> Any:
        ready = condition_of(pod.status.conditions, "Ready")
        if ready is None or ready.status == "False":
            return

        now = self._clock.timestamp()

        def change(current: Pod) -> Pod:
            known = condition_of(current.status.conditions, "Ready") or ready
            return set_pod_condition(current, known.replaced(status="False"), now)

        target = (Pod, pod.namespace, pod.name)
        _, error = yield call(self._client.patch, *target, change, subresource="status", uid=pod.metadata.uid)
        if error is None:
            self._record(pod, "NodeNotReady", "Node is not ready", WARNING)
        elif not error.is_not_found and self._bound_pods is not None:
            self._bound_pods.add_rate_limited((pod.namespace, pod.name))


def _no_execute_keys(status: str | None) -> tuple[str, str]:
    """Return the taint key for a Ready status other than True, and the opposite key."""
    return (NOT_READY, UNREACHABLE) if status == "False" else (UNREACHABLE, NOT_READY)


def _labelled(node: Node, labels: dict[str, str]) -> Node:
    return node.replaced(metadata=node.metadata.replaced(labels={**node.metadata.labels, **labels}))


def _reference(node: Node) -> ObjectReference:
    return ObjectReference(kind="Node", name=node.name, uid=node.metadata.uid, api_version="v1")
