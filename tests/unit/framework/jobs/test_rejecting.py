"""What a rejection does to the rest of its plan."""

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.objects.wellknown import JOB_ANNOTATION, MIRROR_POD
from ksched.testing import make_node, make_pod

from .bench import Bench


def plan_of(*pods):
    bench = Bench([make_node("n0", cpu=4)])
    bench.planner.can_reject = True
    for pod in pods:
        bench.submit(pod)
    return bench.plan()


@pytest.mark.parametrize(
    ("rows", "started"),
    [([], []), (0, [1]), (np.array([0, 1]), [2]), ([True, True, False], [2]), (np.zeros(3, dtype=bool), [])],
)
def test_the_freed_capacity_goes_to_the_next_job_that_is_left(rows, started):
    plan = plan_of(make_pod("runs", cpu=4, node_name="n0"), make_pod("a", cpu=4), make_pod("b", cpu=4))
    plan.reject(rows)
    assert plan.fill(plan.order, head_of_line=True) == started


def test_no_later_action_starts_a_rejected_job():
    plan = plan_of(make_pod("runs", cpu=1, node_name="n0"), make_pod("starts", cpu=1), make_pod("waits", cpu=1))
    assert plan.start(1)
    plan.reject([0, 1, 2])
    for row in range(3):
        assert not plan.start(row)
        plan.run(row)
    assert plan.fill(plan.order, preempt=True) == []
    assert not plan.sizes.any()
    assert not plan.waiting.any()


def test_the_other_replicas_of_a_job_end_too():
    web = {"cpu": 2, "annotations": {JOB_ANNOTATION: "web"}}
    plan = plan_of(make_pod("web-0", node_name="n0", **web), make_pod("web-1", **web), make_pod("other", cpu=4))
    plan.reject(1)
    assert plan.fill(plan.order) == [2]


def test_a_pod_that_belongs_to_its_node_is_refused():
    plan = plan_of(make_pod("static", node_name="n0", annotations={MIRROR_POD: "hash"}), make_pod("job"))
    assert plan.jobs.is_daemon.tolist() == [True, False]
    with pytest.raises(PluginError, match="cannot be rejected"):
        plan.reject([0, 1])
