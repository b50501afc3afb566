# file: sockets.py
import numpy as np


class Sockets:
    def watts(self, nodes):  # one value for each node, before PUE
        return 60 + 200 * np.ceil(2 * nodes.requested("cpu") / nodes.allocatable("cpu"))
