# file: ssd_first.py
class SsdFirst:
    name = "SsdFirst"

    def score(self, cycle, pod, nodes):
        suits = (nodes.column("disk") == "ssd") == pod.prefers("disk", "ssd")
        free = nodes.free("memory") / nodes.allocatable("memory")
        return 60 * suits + 40 * free
