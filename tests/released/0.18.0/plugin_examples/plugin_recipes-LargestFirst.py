# file: largest_first.py
import numpy as np


class LargestFirst:
    """Place pods first-fit, in decreasing order of CPU request."""

    name = "LargestFirst"
    batch_size = 50  # default: 100

    def place(self, cycle, pods, nodes):
        rows = np.full(len(pods), -1)
        free, wanted = nodes.free("cpu"), pods.request("cpu")
        for i in np.argsort(-wanted, kind="stable"):
            room = np.flatnonzero(pods.fits[i] & (free >= wanted[i]))
            if len(room):
                rows[i] = room[0]
                free[room[0]] -= wanted[i]
        return rows
