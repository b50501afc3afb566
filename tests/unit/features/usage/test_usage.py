"""What pods use: where it comes from, what a policy sees of it, and what the results say."""

from __future__ import annotations

import math

import numpy as np
import pytest

from ksched.cluster.kubelet.execution.behavior import Used
from ksched.features.usage.demand import Drawing
from ksched.features.usage.options import Drawn
from ksched.sim.kernel import HOUR, MINUTE, SECOND
from ksched.tables import NodeView, PodView
from ksched.testing import Cluster, make_node, make_pod
from ksched.traces import from_jobs, write_trace
from tests.unit.experiments.small import S, columns, make_trace, run_one


def cluster_with(usage, nodes=1, **options):
    return Cluster(nodes, options={"usage": usage, **options})


def using(name, **what):
    """A pod that says what it uses."""
    said = ", ".join(f"{resource}: {amount}" for resource, amount in what.items())
    return make_pod(name, images=("app",), annotations={"ksched.dev/containers": f"{{c0: {{{said}}}}}"})


def seen(cluster, resource="cpu", what="usage"):
    view = NodeView(cluster.scheduler.cache.table)
    return getattr(view, what)(resource).tolist()


def test_a_policy_sees_usage_as_old_as_the_last_two_scrapes():
    cluster = cluster_with({"scrape": "10s"})
    assert math.isnan(seen(cluster)[0]), "one scrape says nothing of cpu time"
    cluster.run(22 * SECOND)
    assert seen(cluster) == [0]
    cluster.apply(using("a", cpu="{0s: 1, 10s: 3}"))
    cluster.run(29 * SECOND)
    assert seen(cluster) == [0], "not scraped yet"
    cluster.run(31 * SECOND)
    assert seen(cluster) == [800], "1 core for 8 of the last 10 seconds"
    cluster.run(41 * SECOND)
    assert seen(cluster) == [2600], "2 s of 1 core, 8 s of 3"
    cluster.run(55 * SECOND)
    assert seen(cluster) == [3000]


def test_a_node_that_was_silent_is_known_again_after_two_scrapes():
    cluster = cluster_with({"scrape": "10s"}, nodes=2)
    cluster.run(25 * SECOND)
    cluster.kubelets.stall("n0")
    assert seen(cluster) == [0, 0]
    cluster.run(35 * SECOND)
    assert np.isnan(seen(cluster)).tolist() == [True, False]
    cluster.kubelets.resume("n0")
    cluster.run(45 * SECOND)
    assert np.isnan(seen(cluster)).tolist() == [True, False]
    cluster.run(55 * SECOND)
    assert seen(cluster) == [0, 0]


def test_mean_and_deviation_are_those_of_the_scrapes_in_the_window():
    cluster = cluster_with({"scrape": "10s", "window": "40s"})
    cluster.apply(using("a", cpu="{0s: 1, 10s: 2, 20s: 3, 30s: 4, 40s: 2}"))
    cluster.run(51 * SECOND)
    assert seen(cluster, what="usage_mean") == [np.mean([2000, 3000, 4000, 2000])]
    assert seen(cluster, what="usage_deviation") == [pytest.approx(np.std([2000, 3000, 4000, 2000]))]


def test_samples_are_the_values_of_their_times_and_never_the_future():
    cluster = cluster_with({"scrape": "10s"})
    cluster.apply(using("a", cpu="{0s: 1, 10s: 2, 20s: 3, 30s: 4}"))
    cluster.run(35 * SECOND)
    view = NodeView(cluster.scheduler.cache.table)
    times = np.array([29, 10, 30, 99]) * SECOND
    pods = [*view.pods(), PodView(make_pod("pending"))]
    expected = [2000, np.nan, 3000, 3000]
    np.testing.assert_equal(view.usage_samples("cpu", times), [expected])
    np.testing.assert_equal(view.pod_usage_samples(pods, "cpu", times), [expected, [np.nan] * 4])
    assert view.usage_samples("cpu", []).shape == (1, 0)
    assert view.pod_usage_samples([], "cpu", times).shape == (0, 4)


def test_pods_on_an_overloaded_node_report_the_cpu_that_they_get():
    cluster = cluster_with({})
    wants = {"ksched.dev/containers": "{c0: {cpu: 4}}"}
    cluster.apply([make_pod(f"p{cores}", cpu=cores, annotations=wants) for cores in (1, 3)])
    cluster.run(MINUTE)
    view = NodeView(cluster.scheduler.cache.table)
    samples = view.pod_usage_samples(list(view.pods()), "cpu", [MINUTE])
    assert samples[:, 0] == pytest.approx([4000 * 39 / 157, 4000 * 118 / 157]), "the weights of one and three cores"


def test_no_node_uses_more_cpu_than_it_has():
    cluster = cluster_with({"scrape": "10s"})
    cluster.apply([using("a", cpu=3, memory="1Gi"), using("b", cpu=3, memory="2Gi")])
    cluster.run(20 * SECOND)
    assert seen(cluster) == [4000]
    assert seen(cluster, "memory") == [3 << 30]


def test_pods_that_say_nothing_use_their_request_or_a_drawn_share_of_it():
    cluster = cluster_with({"cpu": {"share": 0.5}})
    cluster.apply(make_pod("a", cpu=2, memory="1Gi"))
    cluster.run(MINUTE)
    assert (seen(cluster), seen(cluster, "memory")) == ([1000], [1 << 30])


@pytest.mark.slow
def test_drawn_usage_has_the_mean_and_spread_that_were_asked_for():
    drawn = Drawn(share=0.4, spread=0.5)
    uses = [Drawing(drawn, 10_000, None, f"{n}", 0, MINUTE, 0).amounts(range(1))[0] for n in range(20_000)]
    assert np.mean(uses) == pytest.approx(4000, rel=0.02)
    assert np.std(uses) / np.mean(uses) == pytest.approx(0.5, rel=0.05)


def test_drawn_usage_follows_the_day():
    drawn = Drawing(Drawn(share=0.5, daily=0.6), 1000, None, "", 0, HOUR, 14 * HOUR)
    hours = drawn.amounts(range(24))
    assert (max(hours), hours.index(max(hours)), min(hours), hours.index(min(hours))) == (800, 14, 200, 2)


def test_usage_that_fills_a_node_has_pods_evicted():
    cluster = cluster_with({"memory": {"share": 1.5}}, nodes=[make_node("n0", cpu=4, memory="4Gi")])
    cluster.apply([make_pod("low", memory="1Gi"), make_pod("high", memory="2Gi", priority=5)])
    assert cluster.until("low is Failed").status.reason == "Evicted"


@pytest.mark.slow
def test_usage_of_a_trace_reaches_its_pods_and_the_results(tmp_path):
    jobs = [
        {"job": "a", "submit": 0, "run": 100, "cpu": 2, "memory": "1Gi", "cpu_used": 1, "memory_used": "512Mi"},
        {"job": "b", "submit": 0, "run": 200, "cpu": 2, "memory": "1Gi", "cpu_used": 7, "memory_used": None},
    ]
    trace = from_jobs(jobs, [{"name": "n0", "cpu": 4, "memory": "8Gi"}])
    found = [trace.table("usage")[name].to_pylist() for name in ("subject_id", "cpu_mean", "mem_mean")]
    assert found == [[0, 1], [1000, 7000], [1 << 29, None]]
    write_trace(trace, tmp_path / "trace")
    output = run_one(tmp_path, {"mode": "timestamp"}, usage={}, run_time={"overload": True})
    # Together they want 8 cores of 4, and have equal shares: a has all it wants, b 3 of 7.
    assert columns(output, "run_times", "workload", "alone_s") == [("a", 100), ("b", pytest.approx(350))]
    run_s = dict(columns(output, "run_times", "workload", "run_s"))
    assert run_s["a"] == 100 and run_s["b"] == pytest.approx(100 + (200 - 300 / 7) * 7 / 4)
    (*_, last) = columns(output, "usage", "t_us", "used_cpu", "overloaded")
    assert last[0] / S == pytest.approx(run_s["b"], abs=1)


@pytest.mark.slow
def test_without_the_key_nothing_is_recorded_and_usage_is_unknown(tmp_path):
    make_trace(tmp_path, [{}])
    assert "usage" not in run_one(tmp_path, {"mode": "timestamp"}).tables
    cluster = Cluster(1)
    cluster.run(MINUTE)
    assert math.isnan(seen(cluster)[0])


def test_a_behaviour_gives_its_amounts_step_by_step():
    cluster = Cluster(1)
    cluster.apply(using("a", memory="{0s: 1Gi, 60s: 2Gi}", cpu="500m"))
    cluster.until("a is Running")
    (worker,) = cluster.kubelets["n0"].workers
    use = worker.main[0].now.use
    assert use.at(0) == (Used(500, 1 << 30, 0), 60 * SECOND)
    assert use.at(60 * SECOND) == (Used(500, 2 << 30, 0), None)


def test_a_share_in_percent_is_refused():
    with pytest.raises(ValueError, match=r"for 60 % write 0\.6"):
        Drawn(share=60)
