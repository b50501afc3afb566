"""KRR, Overcommit and SummedPeak, with values worked out by hand."""

import numpy as np
import pytest

from tests.unit.features.usage.traces import GIB, Replica, replay, trace_of

pytestmark = pytest.mark.slow


def past(cores, gib=1):
    """Return samples that end at time 0."""
    return {300 * (step - len(cores)): (value, gib) for step, value in enumerate(cores)}


def pods_of(policy, *replicas, **cluster):
    return replay(trace_of(*replicas, **cluster), policy).results.finished[0].table("pods").set_index("job")


def test_krr_takes_the_highest_percentile_of_any_pod_and_needs_a_hundred_points():
    rising = np.arange(30) / 16
    replicas = [Replica("web", past(rising)), Replica("web", past([0.25] * 100, 2))]
    pods = pods_of("KRR", *replicas, Replica("idle", past([0] * 25, 0)), Replica("young", past([0] * 24)), cpu=8)
    assert set(pods.loc["web", "cpu_milli"]) == {np.ceil(np.percentile(np.rint(1000 * rising), 95))}
    assert set(pods.loc["web", "memory_b"]) == {2356 << 20}  # 2,048 MiB and 15%, rounded up
    assert pods.loc[["idle", "young"], ["cpu_milli", "memory_b"]].to_numpy().tolist() == [[10, 100 << 20], [1000, GIB]]


def test_overcommit_has_a_ratio_for_each_resource():
    policy = {"plugins": ["Overcommit"], "args": {"Overcommit": {"ratio": 3, "memoryRatio": 2}}}
    assert pods_of(policy, Replica("web", past([1]))).loc["web", ["cpu_milli", "memory_b"]].tolist() == [334, GIB / 2]


def test_summed_peak_joins_services_that_peak_in_turn_and_parts_the_others():
    day = past([3, 0, 0, 0] * 10)
    night = past([0, 0, 3, 0] * 10)
    replicas = [Replica("day", day), Replica("night", night), Replica("also-day", day)]
    nodes = pods_of("SummedPeak", *replicas, nodes=3)["node"]
    assert nodes["day"] == nodes["night"] != nodes["also-day"]


def test_summed_peak_expects_a_newcomer_to_resemble_the_others():
    known = [Replica(f"old{number}", past([0.25] * 24, 0.5)) for number in range(20)]
    pods = pods_of("SummedPeak", *known, Replica("new", {10: (1, 1)}, cpu=4, memory=2, submit=10), cpu=16, memory=32)
    assert pods.loc["new", ["cpu_milli", "memory_b"]].tolist() == [1000, GIB]
