"""Sums of stays and shares of CPU, against plain loops and closed forms."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.cluster.kubelet.execution.cpu_shares import share_cpu_now
from ksched.cluster.kubelet.execution.series import SeriesTable, Stays
from ksched.objects import PodSpec
from ksched.units import SECOND


@pytest.mark.parametrize("seed", range(10))
def test_the_sums_of_stays_equal_a_loop_over_every_second(seed):
    random = np.random.default_rng(seed)
    stays = Stays(SeriesTable())
    expected = np.zeros((3, 100))
    for _ in range(80):
        series = random.integers(0, 9, random.integers(1, 12)).tolist()
        node, position, begin, length = random.integers([0, -9, 0, 0], [3, 20, 60, 40]).tolist()
        pace = random.choice([1, 1, 0.5, 0.25])
        times = (begin * SECOND, (begin + length) * SECOND)
        stays.add(stays.table.add(series, 3 * SECOND), position * SECOND, node, *times, pace)
        for second in range(length):
            window = int((position + second * pace) // 3)
            expected[node, begin + second] += series[min(max(window, 0), len(series) - 1)]
    rows = np.arange(stays.count)
    steps = stays.sums(rows, 10 * SECOND, 80 * SECOND, stays.node[rows])
    summed = np.zeros((3, 100))
    for node, time, level in zip(*steps, strict=True):
        summed[node, time // SECOND :] = level
    assert (summed[:, 10:80] == expected[:, 10:80]).all()
    assert summed.sum() == expected[:, 10:80].sum()


def spec(cpu=None, *, is_guaranteed=False):
    requests = {} if cpu is None else {"cpu": cpu, "memory": "1Gi"}
    resources = {"requests": requests, "limits": requests if is_guaranteed else {}}
    return PodSpec.model_validate({"containers": [{"name": "c", "resources": resources}]})


def test_all_best_effort_pods_share_the_least_weight():
    served = share_cpu_now([spec("100m"), *[spec()] * 50], [2000] * 51, 2000)
    assert served == pytest.approx([2000 * 102.4 / 104.4, *[2000 * 2 / 104.4 / 50] * 50])


def test_what_a_burstable_pod_leaves_stays_in_its_class():
    specs = [spec("1", is_guaranteed=True), spec("1"), spec("2")]
    assert share_cpu_now(specs, [4000, 4000, 0], 4000) == pytest.approx([1000, 3000, 0])
    assert share_cpu_now(specs, [4000, 500, 0], 4000) == pytest.approx([3500, 500, 0])
