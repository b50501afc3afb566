# file: ssd.py
class Ssd:
    name = "Ssd"

    def __init__(self, weight=1.5):
        self.weight = weight

    def score(self, cycle, pod, nodes):
        suits = (nodes.column("disk") == "ssd") == pod.prefers("disk", "ssd")
        free = nodes.free("memory") / nodes.allocatable("memory")
        return self.weight * suits + free - 10 * nodes.untolerated_taints(pod)
