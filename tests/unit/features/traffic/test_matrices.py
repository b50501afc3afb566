"""Traffic from where pods ran: against a calculation by hand, and against the modelled kube-proxies."""

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.framework import BestOnlyNormalizer
from ksched.traces import from_jobs

pytestmark = pytest.mark.slow
ZONES = ["east", "east", "west", "cloud"]
TRIPS = [("east", "west", "10ms"), ("east", "cloud", "40ms"), ("west", "cloud", "60ms")]
ROUND_TRIPS = [{"source": source, "target": target, "time": time} for source, target, time in TRIPS]


def cluster(pods):
    """Build a trace from each pod's service, node or None, start and end."""
    frame = pd.DataFrame(pods, columns=["service", "on", "submit", "end"]).assign(cpu=1, mem_gb=1, namespace="shop")
    frame["node_selector"] = [None if pd.isna(node) else f"number={node:.0f}" for node in frame.pop("on")]
    frame["pod"] = [f"p{number}" for number in frame.index]
    nodes = [
        {"name": f"n{n}", "cpu": 64, "mem_gb": 64, "zone": zone, "labels": f"number={n}"}
        for n, zone in enumerate(ZONES)
    ]
    return from_jobs(frame, nodes, columns={"service": "service"})


def replay(trace, traffic, policy=None, **keys):
    traffic = {"round_trips": ROUND_TRIPS, **traffic}
    return ksched.evaluate({"p": policy or {}}, trace, traffic=traffic, jobs=1, progress=False, **keys)


def values(result, *names):
    return result.summary(list(names)).loc["p"].tolist()


EDGE = [("camera", 0, 0, 600), ("camera", 2, 0, 600), ("model", 1, 0, 600), ("model", 3, 0, 600)]
CALLS = [{"caller": "camera", "called": "shop/model", "rate": 10}]


def test_two_edge_sites_and_a_far_cloud():
    result = replay(cluster(EDGE), {"calls": CALLS})
    assert values(result, "call_latency", "traffic_leaving_zone") == pytest.approx([(0.25 + 40 + 10 + 60) / 4000, 75])


def test_a_late_answer_is_lost_and_a_near_replica_is_busier():
    result = replay(
        cluster(EDGE), {"calls": CALLS, "timeout": "50ms", "service": {"trafficDistribution": "PreferClose"}}
    )
    expected = [(0.25 / 2 + 10 / 4 + 50 / 4) / 1000, 25, 1.5]
    assert values(result, "call_latency", "lost_requests", "busiest_replica_load") == pytest.approx(expected)


def test_a_pending_replica_saves_no_traffic():
    trace = cluster([("camera", 0, 0, 600), ("camera", 9, 0, 600), ("model", 0, 0, 600)])
    result = replay(trace, {"calls": CALLS}, replay={"unfit_jobs": "wait"})
    assert values(result, "colocated_traffic", "traffic_leaving_node", "unplaced_traffic") == pytest.approx([50] * 3)


def test_a_dropped_udp_call_needs_no_proxies_and_a_late_call_gets_a_warning():
    more = [{"caller": "camera", "called": "dns", "rate": 1, "protocol": "UDP"}, CALLS[0] | {"begin": "1h"}]
    result = replay(cluster(EDGE), {"calls": [*CALLS, *more]})
    assert values(result, "call_latency") == pytest.approx([(0.25 + 40 + 10 + 60) / 4000])
    assert "unsent-calls" in {warning.kind for warning in result.answer.warnings}


class Near:
    name = "Near"
    normalizer = BestOnlyNormalizer()

    def score(self, cycle, pod, nodes):
        peers = nodes.peers(pod)
        everywhere = cycle.cluster.peers(pod).replicas
        if everywhere.any(axis=1).all():
            mean = everywhere @ nodes.latency(cycle.cluster).T / everywhere.sum(axis=1, keepdims=True)
            assert peers.latency == pytest.approx(mean)
        return -peers.traffic @ peers.latency


@pytest.mark.parametrize(("call", "node"), [({"caller": "camera"}, "n2"), ({"zone": "cloud"}, "n3")])
def test_a_score_follows_its_callers(call, node):
    trace = cluster([("camera", 2, 0, 600), ("camera", 2, 0, 600), ("camera", 0, 0, 600), ("model", None, 1, 600)])
    pods = replay(trace, {"calls": [{"called": "model", "rate": 1, **call}]}, Near()).table("pods")
    assert list(pods["node"][pods["job"] == "model"]) == [node]


RULES = [
    {},
    {"trafficDistribution": "PreferClose"},
    {"trafficDistribution": "PreferSameNode"},
    {"internalTrafficPolicy": "Local"},
]


@pytest.mark.sample(8)
@pytest.mark.parametrize("seed", range(24))
@pytest.mark.parametrize(("endpoints", "proxy"), [("current", {"min_sync_period": 0}), ("synced", {"enabled": True})])
def test_the_modelled_proxies_give_the_same_requests(seed, endpoints, proxy):
    rng = np.random.default_rng(seed)
    starts = rng.integers(0, rng.choice([4, 200]), 12)
    if endpoints == "synced":  # of several changes at one instant, a sync sees an arbitrary one
        starts = starts + np.arange(12) / 16
    pods = [
        ("abc"[n % 3], rng.integers(5), start, start + rng.choice([1, 40, 41, 290])) for n, start in enumerate(starts)
    ]
    calls = [
        {"caller": caller, "called": called, "rate": 5, "answer": 10} for caller, called in ("ab", "bc", "ca", "aa")
    ]
    calls += [{"called": "b", "rate": 2, "zone": "east", "begin": "30s", "end": "250s"}, {"called": "c", "rate": 3}]
    calls += [{"called": "a", "rate": 1, "zone": "dc"}, {"caller": "b", "called": "db", "rate": 1, "zone": "dc"}]
    trips = [("dc", "east", "7ms"), ("dc", "west", "70ms"), ("dc", "cloud", "2ms")]
    if seed % 5 < 2:
        trips += [("n0", "n1", "3ms"), ("n0", "cloud", "55ms")]
    traffic = {
        "calls": calls,
        "round_trips": [*ROUND_TRIPS, *(dict(zip(("source", "target", "time"), trip, strict=True)) for trip in trips)],
        "service": RULES[seed % 4],
        "timeout": ["1s", "50ms", "100us"][seed % 3],
        "retries": seed // 12,
        "endpoints": endpoints,
    }
    sums = []
    for options in ({}, {"proxy": proxy}):
        rows = replay(cluster(pods), traffic, cluster=options).table("traffic")
        keys = ["t_us", "caller", "called", "reached", "tries", "latency_us"]
        sums.append(rows.groupby([rows[key].astype(object).fillna("") for key in keys])["requests"].sum().to_dict())
    assert sums[0] == pytest.approx(sums[1])
