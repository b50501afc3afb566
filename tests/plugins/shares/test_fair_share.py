"""Queues ordered by who has had least: dominant resource fairness and Slurm's fair share."""

from __future__ import annotations

from collections import Counter
from types import SimpleNamespace

import numpy as np
import pytest

from ksched.sim import SECOND
from ksched.tables import PodView
from ksched.testing import Cluster, make_node, make_pod
from ksched_plugins.shares.fair_share import FairShare, FairShareArgs

HOUR = 3600 * SECOND
HALF_LIFE = 100 * 3600


def cluster_of(plugin, node, **args):
    """A cluster of one node whose queue ``plugin`` orders."""
    module = {"DominantResourceFairness": "drf", "FairShare": "fair_share"}[plugin]
    reference = {"name": f"ksched_plugins.shares.{module}:{plugin}"}
    points = {"multiPoint": {"enabled": [reference]}}
    profile = {"plugins": points, "pluginConfig": [{"name": plugin, "args": args}]}
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    return Cluster(node, profile=kind | {"profiles": [profile]})


def pods(user, count, **requests):
    return [make_pod(f"{user}-{i}", labels={"ksched.dev/user": user}, **requests) for i in range(count)]


def running(cluster):
    return Counter(pod.metadata.labels["ksched.dev/user"] for pod in cluster.pods().values() if pod.spec.node_name)


def test_the_example_of_the_papers_authors_comes_out():
    """9 CPUs and 18 GB; tasks of A need 1 CPU and 4 GB, those of B 3 CPUs and 1 GB: 3 tasks of A run, and 2 of B."""
    cluster = cluster_of("DominantResourceFairness", make_node("n", cpu=9, memory="18Gi"))
    cluster.apply([*pods("a", 6, cpu=1, memory="4Gi"), *pods("b", 6, cpu=3, memory="1Gi")])
    cluster.run(10 * SECOND)
    assert running(cluster) == {"a": 3, "b": 2}


@pytest.mark.parametrize(("weight", "shares"), [(1, {"a": 6, "b": 6}), (2, {"a": 4, "b": 8}), (5, {"a": 2, "b": 10})])
def test_an_owner_of_some_weight_has_as_many_times_the_share(weight, shares):
    cluster = cluster_of("DominantResourceFairness", make_node("n", cpu=12), weights={"b": weight})
    cluster.apply([*pods("a", 12, cpu=1), *pods("b", 12, cpu=1)])
    cluster.run(10 * SECOND)
    assert running(cluster) == shares


# --- Slurm's factor -----------------------------------------------------------------------------------------------


def fair_share(*used, **args):
    """The plugin after pods have run: (user, cores, from, until), in hours."""
    plugin = FairShare(FairShareArgs(priority_decay_half_life=HALF_LIFE, **args))
    devices = SimpleNamespace(capacity=np.array([0]))
    nodes = SimpleNamespace(allocatable=lambda resource: np.array([64_000]), devices=devices)
    for i, (user, cores, since, until) in enumerate(used):
        pod = PodView(make_pod(f"{user}-{i}", cpu=cores, labels={"ksched.dev/user": user}))
        plugin.reserve(SimpleNamespace(now=since * HOUR, cluster=nodes), pod, "n")
        plugin.pod_gone(pod, until * HOUR)
    return plugin


def test_the_factor_is_a_half_for_who_used_the_share_and_one_for_who_used_nothing():
    plugin = fair_share(("a", 1, 0, 1), ("b", 1, 0, 1))
    assert plugin.factor("a") == pytest.approx(0.5, abs=0.01)
    plugin = fair_share(("a", 0, 0, 1), ("b", 1, 0, 1))
    assert (plugin.factor("a"), plugin.factor("b")) == (1, pytest.approx(0.25))


def test_shares_and_dampening_are_as_in_slurm():
    plugin = fair_share(("a", 3, 0, 1), ("b", 1, 0, 1), weights={"a": 3})
    assert plugin.factor("a") == plugin.factor("b") == pytest.approx(0.5, abs=0.01)
    damped = fair_share(("a", 3, 0, 1), ("b", 1, 0, 1), fair_share_dampening_factor=3)
    assert damped.factor("a") == pytest.approx(2 ** -(0.75 / 0.5 / 3), abs=0.01)


def test_what_was_used_a_half_life_ago_counts_half():
    plugin = fair_share(("a", 2, 0, 1), ("b", 1, 100, 101))
    assert plugin.factor("a") == pytest.approx(plugin.factor("b"), abs=1e-6)


def test_who_used_the_cluster_waits_for_who_did_not():
    cluster = cluster_of("FairShare", make_node("n", cpu=4))
    cluster.apply(pods("a", 4, cpu=1))
    cluster.run(HOUR)
    cluster.apply([*pods("a", 8, cpu=1)[4:], *pods("b", 4, cpu=1)])
    for pod in [pod for pod in cluster.pods().values() if pod.spec.node_name][:2]:
        cluster.client.delete(type(pod), "default", pod.name, lambda result, error: None)
    cluster.run(2 * HOUR)
    assert running(cluster) == {"a": 2, "b": 2}
