"""Sums of stays and shares of CPU, against plain loops and closed forms."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.cluster.kubelet.execution import usage
from ksched.cluster.kubelet.execution.cpu_shares import share_cpu_now
from ksched.cluster.kubelet.execution.series import Series, SeriesTable, Stays
from ksched.objects import PodSpec
from ksched.sim.kernel import Kernel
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


def test_computed_windows_equal_searched_ones():
    random = np.random.default_rng(0)
    keys = random.choice([5, 5, 5, 5, 0, 9], 3000).cumsum()
    stays = Stays(SeriesTable(keys, np.arange(3000)))
    expected = []
    for first in range(0, 3000, 10):
        length, position = random.integers([1, -9000], [10, 30_000]).tolist()
        stays.add(Series(first, first + length - 1, 0), position, 0, 0)
        starts = (keys[first : first + length] - keys[first]) * 1000
        expected.append(first + np.count_nonzero(starts <= max(position, 0)) - 1)
    assert stays.windows_at(np.arange(stays.count), 0).tolist() == expected


@pytest.mark.parametrize("seed", range(10))
def test_a_watcher_hears_of_every_rise_above_its_threshold(seed, monkeypatch):
    monkeypatch.setattr(usage, "_SEARCHED_WINDOWS", 40 * seed)
    random = np.random.default_rng(seed)
    kernel = Kernel()
    load = usage.Load(kernel, SeriesTable(), {})
    heard = set()
    load.watch("node", lambda node: heard.add(kernel.now // SECOND), 150)

    def run(values):
        series = load.stays.table.add(values, SECOND)
        row = load.open("node", None, usage.Demand(series), 1)
        kernel.call_later(len(values) * SECOND, load.close, "node", row, series)

    sums = np.zeros(400)
    for begin, length, peak in random.integers([1, 1, 2], [300, 99, 50], (80, 3)).tolist():
        values = random.integers(0, peak, length)
        sums[begin : begin + length] += values
        kernel.call_at(begin * SECOND, run, values.tolist())
    kernel.run()
    rises = np.flatnonzero((sums[1:] > 150) & (sums[:-1] <= 150)) + 1
    assert len(rises)
    assert heard >= set(rises.tolist())


def spec(cpu=None, *, is_guaranteed=False):
    requests = {} if cpu is None else {"cpu": cpu, "memory": "1Gi"}
    resources = {"requests": requests, "limits": requests if is_guaranteed else {}}
    return PodSpec.model_validate({"containers": [{"name": "c", "resources": resources}]})


def test_all_best_effort_pods_share_the_least_weight():
    served = share_cpu_now([spec("100m"), *[spec()] * 50], [2000] * 51, 2000)
    assert served == pytest.approx([2000 * 4 / 5, *[2000 / 5 / 50] * 50])


@pytest.mark.parametrize(
    ("cpu", "weight"), [("1m", 1), ("28m", 1), ("29m", 2), ("1", 39), ("256", 10_000), ("300", 10_000)]
)
def test_a_request_has_the_weight_that_the_kubelet_gives_it(cpu, weight):
    other, least = share_cpu_now([spec(cpu), spec("1m")], [1000, 1000], 1000)
    assert other / least == pytest.approx(weight)


def test_the_burstable_class_has_the_weight_of_its_summed_requests():
    specs = [spec("1", is_guaranteed=True), *[spec("10m")] * 10]
    assert share_cpu_now(specs, [4300] * 11, 4300) == pytest.approx([3900, *[40] * 10]), "100m weigh 4, not 10"


def test_what_a_burstable_pod_leaves_stays_in_its_class():
    specs = [spec("1", is_guaranteed=True), spec("1"), spec("2")]
    assert share_cpu_now(specs, [4000, 4000, 0], 4000) == pytest.approx([4000 * 39 / 157, 4000 * 118 / 157, 0])
    assert share_cpu_now(specs, [4000, 500, 0], 4000) == pytest.approx([3500, 500, 0])
