import numpy as np
import ksched
from ksched.framework import MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class LeastLimits:
    name = "LeastLimits"
    node_local = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        limits = nodes.limits("cpu") + pod.limit("cpu")
        return -limits / np.maximum(nodes.allocatable("cpu"), 1)
