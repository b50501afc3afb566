import numpy as np

from ksched.framework import MinMaxNormalizer


class LeastLimits:
    name = "LeastLimits"
    node_local = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        limits = nodes.limits("cpu") + pod.limit("cpu")
        return -limits / np.maximum(nodes.allocatable("cpu"), 1)
