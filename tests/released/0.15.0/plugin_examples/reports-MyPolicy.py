import ksched.report
import pandas as pd
import ksched


class MyPolicy:
    name = "MyPolicy"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.free("cpu") < nodes.allocatable("cpu"))
