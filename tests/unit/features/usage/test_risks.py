"""The risks of overload, worked out by hand, on both paths."""

from __future__ import annotations

import pytest

import ksched
from ksched.sim.kernel import Kernel
from tests.unit.features.usage.traces import Replica, replay, trace_of, values

pytestmark = pytest.mark.slow
AUTO = {"defaults": "auto", "jobs": 1, "progress": False, "seed": 1, "rivals": []}


@pytest.mark.parametrize("kubelet", [{}, {"eviction_memory": "1Gi"}])
def test_a_full_node_evicts_no_pod_within_its_requests(kubelet):
    trace = trace_of(*(Replica(name, memory=2, run=600) for name in "abcd"))
    result = ksched.evaluate(["default"], trace, usage={}, cluster={"kubelet": kubelet}, jobs=1, progress=False)
    assert values(result, "memory_evictions", "job_completion_mean") == [0, 600]


def test_each_replica_of_a_deployment_has_its_own_series():
    replicas = [Replica("web", {0: (0, gib)}) for gib in (1, 3, 2)]
    later = Replica("web", {500: (0, 1.5)}, submit=500)
    assert set(8 * replay(trace_of(*replicas, later)).table("usage")["used_memory"]) == {0, 6, 7.5}


def test_unserved_cpu_is_divided_by_requests():
    # For 100 s they want 8 cores of 4. Their requests weigh 39 and 118, so the small one lacks 118/157 of its 4.
    small = Replica("small", {0: (1, 0), 400: (4, 0), 500: (1, 0)}, cpu=1)
    large = Replica("large", {0: (2, 0), 400: (4, 0), 500: (2, 0)}, cpu=3)
    result = replay(trace_of(small, large))
    expected = [100 * 400 / 3500, 100 * (400 * 118 / 157) / 1300, 10]
    assert values(result, "unserved_cpu", "unserved_cpu_worst", "overloaded_time") == pytest.approx(expected)
    assert result.table("node_usage")["cpu"].max() == 2


def test_a_service_that_waits_is_unserved_and_its_series_keeps_the_clock():
    blocker = Replica("blocker", {0: (0, 0)}, cpu=4, end=300)
    late = Replica("late", {0: (9, 0), 100: (1, 0), 200: (2, 0), 600: (0, 0)}, submit=100)
    result = replay(trace_of(blocker, late))
    assert values(result, "unserved_cpu", "unserved_cpu_worst") == pytest.approx([100 * 300 / 900] * 2)


@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_the_pod_furthest_above_its_request_is_evicted_and_its_replacement_continues_the_series(expand):
    modest = Replica("modest", {0: (1, 5)}, memory=4)
    greedy = Replica("greedy", {0: (1, 1), 95: (1, 4), 200: (1, 1)})
    result = replay(trace_of(modest, greedy), replay={"expand": expand})
    assert result.table("memory_kills")[["t_us", "job"]].values.tolist() == [[100_000_000, "greedy"]]
    # The node keeps its taint for five minutes.
    assert values(result, "memory_evictions", "oom_kills", "unserved_cpu_worst") == pytest.approx([1, 0, 30])


def test_a_service_above_its_limit_restarts_with_a_back_off():
    result = replay(trace_of(Replica("leak", {0: (1, 1), 100: (1, 3), 150: (1, 1)}, memory_limit=2)))
    assert (result.table("memory_kills")["t_us"] / 1e6).tolist() == [100, 100, 110, 130]
    assert values(result, "oom_kills", "memory_evictions", "unserved_cpu") == pytest.approx([4, 0, 7])


def test_a_job_above_its_limit_fails():
    job = Replica("leak", {50: (1, 1), 80: (1, 3)}, memory_limit=2, run=100)
    pods = replay(trace_of(job), replay={"expand": "pods"}).table("pods")
    assert pods[["reason", "t_end_us"]].values.tolist() == [["OOMKilled", 30_000_000]]


def test_a_starved_job_takes_longer_and_its_series_follows_its_work():
    # Its second 100 s of work want twice the node.
    trace = trace_of(Replica("job", {0: (1, 0), 100: (8, 0), 200: (1, 0)}, run=300))
    assert values(replay(trace, run_time={"overload": True}), "job_completion_mean") == [400]
    assert values(ksched.evaluate(["default"], trace, **AUTO), "job_completion_mean") == [400]


@pytest.mark.parametrize(("keys", "jct_s"), [({}, 600), ({"usage": {}}, 600), ({"defaults": "fixed"}, 300)])
def test_measured_usage_slows_a_job_unless_the_defaults_are_fixed(keys, jct_s):
    trace = trace_of(Replica("job", {0: (8, 0)}, run=300))
    assert values(ksched.evaluate(["default"], trace, jobs=1, **keys), "job_completion_mean") == [jct_s]


def test_samples_cost_no_events(monkeypatch):
    calls = []
    call_at = Kernel.call_at
    monkeypatch.setattr(Kernel, "call_at", lambda *args, **keys: calls.append(1) or call_at(*args, **keys))
    counts = []
    for step in (100, 1):
        # The peaks together exceed the node, but never coincide.
        series = [{time: (1, 6 * ((time // step + phase) % 2)) for time in range(0, 1000, step)} for phase in (0, 1)]
        result = replay(trace_of(Replica("a", series[0]), Replica("b", series[1])))
        assert values(result, "memory_evictions") == [0]
        counts.append(len(calls))
        calls.clear()
    assert counts[1] - counts[0] < 10


def test_the_risks_of_packing_are_costs_of_its_answer():
    trace = trace_of(*(Replica(name, {0: (3, 5)}, submit=60 * n) for n, name in enumerate("abc")), nodes=3)
    result = ksched.evaluate(["default", "MostAllocated"], trace, **AUTO)
    (matchup,) = result.answer.matchups
    costs = {regression.metric.name for regression in matchup.regressions}
    if matchup.result.breach:
        costs.add(matchup.result.breach.metric)
    assert costs >= {"unserved_cpu", "memory_evictions"}
    assert "datum.evictions" in str(result.plot("memory_by_node").spec)


def test_a_policy_that_reads_usage_gets_no_verdict_without_any():
    trace = trace_of(*(Replica(name, submit=60 * n) for n, name in enumerate("abc")), nodes=3)
    result = ksched.evaluate("TargetLoadPacking", trace, **AUTO)
    assert not result.answer.findings
    assert "google-overcommitted" in str(result.answer)
    with ksched.Objective(trace, defaults="auto", seed=1, isolate=False) as objective:
        assert "google-overcommitted" in objective("TargetLoadPacking").error


@pytest.mark.parametrize(
    ("provider", "seconds", "shares_with"),
    [
        ("KubernetesMetricsServer", 89, "sudden"),
        ("KubernetesMetricsServer", 90, "steady"),
        ("Prometheus", 90, "sudden"),
    ],
)
def test_trimaran_sees_a_burst_when_its_provider_would_show_it(provider, seconds, shares_with):
    steady = Replica("steady", {0: (2, 0)}, cpu=3, end=2000)
    sudden = Replica("sudden", {0: (0, 0), 1200: (3, 0)}, cpu=3, end=2000)
    probe = Replica("probe", cpu=0.5, submit=1200 + seconds, run=10)
    name = "LoadVariationRiskBalancing"
    policy = {"score": {name: 1}, "args": {name: {"metricProvider": {"type": provider}}}}
    nodes = replay(trace_of(steady, sudden, probe, nodes=2), policy).table("pods").set_index("job")["node"]
    assert nodes["probe"] == nodes[shares_with]


def test_replicas_that_start_together_end_with_their_own_series():
    trace = trace_of(Replica("web", {0: (1, 1)}, end=300), Replica("web", {0: (1, 1)}, end=900))
    assert sorted(replay(trace).table("pods")["t_end_us"] / 1e6) == [300, 900]


class OnlyIdle:
    name = "OnlyIdle"

    def filter(self, cycle, pod, nodes):
        return ~(nodes.usage("cpu") > 2000)


@pytest.mark.parametrize("kind", ["cluster-autoscaler", "karpenter"])
def test_an_autoscaler_adds_a_node_for_a_pod_that_a_filter_on_usage_rejects(kind):
    trace = trace_of(Replica("busy", {0: (3, 1)}), Replica("late", {100: (1, 1)}, submit=100))
    groups = {"more": {"like": "n0", "max": 3, "price": 1}}
    result = replay(trace, OnlyIdle, autoscaling={"groups": groups, "scaler": {"kind": kind}, "trace_nodes": True})
    assert result.table("pods")["node"].nunique() == 2
    assert "lacked_usage" not in result.results.finished[0].facts


def test_an_answer_shows_the_risks_that_more_nodes_avoid():
    trace = trace_of(*(Replica(name, {0: (3, 1)}, submit=60 * n) for n, name in enumerate("abc")), nodes=3)
    result = ksched.evaluate(["MostAllocated", "default"], trace, baseline="MostAllocated", **AUTO)
    shown = {column.metric for column in result.answer.columns}
    assert "unserved_cpu" in shown and "oom_kills" not in shown


def test_the_nodes_of_sampled_services_count_until_the_last_sample():
    samples = [
        {"time": time, "pod": f"{name}-0", "service": name, "cpu": 3, "mem_gb": 1, "cpu_usage_cores": 1 + time / 3000}
        for name, begin in (("early", 0), ("late", 600))
        for time in range(begin, 2400, 300)
    ]
    trace = ksched.traces.from_jobs(samples, [{"name": name, "cpu": 4, "mem_gb": 8} for name in "ab"])
    assert values(replay(trace), "nodes_in_use_mean", "nodes_in_use_max") == [1.75, 2]


@pytest.mark.parametrize("policy", [None, "BestFit"])
def test_an_agent_is_rewarded_by_measured_usage(policy):
    gym = pytest.importorskip("ksched.gym", exc_type=ImportError)
    trace = trace_of(Replica("a", {0: (3, 1)}), Replica("b", {0: (2, 1)}), nodes=2)
    limits = {"unserved_cpu": None, "unserved_cpu_worst": None}  # whose breach would add a penalty
    with gym.make(trace, policy=policy, reward="unserved_cpu", risk_limits=limits) as env:
        env.reset(seed=1)
        assert [env.step(0)[1] for _ in "ab"] == pytest.approx([0, -20])
