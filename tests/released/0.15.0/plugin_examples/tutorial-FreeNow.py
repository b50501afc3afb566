# file: present.py
import numpy as np
from ksched.framework import BestOnlyNormalizer


class FreeNow:
    name = "FreeNow"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.allocatable("memory") - np.nan_to_num(nodes.usage("memory"))
