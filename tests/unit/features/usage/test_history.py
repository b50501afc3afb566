"""The past that plugins read, against a computation second by second."""

import pickle
import warnings
from dataclasses import replace
from random import Random

import numpy as np
import pytest

import ksched
from ksched.features.usage import history

from .traces import GIB, Replica, trace_of

STEPS = 6
DAYS = STEPS / 288
BEFORE_S = 300 * STEPS
END_S = 9000


class Reader:
    name = "Reader"

    def __init__(self, path=""):
        self.path = path

    def filter(self, cycle, pod, nodes):
        seen = {}
        for resource in ("cpu", "memory"):
            for unknown in ("nan", "zero", "request"):
                own = pod.usage_history(resource, days=DAYS, unknown=unknown)
                seen[resource, unknown] = np.vstack([own, nodes.usage_history(resource, days=DAYS, unknown=unknown)])
        jobs = [[placed.pod.job for placed in nodes._table.pods_on(name)] for name in nodes._table.node_names]
        with open(self.path, "ab") as file:
            pickle.dump((cycle.now // 10**9, [[pod.job], *jobs], seen), file)


def random_replicas(seed):
    rng = Random(seed)
    replicas = []
    for job in "abcde":
        for number in range(4):
            submit = 0 if job < "d" and number < 2 else rng.randrange(1, END_S - 2000)
            end = submit + rng.randrange(100, 2000)
            first = submit or -rng.randrange(BEFORE_S)
            times = {first, *(rng.randrange(first, end) for _ in range(8))}
            usage = {time: (rng.randrange(8) / 4, rng.randrange(1, 8) / 4) for time in sorted(times)}
            replicas.append(Replica(job, usage, submit=submit, end=end))
    return replicas


def readings(replicas, path, **keys):
    policy = {"plugins": [f"{__name__}:Reader"], "args": {"Reader": {"path": str(path)}}}
    trace = trace_of(*replicas, nodes=3, cpu=32, memory=64)
    ksched.evaluate({"p": policy}, trace, usage={}, defaults="fixed", jobs=1, progress=False, **keys)
    with path.open("rb") as file:
        return [pickle.load(file) for _ in replicas]


def samples_by_second(replicas, job, resource):
    own = [one for one in replicas if one.job == job]
    seconds = np.full((len(own), BEFORE_S + END_S), np.nan)
    for row, one in zip(seconds, own, strict=True):
        for time, (cores, gib) in one.usage.items():
            row[BEFORE_S + time : BEFORE_S + one.end] = 1000 * cores if resource == "cpu" else GIB * gib
    reduce = np.nanmean if resource == "cpu" else np.nanmax
    with warnings.catch_warnings(action="ignore"):
        return reduce(seconds.reshape(len(own), -1, 300), axis=(0, 2))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_histories_equal_a_sum_by_the_second(seed, tmp_path, monkeypatch):
    if seed % 2:  # windows are begun again several times
        monkeypatch.setattr(history, "_MIN_COLUMNS", 1)
    replicas = random_replicas(seed)
    exact = {(job, name): samples_by_second(replicas, job, name) for job in "abcde" for name in ("cpu", "memory")}
    for now_s, jobs_by_row, seen in readings(replicas, tmp_path / "seen", cluster={"full_model": seed > 1}):
        steps = slice(now_s // 300, now_s // 300 + STEPS)
        for (resource, unknown), rows in seen.items():
            fill = {"nan": np.nan, "zero": 0, "request": 1000 if resource == "cpu" else GIB}[unknown]
            for jobs, row in zip(jobs_by_row, rows, strict=True):
                expected = sum(np.nan_to_num(exact[job, resource][steps], nan=fill) for job in jobs)
                np.testing.assert_allclose(row, expected, atol=0.51 * len(jobs), err_msg=f"{now_s} {jobs}")


@pytest.mark.slow
def test_later_samples_change_nothing(tmp_path):
    replicas = random_replicas(5)
    changed_s = sorted(one.submit for one in replicas)[-6]
    others = []
    for one in replicas:
        later = {time: (3, 3) for time in (*one.usage, changed_s) if max(changed_s, one.submit) <= time < one.end}
        others.append(replace(one, usage=one.usage | later))
    pairs = zip(readings(replicas, tmp_path / "a"), readings(others, tmp_path / "b"), strict=True)
    differing_s = [a[0] for a, b in pairs if repr(a) != repr(b)]
    assert min(differing_s) > changed_s


class Summing:
    name = "Summing"

    def filter(self, cycle, pod, nodes):
        for unknown in ("nan", "request"):
            sums = nodes.usage_history("cpu", days=DAYS, unknown=unknown)
            for row, summed in zip(nodes.rows, sums, strict=True):
                pods = [placed.pod for placed in nodes._table.pods_on(nodes._table.node_names[row])]
                np.testing.assert_equal(
                    summed, sum(one.usage_history("cpu", days=DAYS, unknown=unknown) for one in pods)
                )


@pytest.mark.slow
@pytest.mark.parametrize("scaler", ["karpenter", "cluster-autoscaler"])
def test_sums_follow_nodes_that_come_and_go(scaler, monkeypatch):
    monkeypatch.setattr(history, "_MIN_COLUMNS", 1)
    autoscaling = {"groups": {"g": {"resources": {"cpu": 2, "memory": "8Gi"}, "max": 9, "price": 1}}, "scaler": scaler}
    keys = {"usage": {}, "autoscaling": autoscaling, "defaults": "fixed", "jobs": 1, "progress": False}
    (run,) = ksched.evaluate({"p": Summing}, trace_of(*random_replicas(1), cpu=1), **keys).results.finished
    assert run.table("node_costs")["t_to_us"].nunique() > 2
