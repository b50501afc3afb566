"""A score for a cluster of fixed size, which leaves the requests alone."""

import numpy as np

from ksched.framework import BestOnlyNormalizer


class LowestPeak:
    """Take the node whose summed past, with the pod's, peaks lowest in its scarcer resource."""

    name = "LowestPeak"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        shares = []
        for resource in ("cpu", "memory"):
            past = nodes.usage_history(resource, unknown="request") + pod.usage_history(resource, unknown="request")
            shares.append(past.max(axis=1) / nodes.allocatable(resource))
        return -np.maximum(*shares)
