"""VolumeBinding: the pod's volumes must be reachable from its node, and are bound or provisioned before the pod.

Upstream: pkg/scheduler/framework/plugins/volumebinding (volume_binding.go, binder.go, v1.30). It scores since v1.37.

Score follows v1.37 with the feature gate StorageCapacityScoring (KEP-4049) and the default shape.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntFlag
from functools import partial

import numpy as np
from pydantic import NonNegativeInt

from ksched.framework import DEFAULT_FEATURES, Action, ClusterEvent, Cycle, EventToRegister, Features, Reject, Status
from ksched.framework.events import (
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    NODE,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    STORAGE_CLASS,
)
from ksched.framework.listers import Listers
from ksched.objects.core.storage import PersistentVolume, PersistentVolumeClaim
from ksched.objects.core.volume_claims import (
    SELECTED_NODE,
    STORAGE,
    WAIT_FOR_FIRST_CONSUMER,
    bound_to,
    fully_bound,
    requested,
)
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched_plugins.kubernetes.claims import (
    get_claim,
    not_found,
    not_owned,
    pod_claims,
    storage_class,
    uses_claim,
)
from ksched_plugins.kubernetes.csi_nodes import CSINodeColumns
from ksched_plugins.kubernetes.csi_translation import IN_TREE, in_tree_source, translated_affinity
from ksched_plugins.kubernetes.node_resources_fit import ShapePoint, curve_table
from ksched_plugins.kubernetes.node_selection import wording
from ksched_plugins.kubernetes.volume_assumptions import Assumptions
from ksched_plugins.kubernetes.volume_binding_in_progress import BindingInProgress
from ksched_plugins.kubernetes.volume_matching import (
    Candidates,
    Shape,
    VolumePool,
    admits,
    affinity_of,
    claimed_by,
    per_label_set,
    shape,
)
from ksched_plugins.kubernetes.volume_provisioning import Provisioning, Verdict
from ksched_plugins.plugin_args import PluginArgs

_STATE = "VolumeBinding"
_POOLS = 64
"""Shapes of claims for which free volumes are kept sorted."""


class _Conflict(IntFlag):
    """The reason for rejecting a node."""

    NODE_AFFINITY = 1
    NO_VOLUME = 2
    NO_SPACE = 4
    VOLUME_GONE = 8


REASONS = {
    _Conflict.NO_VOLUME: "node(s) didn't find available persistent volumes to bind",
    _Conflict.NO_SPACE: "node(s) did not have enough free storage",
    _Conflict.VOLUME_GONE: "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)",
}


class VolumeBindingArgs(PluginArgs):
    """``bindTimeoutSeconds``: how long PreBind waits for volumes to be bound.

    ``shape``: from v1.37 on, the score by the share of storage in use; by default the less the better.
    """

    bind_timeout_seconds: NonNegativeInt = 600
    shape: tuple[ShapePoint, ...] | None = None


_LESS_IS_BETTER = (ShapePoint(utilization=0, score=10), ShapePoint(utilization=100, score=0))


@dataclass(slots=True)
class _Found:
    """The bindings and provisions for a pod's claims on one node, or the conflict."""

    conflict: int = 0
    """A _Conflict, 0 for none."""
    bindings: list[tuple[PersistentVolume, PersistentVolumeClaim]] = field(default_factory=list)
    provisions: list[PersistentVolumeClaim] = field(default_factory=list)


class _Waiting:
    """A pod's delayed-binding claims, prepared for evaluation per node."""

    def __init__(self, matching: Sequence[Candidates], provisioning: Mapping[str, Provisioning]) -> None:
        self._matching = matching
        self._provisioning = provisioning
        chosen = {name: p.claim.metadata.annotations.get(SELECTED_NODE) for name, p in provisioning.items()}
        self._selected = [name for name, node in chosen.items() if node is not None]
        self.nodes = frozenset(node for node in chosen.values() if node is not None)
        """The nodes for which the pod's volumes are already being provisioned; all others are rejected."""

    def __bool__(self) -> bool:
        return bool(self._provisioning)

    def keys(self) -> list[str]:
        """Return the node label keys that affect the result."""
        return sorted(
            {key for candidates in self._matching for key in candidates.labels_read()}
            | {key for provisioning in self._provisioning.values() for key in provisioning.labels_read()}
        )

    def on(self, labels: Mapping[str, str]) -> _Found:
        """Return the plan for a node with these labels, which must be in ``nodes``."""
        found = _Found()
        for name in (*self._selected, *self._match(labels, found)):
            found.conflict = _conflict_of(self._provisioning[name].on(labels))
            if found.conflict:
                break
            found.provisions.append(self._provisioning[name].claim)
        return found

    def score(self, labels: Mapping[str, str], curve: Sequence[int]) -> int:
        """Score a node with these labels, 0..100."""
        found = self.on(labels)
        provisions = [(claim, self._provisioning[claim.name].capacity(labels)) for claim in found.provisions]
        return storage_score(found.bindings, provisions, curve)

    def without(self, labels: Mapping[str, str]) -> list[str]:
        """Return the names of the claims that can be neither bound nor provisioned on such a node."""
        names = (*self._selected, *self._match(labels, _Found()))
        return [name for name in names if _conflict_of(self._provisioning[name].on(labels))]

    def _match(self, labels: Mapping[str, str], found: _Found) -> list[str]:
        """Find volumes for claims, smallest claim first; returns the names of those that got none."""
        taken: set[str] = set()
        missing = []
        for candidates in self._matching:
            volume = candidates.best(labels, taken)
            if volume is None:
                missing.append(candidates.claim.name)
                continue
            taken.add(volume.name)
            found.bindings.append((volume, candidates.claim))
        return missing

    def conflicts(self, nodes: NodeView) -> Int64Array:
        """Return each node's _Conflict, int64[n]; computed once per distinct combination of relevant labels."""
        if len(self._provisioning) == len(self._matching) == 1:
            return self._conflicts_of_one(nodes)
        result: Int64Array = per_label_set(nodes, self.keys(), lambda labels: self.on(labels).conflict, np.int64)
        if not self.nodes:
            return result
        one = next(iter(self.nodes)) if len(self.nodes) == 1 else None
        return np.where(nodes.names == one, result, _Conflict.NO_VOLUME)

    def _conflicts_of_one(self, nodes: NodeView) -> Int64Array:
        """Return the conflicts of a single claim, vectorized because no other claim competes for volumes."""
        exist = self._matching[0].exist(nodes)
        if exist.all():
            return np.zeros(len(nodes), dtype=np.int64)
        provisioning = next(iter(self._provisioning.values()))
        keys = sorted(set(provisioning.labels_read()))
        conflicts = per_label_set(nodes, keys, lambda labels: _conflict_of(provisioning.on(labels)), np.int64)
        return np.where(exist, 0, conflicts)


def _conflict_of(verdict: Verdict) -> int:
    if verdict is Verdict.YES:
        return 0
    return _Conflict.NO_VOLUME if verdict is Verdict.NO else _Conflict.NO_SPACE


@dataclass(slots=True)
class _State:
    """``bound``: the volumes of bound claims, None for one that is gone. The rest is set from Reserve on."""

    bound: Sequence[PersistentVolume | None]
    waiting: _Waiting
    reserved: _Found | None = None
    binding: BindingInProgress | None = None


class VolumeBinding:
    """Rejects nodes that cannot reach the pod's volumes, or where none can be found or provisioned for its claims."""

    name = "VolumeBinding"
    score_is_pure = True
    Args = VolumeBindingArgs

    def __init__(self, args: VolumeBindingArgs, features: Features = DEFAULT_FEATURES) -> None:
        self._reasons = {_Conflict.NODE_AFFINITY: features.texts.volume_node_affinity, **REASONS}
        self._scores = features.storage_capacity_scoring
        self._curve: list[int] = curve_table(args.shape or _LESS_IS_BETTER).tolist()
        self._timeout = args.bind_timeout_seconds
        self._volumes: Assumptions[PersistentVolume] = Assumptions()
        self._claims: Assumptions[PersistentVolumeClaim] = Assumptions()
        self._csi_nodes = CSINodeColumns()
        self._pools: dict[Shape, VolumePool] = {}

    def skips(self, point: str, pod: PodView) -> bool:
        """Skip pods without claims, and all scoring before v1.37."""
        return (point == "preScore" and not self._scores) or not any(True for _ in pod_claims(pod))

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry on changes to volumes, claims, classes, nodes and drivers."""
        both = Action.ADD | Action.UPDATE
        kinds = (STORAGE_CLASS, PERSISTENT_VOLUME, CSI_NODE, CSI_DRIVER, CSI_STORAGE_CAPACITY)
        # A node added unready is usable only once its taint is removed (upstream: issue 109437).
        node = Action.ADD | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_TAINT
        return [
            *(EventToRegister(ClusterEvent(kind, both)) for kind in kinds),
            EventToRegister(ClusterEvent(PERSISTENT_VOLUME_CLAIM, both), uses_claim),
            EventToRegister(ClusterEvent(NODE, node)),
        ]

    # -- PreFilter and Filter -------------------------------------------------------------------------------

    def pre_filter(self, cycle: Cycle, pod: PodView) -> Status | None:
        """Reject the pod if a claim is missing, lost, being deleted, or unbound with immediate binding."""
        if not pod.info.volumes:
            return Status.skip()
        claims = []
        for name, ephemeral in pod_claims(pod):
            claim = get_claim(cycle.objects, pod, name)
            problem = _claim_problem(claim, name, ephemeral, pod)
            if problem or claim is None:
                return Status.unschedulable(problem, resolvable=False)
            claims.append(self._claims.latest(claim))
        if not claims:
            return Status.skip()
        waiting = [claim for claim in claims if not fully_bound(claim)]
        if not all(_waits_for_pod(claim, cycle.objects) for claim in waiting):
            return Status.unschedulable("pod has unbound immediate PersistentVolumeClaims", resolvable=False)
        bound = [self._volume_of(claim, cycle.objects) for claim in claims if fully_bound(claim)]
        cycle.state[_STATE] = _State(bound, self._prepare(waiting, cycle.objects))
        return None

    def _volume_of(self, claim: PersistentVolumeClaim, objects: Listers) -> PersistentVolume | None:
        volume = objects.get(PersistentVolume, "", claim.spec.volume_name or "")
        return self._volumes.latest(volume) if volume is not None else None

    def _prepare(self, claims: Sequence[PersistentVolumeClaim], objects: Listers) -> _Waiting:
        searching = [claim for claim in claims if SELECTED_NODE not in claim.metadata.annotations]
        matching = [self._candidates(claim, objects) for claim in sorted(searching, key=requested)]
        return _Waiting(matching, {claim.name: Provisioning(claim, objects) for claim in claims})

    def _candidates(self, claim: PersistentVolumeClaim, objects: Listers) -> Candidates:
        """Return a claim's candidate volumes, taking assumed bindings into account."""
        seen = (objects.get(PersistentVolume, *key) for key in self._volumes.subjects())
        assumed = [self._volumes.latest(volume) for volume in seen if volume is not None]
        named = objects.having(PersistentVolume, claimed_by, (claim.namespace, claim.name))
        reserved = (*(self._volumes.latest(volume) for volume in named), *assumed)
        gone = frozenset(volume.name for volume in assumed if volume.spec.claim_ref is not None)
        return Candidates(claim, reserved, self._pool(claim, objects), gone)

    def _pool(self, claim: PersistentVolumeClaim, objects: Listers) -> VolumePool:
        key = shape(claim)
        pool = self._pools.pop(key, None) or VolumePool(claim)
        self._pools[key] = pool
        if len(self._pools) > _POOLS:
            del self._pools[next(iter(self._pools))]
        pool.refresh(objects)
        return pool

    def filter(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> list[Reject]:
        """Reject nodes that cannot satisfy the claims; unresolvable by preemption."""
        state: _State = cycle.state[_STATE]
        conflicts = self._bound_conflicts(state.bound, cycle, nodes)
        if state.waiting:
            conflicts |= state.waiting.conflicts(nodes)
        return [Reject((conflicts & bit) != 0, reason, resolvable=False) for bit, reason in self._reasons.items()]

    def remedy(self, cycle: Cycle, pod: PodView, node: NodeView) -> list[str]:
        """Report the volumes unreachable from the node and the claims without a volume there."""
        state: _State = cycle.state[_STATE]
        remedies = [
            f"volume {volume.name} can be used only where {_place(volume)}"
            for volume in state.bound
            if volume is not None and not self._reachable(volume, cycle, node)[0]
        ]
        name, labels = str(node.names[0]), node.objects[0].metadata.labels
        if state.waiting.nodes - {name}:
            return [
                *remedies,
                f"volumes for the pod are being provisioned for {', '.join(sorted(state.waiting.nodes))}",
            ]
        return remedies + [
            f"no PersistentVolume that the node can use fits claim {claim}, and none can be provisioned there"
            for claim in state.waiting.without(labels)
        ]

    def _bound_conflicts(self, volumes: Sequence[PersistentVolume | None], cycle: Cycle, nodes: NodeView) -> Int64Array:
        """Return each node's _Conflict for its first unreachable bound volume, int64[n]."""
        conflicts = np.zeros(len(nodes), dtype=np.int64)
        for volume in volumes:
            if volume is None:
                conflicts[conflicts == 0] = _Conflict.VOLUME_GONE
                break
            unreachable = ~self._reachable(volume, cycle, nodes)
            conflicts[unreachable & (conflicts == 0)] = _Conflict.NODE_AFFINITY
        return conflicts

    def _reachable(self, volume: PersistentVolume, cycle: Cycle, nodes: NodeView) -> BoolArray:
        """Return the nodes that match the volume's affinity, translated to CSI where migrated, bool[n]."""
        reachable = admits(affinity_of(volume), nodes)
        disk = in_tree_source(volume)
        plugin = IN_TREE.get(disk.source) if disk is not None else None
        if plugin is None or plugin.zone_label is None:
            return reachable
        self._csi_nodes.refresh(cycle.cluster, cycle.objects)
        ids, sets = self._csi_nodes.migrated()
        migrated = np.array([plugin.name in names for names in sets], dtype=np.bool_)[nodes.of_rows(ids)]
        if not migrated.any():
            return reachable
        return np.where(migrated, admits(translated_affinity(volume, plugin.zone_label), nodes), reachable)

    # -- PreScore and Score ---------------------------------------------------------------------------------

    def pre_score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Status | None:
        """Score pods with claims that wait for them."""
        return None if self._scores and _STATE in cycle.state and cycle.state[_STATE].waiting else Status.skip()

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> Int64Array:
        """Score 0..100 by the share of storage that the claims would leave free, int64[n]."""
        waiting: _Waiting = cycle.state[_STATE].waiting
        return per_label_set(nodes, waiting.keys(), partial(waiting.score, curve=self._curve), np.int64)

    # -- Reserve to PreBind ---------------------------------------------------------------------------------

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Assume the matched volumes as bound and the other claims as being provisioned."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None or not state.waiting:
            return None
        labels = cycle.node(node_name).objects[0].metadata.labels
        found = state.waiting.on(labels)
        reserved = state.reserved = _Found()
        for volume, claim in found.bindings:
            assumed = bound_to(volume, claim)
            self._volumes.assume(assumed)
            reserved.bindings.append((assumed, claim))
        for claim in found.provisions:
            annotations = claim.metadata.annotations | {SELECTED_NODE: node_name}
            selected = claim.replaced(metadata=claim.metadata.replaced(annotations=annotations))
            self._claims.assume(selected)
            reserved.provisions.append(selected)
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Revert volumes and claims to their stored state."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None or state.reserved is None:
            return
        for volume, _ in state.reserved.bindings:
            self._volumes.restore(volume)
        for claim in state.reserved.provisions:
            self._claims.restore(claim)
        state.reserved = None

    def pre_bind(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Write the assumed bindings, then poll once a second until the PV controller is done."""
        state: _State | None = cycle.state.get(_STATE)
        if state is None or state.reserved is None or cycle.api is None:
            return None
        if state.binding is None:
            reserved = state.reserved
            state.binding = BindingInProgress(reserved.bindings, reserved.provisions, node_name, self._timeout)
            state.binding.start(cycle.api)
            return Status.wait(BindingInProgress.POLL_SECONDS)
        return state.binding.check(cycle.objects, lambda volume: self._reaches(volume, node_name, cycle))

    def _reaches(self, volume: PersistentVolume, node_name: str, cycle: Cycle) -> bool:
        return bool(self._reachable(volume, cycle, cycle.node(node_name))[0])


def _place(volume: PersistentVolume) -> str:
    """Describe the nodes that a volume's affinity admits."""
    terms = required.node_selector_terms if (required := affinity_of(volume)) is not None else ()
    return " or ".join(wording(term) for term in terms) or "its node affinity admits"


def _claim_problem(claim: PersistentVolumeClaim | None, name: str, ephemeral: bool, pod: PodView) -> str:
    """Return why a claim is unusable; "" if it is usable."""
    if claim is None:
        if ephemeral:
            return f'waiting for ephemeral volume controller to create the persistentvolumeclaim "{name}"'
        return not_found("persistentvolumeclaim", name)
    if claim.status.phase == "Lost":
        return f'persistentvolumeclaim "{name}" bound to non-existent persistentvolume "{claim.spec.volume_name or ""}"'
    if claim.metadata.deletion_timestamp is not None:
        return f'persistentvolumeclaim "{name}" is being deleted'
    return (not_owned(claim, pod) or "") if ephemeral else ""


def _waits_for_pod(claim: PersistentVolumeClaim, objects: Listers) -> bool:
    """Return whether an unbound claim is for the scheduler to bind; one that names its volume is not."""
    found = storage_class(objects, claim)
    waits = found is not None and found.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER
    return waits and not claim.spec.volume_name


Provisions = Sequence[tuple[PersistentVolumeClaim, int | None]]
"""Claims for which a volume would be provisioned, each with the capacity of the pool, None where that is not tracked.
"""


def storage_score(
    bindings: Sequence[tuple[PersistentVolume, PersistentVolumeClaim]], provisions: Provisions, curve: Sequence[int]
) -> int:
    """Return the mean over storage classes of ``curve`` at the used percentage, 0..100.

    If existing volumes will be bound, only they are scored; otherwise the pools that would provision volumes.
    """
    used: dict[str | None, list[int]] = {}
    for volume, claim in bindings:
        of_class = used.setdefault(volume.spec.storage_class_name, [0, 0])
        of_class[0] += requested(claim).value()
        of_class[1] += volume.spec.capacity[STORAGE].value()
    for claim, capacity in () if bindings else provisions:
        if capacity is not None:
            of_class = used.setdefault(claim.spec.storage_class_name, [0, 0])
            of_class[0] += requested(claim).value()
            of_class[1] = capacity  # claims of one class share a pool
    points = [curve[_used_percent(*of_class)] for of_class in used.values()]
    return int(sum(points) / len(points) + 0.5) if points else 0  # halves go up, as with Go's math.Round


def _used_percent(wanted: int, capacity: int) -> int:
    return 100 if wanted > capacity or not capacity else wanted * 100 // capacity
