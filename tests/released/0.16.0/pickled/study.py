"""A policy that is stored as a pickle."""

import ksched
from ksched.framework import RunningWorkload, normalizers


class Smallest:
    name = "Smallest"
    normalizer = normalizers.MinMaxNormalizer()

    def score(self, cycle, pod, nodes):
        return -nodes.allocatable("cpu")

    def set_requests(self, pod):
        return {"cpu": pod.request("cpu") // 2}

    def replace_pods(self, workload: RunningWorkload):
        return None


NODES = [{"name": name, "cpu": cpu, "mem_gb": 16} for name, cpu in (("a", 8), ("b", 4), ("c", 2))]
JOBS = [{"job": f"job-{number}", "submit": number, "run": 100, "cpu": 1, "mem_gb": 1} for number in range(6)]
ksched.evaluate({"default": {}, "mine": Smallest}, JOBS, nodes=NODES, output="results", jobs=1, progress=False)
