# file: cold.py
import math


class ColdStarts:
    def __init__(self):
        self.last_used = {}

    def added_seconds(self, pod, node):
        idle_s = node.now_s - self.last_used.get((node.name, pod.column("function")), -math.inf)
        return 0 if idle_s < 600 else 5

    def pod_ended(self, pod, node):
        self.last_used[node.name, pod.column("function")] = node.now_s


class Warmest:
    name = "Warmest"

    def score(self, cycle, pod, nodes):
        return -nodes.run_time(pod)
