"""A history holds demand: what changed is not frozen, and what its autoscaler did is no limit."""

import pytest

import ksched
from tests.e2e.recordings import Recording

pytestmark = pytest.mark.slow

POOL = {"cloud.google.com/gke-nodepool": "general"}
SECOND = 1 / 3600


def autoscaled(trace, policies=("default",), output=None, **options):
    keys = {"autoscaling": {"recorded": True, **options}, "replay": {"start": "recorded"}}
    return ksched.evaluate(policies, trace, output=output, jobs=1, progress=False, **keys)


@pytest.mark.parametrize("plain", ["", "1"])
def test_a_budget_allows_evictions_after_its_service_has_shrunk(tmp_path, monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    recording = Recording()
    recording.budget("web", 1)
    for number in range(3):
        recording.node(f"n{number}", **POOL)
        recording.pod(f"web-{number}", f"n{number}", -1, service="web")
        recording.pod(f"web-peak-{number}", f"n{number}", -1, 0.5, cpu=5, service="web")
    result = autoscaled(recording.trace(tmp_path, 3), output=tmp_path / "out")
    assert (result.table("node_costs")["t_to_us"] > 2 * 3600e6).sum() == 1


def shrunk_pool(folder, used_nodes):
    """Record a pool that shrinks from four nodes to three, of which some have one small pod each."""
    recording = Recording()
    recording.node("gone", end=0.2, **POOL)
    for number in range(3):
        recording.node(f"n{number}", **POOL)
    for number in range(used_nodes):
        recording.pod(f"web-{number}", f"n{number}", -1, service="web")
    return recording.trace(folder, 3)


def test_the_least_recorded_size_is_no_minimum(tmp_path):
    result = autoscaled(shrunk_pool(tmp_path, 3))
    assert result.table("recorded_groups")[["min", "max"]].to_numpy().tolist() == [[0, 1_000_000]]
    assert (result.table("node_costs")["t_to_us"] > 2 * 3600e6).sum() == 1


def test_an_empty_node_that_stays_shows_a_minimum_which_the_answer_names(tmp_path):
    trace = shrunk_pool(tmp_path, 2)
    answer = autoscaled(trace, ["default", "MostAllocated"]).answer
    assert [(bound.key, bound.nodes) for bound in answer.assumptions.guessed_bounds] == [("min", 3)]
    assert "autoscaling.overrides.general.min" in str(answer)
    known = autoscaled(trace, ["default", "MostAllocated"], overrides={"general": {"min": 3}})
    assert not known.answer.assumptions.guessed_bounds


@pytest.mark.parametrize(("count", "bounds"), [(2, []), (3, [("max", 2)])])
def test_the_size_of_a_fixed_cluster_is_named_if_it_delays_a_pod(count, bounds):
    jobs = [{"submit": 0, "run": 600, "cpu": 4, "mem_gb": 1}] * count
    nodes = [{"name": f"n{number}", "cpu": 4, "mem_gb": 8} for number in range(2)]
    answer = ksched.evaluate("BestFit", jobs, nodes=nodes, autoscaling={"recorded": True}, progress=False).answer
    assert [(bound.key, bound.nodes) for bound in answer.assumptions.guessed_bounds] == bounds


def test_start_up_comes_from_the_pod_that_caused_the_order_and_holds_for_the_whole_pool(tmp_path):
    recording = Recording()
    pool = {"karpenter.sh/nodepool": "general"}
    recording.node("old", 4, **pool)
    recording.pod("web", "old", -1, cpu=4, service="web")
    # The first pod waits 41 s for the Node and 61 s for its place. The second comes later, but is bound first.
    recording.node("new", 8, begin=1 + 41 * SECOND, **pool)
    recording.pod("cause", "new", 1, cpu=3, service="cause", wait=61 * SECOND)
    recording.pod("late", "new", 1 + 40 * SECOND, cpu=1, service="late", wait=20 * SECOND)
    result = autoscaled(recording.trace(tmp_path, 2), ["default", "MostAllocated"])
    pods = result.table("pods", policy="default").query("cpu_milli == 3000")
    assert ((pods["t_scheduled_us"] - pods["t_create_us"]) / 1e6).tolist() == [pytest.approx(61, abs=1)]
    assert result.table("nodes", policy="default")["cpu_milli"].tolist() == [4000, 4000]
    # Karpenter orders a second after the pod, so 8 cores are billed for all but a second of the second hour.
    assert result.table("recorded_groups")["order_lead_us"].unique().tolist() == [40e6]
    run = result.comparison.tables(result.results.finished[0])
    recorded = result.comparison.metrics["capacity_provisioned"].recorded(run)
    assert recorded["cpu"] == pytest.approx(4 + 8 * 3599 / 7200)


def test_the_daemon_of_a_returned_node_is_no_interrupted_pod(tmp_path):
    recording = Recording()
    for number in range(2):
        recording.node(f"n{number}", **POOL)
        recording.pod(f"web-{number}", f"n{number}", -1, service="web")
        recording.pod(f"agent-{number}", f"n{number}", -1, cpu=0.1, service="agent", kind="DaemonSet")
    result = autoscaled(recording.trace(tmp_path, 1), scaler="karpenter")
    assert result.summary(["lost_pods", "evicted_pods"]).iloc[0].tolist() == [1, 1]
