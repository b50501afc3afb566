"""Rule out a consolidation by counting resources, which is far cheaper than packing its pods.

Free capacity and pods are both measured in whole *slots* of some size. A pod that is as large as two slots takes at
least two from its new node, so pods that need more slots than are free cannot move, whatever the other filters say.
A node counts only if one of the pods could use it. A pod that could use none is *stranded*: it needs the replacement.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import chain, islice

import numpy as np

from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.snapshot import ClusterSnapshot, Trials
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import PODS
from ksched.tables import NodeView, PodView, SpecInfo
from ksched.tables.arrays import BoolArray

Size = tuple[tuple[str, int], ...]
"""Resources with positive amounts."""

_MOST_SIZES = 32
"""Sizes tried in one test, so that its cost grows no faster than the number of pods."""


def _slots_in(amounts: Mapping[str, int], size: Size) -> int:
    return min(amounts.get(resource, 0) // amount for resource, amount in size)


class Demand:
    """The resources that some pods need on other nodes. ``sizes`` are the slot sizes most likely to show a shortage."""

    def __init__(self, snapshot: Trials, pods: Sequence[PodView]) -> None:
        self.pods = pods
        counts = Counter(map(snapshot.consumed_resources, pods))
        self._amounts = [(dict(size), count) for size, count in counts.items()]
        self._amounts.sort(key=lambda entry: (-entry[0].get(CPU, 0), -entry[0].get(MEMORY, 0)))
        self._slots: dict[Size, int] = {}
        # Slots of one unit compare the totals of a resource. In this order, CPU and memory come before the pod count.
        resources = {resource for amounts, _ in self._amounts for resource in amounts}
        sizes: list[Size] = [((resource, 1),) for resource in sorted(resources)]
        for amounts, _ in self._amounts:
            # With the pod count, full nodes have no slot. Without it, a large pod takes several.
            sizes.append(tuple(amounts.items()))
            sizes.append(tuple(entry for entry in amounts.items() if entry[0] != PODS))
        self.sizes = [size for size in dict.fromkeys(sizes) if size]

    def slots(self, size: Size) -> int:
        """Return the least number of slots that the pods take."""
        if size not in self._slots:
            self._slots[size] = sum(count * _slots_in(amounts, size) for amounts, count in self._amounts)
        return self._slots[size]


class FreeCapacity:
    """The free resources of the nodes ``names``. It is valid until their pods change."""

    def __init__(self, snapshot: ClusterSnapshot, offerings: Offerings, names: Collection[str]) -> None:
        self._snapshot = snapshot
        self._offerings = offerings
        self._names = names
        self._nodes = NodeView(snapshot.table, [snapshot.table.index[name] for name in names])
        self._slots: dict[Size, dict[str, int]] = {}
        self._places: dict[SpecInfo, frozenset[str]] = {}

    def replacements(self, leaving: Mapping[str, Demand], offered: BoolArray) -> BoolArray | None:
        """Narrow the ``offered`` machines to those with which the other nodes may hold the pods of ``leaving``.

        Return None if the pods need a machine, and none is enough.
        """
        offerings = self._offerings
        usable: set[str] = set()
        stranded: list[PodView] = []
        for pod in chain.from_iterable(demand.pods for demand in leaving.values()):
            if places := self._places_of(pod).difference(leaving):
                usable |= places
            else:
                stranded.append(pod)
        if stranded:
            offered = offered & offerings.taking(stranded, consumed={})
            if not offered.any():
                return None
        sizes = chain.from_iterable(demand.sizes for demand in leaving.values())
        for size in islice(sizes, _MOST_SIZES):
            needed = sum(demand.slots(size) for demand in leaving.values())
            free = sum(slots for name, slots in self._free_slots(size).items() if name in usable)
            if needed > free:
                offered = offered & offerings.holding({resource: (needed - free) * amount for resource, amount in size})
                if not offered.any():
                    return None
        return offered

    def _places_of(self, pod: PodView) -> frozenset[str]:
        """Return the nodes whose resources, labels and taints suit a pod."""
        if pod.info not in self._places:
            size = self._snapshot.consumed_resources(pod)
            with_resources = frozenset(self._free_slots(size) if size else self._names)
            self._places[pod.info] = with_resources - self._snapshot.excluded_nodes(pod)
        return self._places[pod.info]

    def _free_slots(self, size: Size) -> dict[str, int]:
        """Count the free slots of each node that has any."""
        if size not in self._slots:
            resources, amounts = zip(*size, strict=True)
            free = self._nodes.free_of(resources)
            slots = np.minimum.reduce(free // np.array(amounts)[:, np.newaxis]).tolist()
            self._slots[size] = {name: count for name, count in zip(self._names, slots, strict=True) if count > 0}
        return self._slots[size]
