import numpy as np
import ksched
from ksched.framework import MinMaxNormalizer
from ksched.testing import ask, make_node, make_pod


class UserCap:
    name = "UserCap"

    def filter(self, cycle, pod, nodes):
        running = cycle.running
        counts = np.bincount(running.rows[running.user == pod.user], minlength=len(cycle.cluster))
        return {"node has two pods of this user": counts[nodes.rows] >= 2}
