"""A job's limit of pods per node, from the import to the replay."""

import pytest

import ksched
from ksched.runs.policies.cluster_traits import ClusterTraits
from ksched.traces.replaying.remarks import left_out
from tests.unit.traces.job_tables import column, imported, noted

NODES = {"name": ["n"], "count": [3], "cpu": [64], "mem_gb": [64]}


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["MostAllocated", "Fifo"])
@pytest.mark.parametrize(("limit", "starts"), [(1, [0, 0, 0, 60, 60]), (2, [0] * 5)])
def test_no_policy_exceeds_the_limit_and_further_pods_wait(policy, limit, starts):
    trace = imported({"cpu": 1, "pods": [5], "max_per_node": limit}, NODES)
    pods = ksched.evaluate([policy], trace, jobs=1, progress=False).table("pods")
    assert pods.groupby(["node", "t_scheduled_us"]).size().max() == limit
    assert sorted(pods["t_scheduled_us"] / 1e6) == pytest.approx(starts, abs=2)


def test_a_limit_makes_no_gang_and_only_inflation_ignores_it():
    trace = imported({"cpu": 1, "pods": [5, 2], "max_per_node": 2}, NODES)
    assert ClusterTraits.of_trace(trace) == ClusterTraits(one_per_node=True, scheduler_names=frozenset())
    assert (left_out(trace), left_out(trace, "inflate")) == ({}, {"max_per_node": 1})


def test_proposed_nodes_hold_the_pods_that_a_job_submits_at_once():
    assert column(imported({"cpu": 0.1, "pods": [7], "max_per_node": 2}).nodes, "count") == [4]
    tasks = {"job": "a", "task": [0, 1, 2, 3], "submit": [0, 0, 0, 900], "cpu": 0.1, "max_per_node": 1}
    assert column(imported(tasks).nodes, "count") == [3]


def test_a_gang_that_the_limit_keeps_from_starting_is_reported():
    assert noted(imported({"cpu": 1, "pods": [7], "max_per_node": 2}, NODES, gangs=True), "can never start")
    assert not noted(imported({"cpu": 1, "pods": [6], "max_per_node": 2}, NODES, gangs=True), "can never start")
