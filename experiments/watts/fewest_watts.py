"""A score that reads the watts of the node table, as the metric `energy` does."""

import numpy as np


class FewestWatts:
    """Prefer the node on which one more core adds the least power, including cooling."""

    name = "FewestWatts"

    def score(self, cycle, pod, nodes):
        cores = nodes.allocatable("cpu") / 1000
        watts = nodes.pue * (nodes.max_watts - nodes.idle_watts) / cores
        return np.nan_to_num(100 / (1 + watts / 20))  # a node without watts gets 0
