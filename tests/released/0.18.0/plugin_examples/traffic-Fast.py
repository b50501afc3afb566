# file: fast.py
from ksched.framework import BestOnlyNormalizer


class Fast:
    name = "Fast"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        peers = nodes.peers(pod)
        return -(peers.outgoing + peers.incoming) @ peers.latency
