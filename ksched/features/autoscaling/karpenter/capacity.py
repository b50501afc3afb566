"""Rule out a consolidation by counting resources, which is far cheaper than packing its pods.

Free capacity and pods are both measured in whole *slots* of some size. A pod that is as large as two slots takes at
least two from its new node, so pods that need more slots than are free cannot move, whatever the other filters say.
A node counts only if one of the pods could use it. A pod that could use none is *stranded*: it needs the replacement.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import chain

import numpy as np

from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials, fits_in
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import PODS
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray, Int64Array

_MAX_KINDS = 15
"""The kinds of pods that give slot sizes, so that a test's cost grows no faster than the number of pods."""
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
        pods: The pods.
        kinds: The pods of each spec.
        resources: What they consume, beginning with CPU and memory.
        amounts: Those of one pod of each kind, int64[resources, kinds].
        sizes: The slot sizes most likely to show a shortage, int64[sizes, resources].
        slots: The least number of slots of each size that the pods take.
    """

    def __init__(self, snapshot: Trials, pods: Sequence[PodView]) -> None:
        self.pods = pods
        by_spec: dict[SpecInfo, list[PodView]] = {}
        for pod in pods:
            by_spec.setdefault(pod.info, []).append(pod)
        self.kinds = list(by_spec.values())
        consumed = [dict(snapshot.consumed_resources(kind[0])) for kind in self.kinds]
        self.resources = tuple(dict.fromkeys(chain((CPU, MEMORY, PODS), *consumed)))
        rows = [[amounts.get(resource, 0) for amounts in consumed] for resource in self.resources]
        self.amounts = np.array(rows, dtype=np.int64)

        # Slots of one unit compare the totals of a resource.
        units = np.eye(len(rows), dtype=np.int64)
        # With the pod count, full nodes have no slot. Without it, a large pod takes several.
        largest = sorted(set(zip(*rows, strict=True)), reverse=True)[:_MAX_KINDS]
        with_count = np.array(largest, dtype=np.int64).reshape(-1, len(rows))
        without_count = with_count.copy()
        without_count[:, self.resources.index(PODS)] = 0
        sizes = np.concatenate([units, with_count, without_count])
        self.sizes = sizes[sizes.any(axis=1)]
        counts = np.array([len(kind) for kind in self.kinds], dtype=np.int64)
        self.slots = _slots_in(self.amounts, self.sizes) @ counts


class FreeCapacity:
    """The free resources of the nodes ``names``. It is valid until their pods change."""

    def __init__(self, snapshot: ClusterSnapshot, offerings: Offerings, names: Collection[str]) -> None:
        self._snapshot = snapshot
        self._offerings = offerings
        self._columns = {name: column for column, name in enumerate(names)}
        self._nodes = NodeView(snapshot.table, [snapshot.table.index[name] for name in names])
        self._outside: dict[frozenset[str], BoolArray] = {}

    def replacements(self, leaving: Mapping[str, Demand], offered: BoolArray) -> BoolArray | None:
        """Narrow the ``offered`` machines to those with which the other nodes may hold the pods of ``leaving``.

        Return None if the pods need a machine, and none is enough.
        """
        demands = list(leaving.values())
        if len(demands) == 1:
            demand = demands[0]
        else:
            demand = Demand(self._snapshot, [pod for part in demands for pod in part.pods])
        free = self._nodes.room_for(demand.resources)
        np.maximum(free, 0, out=free)  # an overcommitted node takes nothing from others

        places = self._places(demand, free) & self._except(frozenset(leaving))
        has_place = places.any(axis=1)
        stranded = [pod for row in np.flatnonzero(~has_place) for pod in demand.kinds[row]]
        if stranded:
            offered = offered & self._offerings.taking(stranded, consumed={})
            if not offered.any():
                return None

        usable = free[:, places.any(axis=0)]
        missing = demand.slots - _slots_in(usable, demand.sizes).sum(axis=1)
        if not np.count_nonzero(missing > 0):
            return offered
        amounts = (missing[:, np.newaxis] * demand.sizes).max(axis=0).tolist()
        needed = {resource: amount for resource, amount in zip(demand.resources, amounts, strict=True) if amount > 0}
        offered = offered & self._offerings.holding(needed)
        return offered if offered.any() else None

    def _places(self, demand: Demand, free: Int64Array) -> BoolArray:
        """Mark the nodes whose resources, labels and taints suit each kind of pod: bool[kinds, nodes]."""
        places = fits_in(demand.amounts, free)
        for row, pods in enumerate(demand.kinds):
            if excluded := self._snapshot.excluded_nodes(pods[0]):
                places[row] &= self._except(excluded)
        return places

    def _except(self, names: frozenset[str]) -> BoolArray:
        """Mark all nodes but some."""
        if names not in self._outside:
            mask = self._outside[names] = np.ones(len(self._columns), dtype=np.bool_)
            mask[[self._columns[name] for name in names if name in self._columns]] = False
        return self._outside[names]
