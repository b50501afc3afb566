"""AlignedEndTimes without estimates: it learns lifetimes from the pods that have ended."""

import numpy as np

from ksched.framework import BestOnlyNormalizer


class LearnedEndTimes:
    """Predicts a lifetime as the mean of earlier pods with the same requests.

    With ``by_age``, a running pod is taken to last at least as long again as it has run, as in a heavy tail.
    """

    name = "LearnedEndTimes"
    normalizer = BestOnlyNormalizer()

    def __init__(self, by_age=False):
        self.by_age = by_age
        self.shapes = {}  # (cpu, memory) -> its place in the two arrays
        self.ended = np.zeros(0)
        self.total_s = np.zeros(0)

    def _shape(self, pod):
        shape = self.shapes.setdefault((pod.request("cpu"), pod.request("memory")), len(self.shapes))
        if shape == len(self.ended):
            self.ended = np.append(self.ended, 0)
            self.total_s = np.append(self.total_s, 0)
        return shape

    def pod_ended(self, pod, node_name, phase):
        shape = self._shape(pod)
        self.ended[shape] += 1
        self.total_s[shape] += pod.ran_s

    def score(self, cycle, pod, nodes):
        running = cycle.running
        own = self._shape(pod)
        shapes = running.column("learned shape", self._shape, np.intp, is_fixed=True)
        mean_s = self.total_s / self.ended.clip(min=1)
        least_left_s = running.ran_s if self.by_age else 1
        empty_in_s = np.zeros(nodes.total_nodes)
        np.maximum.at(empty_in_s, running.rows, np.maximum(mean_s[shapes] - running.ran_s, least_left_s))
        spare_s = empty_in_s[nodes.rows] - max(mean_s[own], 1)
        return np.where(spare_s < 0, spare_s, 1 / (1 + np.abs(spare_s)))  # as in AlignedEndTimes
