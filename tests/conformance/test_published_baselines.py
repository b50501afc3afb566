"""Packing and job order against published results.

KSCHED_DATA has to hold ``binpacking/{or3,weibull5k}.json``, the instances of FunSearch's notebook (Romera-Paredes et
al., Nature 625, 2024); ``oracles/lublin-windows.csv``, the mean bounded slowdowns that RLScheduler's simulator computes
(Zhang et al., SC 2020); and under ``rlscheduler/`` the two Lublin traces of DIR-LAB/deep-batch-scheduler.

A sample runs by default. ALL_PUBLISHED=1 selects every case, which takes a few minutes.
"""

import csv
import json
import os
from math import ceil
from pathlib import Path

import numpy as np
import pytest

from ksched_plugins.queues.priority_functions import F1
from tests.unit.experiments.small import S, columns, make_trace, run_one

pytestmark = [pytest.mark.slow, pytest.mark.data]

WINDOW = 1024
FIRST_ROWS = [1981, 2756, 4299, 8850, 3316, 2714, 5228, 7762, 4022, 7085]
EXCESS = [
    ("or3", "BestFit", 5.37),
    ("or3", "FirstFit", 5.74),
    ("weibull5k", "BestFit", 3.98),
    ("weibull5k", "FirstFit", 4.23),
]
SAMPLE = slice(None if os.environ.get("ALL_PUBLISHED") else 1)


def data_file(name):
    root = os.environ.get("KSCHED_DATA")
    if not root or not Path(root, name).is_file():
        pytest.skip(f"needs {name} under KSCHED_DATA")
    return Path(root, name)


def bins_used(folder, instance, plugin, bins):
    pods = [{"t_submit": at, "cpu_milli": float(size), "memory_b": 0} for at, size in enumerate(instance["items"])]
    make_trace(folder, pods, [{"cpu_milli": float(instance["capacity"])}] * bins)
    output = run_one(folder, {"mode": "snapshot", "decisions": "none"}, policy={"score": {plugin: 1}})
    nodes = [node for (node,) in columns(output, "pods", "node")]
    assert len(nodes) == len(pods) and all(nodes)
    return len(set(nodes))


@pytest.mark.release(sampled_by="test_the_slowdown_of_a_window_without_backfilling")
@pytest.mark.parametrize(("name", "plugin", "percent"), EXCESS[SAMPLE])
def test_the_excess_of_bins_over_the_lower_bound(tmp_path, name, plugin, percent):
    instances = json.loads(data_file(f"binpacking/{name}.json").read_text())
    used = least = 0
    for key, instance in instances.items():
        bound = ceil(sum(instance["items"]) / instance["capacity"])
        (folder := tmp_path / key).mkdir()
        used += bins_used(folder, instance, plugin, ceil(1.1 * bound))
        least += bound
    assert round(100 * (used / least - 1), 2) == percent


class KeepsItsTurn(F1):
    """F1 with the two rules in which RLScheduler departs from head-of-line blocking.

    A chosen job keeps its turn until it fits. Later arrivals become visible only when time advances, which it does
    while the chosen job waits, or to the next arrival when no visible job is left.
    """

    name = "KeepsItsTurn"
    chosen, last_visible = None, -1

    def plan_jobs(self, plan, jobs, nodes):
        order = self.order(plan, jobs)
        if self.chosen is not None:
            self.last_visible = jobs.id[-1]
        while plan.waiting.any():
            if self.chosen is None:
                self.last_visible = max(self.last_visible, jobs.id[plan.waiting][0])
                self.chosen = jobs.id[order[(plan.waiting & (jobs.id <= self.last_visible))[order]][0]]
            if not plan.start(jobs.id.searchsorted(self.chosen)):
                return
            self.chosen = None


class ShortestKeepsItsTurn(KeepsItsTurn):
    name = "ShortestKeepsItsTurn"

    def ranks(self, wait_s, run_s, size, submit_s):
        return run_s


POLICIES = {
    "fcfs": {"plugins": ["Fifo"], "args": {"Fifo": {"headOfLine": True}}},
    "sjf": {"plugins": [f"{__name__}:ShortestKeepsItsTurn"]},
    "f1": {"plugins": [f"{__name__}:KeepsItsTurn"]},
}


def mean_bounded_slowdown(folder, trace, first_row, policy):
    log = np.loadtxt(data_file(f"rlscheduler/{trace}"), comments=";", usecols=(1, 3, 4), dtype=np.int64)
    # A replay starts at its first job, whereas RLScheduler's F1 counts from the start of the whole log.
    jobs = [(0, 1, 1), *log[first_row : first_row + WINDOW].tolist()]
    pods = [{"t_submit": at * S, "run_us": run * S, "cpu_milli": 1000.0 * n, "memory_b": 0} for at, run, n in jobs]
    make_trace(folder, pods, [{"cpu_milli": 256_000.0, "max_pods": 256}])
    replay = {"mode": "timestamp", "estimates": "run-time", "expand": "pods", "decisions": "none"}
    output = run_one(folder, replay, policy=policy)
    submit, start, end = np.array(sorted(columns(output, "jobs", "t_submit_us", "t_start_us", "t_end_us"))[1:]).T / S
    assert len(end) == WINDOW
    return np.maximum((end - submit) / np.maximum(end - start, 10), 1).mean()


def published(trace, first_row, policy):
    with data_file("oracles/lublin-windows.csv").open() as file:
        values = {tuple(row[:4]): row[4] for row in csv.reader(file)}
    return float(values[trace, "0", str(first_row), policy])


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("trace", ["lublin_256.swf", "lublin_256_new2"][SAMPLE])
@pytest.mark.parametrize("first_row", FIRST_ROWS[SAMPLE])
def test_the_slowdown_of_a_window_without_backfilling(tmp_path, trace, first_row, policy):
    expected = published(trace, first_row, policy)
    assert mean_bounded_slowdown(tmp_path, trace, first_row, POLICIES[policy]) == pytest.approx(expected, rel=1e-9)
