# file: least_carbon.py
import numpy as np

from ksched.framework import MinMaxNormalizer


class LeastCarbon:
    name = "LeastCarbon"
    normalizer = MinMaxNormalizer()

    def filter(self, cycle, pod, nodes):
        return (nodes.column("owner") == "us") | (pod.column("data") == "public")

    def score(self, cycle, pod, nodes):
        run_s = nodes.run_time(pod)
        forecast = nodes.forecast("carbon", run_s.max())
        elapsed_s = np.minimum(forecast.times_s - forecast.times_s[0], run_s[:, None])
        watts = nodes.pue * (nodes.max_watts - nodes.idle_watts) / nodes.allocatable("cpu")
        return -watts * (forecast.values * np.diff(elapsed_s)).sum(axis=1)
