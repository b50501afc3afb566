import numpy as np
import ksched
from ksched.framework import BestOnlyNormalizer


class LearnedEndTimes:
    name = "LearnedEndTimes"
    normalizer = BestOnlyNormalizer()

    def __init__(self):
        self.history = {}  # (cpu, memory) -> (number of pods, sum of their run times)

    def pod_ended(self, pod, node_name, phase):
        if phase == "Succeeded":  # an evicted pod would have run longer
            shape = pod.request("cpu"), pod.request("memory")
            count, total_s = self.history.get(shape, (0, 0.0))
            self.history[shape] = count + 1, total_s + pod.ran_s

    def score(self, cycle, pod, nodes):
        running = cycle.running
        cpu, memory = running.request("cpu"), running.request("memory")
        lifetime_s = np.zeros(len(running))
        for shape, (count, total_s) in self.history.items():
            lifetime_s[(cpu == shape[0]) & (memory == shape[1])] = total_s / count
        empty_in_s = np.zeros(nodes.total_nodes)
        np.maximum.at(empty_in_s, running.rows, lifetime_s - running.ran_s)
        count, total_s = self.history.get((pod.request("cpu"), pod.request("memory")), (1, 0.0))
        return np.minimum(empty_in_s[nodes.rows] - total_s / count, 0)
