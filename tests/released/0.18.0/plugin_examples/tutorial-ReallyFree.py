# file: free.py
from ksched.framework import BestOnlyNormalizer


class ReallyFree:
    name = "ReallyFree"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        past = nodes.usage_history("memory", days=1, unknown="request")
        return nodes.allocatable("memory") - past.max(axis=1)
