import numpy as np
import ksched
from ksched.framework import MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class PreferDedicated:
    name = "PreferDedicated"
    node_local = True

    def score(self, cycle, pod, nodes):
        return 100 * nodes.per_taints(lambda taints: any(taint.key == "dedicated" for taint in taints), bool)
