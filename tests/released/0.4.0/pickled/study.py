"""A policy that is stored as a pickle, with a cached function."""

import functools

import ksched


@functools.cache
def sign():
    return -1


class Smallest:
    name = "Smallest"

    def score(self, cycle, pod, nodes):
        return 100 + sign() * (nodes.allocatable("cpu") // 100)


NODES = [{"name": name, "cpu": cpu, "mem_gb": 16} for name, cpu in (("a", 8), ("b", 4), ("c", 2))]
JOBS = [{"job": f"job-{number}", "submit": number, "run": 100, "cpu": 1, "mem_gb": 1} for number in range(6)]
ksched.evaluate({"default": {}, "mine": Smallest}, JOBS, nodes=NODES, output="results", jobs=1, progress=False)
