"""Static pods run without an api-server's doing, and are mirrored there."""

from __future__ import annotations

import pytest
from pydantic import ValidationError

from ksched.objects.core.pod import Pod
from ksched.sim import SECOND
from tests.unit.cluster.harness import History, cluster
from tests.unit.messages import pattern

AGENT = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "agent"},
    "spec": {"containers": [{"name": "main", "image": "agent:v1"}]},
}


def test_every_node_runs_a_static_pod_whose_mirror_cannot_be_removed() -> None:
    made = cluster({"kubelet": {"static_pods": [AGENT]}}, nodes=2)
    history = History(made)
    made.run(SECOND)
    found = {pod.name: pod for kubelet in made.kubelets.by_node.values() for pod in kubelet.pods}
    assert sorted(found) == ["agent-n0", "agent-n1"]
    made.client.delete(Pod, "default", "agent-n0")
    made.run(5 * SECOND)
    verbs = [row[2] for row in history.of("pods/default/agent-n0")]
    assert (verbs.count("create"), verbs.count("delete")) == (2, 1)
    status = history.of("pods/default/agent-n0")[-1][4]["status"]
    assert status["phase"] == "Running" and status["containerStatuses"][0]["restartCount"] == 0
    assert status["startTime"] == "2025-01-01T00:00:00Z", "the pod itself ran on"


def test_a_static_pod_runs_where_its_node_selector_says() -> None:
    spec = AGENT["spec"] | {"nodeSelector": {"kubernetes.io/hostname": "n1"}}
    made = cluster({"kubelet": {"static_pods": [AGENT | {"spec": spec}]}}, nodes=2)
    assert [len(made.kubelets[name].pods) for name in ("n0", "n1")] == [0, 1]


def test_a_manifest_that_is_no_pod_is_refused() -> None:
    with pytest.raises(ValidationError, match=pattern("manifest", "Pod")):
        cluster({"kubelet": {"static_pods": [{"kind": "Job"}]}})
    with pytest.raises(ValidationError, match=r"spec\.containers"):
        cluster({"kubelet": {"static_pods": [AGENT | {"spec": {}}]}})
