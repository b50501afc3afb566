"""A plugin that reads each sample as it ends gets the usage of every pod, as computed second by second."""

import pickle

import numpy as np
import pytest

import ksched

from .test_history import STEPS, random_replicas, samples_by_second
from .traces import trace_of


class Follower:
    name = "Follower"

    def __init__(self, path=""):
        self.path = path

    def set_requests(self, pod):
        return None

    def replace_pods(self, workload):
        for pod in workload.pods:
            (container,) = pod.container_requests
            for resource in ("cpu", "memory"):
                newest = pod.usage_by_pod(resource, container, days=1 / 288)
                with open(self.path, "ab") as file:
                    pickle.dump((pod.job, resource, newest, pod.usage_by_pod(resource, container)), file)
                newest.value[:] = -1  # the next reader must not see this


@pytest.mark.slow
def test_the_newest_samples_are_those_of_each_pod(tmp_path):
    replicas = random_replicas(0)
    path = tmp_path / "seen"
    policy = {"plugins": [f"{__name__}:Follower"], "args": {"Follower": {"path": str(path)}}}
    trace = trace_of(*replicas, nodes=3, cpu=32, memory=64)
    ksched.evaluate({"p": policy}, trace, usage={}, defaults="fixed", jobs=1, progress=False)
    readings = []
    with path.open("rb") as file:
        while file.peek():
            readings.append(pickle.load(file))
    assert len(readings) > 100
    for job, resource, newest, whole in readings:
        (time,) = set(newest.time)
        step = STEPS + time // (300 * 10**9)
        expected = np.array([samples_by_second([one], job, resource)[step] for one in replicas if one.job == job])
        assert sorted(newest.value) == pytest.approx(sorted(expected[~np.isnan(expected)]), abs=1)
        assert newest.pod.tolist() == whole.pod[whole.time == time].tolist()
        assert newest.value.tolist() == whole.value[whole.time == time].tolist()
