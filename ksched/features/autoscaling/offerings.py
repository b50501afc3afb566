"""What can be bought, as a node table: one row, an *offering*, for an empty machine of each group.

A machine that is still to be bought is a mask over these rows. The policy's node-local filters and the sum of the
requests narrow it for all rows at once. The other filters depend on the cluster, and are tried there on single rows.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np

from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.snapshot import ClusterSnapshot, kind_of
from ksched.objects import CSIStorageCapacity, PersistentVolume, Pod, PodSpec, StorageClass
from ksched.objects.node_labels import BETA_LABELS
from ksched.objects.wellknown import HOSTNAME_LABEL, REGION_LABEL, ZONE_LABEL
from ksched.tables import Memo, NodeTable, NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched.traces.pools import numbered

TOPOLOGY_FILTERS = frozenset({"InterPodAffinity", "PodTopologySpread", "VolumeBinding", "VolumeZone"})
"""Of a new node, these read only the labels that pods and storage name as topology."""
_STORAGE = (PersistentVolume, StorageClass, CSIStorageCapacity)
_LOCATION = {ZONE_LABEL, REGION_LABEL, *(beta for beta, label in BETA_LABELS if label in (ZONE_LABEL, REGION_LABEL))}


class Offerings:
    """The groups of a cloud, by ascending price unless ``order`` gives each group another key.

    Attributes:
        groups: The group of each row.
        rows: The row of each group.
        prices: The hourly price of each row.
        most: The maximum of its group.
    """

    def __init__(self, snapshot: ClusterSnapshot, cloud: Cloud, order: Callable[[str], Any] | None = None) -> None:
        self.groups = sorted(cloud.groups, key=order or cloud.price)
        self.rows = {group: row for row, group in enumerate(self.groups)}
        self.prices = np.array([cloud.price(group) for group in self.groups], dtype=np.float64)
        self.most = np.array([cloud.groups[group].max for group in self.groups], dtype=np.int64)
        self._nodes = [cloud.node(group, group) for group in self.groups]
        self._snapshot = snapshot
        self._cloud = cloud
        self._pod_keys: frozenset[str] = frozenset()
        self._storage_keys: tuple[object, frozenset[str]] = (None, frozenset())
        self._domains: dict[str, Int64Array] = {}
        snapshot.on_new_pod.append(self._note_topology)
        self._build()

    def _build(self) -> None:
        """Fill the table. Each machine has the pods of the DaemonSets that would run on it."""
        daemons = self._snapshot.daemons
        self._version = daemons.version
        self._machines = self._snapshot.apart()
        self._daemon_sets = []
        for node in self._nodes:
            own = daemons.on(node)
            self._machines.add_node(node, own)
            self._daemon_sets.append(tuple(pod.key for pod in own))
        self._suitable: Memo[Hashable, BoolArray] = Memo()
        self._free: dict[str, Int64Array] = {}
        self._classes: Memo[frozenset[str], Int64Array] = Memo()

    def _refresh(self) -> None:
        if self._version != self._snapshot.daemons.version:
            self._build()

    @property
    def table(self) -> NodeTable:
        """The empty machines, each named after its group."""
        self._refresh()
        return self._machines.table

    def label(self, key: str) -> list[str | None]:
        """Return each offering's value of a label."""
        return [node.metadata.labels.get(key) for node in self._nodes]

    def sizes(self) -> Int64Array:
        """Count each offering's machines, including those that are starting."""
        rows = np.array([self.rows[machine.group] for machine in self._cloud.present.values()], dtype=np.intp)
        return np.bincount(rows, minlength=len(self.groups)).astype(np.int64)

    def suiting(self, pod: PodView) -> BoolArray:
        """Mark the offerings whose empty machine passes the pod's node-local filters. Do not write to the result."""
        self._refresh()
        kind = kind_of(pod)
        suitable = self._suitable.get(kind)
        if suitable is None:
            suitable = self._suitable[kind] = self._passing(pod)
        return suitable

    def _passing(self, pod: PodView) -> BoolArray:
        return self._machines.passes_local_filters(pod)

    def taking(self, pods: Sequence[PodView], consumed: Mapping[str, int]) -> BoolArray:
        """Mark the offerings that suit each pod, and hold them all beside the amounts that others have ``consumed``."""
        amounts = dict(consumed)
        for pod in pods:
            for resource, amount in self._snapshot.consumed_resources(pod):
                amounts[resource] = amounts.get(resource, 0) + amount
        taking = self.holding(amounts)
        for pod in pods:
            taking &= self.suiting(pod)
        return taking

    def holding(self, amounts: Mapping[str, int]) -> BoolArray:
        """Mark the offerings that have these amounts free beside their DaemonSets."""
        self._refresh()
        has_room = np.ones(len(self.groups), dtype=np.bool_)
        for resource, amount in amounts.items():
            if resource not in self._free:
                self._free[resource] = NodeView(self._machines.table).room_for((resource,))[0]
            has_room &= self._free[resource] >= amount
        return has_room

    def groups_for(self, pod: PodView) -> frozenset[str] | None:
        """List the groups whose new node fits a pod; return None if that depends on other pods."""
        if not self._snapshot.is_local(pod):
            return None
        return frozenset(self.groups[row] for row in np.flatnonzero(self.suiting(pod)))

    def domains(self, key: str) -> Int64Array:
        """Number the offerings by their value of a label."""
        if key not in self._domains:
            self._domains[key] = numbered(self.label(key))
        return self._domains[key]

    def topology_classes(self, more_keys: Iterable[str] = ()) -> Int64Array:
        """Number the offerings alike if :data:`TOPOLOGY_FILTERS`, and some more labels, cannot tell them apart."""
        self._refresh()
        keys = self._pod_keys.union(self._keys_of_storage(), more_keys) - {HOSTNAME_LABEL}
        classes = self._classes.get(keys)
        if classes is None:
            taints = [tuple((one.key, one.value, one.effect) for one in node.spec.taints) for node in self._nodes]
            columns = [self.label(key) for key in sorted(keys)]
            classes = self._classes[keys] = numbered(zip(self._daemon_sets, taints, *columns, strict=True))
        return classes

    def _note_topology(self, pod: Pod) -> None:
        if pod.spec.affinity is not None or pod.spec.topology_spread_constraints:
            self._pod_keys = self._pod_keys.union(filter(None, _topology_keys(pod.spec)))

    def _keys_of_storage(self) -> frozenset[str]:
        objects = self._snapshot.objects
        versions = [objects.version(kind) for kind in _STORAGE]
        if versions != self._storage_keys[0]:
            keys = {key for kind in _STORAGE for obj in objects.list(kind) for key in selected_keys(obj.to_dict())}
            self._storage_keys = (versions, frozenset(keys | _LOCATION))
        return self._storage_keys[1]


def _topology_keys(spec: PodSpec) -> Iterator[str | None]:
    """Yield the keys of all of a pod's rules, since Karpenter first treats a preference as a requirement."""
    yield from (constraint.topology_key for constraint in spec.topology_spread_constraints)
    if spec.affinity is None:
        return
    for rules in (spec.affinity.pod_affinity, spec.affinity.pod_anti_affinity):
        if rules is not None:
            yield from (term.topology_key for term in rules.required_during_scheduling_ignored_during_execution)
            preferred = (one.pod_affinity_term for one in rules.preferred_during_scheduling_ignored_during_execution)
            yield from (term.topology_key for term in preferred if term is not None)


def selected_keys(manifest: object) -> Iterator[str]:
    """Yield the label keys of all selectors within a part of a manifest."""
    if isinstance(manifest, list):
        for item in manifest:
            yield from selected_keys(item)
    elif isinstance(manifest, dict):
        for name, value in manifest.items():
            if name in ("matchExpressions", "matchLabelExpressions"):
                yield from (requirement.get("key", "") for requirement in value)
            elif name == "matchLabels":
                yield from value
            else:
                yield from selected_keys(value)
