# file: near.py
from ksched.framework import BestOnlyNormalizer


class Near:
    name = "Near"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        peers = nodes.peers(pod)
        unmatched = peers.shares * peers.own_wanted - peers.own_replicas  # [peers, nodes]
        return peers.traffic @ unmatched.clip(0, 1)
