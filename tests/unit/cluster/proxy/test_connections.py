"""Connections in a whole cluster: who answers, and how long the rules name pods that are gone."""

from collections import Counter

import pytest

from ksched import cluster as cluster_without
from ksched.errors import InputError
from ksched.sim.kernel import MILLISECOND, SECOND
from ksched.testing import Cluster, make_node, make_pod

SERVICE = """
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec: {{selector: {{app: web}}, ports: [{{port: 80, protocol: {protocol}}}], {spec}}}
"""


def cluster_with(pods=3, *, spec="", protocol="TCP", nodes=3, options=None, **proxy):
    made = Cluster(nodes, options={"proxy": proxy, **(options or {})})
    made.apply(SERVICE.format(spec=spec, protocol=protocol))
    made.apply([make_pod(f"web-{i}", cpu=1, labels={"app": "web"}) for i in range(pods)])
    made.until(lambda cluster: [len(port.backends) for port in cluster.proxies.ports("n0", "default/web")] == [pods])
    return made


def after(cluster, ns):
    cluster.run(cluster.kernel.now + ns)


def delete(cluster, pod):
    cluster.client.delete(type(cluster.pods()[f"default/{pod}"]), "default", pod, grace_seconds=0)


def test_ipvs_sends_connections_to_the_pods_in_turn():
    cluster = cluster_with(mode="ipvs")
    chosen = [cluster.connect("web", node="n0").pod for _ in range(6)]
    assert chosen[:3] == chosen[3:]
    assert sorted(chosen[:3]) == ["default/web-0", "default/web-1", "default/web-2"]


def test_the_same_seed_makes_the_same_choices():
    first, second = ([cluster_with().connect("web", node="n1").pod for _ in range(1)] for _ in range(2))
    assert first == second


@pytest.mark.parametrize("min_sync_period", [1, 4])
def test_a_dead_pod_gets_connections_until_the_rules_are_written_again(min_sync_period):
    cluster = cluster_with(
        2, mode="ipvs", min_sync_period=f"{min_sync_period}s", options={"apiserver": {"watch": "20ms"}}
    )
    after(cluster, min_sync_period * SECOND)
    delete(cluster, "web-0")
    after(cluster, 0)
    # After a quiet time the lag is that of two watches: the controller's of pods and the proxy's of slices.
    assert Counter(cluster.connect("web", node="n0").outcome for _ in range(10)) == {"answered": 5, "timed out": 5}
    after(cluster, 39 * MILLISECOND)
    assert len({cluster.connect("web", node="n0").outcome for _ in range(2)}) == 2
    after(cluster, 1 * MILLISECOND)
    assert all(cluster.connect("web", node="n0") for _ in range(10))
    # The next one has to wait until the least time between two syncs is over.
    delete(cluster, "web-1")
    after(cluster, min_sync_period * SECOND - 1)
    assert cluster.connect("web", node="n0").outcome == "timed out"
    after(cluster, 1)
    assert cluster.connect("web", node="n0").outcome == "refused"


def test_nobody_answers_on_a_machine_that_has_failed():
    cluster = cluster_with()
    victim = cluster.pods()["default/web-0"].spec.node_name
    other = next(name for name in ("n0", "n1") if name != victim)
    cluster.kubelets.fail(victim)
    outcomes = Counter((one.outcome, one.pod) for one in (cluster.connect("web", node=other) for _ in range(60)))
    assert {outcome for (outcome, pod) in outcomes if pod == "default/web-0"} == {"timed out"}
    assert {outcome for (outcome, pod) in outcomes if pod != "default/web-0"} == {"answered"}


def test_affinity_keeps_a_client_at_one_pod_until_it_has_been_quiet_for_the_timeout():
    spec = "sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}"
    cluster = cluster_with(spec=spec, mode="ipvs")
    first = cluster.connect("web", pod="web-0").pod
    for _ in range(3):
        after(cluster, 59 * SECOND)
        assert cluster.connect("web", pod="web-0").pod == first
    after(cluster, 60 * SECOND)
    assert cluster.connect("web", pod="web-0").pod != first


def test_udp_packets_of_a_socket_follow_a_dead_pod_until_the_node_is_made_to_forget_it():
    cluster = cluster_with(2, protocol="UDP", mode="ipvs", options={"apiserver": {"watch": "20ms"}})
    after(cluster, SECOND)
    first = cluster.connect("web", node="n0", socket=5353)
    assert cluster.connect("web", node="n0", socket=5353).pod == first.pod
    assert cluster.connect("web", node="n0", socket=5354).pod != first.pod
    delete(cluster, first.pod.removeprefix("default/"))
    after(cluster, 0)
    assert [cluster.connect("web", node="n0", socket=5353).outcome for _ in range(3)] == ["timed out"] * 3
    after(cluster, SECOND)
    assert cluster.connect("web", node="n0", socket=5353)


def test_a_node_that_is_cut_off_keeps_its_rules():
    cluster = cluster_with(1)
    cluster.proxies.cut_off("n1")
    delete(cluster, "web-0")
    after(cluster, SECOND)
    assert cluster.connect("web", node="n0").outcome == "refused"
    assert cluster.connect("web", node="n1").outcome == "timed out"
    cluster.proxies.reconnect("n1")
    assert cluster.connect("web", node="n1").outcome == "refused"


def test_what_cannot_be_connected_is_said():
    cluster = cluster_with(1)
    with pytest.raises(InputError, match="no Service default/wbe"):
        cluster.connect("wbe", node="n0")
    with pytest.raises(InputError, match="no node 'n9'"):
        cluster.connect("web", node="n9")
    with pytest.raises(InputError, match="no port 81"):
        cluster.connect("web", node="n0", port=81)
    with pytest.raises(InputError, match="either a node or a pod"):
        cluster.connect("web", node="n0", pod="web-0")
    with pytest.raises(InputError, match="disabled"):
        cluster_without.Cluster().connect("web", node="n0")


def test_close_endpoints_are_preferred_where_the_service_says_so():
    nodes = [make_node(f"n{i}", labels={"topology.kubernetes.io/zone": "ab"[i % 2]}) for i in range(4)]
    cluster = cluster_with(4, spec="trafficDistribution: PreferClose", nodes=nodes)
    assert all(cluster.connect("web", node="n0").node in ("n0", "n2") for _ in range(20))
