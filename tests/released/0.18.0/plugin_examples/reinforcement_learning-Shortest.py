import numpy as np
import pandas as pd
import ksched.gym
def shortest(state, mask):
    return np.where(mask[:-1], state["jobs"][:, 2], np.inf).argmin()


class Shortest(ksched.gym.JobChooser):
    name = "Shortest"

    def choose(self, state, mask):
        return shortest(state, mask)
