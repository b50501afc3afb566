"""On random clusters, a replay equals scheduling the original objects, and every size that is found is valid."""

from __future__ import annotations

import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.features.freed_nodes.reasons import RULES
from ksched.framework import TieBreak
from ksched.objects import Node, Pod
from ksched.objects.daemons import belongs_to_node
from ksched.sizing.pools.cluster import SizedCluster
from ksched.sizing.pools.packing import Packing
from ksched.tables import PodView
from tests.clusters.dumps import ZONE, random_dump
from tests.clusters.reference import is_daemon, key_of, violations
from tests.policies import configuration_of

POLICIES = ("default", "MostAllocated", "BestFit")
BY_NAME = {"scheduler": {"tie_break": "name"}}


def scheduled_originals(path, policy):
    """Schedule the objects of a dump as `ksched explain -f` reads them: by priority and age, until none is placed."""
    given, profile = Manifests(ksched.read_manifests(path)), configuration_of(policy).profiles[0]
    pods = [pod for pod in given.every(Pod) if not belongs_to_node(pod)]
    framework = given.framework(profile, frozenset(pod.key for pod in pods))
    framework.tie_break = TieBreak.NAME
    unbound = (pod.replaced(spec=pod.spec.replaced(node_name=None)) for pod in pods)
    waiting = sorted((PodView(given.admitted(pod, profile.features)) for pod in unbound), key=lambda pod: -pod.priority)
    placed, before = {}, -1
    while len(placed) > before:
        before = len(placed)
        for pod in (pod for pod in waiting if pod.key not in placed):
            if (node := framework.schedule(pod).node) is not None:
                framework.table.add_pod(pod, node)
                placed[pod.key] = node
    return placed


def replayed(path, policy, **cluster):
    pods = ksched.evaluate({"p": policy}, path, cluster=cluster, jobs=1, progress=False).table("pods")
    pods = pods[pods["node"].notna()]
    return dict(zip(pods["pod"], pods["node"], strict=True))


@pytest.mark.slow
@pytest.mark.sample(8, release=12)
@pytest.mark.parametrize("seed", range(200))
def test_a_replay_places_pods_as_the_scheduler_places_the_original_objects(tmp_path, seed):
    dump, policy = random_dump(seed), POLICIES[seed % 3]
    path = dump.write(tmp_path)
    daemons = {key_of(pod): pod["spec"]["nodeName"] for pod in dump.every("Pod") if is_daemon(pod)}
    expected = scheduled_originals(path, policy)
    assert len(expected) > 2
    assert replayed(path, policy, **BY_NAME, full_model=seed % 4 == 0) == expected | daemons


@pytest.mark.slow
@pytest.mark.sample(3, release=12)
@pytest.mark.parametrize("seed", range(60))
def test_the_search_places_pods_as_a_replay_does(tmp_path, seed):
    path, policy = random_dump(seed).write(tmp_path), POLICIES[seed % 3]
    cluster = SizedCluster(ksched.load_trace(path), drain=False, max_pods=110, release=RULES)
    nodes = [node for pool in cluster.pools for node in pool.nodes]
    packing = Packing(cluster, configuration_of(policy).profiles, nodes, cluster.replicas, 1, TieBreak.NAME)
    assert packing.placement() == replayed(path, policy, **BY_NAME)


def running(dump, folder):
    """Bind the pods of a dump where the default scheduler puts them, and drop the others."""
    placed = scheduled_originals(dump.write(folder), "default")
    for pod in (pod for pod in dump.every("Pod") if not is_daemon(pod)):
        pod["spec"]["nodeName"], pod["status"]["phase"] = placed.get(key_of(pod)), "Running"
    dump.items = [item for item in dump.items if item["kind"] != "Pod" or item["spec"]["nodeName"]]
    return dump


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(120))
@pytest.mark.sample(3, release=8)
def test_every_size_is_valid_with_every_option(tmp_path, seed):
    drain, survive = bool(seed % 2), (None, "node", "zone")[seed // 2 % 3]
    dump = running(random_dump(seed), tmp_path) if drain else random_dump(seed)
    if survive == "zone" and len({node["metadata"]["labels"][ZONE] for node in dump.every("Node")}) < 2:
        with pytest.raises(InputError, match="no second zone"):
            ksched.capacity(["default"], dump.write(tmp_path), survive=survive, progress=False)
        return
    policy = POLICIES[seed // 6 % 3]
    found = ksched.capacity([policy], dump.write(tmp_path), drain=drain, survive=survive, progress=False)
    answer, pods = found.answers[policy], {key_of(pod): pod for pod in dump.every("Pod") if not is_daemon(pod)}
    nodes = list(map(Node.to_dict, answer.nodes))
    # Pods with volumes are drawn onto any node, and stay there if it breaks their constraints.
    moved = {key for key, pod in pods.items() if answer.placement.get(key) != pod["spec"].get("nodeName")}
    attaching = {answer.placement.get(key) for key in moved if "volumes" in pods[key]["spec"]}
    as_recorded = [f"{key} " for key in pods.keys() - moved]
    as_recorded += [f"{node.name} has too many volumes" for node in answer.nodes if node.name not in attaching]
    problems = violations(dump.items, nodes, answer.placement, afresh=not drain)
    assert [problem for problem in problems if drain or not problem.startswith(tuple(as_recorded))] == []
    assert pods.keys() - answer.placement.keys() == answer.unplaceable.keys()
    assert answer.value == (None if answer.unplaceable else len(nodes))
    assert sum(pool.lower_bound for pool in answer.pools.values()) <= answer.lower_bound <= len(nodes)
    assert all(pool.limit or not pool.needed for pool in answer.pools.values())
    kept = {node.name for node in answer.nodes}
    for key, pod in pods.items() if drain else ():
        assert answer.placement[key] == pod["spec"]["nodeName"] or pod["spec"]["nodeName"] not in kept
