# file: tight.py
from ksched.framework import BestOnlyNormalizer


class Tight:
    name = "Tight"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        free_milli = nodes.devices.free.clip(min=0)  # a row per node, a column per GPU
        return -free_milli.sum(axis=1)
