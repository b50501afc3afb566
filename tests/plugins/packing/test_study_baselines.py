"""Round robin, two choices and first fit in the table's order, against loops written from their definitions."""

from collections import Counter

import pandas as pd
import pytest

import ksched
from ksched.framework import Cycle
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from ksched_plugins.packing.round_robin import RoundRobin

CORES = {"small": 2, "medium": 4, "large": 16, "edge": 3}
NODES = pd.DataFrame({"name": list(CORES), "cpu": list(CORES.values())})
QUIET = {"jobs": 1, "progress": False}


def job_table(cores, gap_s=10):
    rows = [{"job": f"j{i:03}", "submit": i * gap_s, "run": 10_000, "cpu": cpu} for i, cpu in enumerate(cores)]
    return pd.DataFrame(rows)


def placed(result, policy):
    pods = result.table("pods")
    pods = pods[pods.policy == policy]
    return [node for _, node in sorted(zip(pods.workload.astype(str), pods.node.astype(str), strict=True))]


def first_fitting(cores, *, is_cyclic):
    names = list(CORES)
    free = dict(CORES)
    chosen = []
    start = 0
    for cpu in cores:
        node = next(name for name in names[start:] + names[:start] if free[name] >= cpu)
        free[node] -= cpu
        chosen.append(node)
        if is_cyclic:
            start = names.index(node) + 1
    return chosen


@pytest.mark.slow
def test_the_order_of_the_table_on_both_paths():
    cores = [1, 1, 1, 1, 5, 1, 3, 1, 1, 2, 1, 1]  # the fifth fits on one node only
    policies = ["rr", "first-fit-table", "p2c"]
    direct = ksched.evaluate(policies, job_table(cores), nodes=NODES, **QUIET)
    full = ksched.evaluate(policies, job_table(cores), nodes=NODES, cluster={"full_model": True}, **QUIET)
    assert placed(direct, "rr") == first_fitting(cores, is_cyclic=True)
    assert placed(direct, "first-fit-table") == first_fitting(cores, is_cyclic=False)
    for policy in policies:
        assert placed(direct, policy) == placed(full, policy)


@pytest.mark.slow
def test_first_fit_decreasing_sorts_a_batch():
    cores = [1, 2, 5, 3, 4]
    result = ksched.evaluate(["ffd"], job_table(cores, gap_s=0), nodes=NODES, **QUIET)
    assert placed(result, "ffd") == ["large", "small", "large", "large", "medium"]


@pytest.mark.parametrize("undone", [("medium", "large"), ("large", "medium")])
def test_a_gang_that_does_not_start_gives_its_turns_back(undone):
    table = make_table([make_node(name, cpu=cpu) for name, cpu in CORES.items()])
    pod = PodView(make_pod(cpu=1))
    plugin = RoundRobin()
    cycles = {name: Cycle(table, pod, 0, 0) for name in ("small", "medium", "large")}
    for name, cycle in cycles.items():
        plugin.reserve(cycle, pod, name)
    for name in undone:
        plugin.unreserve(cycles[name], pod, name)
    assert plugin.score(cycles["small"], pod, NodeView(table)).tolist() == [0, 100, 0, 0]


@pytest.mark.slow
def test_two_choices_lower_the_maximum_load():
    """With two choices, the share of bins with at least i balls solves ds(i)/dt = s(i-1)^2 - s(i)^2 (Mitzenmacher).

    At one ball per bin, that leaves tanh(1) = 76% in use and 6e-6 with four. With one choice, it is 63% and 2%.
    """
    count = 400
    nodes = pd.DataFrame({"name": [f"n{i}" for i in range(count)], "cpu": 20})
    result = ksched.evaluate(["two-choices", "random"], job_table([1] * count), nodes=nodes, **QUIET)
    two = Counter(placed(result, "two-choices"))
    one = Counter(placed(result, "random"))
    assert len(two) / count == pytest.approx(0.762, abs=0.04)
    assert max(two.values()) <= 3 < max(one.values())


@pytest.mark.slow
@pytest.mark.parametrize("plugin", ["RoundRobin", "TwoChoices"])
def test_an_explanation_changes_no_later_choice(tmp_path, plugin):
    result = ksched.evaluate([plugin], job_table([1] * 6), nodes=NODES, output=tmp_path, **QUIET)
    session = ksched.open_run(tmp_path, policy=plugin)
    chosen = []
    for _ in range(6):
        session.explain()
        chosen.append(session.step().node)
    assert chosen == placed(result, plugin)


@pytest.mark.slow
@pytest.mark.parametrize("replaces_nodes", [False, True])
def test_first_fit_follows_a_users_table_unless_it_is_given_an_order(tmp_path, replaces_nodes):
    cores = [1, 1, 1, 3]
    NODES.to_csv(tmp_path / "nodes.csv", index=False)
    trace = ksched.traces.from_jobs(job_table(cores), None if replaces_nodes else NODES)
    keys = {"nodes": tmp_path / "nodes.csv"} if replaces_nodes else {}
    by_name = {"score": {"FirstFit": 1}, "args": {"FirstFit": {"order": "name"}}}
    graded = {"score": {"FirstFit": 1}, "args": {"FirstFit": {"graded": True}}}
    policies = {"plain": "fcfs+first-fit", "graded": graded, "by name": by_name}
    result = ksched.evaluate(policies, trace, **keys, **QUIET)
    assert placed(result, "plain") == placed(result, "graded") == ["small", "small", "medium", "medium"]
    assert placed(result, "by name") == ["edge", "edge", "edge", "large"]
