"""Scores that release 0.17.0 truncated, and a hook that it ignored."""

from ksched.framework import DefaultNormalizer


class Packs:
    name = "Packs"

    def score(self, cycle, pod, nodes):
        return 3 * nodes.requested("cpu") / nodes.allocatable("cpu")


class Spreads:
    name = "Spreads"
    node_local = True
    normalizer = DefaultNormalizer(reverse=True)

    def score(self, cycle, pod, nodes):
        return 1000 + nodes.requested("pods")

    def filters(self, cycle, pod, nodes):
        return nodes.requested("pods") < 1
