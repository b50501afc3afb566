"""A score for offerings that leaves room for the pods that arrive next."""

import numpy as np


class Headroom:
    """Buy the cheapest machine with at least so many cores, or else the cheapest."""

    name = "Headroom"

    def __init__(self, cores: int = 32):
        self.cores = cores

    def score_offerings(self, pods, offerings, nodes):
        """Rank the small machines after all large ones."""
        is_small = offerings.allocatable("cpu") < 1000 * self.cores
        return -offerings.price - np.where(is_small, offerings.price.max(), 0)
