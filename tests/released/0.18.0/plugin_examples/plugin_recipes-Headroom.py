import numpy as np
import ksched
from ksched.framework import BestOnlyNormalizer


class Headroom:
    name = "Headroom"

    def reserve(self, cycle, pod, node_name):
        cycle.record(free_cpu=cycle.cluster.free("cpu").sum())
