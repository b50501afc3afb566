# file: least_used.py
import numpy as np
from ksched.framework import BestOnlyNormalizer


class LeastUsed:
    name = "LeastUsed"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        used = np.nan_to_num(nodes.usage("cpu")) + pod.request("cpu")
        return -used / nodes.allocatable("cpu")
