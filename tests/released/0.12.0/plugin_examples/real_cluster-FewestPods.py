# file: fewest_pods.py
import numpy as np


class FewestPods:
    """Prefer the node with the fewest pods."""

    name = "FewestPods"
    node_local = True

    def score(self, cycle, pod, nodes):
        return 100 * np.maximum(nodes.free("pods"), 0) // np.maximum(nodes.allocatable("pods"), 1)
