"""Networks that are slow: whom they slow down."""

from __future__ import annotations

from ksched.testing import Cluster, make_pod


def test_only_the_node_that_is_named_is_slow() -> None:
    schedule = [{"at": 0, "for": "1m", "slow_network": {"node": "n1", "delay": "1s"}}]
    cluster = Cluster(nodes=11, options={"faults": {"schedule": schedule}})
    running = {}
    cluster.kubelets.on_start_up.append(lambda pod, times: running.setdefault(pod.name, times.running_ns > 0))
    cluster.run(0)
    for node in ("n1", "n10"):
        cluster.apply(make_pod(node, node_selector={"kubernetes.io/hostname": node}))
    cluster.run(10 * 10**9)
    assert running == {"n1": True, "n10": False}
