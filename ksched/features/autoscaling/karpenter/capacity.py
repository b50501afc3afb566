"""Rule out a consolidation by counting resources, which is far cheaper than packing its pods.

Free capacity and pods are both measured in whole *slots* of some size. A pod that is as large as two slots takes at
least two from its new node, so pods that need more slots than are free cannot move, whatever the other filters say.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import chain, islice

import numpy as np

from ksched.features.autoscaling.snapshot import Trials
from ksched.objects import CPU, MEMORY
from ksched.objects.resources import PODS
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import Int64Array

Size = tuple[tuple[str, int], ...]
"""Resources with positive amounts."""

_MOST_SIZES = 32
"""Sizes tried in one test, so that its cost grows no faster than the number of pods."""


def _slots_in(amounts: Mapping[str, int], size: Size) -> int:
    return min(amounts.get(resource, 0) // amount for resource, amount in size)


class Demand:
    """The resources that some pods need on other nodes. ``sizes`` are the slot sizes most likely to show a shortage."""

    def __init__(self, snapshot: Trials, pods: Sequence[PodView]) -> None:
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

    def __init__(self, snapshot: Trials, names: Collection[str]) -> None:
        self._names = names
        self._nodes = NodeView(snapshot.table, [snapshot.table.index[name] for name in names])
        self._slots: dict[Size, tuple[int, dict[str, int]]] = {}
        """The free slots of each size, in total and by node."""

    def may_hold(self, leaving: Mapping[str, Demand], machines: Callable[[str], Int64Array]) -> bool:
        """Test whether the pods of the nodes in ``leaving`` may fit on the others and one empty machine.

        ``machines`` returns each machine's amount of a resource.
        """
        sizes = chain.from_iterable(demand.sizes for demand in leaving.values())
        for size in islice(sizes, _MOST_SIZES):
            free, by_node = self._free_slots(size)
            for name, demand in leaving.items():
                free -= by_node.get(name, 0) + demand.slots(size)
            if free < 0:
                slots = np.minimum.reduce([machines(resource) // amount for resource, amount in size])
                if free + slots.max(initial=0) < 0:
                    return False
        return True

    def _free_slots(self, size: Size) -> tuple[int, dict[str, int]]:
        if size not in self._slots:
            resources, amounts = zip(*size, strict=True)
            free = self._nodes.free_of(resources)
            # An overcommitted node has no slots, but takes none from the others.
            slots = np.maximum(np.minimum.reduce(free // np.array(amounts)[:, np.newaxis]), 0).tolist()
            self._slots[size] = sum(slots), dict(zip(self._names, slots, strict=True))
        return self._slots[size]
