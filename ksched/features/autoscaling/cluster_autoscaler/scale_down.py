"""Find and remove unneeded nodes (cluster-autoscaler/core/scaledown, simulator/drainability/rules)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from enum import Enum
from typing import NamedTuple

import numpy as np

from ksched.cluster.clock import Clock
from ksched.cluster.scaling_port import ScalingPort
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.drain import HEADROOM, Drain, grace_of, release, taint
from ksched.features.autoscaling.plugins import ScalingPlugins
from ksched.features.autoscaling.snapshot import ClusterSnapshot, is_daemon, is_of_node, is_ready
from ksched.framework.listers import Listers
from ksched.framework.preempt.budgets import budgets_of
from ksched.objects import CPU, MEMORY, Node
from ksched.objects.core.pod import Pod
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.protection import (
    CANDIDATE,
    SAFE_TO_EVICT,
    SCALE_DOWN_DISABLED,
    TO_BE_DELETED,
    Protection,
    protections,
)
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, FloatArray

_SYSTEM = "kube-system"
_HONOURED = (
    Protection.UNTIL_COMPLETION,
    Protection.NO_CONTROLLER,
    Protection.HAD_NO_CONTROLLER,
    Protection.CUSTOM_CONTROLLER,
    Protection.NOT_SAFE,
    Protection.LOCAL_DATA,
)


class Drainability(Enum):
    """The drainability of a pod."""

    STAYS = "goes with the node, nobody has to find a place for it"
    MOVES = "is evicted and needs another place"
    WAITS = "keeps the node until it completes, but the node counts as unneeded"
    BLOCKS = "keeps the node"


def verdict(
    pod: Pod,
    objects: Listers,
    options: ClusterAutoscalerOptions,
    age: Callable[[str], int] = lambda timestamp: 0,
    disrupted: Mapping[str, int] = {},
) -> Drainability:
    """Apply the drainability rules in upstream's order; the first match decides.

    ``age`` returns the time since a timestamp. ``disrupted`` counts, by key, what other nodes take of each budget.
    """
    meta = pod.metadata
    is_stuck = meta.deletion_timestamp is not None and age(meta.deletion_timestamp) > grace_of(pod) + HEADROOM
    if is_of_node(pod) or is_stuck:
        return Drainability.STAYS
    if meta.annotations.get(SAFE_TO_EVICT) == "true":
        return Drainability.MOVES
    reasons = protections(pod, _HONOURED)
    if Protection.UNTIL_COMPLETION in reasons:
        return Drainability.WAITS
    if Protection.NO_CONTROLLER in reasons or Protection.HAD_NO_CONTROLLER in reasons:
        return Drainability.BLOCKS
    if options.skip_nodes_with_custom_controller_pods and Protection.CUSTOM_CONTROLLER in reasons:
        return Drainability.BLOCKS
    budgets = list(budgets_of(objects, pod))
    if options.skip_nodes_with_system_pods and pod.namespace == _SYSTEM and not budgets:
        created = meta.creation_timestamp
        is_old = created is not None and age(created) > options.blocking_system_pod_distruption_timeout
        return Drainability.MOVES if is_old else Drainability.BLOCKS
    if Protection.NOT_SAFE in reasons:
        return Drainability.BLOCKS
    if options.skip_nodes_with_local_storage and Protection.LOCAL_DATA in reasons:
        return Drainability.BLOCKS
    if any((budget.status.disruptions_allowed or 0) <= disrupted.get(budget.key, 0) for budget in budgets):
        return Drainability.BLOCKS
    return Drainability.MOVES


def _is_real(node: Node) -> bool:
    """Test whether a node really exists, as opposed to being simulated or upcoming."""
    return node.metadata.uid is not None


class Unneeded(NamedTuple):
    """A removable node, the time since it became so, and the pods that must move."""

    since: int
    pods: tuple[PodView, ...]


class ScaleDown:
    """Keeps the list of unneeded nodes, and removes those that were on it long enough."""

    def __init__(
        self,
        clock: Clock,
        port: ScalingPort,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        options: ClusterAutoscalerOptions,
        plugins: ScalingPlugins,
    ) -> None:
        self.unneeded: dict[str, Unneeded] = {}
        self.going: dict[str, bool] = {}
        """Nodes that are being removed, and whether their pods have to move."""
        self.quiet_until = 0
        """No node is removed before this."""
        self._clock = clock
        self._kernel = clock.kernel
        self._port = port
        self._snapshot = snapshot
        self._cloud = cloud
        self._options = options
        self._plugins = plugins
        self._recheck: dict[str, int] = {}
        """Time of the next check for each node whose pods could not be moved."""
        self._disrupted: Counter[str] = Counter()
        """The pods of the nodes found unneeded in this scan, by the key of their disruption budget."""

    def look(self) -> int | None:
        """Find unneeded nodes and start removing those that are due; return the next deadline.

        Call inside ``snapshot.trying()``: the pods of an unneeded node are relocated before the next node is evaluated,
        as they would be.
        """
        now, before = self._kernel.now, self.unneeded
        self._recheck = {name: until for name, until in self._recheck.items() if until > now}
        self.unneeded = {}
        table = self._snapshot.table
        places = np.array([_is_real(node) for node in table.nodes], np.bool_)
        places[[table.index[name] for name in self.going if name in table.index]] = False
        for name in self._candidates(before):
            pods = self._find_places(name, places)
            if pods is None:
                self._recheck[name] = now + self._options.unremovable_node_recheck_timeout
            else:
                places[table.index[name]] = False
                objects = self._snapshot.objects
                self._disrupted.update(budget.key for pod in pods for budget in budgets_of(objects, pod.pod))
                self.unneeded[name] = Unneeded(before[name].since if name in before else now, pods)
        self._disrupted.clear()
        if now >= self.quiet_until:
            self._remove_due()
        self._update_soft_taints()
        due = [max(one.since + self._patience(name) + 1, self.quiet_until) for name, one in self.unneeded.items()]
        return min([time for time in (*due, *self._recheck.values()) if time > now], default=None)

    def take_off_drained(self) -> list[PodView]:
        """Take the pods that are about to be evicted off their nodes and return them, as they need another place."""
        pods = [pod for name in self.going for pod in self._movable(name) if not pod.terminating]
        self._snapshot.take_off(*pods)
        return pods

    def _patience(self, name: str) -> int:
        """Return how long a node has to be unneeded."""
        options = self._options
        return (
            options.scale_down_unneeded_time if is_ready(self._snapshot.node(name)) else options.scale_down_unready_time
        )

    def _update_soft_taints(self) -> None:
        """Steer new pods away from unneeded nodes. Each change starts another scan, which continues the work."""
        nodes = self._snapshot.table.nodes
        tainted = {node.name for node in nodes for one in node.spec.taints if one.key == CANDIDATE}
        changes = []
        for name in sorted(tainted ^ self.unneeded.keys(), key=self._snapshot.table.index.__getitem__):
            if name in self.going or self._cloud.group_of(name) is None:
                continue
            changes.append((name in self.unneeded, name))
        for on, name in sorted(changes, key=lambda change: change[0])[: self._options.max_bulk_soft_taint_count]:
            taint(self._port, name, CANDIDATE, on=on, effect="PreferNoSchedule")

    def _candidates(self, before: dict[str, Unneeded]) -> list[str]:
        """List underutilized group nodes: empty ones first, then those already unneeded."""
        is_underutilized = self._underutilized().tolist()
        found = [
            name for name, row in self._snapshot.table.index.items() if is_underutilized[row] and self._may_go(name)
        ]
        return sorted(found, key=lambda name: (any(self._movable(name)), name not in before))

    def _may_go(self, name: str) -> bool:
        if name in self.going or name in self._recheck:
            return False
        if not _is_real(self._snapshot.node(name)) or self._cloud.group_of(name) is None:
            return False
        return self._snapshot.node(name).metadata.annotations.get(SCALE_DOWN_DISABLED) != "true"

    def _underutilized(self) -> BoolArray:
        """Mark the nodes within their threshold: in GPUs if they have any, and otherwise in both CPU and memory."""
        table = self._snapshot.table
        has_gpus = np.zeros(table.n, dtype=np.bool_)
        gpu_share = np.zeros(table.n)
        for resource in GPU_RESOURCES:
            if (number := table.resources.get(resource)) is not None:
                has_gpus |= table.allocatable[number, : table.n] > 0
                gpu_share = np.maximum(gpu_share, self._requested_share(resource))
        share = np.maximum(self._requested_share(CPU), self._requested_share(MEMORY))
        few_gpus_requested = gpu_share <= self._options.scale_down_gpu_utilization_threshold
        return np.where(has_gpus, few_gpus_requested, share <= self._options.scale_down_utilization_threshold)

    def _requested_share(self, resource: str) -> FloatArray:
        """Return the share of each node's resource that is requested, or 0 if it has none."""
        table = self._snapshot.table
        shares = np.zeros(table.n)
        number = table.resources.get(resource)
        if number is None:
            return shares
        ignored = np.zeros(table.n, dtype=np.int64)
        if self._options.ignore_daemonsets_utilization:
            for name, row in table.index.items():
                daemons = [pod for pod in self._snapshot.pods_on(name) if is_daemon(pod.pod)]
                ignored[row] = sum(pod.requests.get(resource, 0) for pod in daemons)
        offered = table.allocatable[number, : table.n] - ignored
        np.divide(table.requested[number, : table.n] - ignored, offered, out=shares, where=offered > 0)
        return shares

    def _verdicts(self, name: str) -> Iterator[tuple[PodView, Drainability]]:
        """Judge a node's pods, except the expendable ones."""
        for pod in self._snapshot.pods_on(name):
            if pod.priority >= self._options.expendable_pods_priority_cutoff:
                yield pod, verdict(pod.pod, self._snapshot.objects, self._options, self._age, self._disrupted)

    def _with_verdict(self, name: str, *verdicts: Drainability) -> Iterator[PodView]:
        return (pod for pod, drainability in self._verdicts(name) if drainability in verdicts)

    def _movable(self, name: str) -> Iterator[PodView]:
        """List the pods that would have to move or that block the node's removal."""
        return self._with_verdict(name, Drainability.MOVES, Drainability.BLOCKS)

    def _age(self, timestamp: str) -> int:
        return self._kernel.now - self._clock.parse(timestamp)

    def _find_places(self, name: str, places: BoolArray) -> tuple[PodView, ...] | None:
        """Move the node's pods to other nodes; if one cannot move or a rule refuses, return None."""
        pods = self._pods_to_move(name)
        if pods is None:
            return None
        others = places.copy()
        others[self._snapshot.table.index[name]] = False
        other_nodes = NodeView(self._snapshot.table, others.nonzero()[0])
        if not self._snapshot.find_room(pods, other_nodes).all():
            return None
        with self._snapshot.trying() as keep:
            self._snapshot.take_off(*pods)
            if not all(self._snapshot.relocate(pod, others) for pod in pods):
                return None
            # The simulation has put pending pods, and those of other unneeded nodes, on this node too.
            if not self._plugins.accept([name], (pod for pod in pods if pod.pod.spec.node_name == name)):
                return None
            keep()
        return pods

    def _pods_to_move(self, name: str) -> tuple[PodView, ...] | None:
        """List the pods that need another node, or return None if one blocks the removal."""
        pods = []
        for pod, drainability in self._verdicts(name):
            if drainability is Drainability.BLOCKS:
                return None
            if drainability is Drainability.MOVES:
                pods.append(pod)
        return tuple(pods)

    # -- removal ----------------------------------------------------------------------------------------------

    def _remove_due(self) -> None:
        """Taint nodes unneeded long enough: empty nodes in bulk, others one at a time."""
        options, now = self._options, self._kernel.now
        leaving = Counter(self._cloud.group_of(name) for name in self.going)
        due = [name for name, one in self.unneeded.items() if one.since + self._patience(name) < now]
        for name in sorted(due, key=lambda name: bool(self.unneeded[name].pods)):
            group, drain = self._cloud.group_of(name) or "", bool(self.unneeded[name].pods)
            if len(self.going) >= options.max_scale_down_parallelism:
                break
            if drain and sum(self.going.values()) >= options.max_drain_parallelism:
                break
            if self._cloud.spare(group) <= leaving[group]:
                self._cloud.kept_by_minimum.setdefault(group, set()).add(name)
                continue
            if any(self._with_verdict(name, Drainability.WAITS)):
                continue
            leaving[group] += 1
            self.going[name] = drain
            del self.unneeded[name]
            self.quiet_until = max(self.quiet_until, now + options.scale_down_delay_after_delete)
            taint(self._port, name, TO_BE_DELETED, on=True, retries=False)
            self._kernel.call_later(options.node_delete_delay_after_taint, self._empty, name)

    def _empty(self, name: str) -> None:
        """Evict the node's pods once its taint has propagated."""
        pods = list(self._movable(name))
        is_blocked = any(self._with_verdict(name, Drainability.WAITS, Drainability.BLOCKS))
        if is_blocked or (pods and not self.going[name]):
            self._emptied(name, False)  # a pod arrived meanwhile
            return
        Drain(
            self._kernel,
            self._port,
            self._snapshot,
            pods,
            lambda gone: self._emptied(name, gone),
            grace=self._options.max_graceful_termination,
            patience=self._options.max_pod_eviction_time,
        )

    def _emptied(self, name: str, gone: bool) -> None:
        del self.going[name]
        if self._cloud.group_of(name) is None:
            return
        if gone:
            release(self._port, self._snapshot, self._cloud, name)
            return
        taint(self._port, name, TO_BE_DELETED, on=False)
        delay = self._options.scale_down_delay_after_failure
        self.quiet_until = max(self.quiet_until, self._kernel.now + delay)
