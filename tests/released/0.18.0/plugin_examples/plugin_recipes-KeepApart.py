# file: keep_apart.py
import numpy as np

from ksched.framework import DefaultNormalizer


class KeepApart:
    """Prefers nodes to which it has given few pods of this workload."""

    name = "KeepApart"
    normalizer = DefaultNormalizer(reverse=True)

    def __init__(self):
        self.placed = {}  # (workload, node) -> uids of the pods placed there

    def score(self, cycle, pod, nodes):
        return np.array([len(self.placed.get((pod.workload, name), ())) for name in nodes.names.tolist()])

    def reserve(self, cycle, pod, node_name):
        self.placed.setdefault((pod.workload, node_name), set()).add(pod.uid)

    def unreserve(self, cycle, pod, node_name):
        self.placed.get((pod.workload, node_name), set()).discard(pod.uid)
