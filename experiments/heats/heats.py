"""A power model, and a score after HEATS (Rocha et al., PDP 2019) that reads it."""

import numpy as np

from ksched.framework import MinMaxNormalizer


class Sockets:
    """A socket draws half of its watts as soon as one of its cores is in use, and the rest with its load."""

    def watts(self, nodes):
        busy = nodes.column("sockets") * nodes.requested("cpu") / nodes.allocatable("cpu")
        return nodes.column("base_watts") + nodes.column("socket_watts") * (np.ceil(busy) + busy) / 2


class Heats:
    """Prefer the node with the best weighted sum of a pod's energy efficiency and performance."""

    name = "Heats"
    normalizer = MinMaxNormalizer()
    energy_weight = 0.7

    def score(self, cycle, pod, nodes):
        performance = nodes.speed(pod)
        efficiency = performance / np.maximum(nodes.added_watts(pod), 1)
        weight = self.energy_weight
        return weight * efficiency / efficiency.max() + (1 - weight) * performance / performance.max()
