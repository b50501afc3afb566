import numpy as np
import ksched
from ksched.framework import MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class Cheapest:
    name = "Cheapest"
    node_local = True
    normalizer = MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        prices = nodes.annotation("example.org/price")
        return -np.where(prices == "", "5", prices).astype(float)
