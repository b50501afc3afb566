"""What is left of the work of a pod that was stopped."""

from __future__ import annotations

import pytest

from ksched.cluster.kubelet.execution.progress import Checkpoints, WorkProgress
from ksched.sim.kernel import Kernel
from ksched.testing import make_pod

WORK = ("train", 0)


def progress(*rules):
    kernel = Kernel()
    return kernel, WorkProgress(kernel, [Checkpoints(**rule) for rule in rules], seed=1)


def pod(uid, **labels):
    made = make_pod("train", labels=labels)
    return made.replaced(metadata=made.metadata.replaced(uid=uid))


def test_without_checkpoints_all_is_lost():
    kernel, work = progress({"every": 10, "queue": "other"})
    assert work.start(pod("a"), WORK, 100) == 100
    kernel.run(35)
    assert work.lose("a") == 35
    assert work.start(pod("b"), WORK, 100) == 100


def test_checkpoints_add_up_over_several_pods():
    kernel, work = progress({"every": 10})
    assert work.start(pod("a"), WORK, 100) == 100
    kernel.run(35)
    assert work.lose("a") == 5
    assert work.start(pod("b"), WORK, 100) == 70
    kernel.run(35 + 22)
    assert work.lose("b") == 2
    assert work.start(pod("c"), WORK, 100) == 50
    assert work.start(pod("other"), ("train", 1), 100) == 100


def test_who_saves_all_the_time_loses_nothing():
    kernel, work = progress({"every": 0})
    work.start(pod("a"), WORK, 100)
    kernel.run(35)
    assert work.lose("a") == 0
    assert work.start(pod("b"), WORK, 100) == 65


def test_a_pod_out_of_reach_works_in_vain_from_when_another_takes_over():
    kernel, work = progress({"every": 10})
    work.start(pod("a"), WORK, 100)
    kernel.run(35)
    assert work.start(pod("b"), WORK, 100) == 70
    kernel.run(60)
    assert work.lose("a") == 30
    assert work.lose("b") == 5


@pytest.mark.slow
def test_a_share_is_drawn_by_workload():
    rule = Checkpoints(every=10, share=0.3)
    names = [f"w{i}" for i in range(1000)]
    chosen = [name for name in names if rule.apply_to(make_pod(name), 7)]
    assert 250 < len(chosen) < 350
    assert chosen == [name for name in names if rule.apply_to(make_pod(name), 7)]
    assert chosen != [name for name in names if rule.apply_to(make_pod(name), 8)]


def test_going_on_from_a_checkpoint_takes_time_that_counts_as_lost():
    kernel, work = progress({"every": 10, "restart": 3})
    assert work.start(pod("a"), WORK, 100) == 100
    kernel.run(35)
    assert work.lose("a") == 5 + 3
    assert work.start(pod("b"), WORK, 100) == 3 + 70
    kernel.run(35 + 3 + 22)
    assert work.lose("b") == 2 + 3
    assert work.start(pod("c"), WORK, 100) == 3 + 50


def test_a_rule_without_a_restart_is_what_it_was_before_there_was_one():
    assert "restart" not in Checkpoints(every=10).model_dump(mode="json")
    assert Checkpoints(every=10, restart=3).model_dump(mode="json")["restart"] == 3
