# file: ssd.py
from ksched.framework import BestOnlyNormalizer


class Ssd:
    name = "Ssd"
    normalizer = BestOnlyNormalizer()

    def __init__(self, weight=1.0):
        self.weight = weight

    def score(self, cycle, pod, nodes):
        used = nodes.requested("memory") / nodes.allocatable("memory")
        suits = (nodes.label("disk") == "ssd") == pod.prefers("disk", "ssd")
        return used + self.weight * suits - 10 * nodes.untolerated_taints(pod)
