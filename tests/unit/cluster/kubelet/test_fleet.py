"""What other parts of a simulation see of kubelets: when pods got how far, and hanging kubelets."""

from __future__ import annotations

import gc
from typing import Any

import pytest

from ksched.cluster.kubelet import Kubelet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import condition_of
from ksched.sim import SECOND
from tests.unit.cluster.harness import History, cluster, pod

from .test_kubelet import phases


def test_listeners_hear_when_a_pod_had_its_sandbox_its_images_and_ran() -> None:
    latencies = {"run_pod_sandbox": "1s", "pull_image": "2s", "create_container": "3s", "start_container": "4s"}
    made, heard = cluster({"runtime": latencies}), []
    made.kubelets.on_start_up.append(lambda pod, times: heard.append((pod.name, *(t // SECOND for t in times))))
    made.client.create(pod("p"))
    made.run(60 * SECOND)
    assert heard == [("p", 0, 1, 3, 10)]


def test_a_hanging_kubelet_says_nothing_while_its_containers_run_on() -> None:
    made: Any = cluster()
    history = History(made)
    made.processes.add("w", [5 * SECOND])
    made.client.create(pod("p", metadata={"annotations": {"ksched.dev/workload": "w"}}))
    made.run(SECOND)
    made.kubelets.stall("n0")
    made.run(70 * SECOND)
    node = history.of("nodes/n0" if history.of("nodes/n0") else "minions/n0")[-1][4]
    ready = condition_of(Node.model_validate(node).status.conditions, "Ready")
    assert ready is not None and ready.status == "Unknown"
    assert phases(made, history)[-1][2] == "Running"
    made.client.delete(Pod, "default", "p", grace_seconds=0)
    made.client.create(pod("q"))
    made.run(80 * SECOND)
    made.kubelets.resume("n0")
    made.run(100 * SECOND)
    assert made.kubelets["n0"].pods == []


@pytest.mark.slow
@pytest.mark.usefixtures("frozen_heap")
def test_nothing_is_kept_of_the_kubelet_of_a_machine_that_failed() -> None:
    made = cluster()
    made.run(SECOND)
    gc.collect()
    before = sum(isinstance(each, Kubelet) for each in gc.get_objects())
    for _ in range(3):
        made.kubelets.fail("n0")
        made.run(made.kernel.now + SECOND)
        made.kubelets.recover("n0")
        made.run(made.kernel.now + SECOND)
    gc.collect()
    assert sum(isinstance(each, Kubelet) for each in gc.get_objects()) == before
