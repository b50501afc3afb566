"""Runs with the key ``autoscaling``: nodes come for pods that wait, and cost money."""

from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from tests.unit.experiments.small import S, columns, make_trace, run_one
from tests.unit.messages import Mentions, pattern

GROUP = {"resources": {"cpu": 2, "memory": "16Gi"}, "max": 4, "price": 3.6, "start_up": "5m"}


@pytest.fixture
def folder(tmp_path):
    make_trace(tmp_path, [{"run_us": 1200 * S}, {"run_us": 1200 * S}, {"run_us": 60 * S, "t_submit": 3600 * S}])
    return tmp_path


def run(folder, expand="workloads", **autoscaling):
    replay = {"mode": "timestamp", "expand": expand, "unfit_jobs": "wait"}
    return run_one(folder, replay, autoscaling=autoscaling, seed=1)


@pytest.mark.slow
def test_a_run_without_nodes_waits_for_those_that_are_ordered(folder):
    output = run(folder, groups={"a": GROUP}, scaler="cluster-autoscaler")
    costs = columns(output, "node_costs", "node", "group", "price_per_hour", "t_from_us", "t_to_us")
    first, second = costs
    assert first[:4] == ("a-0", "a", 3.6, 10 * S), "the nodes of the trace are not there"
    assert 1510 * S + 600 * S < first[4] < 1510 * S + 640 * S, "returned ten minutes after its last pod ended"
    assert second[:4] == ("a-1", "a", 3.6, 3610 * S) and second[4] == output.t_end_us
    assert all(finished is not None for (finished,) in columns(output, "pods", "t_finished_us"))


@pytest.mark.slow
def test_nodes_of_a_group_may_be_like_one_of_the_trace_and_beside_it(folder):
    output = run(folder, groups={"a": {"like": "n0", "max": 1, "start": 1}}, trace_nodes=True)
    assert columns(output, "nodes", "node", "cpu_milli", "memory_b") == [("n0", 1000, 8 << 30), ("a-0", 1000, 8 << 30)]
    with pytest.raises(InputError, match=pattern("group 'a'", "node 'n7'")):
        run(folder, groups={"a": {"like": "n7", "max": 1}})
    with pytest.raises(InputError, match="inflate"):
        run_one(folder, {"mode": "inflate", "resource": "cpu"}, autoscaling={"groups": {"a": GROUP}})


@pytest.mark.parametrize(
    ("options", "hint"),
    [({}, "give groups a 'start'"), ({"scaler": "karpenter", "groups": {"a": GROUP | {"max": 0}}}, "max")],
)
def test_groups_that_never_have_a_node_are_refused(folder, options, hint):
    with pytest.raises(InputError, match=f"(?s)there would never be a node.*{hint}"):
        run(folder, **{"groups": {"a": GROUP}} | options)


@pytest.mark.slow
def test_pods_that_no_group_can_help_do_not_keep_a_run_going(folder):
    output = run(folder, groups={"a": GROUP | {"resources": {"cpu": "500m"}}}, scaler="cluster-autoscaler")
    assert output.t_end_us == 3600 * S and not columns(output, "node_costs", "node")
    assert output.warnings == (Mentions("autoscaling", "3 pods", "any group"),)


@pytest.mark.slow
def test_a_group_whose_nodes_never_come_does_not_keep_a_run_going(folder):
    output = run(folder, groups={"a": GROUP | {"start_up": "20m"}}, scaler="cluster-autoscaler")
    spells = [(end - begin) // (60 * S) for begin, end in columns(output, "node_costs", "t_from_us", "t_to_us")]
    assert {15} <= set(spells) <= {14, 15}, "the end of the run cuts the last spell"
    assert output.t_end_us < 4 * 3600 * S


@pytest.mark.slow
def test_karpenter_returns_an_empty_node_at_once(folder):
    output = run(folder, groups={"a": GROUP | {"resources": {"cpu": 2, "memory": "16Gi"}}}, scaler="karpenter")
    first, second = columns(output, "node_costs", "node", "t_from_us", "t_to_us")
    assert first[:2] == ("a-0", 1 * S) and 1501 * S < first[2] < 1540 * S
    assert second[:2] == ("a-1", 3601 * S)


@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.slow
def test_pods_of_a_node_that_is_given_back_run_again_elsewhere(tmp_path, expand):
    make_trace(tmp_path, [{"run_us": 600 * S, "cpu_milli": 1000.0}])
    groups = {"large": GROUP | {"start": 1, "price": 9}, "small": GROUP | {"resources": {"cpu": 1, "memory": "8Gi"}}}
    output = run(tmp_path, expand, groups=groups, scaler="karpenter")
    first, second = columns(output, "pods", "node", "incarnation", "t_finished_us", "t_deleted_us")
    assert first[:3] == ("large-0", 0, None) and first[3] is not None
    assert second[:2] == ("small-0", 1) and second[2] == output.t_end_us


STRATEGY = """
class Restless:
    name = "Restless"

    def deschedule(self, nodes, cycle):
        return [pod for pod in nodes.pods() if cycle.age_s(pod) > 230]
"""


@pytest.mark.slow
def test_a_strategy_of_ones_own_is_a_file_beside_the_experiment(tmp_path):
    make_trace(tmp_path, [{"run_us": 250 * S}])
    (tmp_path / "own.py").write_text(STRATEGY)
    descheduler = {"interval": "4m", "strategies": {"own.py:Restless": None}}
    output = run(tmp_path, descheduler=descheduler)
    assert [finished is None for (finished,) in columns(output, "pods", "t_finished_us")] == [True, False]
    assert "node_costs" not in output.tables
    planned = [make_plan(load_experiment(tmp_path / "experiment.yaml")).selected[0]]
    (tmp_path / "own.py").write_text(STRATEGY.replace("230", "300"))
    planned.append(make_plan(load_experiment(tmp_path / "experiment.yaml")).selected[0])
    assert planned[0].run_id != planned[1].run_id, "an edited strategy is another"
    assert planned[0].config["cluster"]["autoscaling"]["descheduler"]["strategies"] == {"Restless": None}
    with pytest.raises(InputError, match=pattern("'Restles'", "'Restless'")):
        run(tmp_path, descheduler={"strategies": {"own.py:Restles": None}})


@pytest.mark.slow
def test_nodes_that_are_ordered_later_fail_at_the_same_rates(folder):
    faults = {"rates": [{"mtbf": "20m", "repair": "1m", "node_crash": {"share": 1}}]}
    options = {"groups": {"a": GROUP}, "scaler": "karpenter"}
    output = run_one(folder, {"mode": "timestamp"}, autoscaling=options, faults=faults, seed=1)
    assert {target for (target,) in columns(output, "faults", "target")} >= {"node a-0"}
