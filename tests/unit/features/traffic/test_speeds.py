"""A callee's service time is divided by its speed, against closed forms."""

from random import Random

import pandas as pd
import pytest

import ksched
from ksched.cluster.kubelet.execution import work
from ksched.features.traffic.log import NODE, CallResult, TrafficLog
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow

ROUTES = {"direct": {}, "full": {"full_model": True}, "proxies": {"proxy": {"enabled": True}}}
CALL = {"caller": "client", "called": "web", "rate": 10, "work": "12ms"}
FREE_NETWORK = {"node": 0, "zone": 0, "far": 0}
NEIGHBOURS = {"neighbours": {"slowdown": 4, "by": "requests"}}


def trace_of(pods, speeds=(1, 1, 1)):
    """Build a trace from each pod's service, node, cores, start and end. A node has 16 cores."""
    frame = pd.DataFrame(pods, columns=["service", "on", "cpu_cores", "submit_s", "end_s"]).assign(mem_gb=1)
    frame["node_selector"] = [f"kubernetes.io/hostname=n{node}" for node in frame.pop("on")]
    frame["pod"] = [f"p{number}" for number in frame.index]
    nodes = [{"name": f"n{n}", "cpu": 16, "mem_gb": 64, "speed": speed} for n, speed in enumerate(speeds)]
    return from_jobs(frame, nodes, columns={"service": "service"})


def replay(trace, cluster, call=CALL, replay=None, **traffic):
    traffic = {"calls": [call], "latency": FREE_NETWORK, **traffic}
    keys = {"replay": replay or {}, "defaults": "fixed", "jobs": 1, "progress": False}
    return ksched.evaluate({"p": {}}, trace, cluster=cluster | {"traffic": traffic}, **keys)


def requests_by_latency(result):
    """Sum the requests by their latency in ms, which is None for the lost ones."""
    rows = result.table("traffic")
    sums = rows.groupby((rows["latency_us"] / 1000).where(rows["reached"].notna(), -1))["requests"].sum()
    return {None if latency < 0 else latency: requests for latency, requests in sums.items()}


@pytest.fixture(params=ROUTES)
def route(request):
    return ROUTES[request.param]


def test_a_neighbour_slows_an_endless_service_while_it_runs(route):
    trace = trace_of([("client", 1, 1, 0, None), ("web", 0, 1, 0, None), ("noise", 0, 4, 100, 250)])
    call = CALL | {"begin": "10s"}
    result = replay(trace, route | {"run_time": NEIGHBOURS}, call, {"horizon": "400s"})
    assert requests_by_latency(result) == pytest.approx({12: 2400, 24: 1500})


def test_a_slow_replica_misses_the_timeout_and_the_retry_may_find_a_fast_one(route):
    pods = [("client", 2, 1, 0, 200), ("web", 0, 1, 0, 200), ("web", 1, 1, 0, 200), ("web", 1, 1, 0, 200)]
    call = CALL | {"begin": "10s", "end": "100s"}
    result = replay(trace_of(pods, (0.1, 2, 1)), route, call, timeout="100ms", retries=1)
    assert requests_by_latency(result) == pytest.approx({6: 600, 106: 200, None: 100})


@pytest.mark.parametrize("mode", ["timestamp", "snapshot"])
def test_a_placement_without_times_has_the_speeds_of_its_nodes_and_neighbours(mode):
    pods = [("client", 2, 1, 0, None), ("web", 0, 1, 0, None), ("web", 1, 1, 0, None), ("noise", 0, 4, 0, None)]
    result = replay(trace_of(pods, (0.5, 3, 1)), {"run_time": {"neighbours": {"slowdown": 4}}}, replay={"mode": mode})
    assert requests_by_latency(result) == pytest.approx({48: 300, 4: 300})


@pytest.mark.parametrize("rule", [None, "PreferSameNode"])
def test_random_neighbours_give_what_the_proxies_give(rule):
    rng = Random(1)
    pods = [(name, node, 1, 0, 400) for name, node in [("client", 0), ("client", 2), *[("web", n) for n in (0, 0, 1)]]]
    pods += [(f"noise{n}", rng.randrange(2), rng.randint(1, 2), 20 + 7 * n, 60 + 13 * n) for n in range(9)]
    keys = {"timeout": "30ms", "retries": 2, "service": {"trafficDistribution": rule} if rule else {}}
    call = CALL | {"begin": "10s", "end": "300s"}
    direct, proxies = (
        requests_by_latency(replay(trace_of(pods), ROUTES[name] | {"run_time": NEIGHBOURS}, call, **keys))
        for name in ("direct", "proxies")
    )
    assert len(direct) > 10
    assert sum(direct.values()) == pytest.approx(2900)
    assert direct == pytest.approx(proxies)


@pytest.mark.parametrize(("timeout", "latency_us"), [("1s", 10**6), (0, 0)])
def test_a_stalled_replica_loses_its_requests_even_without_work(route, monkeypatch, timeout, latency_us):
    monkeypatch.setattr(work, "checked_speed", lambda model, pod, node, neighbours: float(node.name != "n0"))
    pods = [("client", 2, 1, 0, None), ("web", 0, 1, 0, None), ("web", 1, 1, 0, None)]
    call = CALL | {"begin": "10s", "work": 0}
    result = replay(trace_of(pods), route | {"run_time": NEIGHBOURS}, call, {"horizon": "100s"}, timeout=timeout)
    assert requests_by_latency(result) == pytest.approx({0: 450, None: 450})
    assert result.table("traffic")["latency_us"].max() == latency_us


@pytest.mark.parametrize("speed", [0, 1e-15])
def test_a_stalled_replica_never_answers_even_without_a_timeout(speed):
    log = TrafficLog([Call(**CALL)], TrafficOptions(timeout=0))
    assert not log.is_in_time(0, CallResult(NODE, 1, speed=speed))
