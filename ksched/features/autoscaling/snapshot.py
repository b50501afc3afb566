"""An autoscaler's snapshot of the cluster: updated by watches, and changed tentatively to simulate placements.

Those use the filters of the scheduler's profile, as the cluster-autoscaler runs them over its ClusterSnapshot.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import lru_cache, partial
from itertools import compress
from typing import NamedTuple

import numpy as np

from ksched.cluster.controllers.apps.daemon_pods import is_updated, unpinned_pod
from ksched.cluster.scaling_port import ScalingPort
from ksched.cluster.scheduler.port import Handlers
from ksched.framework import Framework, SchedulerConfiguration
from ksched.framework.cache import counts_differently, node_table
from ksched.framework.decide.evaluation import DecidingPlugins
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.plain import PlainEvaluation
from ksched.framework.jobs.node_limits import Labels
from ksched.framework.listers import Listers
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import DeviceClass, default
from ksched.objects.apis.apps import DaemonSet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.daemons import DaemonNodes
from ksched.objects.gpu import device_indices
from ksched.objects.machinery.meta import condition_of
from ksched.objects.resources import PODS
from ksched.objects.wellknown import FINISHED, MIRROR_POD
from ksched.sim.kernel import Kernel
from ksched.tables import Memo, NodeTable, NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array, IntArray
from ksched.tables.own_columns import cells_key

_NODE_FILTERS = frozenset({"NodeAffinity", "NodeUnschedulable", "TaintToleration"})
"""These read only the Node object, so no placement changes their results."""


@lru_cache(maxsize=4096)
def node_rules(info: SpecInfo) -> str:
    """Return a key shared by specs that are equivalent to :data:`_NODE_FILTERS`."""
    spec = info.spec.to_dict()
    node_affinity = (spec.get("affinity") or {}).get("nodeAffinity")
    return repr((spec.get("schedulerName"), spec.get("nodeSelector"), node_affinity, spec.get("tolerations")))


class _Required(NamedTuple):
    """What the resource filters require for one pod spec."""

    resources: tuple[str, ...]
    amounts: Int64Array
    """int64[resources, 1]."""
    consumed: tuple[tuple[str, int], ...]


class Trials:
    """A node ``table`` with every profile's filters; changes inside ``with trying():`` are tentative."""

    def __init__(
        self, table: NodeTable, configuration: SchedulerConfiguration, objects: Listers, seed: int, kernel: Kernel
    ) -> None:
        self.table = table
        self.objects = objects
        self._kernel = kernel
        self._frameworks = {
            profile.scheduler_name: Framework(profile, table, seed=seed, objects=objects)
            for profile in configuration.profiles
        }
        self._subsets: dict[tuple[str, ...], DecidingPlugins] = {}
        self._undo: list[Callable[[], object]] = []
        self._required: Memo[SpecInfo, _Required] = Memo()

    def has_resources(self, pod: PodView) -> BoolArray:
        """Mark the nodes that have the resources which the pod's filters require. This is far cheaper than they are."""
        required = self._required_by(pod)
        if required is None:
            return np.ones(self.table.n, dtype=np.bool_)
        return np.asarray(np.logical_and.reduce(NodeView(self.table).room_for(required.resources) >= required.amounts))

    def find_room(self, pods: Sequence[PodView], *places: NodeView) -> BoolArray:
        """Mark the pods that would each, by itself, find its resources on one of the nodes of some ``places``."""
        by_resources: defaultdict[tuple[str, ...], dict[int, Int64Array]] = defaultdict(dict)
        for position, required in enumerate(map(self._required_by, pods)):
            if required is not None:
                by_resources[required.resources][position] = required.amounts
        has_room = np.ones(len(pods), dtype=np.bool_)
        for resources, by_position in by_resources.items():
            room = np.concatenate([nodes.room_for(resources) for nodes in places], axis=1)
            amounts = np.concatenate(list(by_position.values()), axis=1)
            has_room[list(by_position)] = fits_in(amounts, room).any(axis=1)
        return has_room

    def consumed_resources(self, pod: PodView) -> tuple[tuple[str, int], ...]:
        """Return the positive amounts that must be free for a pod, and that it then holds."""
        required = self._required_by(pod)
        return () if required is None else required.consumed

    def _required_by(self, pod: PodView) -> _Required | None:
        """Return what the pod's filters require, or None if a lack of resources need not reject a node."""
        if self.objects.version(DeviceClass):  # devices may serve an extended resource
            return None
        required = self._required.get(pod.info)
        if required is None:
            amounts: dict[str, int] = {}
            if framework := self._frameworks.get(pod.scheduler_name):
                for _, plugin in framework.deciding.filters:
                    if plugin.filters_only_by_resources:
                        amounts |= plugin.call("required_resources", pod)
            held = {**pod.requests, PODS: 1}
            consumed = {resource: min(amount, held.get(resource, 0)) for resource, amount in amounts.items()}
            required = self._required[pod.info] = _Required(
                tuple(amounts),
                np.array([*amounts.values()], dtype=np.int64)[:, np.newaxis],
                tuple((resource, amount) for resource, amount in consumed.items() if amount > 0),
            )
        return required if required.resources else None

    @ignoring_division_by_zero
    def fitting(self, pod: PodView) -> list[str]:
        """List the nodes that pass the filters of the pod's profile, in table order."""
        framework, table = self._frameworks.get(pod.scheduler_name), self.table
        if framework is None or not np.count_nonzero(self.has_resources(pod)):
            return []
        evaluation = framework.evaluation(pod, framework.new_cycle(pod, now=self._kernel.now))
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            return []
        names = [table.node_names[row] for row in evaluation.filter().feasible_rows().tolist()]
        return names if outcome.node_names is None else [name for name in names if name in outcome.node_names]

    @ignoring_division_by_zero
    def rejecting_filter(self, pod: PodView, node_name: str, names: Collection[str] | None = None) -> str | None:
        """Name the first filter, of all or of ``names``, that rejects one node for a pod.

        Return "" if the reason is another, and None if it fits.
        """
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None:
            return ""
        evaluation = self._evaluation(framework, pod, names)
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            return outcome.status.plugin
        if outcome.node_names is not None and node_name not in outcome.node_names:
            return ""
        filtered = evaluation.filter(np.array([self.table.index[node_name]], dtype=np.intp))
        return None if filtered.count else framework.verdicts[filtered.first.item()].plugin

    @ignoring_division_by_zero
    def passes_local_filters(self, pod: PodView, names: Collection[str] | None = None) -> BoolArray:
        """Mark the nodes that pass those of a pod's filters which read nothing but the node, or some of them."""
        nowhere = np.zeros(self.table.n, dtype=np.bool_)
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None or not self.table.n:
            return nowhere
        plugins = [*framework.deciding.pre_filters, *(plugin for _, plugin in framework.deciding.filters)]
        local = [plugin.name for plugin in plugins if plugin.node_local and (names is None or plugin.name in names)]
        evaluation = self._evaluation(framework, pod, local)
        outcome = evaluation.pre_filter()
        if outcome.status is not None:
            return nowhere
        passes = evaluation.filter().feasible
        if outcome.node_names is None:
            return passes
        return passes & np.isin(self.table.node_names, list(outcome.node_names))

    @ignoring_division_by_zero
    def passing_rows(self, pod: PodView, rows: IntArray, names: Collection[str]) -> IntArray:
        """Select the rows that pass some filters, which must not narrow the nodes by name."""
        evaluation = self._evaluation(self._frameworks[pod.scheduler_name], pod, names)
        if evaluation.pre_filter().status is not None:
            return rows[:0]
        return evaluation.filter(rows).feasible_rows()

    def _evaluation(self, framework: Framework, pod: PodView, names: Collection[str] | None) -> PlainEvaluation:
        """Begin to evaluate all of a profile's filters, or those with these names."""
        cycle = framework.new_cycle(pod, now=self._kernel.now)
        if names is None:
            return framework.evaluation(pod, cycle)
        key = (pod.scheduler_name, *names)
        if key not in self._subsets:
            self._subsets[key] = replace(
                framework.deciding,
                pre_filters=[plugin for plugin in framework.deciding.pre_filters if plugin.name in names],
                filters=[(order, plugin) for order, plugin in framework.deciding.filters if plugin.name in names],
            )
        return PlainEvaluation(self._subsets[key], pod, cycle)

    def filters_beyond_resources(self, pod: PodView) -> set[str]:
        """Name the filters that may read more for a pod than labels, taints and the sum of the consumed resources."""
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None:
            return set()
        required = self._required_by(pod)
        is_summed = required is not None and required.amounts.sum() == sum(dict(required.consumed).values())
        filters = [plugin for _, plugin in framework.deciding.filters]
        names = {plugin.name for plugin in filters if not (is_summed and plugin.filters_only_by_resources)}
        if not pod.info.spec.node_name:
            names.discard("NodeName")
        outcome = self._evaluation(framework, pod, None).pre_filter()
        if outcome.status is not None or outcome.node_names is not None:
            names.update(plugin.name for plugin in framework.deciding.pre_filters)
        return names - outcome.skipped - _NODE_FILTERS

    def plugins_at(self, point: str) -> list[PluginRecord]:
        """List the plugins of all profiles at an extension point, each once."""
        plugins: dict[str, PluginRecord] = {}
        for framework in self._frameworks.values():
            for plugin in framework.at.get(point, ()):
                plugins.setdefault(plugin.name, plugin)
        return list(plugins.values())

    def node(self, name: str) -> Node:
        """Return the node of this name."""
        return self.table.nodes[self.table.index[name]]

    def is_local(self, pod: PodView) -> bool:
        """Test whether the pod's fit on a node is independent of other nodes."""
        framework = self._frameworks.get(pod.scheduler_name)
        if framework is None:
            return True
        evaluation = framework.evaluation(pod, framework.new_cycle(pod, now=self._kernel.now))
        asked = {plugin.name for _, plugin in framework.deciding.filters} - evaluation.pre_filter().skipped
        return asked <= framework.deciding.node_local

    @contextmanager
    def trying(self) -> Iterator[Callable[[], None]]:
        """Undo the block's changes on exit; calling the yielded function defers that to the enclosing block."""
        begin, kept = len(self._undo), False

        def keep() -> None:
            nonlocal kept
            kept = True

        try:
            yield keep
        finally:
            while not kept and len(self._undo) > begin:
                self._undo.pop()()

    def place(self, pod: PodView, names: Collection[str] | None = None) -> str | None:
        """Put a pod on the first node that fits, among ``names`` or all; return None if there is none."""
        found = next((name for name in self.fitting(pod) if names is None or name in names), None)
        if found is not None:
            self.put(pod, found)
        return found

    def put(self, pod: PodView, node_name: str) -> None:
        """Put a pod on a node, whether it fits or not."""
        self.table.add_pod(pod, node_name)
        self._undo.append(partial(self.table.remove_pod, pod.uid))

    def take_off(self, *pods: PodView) -> None:
        """Take pods off their nodes."""
        for node_name in dict.fromkeys(self.table.node_of(pod.uid) or "" for pod in pods):
            # The order of a node's pods decides that of their evictions, so undoing restores it too.
            before = dict(self.table.pods_by_uid(node_name))
            self._undo.append(partial(self.table.restore_pods, node_name, before))
        for pod in pods:
            self.table.remove_pod(pod.uid)

    def add_node(self, node: Node, own: Iterable[Pod] = ()) -> None:
        """Add a node with copies of its ``own`` pods, which every node of its kind has."""
        self.table.add_node(node)
        self._undo.append(partial(self.table.remove_node, node.name))
        self.put_copies(own, node.name)

    def put_copies(self, pods: Iterable[Pod], node_name: str) -> None:
        """Put a copy of each pod on a node, whether it fits or not."""
        for pod in pods:
            meta = pod.metadata.replaced(name=f"{pod.name}/{node_name}", uid=None)
            self.put(PodView(unplaced(pod.replaced(metadata=meta))), node_name)

    def change_node(self, node: Node) -> None:
        """Replace the node of this name."""
        before = self.node(node.name)
        self.table.update_node(node)
        self._undo.append(partial(self.table.update_node, before))


def fits_in(amounts: Int64Array, room: Int64Array) -> BoolArray:
    """Compare ``amounts`` [resources, pods] with the ``room`` [resources, nodes]: bool[pods, nodes]."""
    fits: BoolArray = np.logical_and.reduce(room[:, np.newaxis] >= amounts[:, :, np.newaxis])
    return fits


def unplaced(pod: Pod) -> Pod:
    """Return the pod without its node assignment."""
    return pod.replaced(spec=pod.spec.replaced(node_name=None)) if pod.spec.node_name else pod


@dataclass(slots=True)
class _Daemon:
    daemon_set: DaemonSet
    placement: DaemonNodes
    pod: Pod
    is_admitted: bool = False
    """Whether ``pod`` has the spec of a real pod."""


class Daemons:
    """Watches DaemonSets. ``version`` increases whenever :meth:`on` may give another result."""

    def __init__(self, port: ScalingPort, on_change: Callable[[], object]) -> None:
        self.version = 0
        self._on_change = on_change
        self._by_uid: dict[str | None, _Daemon] = {}
        port.watch_kind(DaemonSet, Handlers(self._put, lambda old, new: self._put(new), self._remove))

    def __bool__(self) -> bool:
        return bool(self._by_uid)

    @property
    def pods(self) -> list[Pod]:
        """One pod of each DaemonSet."""
        return [daemon.pod for daemon in self._by_uid.values()]

    def on(self, node: Node) -> list[Pod]:
        """Return one pod of each DaemonSet whose selector, affinity and tolerations admit the node."""
        return [daemon.pod for daemon in self._by_uid.values() if daemon.placement.on(node)[0]]

    def observe(self, pod: Pod) -> None:
        """Prefer a real pod's spec to the template, because admission may add requests (LimitRange, RuntimeClass)."""
        owner = pod.metadata.controller
        daemon = None if owner is None else self._by_uid.get(owner.uid)
        if daemon is None:
            return
        # Admission may give a new pod other requests than it gave the first.
        is_resized = not pod.spec.node_name and pod.spec.containers != daemon.pod.spec.containers
        if (is_resized or not daemon.is_admitted) and is_updated(daemon.daemon_set, pod, ""):
            spec = pod.spec.replaced(affinity=daemon.pod.spec.affinity, node_name=None)
            daemon.pod, daemon.is_admitted = daemon.pod.replaced(spec=spec), True
            self.version += 1

    def _put(self, daemon_set: DaemonSet) -> None:
        known = self._by_uid.get(daemon_set.metadata.uid)
        if daemon_set.metadata.deletion_timestamp is not None:
            self._remove(daemon_set)
        elif known is None or known.daemon_set.spec.template != daemon_set.spec.template:
            pod = unpinned_pod(daemon_set, "")
            meta = pod.metadata.replaced(name=daemon_set.name, namespace=daemon_set.namespace)
            pod = default(pod.replaced(metadata=meta))
            self._by_uid[daemon_set.metadata.uid] = _Daemon(daemon_set, DaemonNodes(daemon_set.spec.template.spec), pod)
            self._changed()

    def _remove(self, daemon_set: DaemonSet) -> None:
        if self._by_uid.pop(daemon_set.metadata.uid, None) is not None:
            self._changed()

    def _changed(self) -> None:
        self.version += 1
        self._on_change()


def is_daemon(pod: Pod) -> bool:
    """Test whether a DaemonSet owns the pod."""
    owner = pod.metadata.controller
    return owner is not None and owner.kind == "DaemonSet"


def is_mirror(pod: Pod) -> bool:
    """Test whether the pod mirrors a static pod."""
    return MIRROR_POD in pod.metadata.annotations


def is_of_node(pod: Pod) -> bool:
    """Test whether the pod is tied to its node."""
    return is_mirror(pod) or is_daemon(pod)


def is_ready(node: Node) -> bool:
    """Test whether a node is ready. One that reports no such condition is."""
    ready = condition_of(node.status.conditions, "Ready")
    return ready is None or ready.status == "True"


class ClusterSnapshot(Trials):
    """``on_change`` is called after every change that may matter to an autoscaler.

    ``required_labels`` returns the node labels that a job policy requires for a pod's uid. They count as part of its
    node selector, to which Kueue adds those of a flavor.
    """

    def __init__(
        self,
        port: ScalingPort,
        configuration: SchedulerConfiguration,
        *,
        seed: int,
        on_change: Callable[[], object] = lambda: None,
        required_labels: Callable[[str], Labels] = lambda uid: (),
    ) -> None:
        super().__init__(node_table(configuration.kubernetes.features), configuration, Listers(), seed, port.kernel)
        self.actual = node_table(configuration.kubernetes.features)
        """The cluster without tentative changes, as plugins see it."""
        self.version = 0
        """Increases whenever that changes."""
        self.node_versions: dict[str, int] = {}
        """For each node, the ``version`` at which it or one of its pods last changed."""
        self.pending: dict[str, PodView] = {}
        """Pods without a node, by uid, in order of creation."""
        self._waiting: set[str] = set()
        """The uids of those that :meth:`waiting` lists."""
        self._finished: dict[str, Pod] = {}
        """Succeeded and failed pods that still exist, by uid."""
        self.last_pod_event: dict[str, int] = {}
        """Time (ns) of each node's last pod arrival or departure, DaemonSets aside; initially its join time."""
        self._port = port
        self._configuration = configuration
        self._seed = seed
        self._on_change = on_change
        self._required_labels = required_labels
        self.on_waiting: Callable[[], object] = lambda: None
        """Called after the first failed scheduling attempt of a pod."""
        self.on_new_pod: list[Callable[[Pod], object]] = []
        self.lowest_priority = 0
        """Of all pods so far, and at most 0."""
        self._excluded: Memo[str, frozenset[str]] = Memo()
        self._admitting: Memo[str, tuple[object, BoolArray]] = Memo()
        self._has_daemons: dict[str, int] = {}
        """The nodes known to run all their DaemonSets, and the version of these."""
        self.daemons = Daemons(port, on_change)
        port.watch_objects(self.objects, self.table.namespaces, on_change)
        port.watch_kind(Node, Handlers(self._node_added, self._node_changed, self._node_gone))
        port.watch_pods(Handlers(self._pod_added, self._pod_changed, self._pod_gone))

    def apart(self) -> Trials:
        """Return the same filters over an empty table, for pods whose fit is independent of other nodes."""
        table = node_table(self._configuration.kubernetes.features)
        table.metrics = self.table.metrics
        return Trials(table, self._configuration, self.objects, self._seed, self._kernel)

    def finished_pods(self) -> Collection[Pod]:
        """List the succeeded and failed pods that still exist."""
        self._port.require_finished_pods()
        return self._finished.values()

    def pods_on(self, node_name: str) -> list[PodView]:
        """List a node's non-terminal pods in order of arrival."""
        return [placed.pod for placed in self.table.pods_on(node_name)]

    def workload_on(self, node_name: str) -> list[PodView]:
        """List the pods on a node that are not tied to it."""
        return [pod for pod in self.pods_on(node_name) if not is_of_node(pod.pod)]

    def relocate(self, pod: PodView, nodes: BoolArray) -> bool:
        """Put a pod on the first of some nodes that fits, if there is one. No trial may have changed a node."""
        if self.filters_beyond_resources(pod):
            return self.place(pod, set(compress(self.table.node_names, nodes))) is not None
        fits = nodes & self.admitting(pod) & self.has_resources(pod)
        row = fits.argmax()
        if fits[row]:
            self.put(pod, self.table.node_names[row])
        return bool(fits[row])

    def other_places(self, pod: PodView) -> set[str]:
        """Return the nodes, other than its own, on which a pod would fit."""
        with self.trying():
            if self.table.node_of(pod.uid) is not None:
                self.take_off(pod)
            return {name for name in self.fitting(pod) if name != pod.pod.spec.node_name}

    def excluded_nodes(self, pod: PodView) -> frozenset[str]:
        """Return the real nodes whose labels or taints keep a pod off. No trial may have changed one."""
        rules = node_rules(pod.info)
        excluded = self._excluded.get(rules)
        if excluded is None:
            rejected = compress(self.table.node_names, ~self.admitting(pod))
            excluded = self._excluded[rules] = frozenset(name for name in rejected if name in self.actual.index)
        return excluded

    def admitting(self, pod: PodView) -> BoolArray:
        """Mark the nodes, also tentative ones, whose labels and taints admit a pod. No trial may have changed one."""
        rules = node_rules(pod.info)
        versions = (self.version, self.table.structure)
        known = self._admitting.get(rules)
        if known is None or known[0] != versions:
            known = self._admitting[rules] = (versions, self.passes_local_filters(pod, _NODE_FILTERS))
        return known[1]

    def add_new_node(self, node: Node) -> None:
        """Tentatively add a node with the DaemonSet pods that it would run."""
        self.add_node(node, self.daemons.on(node))

    def change_new_node(self, node: Node) -> None:
        """Tentatively replace a node that :meth:`add_new_node` added, and its DaemonSet pods."""
        for pod in self.pods_on(node.name) if self.daemons else ():
            if is_daemon(pod.pod):
                self.take_off(pod)
        self.change_node(node)
        self.put_copies(self.daemons.on(node), node.name)

    def add_missing_daemons(self) -> None:
        """Tentatively add the DaemonSet pods that nodes should run but do not yet. Call this first in a trial."""
        if not self.daemons:
            return
        for node in self.table.nodes:
            if self._has_daemons.get(node.name) == self.daemons.version:
                continue
            running = {pod.owner for pod in self.pods_on(node.name)}
            missing = [pod for pod in self.daemons.on(node) if PodView(pod).owner not in running]
            self.put_copies(missing, node.name)
            if not missing:
                self._has_daemons[node.name] = self.daemons.version

    def waiting(self) -> list[PodView]:
        """List the unschedulable pods in order of creation.

        Exclude pods that await preemption and those tied to a node that is not ready for them.
        """
        return [pod for uid, pod in self.pending.items() if uid in self._waiting]

    # -- following the cluster --------------------------------------------------------------------------------

    def _changing(self, node_name: str) -> tuple[NodeTable, NodeTable]:
        """Return the tables to which a real change of a node or of its pods applies."""
        self.version += 1
        self.node_versions[node_name] = self.version
        return self.table, self.actual

    def _node_added(self, node: Node) -> None:
        for table in self._changing(node.name):
            table.add_node(node)
        self._excluded.clear()
        self.last_pod_event[node.name] = self._kernel.now
        self._on_change()

    def _node_changed(self, old: Node, new: Node) -> None:
        for table in self._changing(new.name):
            table.update_node(new)
        self._has_daemons.pop(new.name, None)
        self._excluded.clear()
        self._on_change()

    def _node_gone(self, node: Node) -> None:
        for table in self._changing(node.name):
            table.remove_node(node.name)
        del self.node_versions[node.name]
        self._has_daemons.pop(node.name, None)
        del self.last_pod_event[node.name]
        self._on_change()

    def _pod_added(self, pod: Pod) -> None:
        self.daemons.observe(pod)
        self.lowest_priority = min(self.lowest_priority, pod.spec.priority or 0)
        for listener in self.on_new_pod:
            listener(pod)
        if pod.status.phase in FINISHED:
            self._finished[pod.metadata.uid or ""] = pod
        elif pod.spec.node_name:
            self._assigned(pod)
        else:
            self._put_pending(pod.metadata.uid or "", PodView(pod))

    def _pod_changed(self, old: Pod, new: Pod) -> None:
        uid = new.metadata.uid or ""
        if new.status.phase in FINISHED:
            if old.status.phase not in FINISHED:
                self._pod_gone(new)
            self._finished[uid] = new
        elif new.spec.node_name:
            self._assigned(new)
        elif uid in self.pending:
            self.pending[uid].pod = new
            self._put_pending(uid, self._restricted(self.pending[uid]))
            if is_unschedulable(new) and not is_unschedulable(old):
                self._on_change()
                self.on_waiting()

    def _put_pending(self, uid: str, pod: PodView) -> None:
        self.pending[uid] = pod
        if _waits_for_node(pod):
            self._waiting.add(uid)
        else:
            self._waiting.discard(uid)

    def _pop_pending(self, uid: str) -> PodView | None:
        self._waiting.discard(uid)
        return self.pending.pop(uid, None)

    def _assigned(self, pod: Pod) -> None:
        uid, node_name = pod.metadata.uid or "", pod.spec.node_name or ""
        known = self._pop_pending(uid)
        if known is None and self.table.node_of(uid) == node_name:
            before = self.table.pods_by_uid(node_name)[uid].pod
            if not counts_differently(before.pod, pod):
                for table in self._changing(node_name):
                    table.renew_pod(uid, pod)
                return
            self._remove_pod(uid)
            known = PodView(pod.replaced(spec=before.info.spec))
        # Its view is of a pod without a node, so that it can be tried elsewhere.
        view = self._restricted(known if known is not None else PodView(unplaced(pod)))
        for table in self._changing(node_name):
            table.add_pod(view, node_name, device_indices(pod) or None)
            table.renew_pod(uid, pod)
        self._pod_event(pod)

    def _remove_pod(self, uid: str) -> None:
        node_name = self.actual.node_of(uid) or ""
        self._has_daemons.pop(node_name, None)
        for table in self._changing(node_name):
            if table.node_of(uid) is not None:
                table.remove_pod(uid)

    def _restricted(self, pod: PodView) -> PodView:
        labels = dict(self._required_labels(pod.uid))
        if labels.items() <= pod.spec.node_selector.items():
            return pod
        return PodView(
            pod.pod.replaced(spec=pod.info.spec.replaced(node_selector={**pod.spec.node_selector, **labels}))
        )

    def _pod_gone(self, pod: Pod) -> None:
        uid = pod.metadata.uid or ""
        if self._finished.pop(uid, None) is None and self._pop_pending(uid) is None:
            self._remove_pod(uid)
            self._pod_event(pod)

    def _pod_event(self, pod: Pod) -> None:
        node_name = pod.spec.node_name or ""
        if node_name in self.last_pod_event and not is_daemon(pod):
            self.last_pod_event[node_name] = self._kernel.now
        self._on_change()


def is_unschedulable(pod: Pod) -> bool:
    """Test whether the scheduler marked a pod unschedulable."""
    condition = pod.status.scheduled
    return condition is not None and condition.status == "False" and condition.reason == "Unschedulable"


def _waits_for_node(pod: PodView) -> bool:
    """Test whether a pending pod is one for which an autoscaler has to find a node."""
    if not is_unschedulable(pod.pod) or pod.terminating:
        return False
    return not (pod.pod.status.nominated_node_name or is_of_node(pod.pod))


def kind_of(pod: PodView) -> Hashable:
    """Return a key shared by pods that are equivalent to all filters."""
    return pod.info, pod.namespace, pod.label_key, cells_key(pod)
