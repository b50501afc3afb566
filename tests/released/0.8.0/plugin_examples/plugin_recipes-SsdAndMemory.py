import numpy as np
import ksched
from ksched.framework import MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class SsdAndMemory:
    name = "SsdAndMemory"
    node_local = True

    def score(self, cycle, pod, nodes):
        has_ssd = nodes.label("disktype") == "ssd"
        left = np.maximum(nodes.free("memory") - pod.request("memory"), 0)
        return 30 * has_ssd + 70 * left / np.maximum(nodes.allocatable("memory"), 1)
