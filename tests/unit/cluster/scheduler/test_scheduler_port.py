"""The scheduler runs over an in-memory cluster without api-server, etcd or informers."""

from types import SimpleNamespace

import pytest

from ksched.cluster.scheduler import Scheduler
from ksched.cluster.scheduler.port import ClusterPort
from ksched.framework import load_configuration
from ksched.sim.kernel import SECOND, Kernel
from ksched.sim.streams import Streams
from ksched.testing import make_node, make_pod


def subscription(handlers):
    return SimpleNamespace(store={}, synced=True, is_lost=False, on_connection=(), **handlers._asdict())


class MemoryCluster(ClusterPort):
    """Nodes and pods that run until they are evicted."""

    watch_nodes = watch_pods = watch_succeeded_pods = staticmethod(subscription)

    def __init__(self, kubernetes):
        self.kernel, self.bound, self.failures = Kernel(), {}, {}
        profile = {"plugins": {"multiPoint": {"enabled": [{"name": "Coscheduling"}]}}}
        configuration = load_configuration({"profiles": [profile]}, kubernetes=kubernetes)
        scheduler = Scheduler(self.kernel, self, configuration, seed=0, streams=Streams(0))
        self.nodes, self.pods = scheduler.nodes, scheduler.pods

    def add(self, subscriber, obj):
        subscriber.store[obj.namespace, obj.name] = obj
        subscriber.on_add(obj)
        self.kernel.run(until=self.kernel.now + 15 * SECOND)

    def bind(self, pod, node, annotations, done):
        def apply():
            self.bound[pod.name] = node
            new = self.pods.store[pod.namespace, pod.name] = pod.pod.replaced(spec=pod.spec.replaced(node_name=node))
            self.pods.on_update(pod.pod, new)
            done(new, None)

        self.kernel.post(apply)

    def evict(self, victim, condition, done):
        def apply():
            del self.bound[victim.name]
            self.pods.on_delete(self.pods.store.pop((victim.namespace, victim.name)))
            done(True, None)

        self.kernel.post(apply)

    def report_unschedulable(self, pod, reason, message, nominated, done=None):
        self.failures[pod.name] = (reason, nominated)


@pytest.fixture(params=["1.30", "1.36"])
def cluster(request):
    cluster = MemoryCluster(request.param)
    cluster.add(cluster.nodes, make_node("a", cpu="2"))
    return cluster


def test_a_pod_is_bound_and_then_preempted(cluster):
    cluster.add(cluster.pods, make_pod("low", cpu="2", priority=0))
    assert cluster.bound == {"low": "a"}
    cluster.add(cluster.pods, make_pod("high", cpu="2", priority=9))
    assert cluster.failures == {"high": ("Unschedulable", "a")}
    assert cluster.bound == {"high": "a"}


def test_a_gang_starts_once_all_members_fit(cluster):
    gang = {"ksched.dev/gang": "g", "ksched.dev/gang-min": "2"}
    for name in ("g0", "g1"):
        cluster.add(cluster.pods, make_pod(name, cpu="2", annotations=gang))
    assert cluster.bound == {}
    cluster.add(cluster.nodes, make_node("b", cpu="2"))
    assert sorted(cluster.bound.values()) == ["a", "b"]
