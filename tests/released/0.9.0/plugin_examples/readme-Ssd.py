# file: ssd.py
from ksched.framework import BestOnlyNormalizer


class Ssd:
    name = "Ssd"
    normalizer = BestOnlyNormalizer()

    def __init__(self, taint=9, ssd=3, memory=0.3):
        self.taint, self.ssd, self.memory = taint, ssd, memory

    def score(self, cycle, pod, nodes):
        tainted = nodes.untolerated_taints(pod)
        suits = (nodes.label("disk") == "ssd") == pod.prefers("disk", "ssd")
        free = nodes.free("memory") / nodes.allocatable("memory")
        return self.ssd * suits - self.taint * tainted - self.memory * free - nodes.name_ranks / nodes.total_nodes
