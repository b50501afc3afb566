"""Plugins see the load that a workload's annotations declare."""

import pytest
import yaml

from ksched.sim import SECOND
from ksched.tables import NodeView
from ksched.testing import Cluster, make_node

MIB = 2**20


def web(replicas=2, limits=None, **loads):
    resources = {"requests": {"cpu": "100m", "memory": "100Mi"}, "limits": limits or {}}
    spec = {"nodeName": "a", "containers": [{"name": "c", "image": "c", "resources": resources}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": spec}
    annotations = {f"ksched.dev/load-{resource}": load for resource, load in loads.items()}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "annotations": annotations},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template},
    }


@pytest.fixture
def cluster():
    return Cluster([make_node("a", cpu=4, memory="1Gi")], options={"usage": {}})


def usage_after(cluster, workload):
    cluster.apply(yaml.safe_dump(workload))
    cluster.run(cluster.kernel.now + 180 * SECOND)
    nodes = NodeView(cluster.scheduler.cache.table)
    return nodes.usage("cpu").item(), nodes.usage("memory").item() / MIB


def test_usage_follows_the_annotations_as_they_come_change_and_go(cluster):
    assert usage_after(cluster, web()) == (200, 200)
    assert usage_after(cluster, web(cpu="3")) == (3000, 200)
    assert usage_after(cluster, web(replicas=4, cpu="1", memory="600Mi")) == (1000, 600)
    assert usage_after(cluster, web(replicas=3, cpu="none", memory="none")) == (300, 300)


def test_limits_and_the_node_cap_a_load_which_evicts_nothing(cluster):
    assert usage_after(cluster, web(limits={"cpu": "500m"}, cpu="3", memory="8Gi")) == (1000, 1024)
    assert [pod.status.phase for pod in cluster.pods().values()] == ["Running"] * 2
