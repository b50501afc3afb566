"""Kueue with a topology: quota comes with nodes, and preemption frees a domain."""

from __future__ import annotations

from random import Random

import pytest

from ksched.objects.kueue_labels import PRIORITY_CLASS, REQUIRED_TOPOLOGY, UNCONSTRAINED_TOPOLOGY
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.sim import SECOND
from tests.plugins.shares.test_kueue_manifests import QUEUE, Played, job, kueue, pod, quota, service, template

pytestmark = pytest.mark.slow
RACK = {REQUIRED_TOPOLOGY: "rack"}


def header(cpu=1, span="30m", **changed):
    """Two racks, a and b, of two nodes."""
    nodes = {name: {"cpu": cpu, "labels": {"pool": "f", "rack": name[0]}} for name in ("a0", "a1", "b0", "b1")}
    return {"nodes": {name: node | changed.get(name, {}) for name, node in nodes.items()}, "for": span}


def flavor(name, topology="t"):
    return kueue("ResourceFlavor", name, {"nodeLabels": {"pool": name}, "topologyName": topology})


def cluster_queue(name, groups, **spec):
    preemption = {"withinClusterQueue": "LowerPriority", "reclaimWithinCohort": "Any"}
    spec = {"namespaceSelector": {}, "resourceGroups": groups, "preemption": preemption, **spec}
    return [kueue("ClusterQueue", name, spec), kueue("LocalQueue", name, {"clusterQueue": name})]


COMMON = [
    kueue("Topology", "t", {"levels": [{"nodeLabel": "rack"}, {"nodeLabel": HOSTNAME_LABEL}]}),
    *(kueue("WorkloadPriorityClass", f"p{value}", value=value) for value in range(10)),
]


def queues(cpu=1000):
    return [*COMMON, flavor("f"), *cluster_queue("q", quota(cpu))]


def work(name, pods, priority, asks=None, *, on=None, queue="q", run="10m", completions=None, **spec):
    if on is not None:
        spec["nodeSelector"] = {HOSTNAME_LABEL: on}
    labels = {QUEUE: queue, PRIORITY_CLASS: f"p{priority}"}
    return job(name, pods, labels, pod=template(annotations=asks, run=run, **spec), completions=completions or pods)


def nodes_of(played, name):
    return sorted(one.node for one in played.pods if one.key.startswith(f"default/{name}-") and one.node)


def preempted(played):
    """The jobs with a pod that ran for less than its ten minutes."""
    ended = (one for one in played.pods if one.bound_ns is not None and one.ended_ns is not None)
    short = (one for one in ended if one.ended_ns - one.bound_ns < 590 * SECOND)
    return sorted({one.key.partition("/")[2].rpartition("-")[0] for one in short})


def one_on_each(*priorities, **more):
    pairs = zip(("a0", "a1", "b0", "b1"), priorities, strict=True)
    return [work(node, 1, priority, on=node, **more) for node, priority in pairs if priority is not None]


@pytest.mark.sample(3)
@pytest.mark.parametrize("cpu", [4, 1000])
@pytest.mark.parametrize(
    "policy", [{}, {"plugins": ["Fifo"]}, {"plugins": ["Backfill"]}, {"args": {"Kueue": {"fairSharing": {}}}}]
)
def test_preemption_frees_one_rack_and_spares_lower_priorities_elsewhere(tmp_path, cpu, policy):
    steps = [*one_on_each(1, 8, 2, 3), {"at": "1m"}, work("urgent", 2, 5, RACK)]
    played = Played(tmp_path, header() | {"policy": policy}, *queues(cpu), *steps)
    assert (played.starts("urgent"), nodes_of(played, "urgent")) == ([1, 1], ["b0", "b1"])
    assert (preempted(played), played.warnings) == (["b0", "b1"], "")


@pytest.mark.parametrize(("pods", "starts"), [(2, [10, 10]), (3, [])])
def test_nobody_is_evicted_for_a_job_that_would_not_fit(tmp_path, pods, starts):
    played = Played(tmp_path, header(), *queues(4), *one_on_each(1, 8, 1, 8), {"at": "1m"}, work("x", pods, 5, RACK))
    assert (played.starts("x"), preempted(played)) == (starts, [])


def test_a_job_without_nodes_holds_no_quota(tmp_path):
    played = Played(tmp_path, header(), *queues(3), work("wide", 3, 5, RACK), work("small", 2, 1, RACK))
    assert (played.starts("wide"), played.starts("small")) == ([], [0, 0])


def test_a_queue_reclaims_a_rack_from_a_borrower(tmp_path):
    cohort = [one for name in "qr" for one in cluster_queue(name, quota(2), cohortName="all")]
    steps = [*one_on_each(1, 2, 3, None, queue="r"), {"at": "1m"}, work("own", 2, 0, RACK)]
    played = Played(tmp_path, header(), *COMMON, flavor("f"), *cohort, *steps)
    # Without a0, its queue no longer borrows, so Kueue's heuristic stops although evicting b0 would have helped.
    assert (played.starts("own"), preempted(played)) == ([10, 10], [])
    steps = [*one_on_each(3, 2, 1, None, queue="r"), *steps[-2:]]
    played = Played(tmp_path, header(), *COMMON, flavor("f"), *cohort, *steps)
    assert (played.starts("own"), preempted(played)) == ([1, 1], ["b0"])


def test_a_victim_that_terminates_slowly_costs_no_second_victim(tmp_path):
    slow = {"ksched.dev/containers": "{c: {run: 10m, stop: 2m}}"}
    low = one_on_each(1, 2, 3, 4, asks=slow, terminationGracePeriodSeconds=300)
    steps = [*low, {"at": "1m"}, work("urgent", 2, 5, RACK), {"at": "2m"}, work("later", 1, 0)]
    played = Played(tmp_path, header(), *queues(), *steps)
    assert (played.starts("urgent"), preempted(played)) == ([3, 3], ["a0", "a1"])
    assert played.starts("later")[0] >= 10


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "workloads",
    [
        [work("s", 3, 1)],
        [work("s", 3, 1, completions=6)],
        [service("Deployment", 3)],
        [service("StatefulSet", 3)],
        [pod(f"s-{number}", {QUEUE: "q"}) for number in range(3)],
    ],
)
def test_workloads_without_annotations_are_packed(tmp_path, workloads):
    assert len(set(nodes_of(Played(tmp_path, header(4), *queues(), *workloads), "s"))) == 1


def test_a_job_without_annotations_starts_as_a_whole_and_preempts(tmp_path):
    steps = [*one_on_each(1, 8, 8, None), {"at": "1m"}, work("three", 3, 4), {"at": "2m"}, work("two", 2, 5)]
    played = Played(tmp_path, header(), *queues(), *steps)
    assert (played.starts("two"), played.starts("three")) == ([2, 2], [12, 12, 12])
    assert preempted(played)[0] == "a0"


def test_later_pods_of_a_job_take_the_places_of_earlier_ones(tmp_path):
    steps = [work("long", 2, 1, RACK, completions=6, run="2m"), {"at": "1m"}, work("wide", 3, 1)]
    played = Played(tmp_path, header(), *queues(), *steps)
    assert (played.starts("long"), played.starts("wide")) == ([0, 0, 2, 2, 4, 4], [6, 6, 6])
    assert (nodes_of(played, "long"), played.warnings) == (["a0"] * 3 + ["a1"] * 3, "")


def two_flavors(second):
    groups = [{"flavors": [quota(9, name)[0]["flavors"][0] for name in "fg"]}]
    nodes = header(**{name: {"labels": {"pool": "g", "rack": "b"}} for name in ("b0", "b1")})
    return [nodes, *COMMON, flavor("f"), second, *cluster_queue("q", groups)]


def test_the_next_flavor_is_tried_if_the_nodes_of_the_first_are_full(tmp_path):
    played = Played(tmp_path, *two_flavors(flavor("g")), work("x", 2, 1, RACK), work("z", 2, 1, RACK))
    assert (played.starts(), nodes_of(played, "x"), nodes_of(played, "z")) == ([0] * 4, ["a0", "a1"], ["b0", "b1"])


def test_in_a_mixed_queue_the_annotation_decides_between_the_flavors(tmp_path):
    jobs = [work("plain", 1, 1), work("x", 2, 1, {UNCONSTRAINED_TOPOLOGY: "true"}), work("z", 1, 1, RACK)]
    played = Played(tmp_path, *two_flavors(flavor("g", None)), *jobs)
    assert [nodes_of(played, name)[0][0] for name in ("plain", "x", "z")] == ["b", "a", "a"]
    assert played.starts("z") == [10]


def test_a_job_starts_when_a_pod_outside_kueue_ends(tmp_path):
    others = [pod(name, {}, nodeName=name, run="3m") for name in ("a0", "b0")]
    assert Played(tmp_path, header(), *queues(), *others, {"at": "1m"}, work("x", 2, 1, RACK)).starts("x") == [3, 3]


def test_flavors_without_a_topology_name_get_a_warning(tmp_path):
    played = Played(
        tmp_path, header(), *COMMON, flavor("f", None), *cluster_queue("q", quota(9)), work("x", 2, 1, RACK)
    )
    assert played.starts() == [0, 0] and "give the ResourceFlavors a topologyName" in played.warnings


def as_node(name, cpu, labels, **spec):
    metadata, status = {"name": name, "labels": labels}, {"allocatable": {"cpu": cpu, "memory": "8Gi", "pods": 9}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status}


@pytest.mark.sample(5)
@pytest.mark.parametrize(("asks", "pods", "names"), [(None, 1, "a0 a1 b0 b1"), (RACK, 2, "a0 b0"), (None, 3, "a0 b0")])
@pytest.mark.parametrize(
    ("node", "reason"),
    [
        (
            {"taints": [{"key": "gpu", "value": "yes", "effect": "NoSchedule"}]},
            "had the untolerated taint gpu=yes:NoSchedule",
        ),
        ({"unschedulable": True}, "were cordoned"),
        ({"labels": {"pool": "f", "rack": "c", "disk": "hdd"}}, "did not match its node selector"),
        ({"labels": {"pool": "other", "rack": "a"}}, "lacked the labels pool=f"),
        ({"labels": {"pool": "f"}}, "level"),
    ],
)
def test_the_reason_names_what_excludes_the_nodes(tmp_path, asks, pods, names, node, reason):
    term = {"matchExpressions": [{"key": "disk", "operator": "DoesNotExist"}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    nodes = header(span="1m", **dict.fromkeys(names.split(), node))
    manifests = [as_node(name, **one) for name, one in nodes.pop("nodes").items()]
    played = Played(tmp_path, nodes, *manifests, *queues(), work("x", pods, 1, asks, affinity=affinity))
    assert not played.starts() and reason in played.reasons


def test_a_job_starts_when_a_cordon_is_lifted(tmp_path):
    labels = {"pool": "f", "rack": "a"}
    steps = [as_node("a0", 1, labels, unschedulable=True), work("x", 1, 1), {"at": "2m"}]
    played = Played(tmp_path, {"for": "5m"}, *queues(), *steps, as_node("a0", 1, labels, unschedulable=False))
    assert played.starts() == [2]


def test_a_workload_that_loses_its_nodes_before_it_starts_returns_its_quota(tmp_path):
    delay = {"CarbonDelay": {"intensity": [500, 0], "stepSeconds": 300, "maxDelaySeconds": 2000}}
    policy = {"policy": {"plugins": ["CarbonDelay"], "args": delay}}
    others = [pod(name, {}, nodeName=name, run="20m") for name in ("a0", "b0")]
    steps = [work("x", 2, 1, RACK), {"at": "1m"}, *others, {"at": "2m"}, work("z", 1, 0)]
    played = Played(tmp_path, header() | policy, *queues(2), *steps)
    assert (played.starts("x"), played.starts("z")) == ([21, 21], [5])


@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(12))
def test_every_eviction_lets_a_job_of_higher_priority_start(tmp_path, seed):
    rng, steps, priority = Random(seed), [], {}
    for number in range(8):
        priority[f"j{number}"] = rng.randrange(10)
        steps += [{"at": f"{number + 1}m"}, work(f"j{number}", rng.randint(1, 4), priority[f"j{number}"], RACK)]
    options = header(2, "2h") | ({"cluster": {"preset": "realistic"}} if seed % 2 else {})
    played = Played(tmp_path, options, *queues(rng.choice([6, 8, 1000])), *steps)
    ran = [(one.key[8:10], one.bound_ns // SECOND, one.ended_ns // SECOND) for one in played.pods if one.node]
    assert {name for name, start, end in ran if end - start >= 599} == set(priority)
    for victim, start, end in ran:
        starters = [name for name, other, _ in ran if end <= other <= end + 5 and priority[name] > priority[victim]]
        assert end - start >= 599 or starters
