# file: least_used.py
import numpy as np


class LeastUsed:
    name = "LeastUsed"

    def score(self, cycle, pod, nodes):
        free = 1 - nodes.usage("cpu") / np.maximum(nodes.allocatable("cpu"), 1)
        return 100 * np.nan_to_num(free)  # NaN: no metrics for this node
