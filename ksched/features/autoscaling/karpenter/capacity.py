"""Rule out a consolidation by counting resources, which is far cheaper than packing its pods.

Free capacity and pods are both measured in whole *slots* of some size. A pod that is as large as two slots takes at
least two from its new node, so pods that need more slots than are free cannot move, whatever the other filters say.
A node counts only if one of the pods could use it. A pod that could use none is *stranded*: it needs the replacement.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, chain, pairwise
from typing import NamedTuple

import numpy as np

from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials, fits_in, node_rules
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import PODS
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array

_MAX_KINDS = 15
"""The kinds of pods that give slot sizes, so that a test's cost grows no faster than the number of pods."""
_BATCH_SIZE = 32
"""The removals that are tested together. A search ends at the first that succeeds, and needs no test of the rest."""
_UNLIMITED = np.iinfo(np.int64).max


def _slots_in(amounts: Int64Array, sizes: Int64Array) -> Int64Array:
    """Count the whole slots in ``amounts`` [resources, n] for ``sizes`` [k, resources]: int64[k, n]."""
    divisors = sizes.T[:, :, np.newaxis]
    by_resource = amounts[:, np.newaxis] // np.maximum(divisors, 1)
    slots: Int64Array = np.where(divisors > 0, by_resource, _UNLIMITED).min(axis=0)
    return slots


class Demand:
    """The resources that some pods need on other nodes.

    Attributes:
        kinds: The pods of each spec.
        by_node_rules: The numbers of the kinds, grouped so that the same labels and taints admit those of a group.
        resources: What they consume, beginning with CPU and memory.
        amounts: Those of one pod of each kind, int64[resources, kinds].
        counts: The number of pods of each kind.
    """

    def __init__(self, snapshot: Trials, pods: Sequence[PodView]) -> None:
        by_spec: dict[SpecInfo, list[PodView]] = {}
        for pod in pods:
            by_spec.setdefault(pod.info, []).append(pod)
        self.kinds = list(by_spec.values())
        by_rules: dict[str, list[int]] = {}
        for number, info in enumerate(by_spec):
            by_rules.setdefault(node_rules(info), []).append(number)
        self.by_node_rules = list(by_rules.values())
        consumed = [dict(snapshot.consumed_resources(kind[0])) for kind in self.kinds]
        self.resources = tuple(dict.fromkeys(chain((CPU, MEMORY, PODS), *consumed)))
        rows = [[amounts.get(resource, 0) for amounts in consumed] for resource in self.resources]
        self.amounts = np.array(rows, dtype=np.int64)
        self.counts = np.array([len(kind) for kind in self.kinds], dtype=np.int64)

    def shortage_in(self, free: Int64Array) -> dict[str, int]:
        """Return amounts that the pods surely lack on nodes with these ``free`` resources [resources, nodes]."""
        sizes = self._slot_sizes
        missing = self._slots - _slots_in(free, sizes).sum(axis=1)
        amounts = (missing[:, np.newaxis] * sizes).max(axis=0).tolist()
        return {resource: amount for resource, amount in zip(self.resources, amounts, strict=True) if amount > 0}

    @cached_property
    def _slots(self) -> Int64Array:
        """The least number of slots of each size that the pods take."""
        return _slots_in(self.amounts, self._slot_sizes) @ self.counts

    @cached_property
    def _slot_sizes(self) -> Int64Array:
        """The sizes most likely to show a shortage, int64[sizes, resources]."""
        # Slots of one unit compare the totals of a resource.
        units = np.eye(len(self.resources), dtype=np.int64)
        # With the pod count, full nodes have no slot. Without it, a large pod takes several.
        largest = sorted(set(map(tuple, self.amounts.T.tolist())), reverse=True)[:_MAX_KINDS]
        with_count = np.array(largest, dtype=np.int64).reshape(-1, len(self.resources))
        without_count = with_count.copy()
        without_count[:, self.resources.index(PODS)] = 0
        sizes = np.concatenate([units, with_count, without_count])
        return sizes[sizes.any(axis=1)]


class Removal(NamedTuple):
    """The removal of some ``nodes``, whose pods have a ``demand``, for at most one of the ``offered`` machines."""

    nodes: tuple[str, ...]
    demand: Demand
    offered: BoolArray


class _Outlook(NamedTuple):
    """Where the pods of a removal can go.

    Attributes:
        free: The free resources of the nodes, int64[resources, nodes].
        places: The nodes that suit each kind of pod, bool[kinds, nodes].
        offered: The machines that hold all stranded pods.
    """

    free: Int64Array
    places: BoolArray
    offered: BoolArray


class FreeCapacity:
    """The free resources of the nodes ``names``. It is valid until their pods change."""

    def __init__(self, snapshot: ClusterSnapshot, offerings: Offerings, names: Collection[str]) -> None:
        self._snapshot = snapshot
        self._offerings = offerings
        self._columns = {name: column for column, name in enumerate(names)}
        self._nodes = NodeView(snapshot.table, [snapshot.table.index[name] for name in names])
        self._outside: dict[frozenset[str], BoolArray] = {}

    def replacements(self, removals: Sequence[Removal]) -> Iterator[BoolArray | None]:
        """Narrow the offered machines of each removal to those with which the other nodes may hold its pods.

        Yield None if the pods need a machine, and none is enough.
        """
        for begin in range(0, len(removals), _BATCH_SIZE):
            batch = removals[begin : begin + _BATCH_SIZE]
            by_resources: dict[tuple[str, ...], list[Removal]] = {}
            for removal in batch:
                by_resources.setdefault(removal.demand.resources, []).append(removal)
            outlooks = {resources: self._outlooks(alike) for resources, alike in by_resources.items()}
            for removal in batch:
                outlook = next(outlooks[removal.demand.resources])
                yield None if outlook is None else self._sufficient(removal.demand, outlook)

    def _outlooks(self, removals: Sequence[Removal]) -> Iterator[_Outlook | None]:
        """Find the stranded pods of removals with the same resources. Yield None if no machine holds them.

        That is how most removals fail, so the kinds of all are compared at once.
        """
        demands = [removal.demand for removal in removals]
        resources = demands[0].resources
        bounds = [0, *accumulate(len(demand.kinds) for demand in demands)]
        amounts = np.concatenate([demand.amounts for demand in demands], axis=1)
        counts = np.concatenate([demand.counts for demand in demands])
        # An overcommitted node takes nothing from others.
        free = np.maximum(self._nodes.room_for(resources), 0)
        places = fits_in(amounts, free)
        own_places = [places[begin:end] for begin, end in pairwise(bounds)]
        for removal, own in zip(removals, own_places, strict=True):
            self._exclude_nodes(removal, own)

        stranded = counts * ~places.any(axis=1)
        totals = np.zeros((len(resources), len(counts) + 1), dtype=np.int64)
        np.cumsum(amounts * stranded, axis=1, out=totals[:, 1:])
        needed = totals[:, bounds[1:]] - totals[:, bounds[:-1]]
        room = np.maximum(NodeView(self._offerings.table).room_for(resources), 0)
        offered = np.array([removal.offered for removal in removals]) & fits_in(needed, room)
        is_hopeless = np.asarray(needed.any(axis=0) & ~offered.any(axis=1))
        for number, own in enumerate(own_places):
            yield None if is_hopeless[number] else _Outlook(free, own, offered[number])

    def _exclude_nodes(self, removal: Removal, places: BoolArray) -> None:
        """Clear the ``places`` [kinds, nodes] that are removed, or whose labels or taints keep a kind of pod off."""
        for name in removal.nodes:
            if name in self._columns:
                places[:, self._columns[name]] = False
        demand = removal.demand
        for numbers in demand.by_node_rules:
            if excluded := self._snapshot.excluded_nodes(demand.kinds[numbers[0]][0]):
                places[numbers] &= self._except(excluded)

    def _sufficient(self, demand: Demand, outlook: _Outlook) -> BoolArray | None:
        """Keep the machines that suit the stranded pods, and make up for the slots that the nodes lack."""
        free, places, offered = outlook
        for number in np.flatnonzero(~places.any(axis=1)):
            for pod in demand.kinds[number]:
                offered = offered & self._offerings.suiting(pod)
            if not offered.any():
                return None
        shortage = demand.shortage_in(free[:, places.any(axis=0)])
        if not shortage:
            return offered
        offered = offered & self._offerings.holding(shortage)
        return offered if offered.any() else None

    def _except(self, names: frozenset[str]) -> BoolArray:
        """Mark all nodes but some."""
        if names not in self._outside:
            mask = self._outside[names] = np.ones(len(self._columns), dtype=np.bool_)
            mask[[self._columns[name] for name in names if name in self._columns]] = False
        return self._outside[names]
