# file: tight.py
from ksched.framework import BestOnlyNormalizer


class Tight:
    name = "Tight"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.devices.free.clip(min=0).sum(axis=1)
