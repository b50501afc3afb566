"""A workload's load is divided among its own ready pods."""

import pytest

from ksched.cluster.controllers.apps.scaling import LOAD, has_load, pod_loads
from ksched.objects import Pod, ReplicaSet


def replica_set(owner=None):
    owners = [{"apiVersion": "apps/v1", "kind": owner, "name": "o", "uid": "o", "controller": True}] if owner else []
    metadata = {"name": "web", "namespace": "shop", "annotations": {LOAD + "cpu": "3"}, "ownerReferences": owners}
    return ReplicaSet.model_validate({"metadata": metadata, "spec": {"selector": {"matchLabels": {"app": "web"}}}})


def pod(uid, phase="Running", ready="True", namespace="shop", app="web"):
    condition = {"type": "Ready", "status": ready, "lastTransitionTime": "2026-03-02T09:00:00Z"}
    return Pod.model_validate(
        {
            "metadata": {"name": uid, "uid": uid, "namespace": namespace, "labels": {"app": app}},
            "spec": {"containers": [{"name": "c", "image": "app", "resources": {"requests": {"cpu": "1"}}}]},
            "status": {"phase": phase, "conditions": [condition]},
        }
    )


@pytest.mark.parametrize("owner", [None, "Rollout", "Deployment"])
def test_only_the_copy_of_a_deployments_load_does_not_count(owner):
    assert has_load(replica_set(owner)) == (owner != "Deployment")


def test_a_running_pod_that_is_not_ready_gets_none_and_other_pods_are_left_out():
    pods = [pod("a"), pod("b"), pod("unready", ready="False"), pod("pending", "Pending", "False")]
    pods += [pod("ended", "Succeeded"), pod("foreign", namespace="other"), pod("db", app="db")]
    assert pod_loads([replica_set()], pods, "cpu") == {"a": {"c": 1500}, "b": {"c": 1500}, "unready": {"c": 0}}
