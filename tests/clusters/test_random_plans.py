"""A separate checker accepts the plan of every random cluster, and the order of the file changes nothing."""

from __future__ import annotations

from random import Random

import pytest

import ksched
from ksched.cli.capacity import _write_plan
from tests.clusters.dumps import HOST, Dump, apart, container, cordon, spread
from tests.clusters.plan_checker import PlanChecker
from tests.clusters.running_dumps import SAFE_TO_EVICT, annotate, running_dump


@pytest.mark.slow
@pytest.mark.sample(3, release=16)
@pytest.mark.parametrize(("seed", "drain"), [(seed, drain) for seed in range(200) for drain in (False, True)])
def test_every_plan_is_safe_in_any_order_of_the_file(tmp_path, seed, drain):
    check_plan(running_dump(seed), tmp_path, seed, drain=drain)


@pytest.mark.slow
@pytest.mark.sample(3, release=8)
@pytest.mark.parametrize("seed", range(200))
def test_every_drain_is_safe_with_changed_templates(tmp_path, seed):
    check_plan(running_dump(seed, changed_templates=True), tmp_path, seed, drain=True)


def check_plan(dump, tmp_path, seed, *, drain):
    policy = ("default", "MostAllocated")[seed % 2]
    plan = ksched.capacity([policy], dump.write(tmp_path), drain=drain, no_budgets=drain, progress=False)
    answer = plan.answers[policy]
    _write_plan(plan, tmp_path)
    recorded = {node["metadata"]["name"] for node in dump.every("Node")}
    added = [node.to_dict() for node in answer.nodes if node.name not in recorded]
    problems = PlanChecker(dump, tmp_path, added, repr(plan), drain=drain).problems()
    assert not problems, f"{problems}\n{plan!r}"

    Random(seed).shuffle(dump.items)
    shuffled = ksched.capacity([policy], dump.write(tmp_path), drain=drain, progress=False).answers[policy]
    assert shuffled.pools == answer.pools
    assert shuffled.placement == answer.placement


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "change", "problem"),
    [
        ("Pod", lambda pod: annotate(pod, SAFE_TO_EVICT, "false"), "must stay"),
        ("ReplicaSet", lambda item: item["spec"]["template"]["spec"].update(containers=[container(1000)]), "lacks cpu"),
        ("Pod", lambda pod: pod["spec"].update(apart("web")), "anti-affinity"),
        ("Pod", lambda pod: pod["spec"].update(spread("web", HOST)), "budget refuses"),
        ("Node", cordon, "kept cordoned"),
    ],
)
def test_the_checker_rejects_a_plan_that_overlooked_something(tmp_path, kind, change, problem):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3, labels={"kubernetes.io/os": "linux"}) * 2)
    dump.budget("web", maxUnavailable=1)
    _write_plan(ksched.capacity(["default"], dump.write(tmp_path), drain=True, progress=False), tmp_path)
    for item in dump.every(kind):
        change(item)
    assert problem in str(PlanChecker(dump, tmp_path, [], "", drain=True).problems())
