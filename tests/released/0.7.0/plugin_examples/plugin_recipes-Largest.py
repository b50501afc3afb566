import numpy as np
import ksched
from ksched.framework import DefaultNormalizer, MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class Largest:
    name = "Largest"
    node_local = True
    normalizer = DefaultNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.allocatable("cpu")
