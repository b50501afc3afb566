"""One rollout of new requests, with values worked out by hand."""

import pytest

import ksched
from ksched.report.answer.differences import bound_of
from ksched.report.data.results import RunTables
from tests.unit.features.usage.traces import Replica, replay, trace_of, values

pytestmark = pytest.mark.slow
LAST = Replica("last", {19_000: (0, 0)}, cpu=0, submit=19_000, end=20_000)
KEYS = {"right_sizing": {"after": "9000s"}}


def cluster(request, *, later=1):
    """Eight replicas use one core each before the rollout."""
    web = Replica("web", {0: (1, 0.5), 9600: (later, 0.5)}, cpu=request, end=20_000)
    return trace_of(*[web] * 8, LAST, nodes=5)


@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_a_quarter_is_replaced_at_a_time_and_later_usage_teaches_nothing(expand):
    result = replay(cluster(2, later=2), "KRR+FirstFit", replay={"expand": expand}, **KEYS)
    new = result.results.finished[0].table("pods")[8:16]
    assert (new["t_create_us"] // 10**6).tolist() == sorted([9000, 9030, 9060, 9090] * 2)
    assert set(new["cpu_milli"]) == {1000}
    unserved = 100 * 9400 * 8 / (600 * 8 + 9400 * 16)
    assert values(result, "resized_pods", "evicted_pods", "unserved_cpu") == pytest.approx([8, 8, unserved], abs=0.1)


@pytest.mark.parametrize(("request_cores", "nodes_today"), [(2, 4), (1, 2), (0.5, 1)])
def test_only_oversized_requests_give_a_saving(request_cores, nodes_today):
    keys = KEYS | {"defaults": "auto", "baseline": "FirstFit", "rivals": [], "seed": 1, "jobs": 1, "progress": False}
    result = ksched.compare(ksched.evaluate("KRR", cluster(request_cores), **keys).results).answer.findings[0].result
    assert (result.value, result.other_value) == pytest.approx((2, nodes_today), abs=0.02)


def test_a_wait_before_the_rollout_does_not_count():
    replicas = [Replica("early", {0: (1, 1)}, cpu=4, end=9100), Replica("web", {1: (1, 1)}, submit=1, end=20_000)]
    assert values(replay(trace_of(*replicas, LAST), **KEYS), "job_wait_mean") == pytest.approx([100 / 3])


def test_a_job_that_is_rejected_after_the_rollout_has_no_wait():
    wide = Replica("wide", cpu=64, submit=9500, run=10)
    tables = RunTables(replay(trace_of(Replica("web", end=20_000), wide, LAST), **KEYS).results.finished[0]).measured
    for table in (tables.replicas, tables.job_records):
        assert table["job"][table["wait_s"].isna()].tolist() == ["wide"]


def test_only_a_guaranteed_pod_can_lose_that_class():
    web = Replica("web", {0: (0.5, 0.5)}, end=20_000, cpu_limit=1, memory_limit=1)
    trace = trace_of(web, Replica("cache", {0: (0.5, 0.5)}, end=20_000), LAST)
    requests = replay(trace, "KRR", **KEYS).results.finished[0].table("requests")
    assert requests["job"][requests["loses_guaranteed"]].tolist() == ["web"]


def test_the_lower_bound_is_the_baselines_unless_smaller_requests_get_below_it():
    bounds = []
    for other in ("BestFit", "KRR+FirstFit"):
        keys = KEYS | {"usage": {}, "defaults": "fixed", "seed": 1, "jobs": 1, "progress": False}
        comparison = ksched.compare(ksched.evaluate({"default": {}, "other": other}, cluster(2), **keys).results)
        bounds.append(bound_of(comparison, comparison.workloads[0], comparison.answer.column))
    assert bounds == pytest.approx([4, float("nan")], nan_ok=True)
