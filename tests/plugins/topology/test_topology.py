"""Placement over several topology levels: against Kueue's own cases, against brute force, and with other policies."""

from __future__ import annotations

import os
from collections import Counter
from itertools import combinations
from pathlib import Path
from random import Random
from unittest.mock import patch

import numpy as np
import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.objects import ManifestWarning
from ksched.objects.kueue_labels import PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY, SLICE_LAYERS, SLICE_LEVEL, SLICE_SIZE
from ksched.objects.wellknown import GANG, GANG_MIN, HOSTNAME_LABEL
from ksched.testing import Cluster, make_node, make_pod
from ksched_plugins.topology.domains import Assignment, Constraint, Hierarchy
from tests.unit.experiments.small import S, columns, experiment_file, make_trace, run_one
from tests.unit.features.autoscaling.scenarios import played

KUEUE = Path(os.environ.get("KSCHED_DATA", ""), "kueue")
LEVELS = ["block", "rack", HOSTNAME_LABEL]


def kueue_cases():
    if not (KUEUE / "topology.yaml").exists():
        return [pytest.param(None, marks=pytest.mark.skip(reason="needs kueue/topology.yaml under KSCHED_DATA"))]
    cases = yaml.load((KUEUE / "topology.yaml").read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return [pytest.param(case, id=case["name"]) for case in cases]


def cluster_of(nodes, levels=LEVELS, **args):
    plugins = {"multiPoint": {"enabled": [{"name": "TopologyAware"}, {"name": "Coscheduling"}]}}
    config = [{"name": "TopologyAware", "args": {"levels": levels, **args}}]
    return Cluster(nodes, profile={"profiles": [{"plugins": plugins, "pluginConfig": config}]})


def gang(name, size, annotations=(), **fields):
    annotations = {GANG: name, GANG_MIN: str(size), **dict(annotations)}
    return [make_pod(f"{name}-{index}", annotations=annotations, **fields) for index in range(size)]


def placed(cluster, name):
    cluster.run(cluster.kernel.now + 10**9)
    nodes = (pod.spec.node_name for pod in cluster.pods().values() if pod.metadata.annotations.get(GANG) == name)
    return Counter(filter(None, nodes))


@pytest.mark.parametrize("case", kueue_cases())
def test_kueues_own_cases(case):
    nodes = [
        make_node(
            node["name"],
            cpu=None,
            memory=None,
            pods=None,
            resources={"pods": 0, **node["allocatable"]},
            labels=node["labels"],
            taints=[f"{one['key']}={one.get('value', '')}:{one['effect']}" for one in node.get("taints", ())],
            unschedulable=node.get("unschedulable", False),
        )
        for node in case["nodes"]
    ]
    labels = {node["name"]: node["labels"] for node in case["nodes"]}
    nodes = [node.replaced(metadata=node.metadata.replaced(labels=labels[node.name])) for node in nodes]
    by_host = {own.get(HOSTNAME_LABEL): name for name, own in labels.items()}
    cluster = cluster_of(nodes, case["levels"], mode="Balanced" if case["balanced"] else "BestFit")
    for number, pod in enumerate(case["running"]):
        cluster.apply(make_pod(f"p{number}", requests=pod["requests"], node_name=by_host.get(pod["node"], pod["node"])))
    container = {"name": "c", "image": "c", "resources": {"limits": case["requests"]}}
    fields = {"containers": [container], "node_selector": case["nodeSelector"]}
    tolerations = [f"{one['key']}={one['value']}" for one in case["tolerations"]]
    cluster.apply(gang("job", case["count"], case["annotations"], tolerations=tolerations, **fields))
    want, found = case["want"] or {"levels": case["levels"], "pods": {}}, Counter()
    for node, count in placed(cluster, "job").items():
        found["/".join(labels[node][level] for level in want["levels"])] += count
    assert found == want["pods"]


def hosts(**cpus):
    """Nodes named by block, rack and host: ``a1x``."""
    return [make_node(name, cpu=cpu, labels={"block": name[0], "rack": name[1]}) for name, cpu in cpus.items()]


NODES = {"a1x": 6, "a1y": 6, "a2x": 4, "a2y": 3, "b1x": 5, "b1y": 2, "b1z": 1}


@pytest.mark.parametrize(
    ("size", "asked", "mode", "expected"),
    [
        (7, {REQUIRED_TOPOLOGY: "rack"}, "BestFit", {"a2x": 4, "a2y": 3}),
        (8, {REQUIRED_TOPOLOGY: "rack"}, "BestFit", {"b1x": 5, "b1y": 2, "b1z": 1}),
        (13, {REQUIRED_TOPOLOGY: "rack"}, "BestFit", {}),
        (13, {PREFERRED_TOPOLOGY: "rack"}, "BestFit", {"a1x": 6, "a1y": 6, "a2y": 1}),
        (13, {PREFERRED_TOPOLOGY: "rack"}, "LeastFreeCapacity", {"a2x": 4, "a2y": 3, "a1x": 6}),
        (9, {PREFERRED_TOPOLOGY: "rack"}, "BestFit", {"a1x": 6, "a1y": 3}),
        (8, {PREFERRED_TOPOLOGY: "rack"}, "Balanced", {"a1x": 4, "a1y": 4}),
        (7, {}, "BestFit", {"b1z": 1, "b1y": 2, "a2y": 3, "a2x": 1}),
        (8, {REQUIRED_TOPOLOGY: "block", SLICE_LEVEL: "node", SLICE_SIZE: "4"}, "BestFit", {"a1x": 4, "a1y": 4}),
    ],
)
def test_modes_and_levels(size, asked, mode, expected):
    cluster = cluster_of(hosts(**NODES), mode=mode)
    cluster.apply(gang("job", size, asked, cpu=1))
    assert placed(cluster, "job") == expected


@pytest.mark.parametrize("seed", range(150))
def test_a_placement_is_valid_and_as_compact_as_brute_force_finds(seed):
    rng = Random(seed)
    paths = [(rng.choice("ab"), rng.choice("123"), f"n{number}") for number in range(rng.randint(1, 9))]
    hierarchy = Hierarchy(list(zip(*paths, strict=True)), [path[2] for path in paths])
    room, level = np.array([rng.randint(0, 6) for _ in paths]), rng.randrange(3)
    slices = rng.choice([(), ((2, 2),), ((max(level, 1), 3),)] + [((1, 4), (2, 2))] * (level < 2))
    kind, mode = rng.choice(["required", "preferred"]), rng.choice(["BestFit", "LeastFreeCapacity", "Balanced"])
    assignment = Assignment(hierarchy, room, Constraint(level, kind, slices))

    def sums(counts, depth):
        found = Counter()
        for path, count in zip(paths, counts.tolist(), strict=True):
            found[path[: depth + 1]] += count
        return [count for count in found.values() if count]

    if not slices:
        assert assignment.capacity == (max(sums(room, level), default=0) if kind == "required" else room.sum())
    for count in range(assignment.unit, assignment.capacity + 1, assignment.unit):
        counts = assignment.place(count, mode)
        assert counts.sum() == count and (counts <= room).all()
        assert all(pods % size == 0 for depth, size in slices for pods in sums(counts, depth))
        if kind == "required" or (mode != "Balanced" and not slices and max(sums(room, level)) >= count):
            assert len(sums(counts, level)) == 1
        if mode == "BestFit" and kind == "preferred" and not slices:
            blocks = sums(room, 0)
            fewest = next(n for n in (1, 2) if any(sum(some) >= count for some in combinations(blocks, n)))
            assert len(sums(counts, 0)) == fewest


@pytest.mark.parametrize(
    ("asked", "problem"),
    [
        ({REQUIRED_TOPOLOGY: "row"}, "'row' is not a topology level"),
        ({REQUIRED_TOPOLOGY: "rack", PREFERRED_TOPOLOGY: "rack"}, "more than one of"),
        ({REQUIRED_TOPOLOGY: "rack", SLICE_LEVEL: "block", SLICE_SIZE: "2"}, "is above its own level"),
        ({SLICE_LEVEL: "rack", SLICE_SIZE: "0"}, "a positive number"),
        ({SLICE_LEVEL: "rack", SLICE_SIZE: "3"}, "not a multiple of its slice size"),
        ({SLICE_LAYERS: "[4]"}, "must be JSON"),
        ({REQUIRED_TOPOLOGY: "node"}, "could hold all its pods, even if it were empty"),
    ],
)
def test_an_impossible_request_waits_with_its_reason(asked, problem):
    cluster = cluster_of(hosts(**NODES))
    cluster.apply(gang("job", 8, asked, cpu=1))
    assert not placed(cluster, "job")
    assert problem in cluster.pods()["default/job-0"].status.conditions[0].message


def test_a_held_gang_starts_when_its_rack_grows():
    cluster = cluster_of(hosts(a1x=2, a2x=2), required="rack")
    cluster.apply(gang("job", 4, cpu=1))
    assert not placed(cluster, "job")
    cluster.apply(hosts(a2y=2))
    assert placed(cluster, "job") == {"a2x": 2, "a2y": 2}


def test_a_later_member_joins_the_required_domain():
    cluster = cluster_of(hosts(a1x=2, a1y=3, a2x=1), required="rack")
    *first, late = gang("job", 3, {GANG_MIN: "2"}, cpu=1)
    cluster.apply(first)
    assert placed(cluster, "job") == {"a1x": 2}
    cluster.apply(late)
    assert placed(cluster, "job") == {"a1x": 2, "a1y": 1}


def test_a_leader_of_another_size_shares_the_rack_of_its_workers():
    cluster = cluster_of(hosts(a1x=1, a1y=1, a2x=2, a2y=3), required="rack")
    cluster.apply([*gang("job", 3, cpu=1)[:2], gang("job", 3, cpu=3)[2]])
    assert placed(cluster, "job") == {"a2x": 2, "a2y": 1}


def test_rules_choose_by_labels_and_size():
    rules = [{"labels": {"team": "a"}, "maxPods": 7, "required": "node"}]
    cluster = cluster_of(hosts(**NODES), rules=rules, preferred="rack")
    cluster.apply([*gang("small", 7, cpu=1, labels={"team": "a"}), *gang("large", 8, cpu=1, labels={"team": "a"})])
    assert (placed(cluster, "small"), len(placed(cluster, "large"))) == ({}, 3)


@pytest.mark.parametrize(
    ("args", "problem"),
    [
        ({"levels": []}, "give either 'levels'"),
        ({"levels": ["node", "rack"]}, "can only be the last"),
        ({"levels": ["rack", "ksched.dev/rack"]}, "named twice"),
        ({"required": "row"}, "not a topology level; the levels are block, rack"),
        ({"required": "rak"}, "did you mean 'rack'"),
        ({"required": "rack", "preferred": "rack"}, "not both"),
    ],
)
def test_wrong_arguments_are_refused(args, problem):
    with pytest.raises(InputError, match=problem):
        cluster_of(hosts(a1x=1), **args)


# -- in replays --------------------------------------------------------------------------------------------------------


def racks_trace(folder, jobs):
    """Two racks of two nodes, and jobs given as (submission, run time, pods). A pod fills a node."""
    pods = [
        {"workload_id": number, "index": index, "t_submit": submit * S, "run_us": length * S}
        for number, (submit, length, size) in enumerate(jobs)
        for index in range(size)
    ]
    make_trace(folder, pods, [{"rack": rack} for rack in "abab"], gangs=True)


def policy(*others, args=None, **own):
    return {
        "plugins": ["TopologyAware", *others],
        "args": {"TopologyAware": {"levels": ["rack"], **own}, **(args or {})},
    }


def starts(folder, jobs, chosen, **keys):
    racks_trace(folder, jobs)
    output = run_one(folder, {"mode": "timestamp", "estimates": "run-time", "expand": "pods"}, policy=chosen, **keys)
    return [(start / S, end / S) for _, start, end in sorted(columns(output, "jobs", "job", "t_start_us", "t_end_us"))]


BY_ROW = {"score": {"FirstFit": 1}}
FRAGMENTED = [(0, 100, 1), (0, 200, 1), (1, 10, 2)]
"""The first two jobs take a node of each rack."""


@pytest.mark.sample(2)
@pytest.mark.parametrize("full_model", [False, True])
@pytest.mark.parametrize(("kind", "expected"), [("required", (100, 110)), ("preferred", (1, 21))])
@pytest.mark.slow
def test_a_required_rack_costs_wait_and_a_preferred_one_speed(tmp_path, kind, expected, full_model):
    keys = {"run_time": {"span": {"rack": 0.5}}, "cluster": {"full_model": full_model}}
    assert starts(tmp_path, FRAGMENTED, policy(**{kind: "rack"}) | BY_ROW, **keys)[2] == expected


def test_a_missing_level_names_the_column_for_labels(tmp_path):
    with pytest.raises(InputError, match="a column 'labels' with values such as row=a"):
        starts(tmp_path, FRAGMENTED, policy(levels=["row", "rack"]))


@pytest.mark.slow
def test_preemption_frees_one_rack(tmp_path):
    """The victim resumes at once in the other rack."""
    chosen = policy("ShortestRemainingTime", required="rack") | BY_ROW
    assert starts(tmp_path, FRAGMENTED, chosen, job_overheads={"suspend": "0s"}) == [(0, 100), (0, 200), (1, 11)]


@pytest.mark.slow
def test_backfilling_keeps_the_reserved_rack(tmp_path):
    chosen = policy("Backfill", required="rack") | BY_ROW
    found = starts(tmp_path, [*FRAGMENTED, (2, 500, 1), (3, 500, 1)], chosen)
    assert [start for start, _ in found[2:]] == [100, 2, 110]


@pytest.mark.slow
def test_quota_and_topology_both_apply(tmp_path):
    groups = [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": 2}]}]}]
    queues = {"clusterQueues": {"all": {"resourceGroups": groups}}, "localQueues": {"*": "all"}}
    queues |= {"quotaCheckStrategy": "IgnoreUndeclared"}
    chosen = policy("Kueue", required="rack", args={"Kueue": queues})
    racks_trace(tmp_path, [(0, 10, 2), (0, 10, 2)])
    with patch("ksched_plugins.shares.kueue_submissions.owner_of", lambda pod, by: "team"):
        output = run_one(tmp_path, {"mode": "timestamp", "expand": "pods"}, policy=chosen)
    rows = columns(output, "pods", "t_scheduled_us", "node")
    assert sorted(rows) == [(0, "n0"), (0, "n2"), (10 * S, "n0"), (10 * S, "n2")]


@pytest.mark.slow
def test_the_report_counts_spanned_and_empty_domains(tmp_path):
    racks_trace(tmp_path, [(0, 100, 2), (150, 50, 1)])
    axes = {"policy": {"spread": BY_ROW, "racks": policy(required="rack")}}
    path = experiment_file(tmp_path, axes=axes, topology={"levels": ["rack", "node"]})
    assert CliRunner().invoke(app, ["run", str(path), "-j", "1", "-o", str(tmp_path / "out")]).exit_code == 0
    rows = ksched.results(tmp_path / "out", metrics=["domains_spanned", "empty_domains"]).set_index("policy")
    assert rows["domains_spanned.rack"].to_dict() == {"spread": 2, "racks": 1}
    assert rows["domains_spanned.node"].to_dict() == {"spread": 2, "racks": 2}
    assert rows["empty_domains.rack"].to_dict() == {"spread": (2 * 50 + 50) / 200, "racks": (100 + 2 * 50 + 50) / 200}
    assert CliRunner().invoke(app, ["report", str(tmp_path / "out"), "--no-figures"]).exit_code == 0
    assert "Domains per gang" in next((tmp_path / "out").rglob("*.html")).read_text()


# -- Kueue's manifests -------------------------------------------------------------------------------------------------

BLOCK, RACK = "cloud.provider.com/topology-block", "cloud.provider.com/topology-rack"


@pytest.mark.slow
def test_a_scenario_reads_a_topology_and_places_a_job_as_a_whole(tmp_path):
    levels = [{"nodeLabel": label} for label in LEVELS]
    topology = {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "Topology", "metadata": {"name": "t"}}
    container = {"name": "c", "image": "c", "resources": {"requests": {"cpu": 1}}}
    template = {
        "metadata": {"annotations": {REQUIRED_TOPOLOGY: "rack", "ksched.dev/containers": "{c: {run: 1m}}"}},
        "spec": {"containers": [container], "restartPolicy": "Never"},
    }
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}}
    job["spec"] = {"parallelism": 7, "completions": 7, "template": template}
    header = {
        "nodes": {name: {"cpu": cpu, "labels": {"block": name[0], "rack": name[1]}} for name, cpu in NODES.items()}
    }
    record = played(tmp_path, header, topology | {"spec": {"levels": levels}}, job)
    assert Counter(pod.node for pod in record.pods.values()) == {"a2x": 4, "a2y": 3}
    with pytest.warns(ManifestWarning, match="topology annotations .* have no effect"):
        played(tmp_path, header, job)
    groups = {"g": {"resources": {"cpu": 8}, "labels": {"block": "a", "rack": "1"}, "start": 1, "max": 2}}
    scaled = {"nodes": 0, "autoscaling": {"groups": groups, "scaler": "cluster-autoscaler"}}
    with pytest.warns(ManifestWarning, match="required-topology .* autoscalers add nodes for single pods"):
        played(tmp_path, scaled, topology | {"spec": {"levels": levels}}, job)
    with pytest.raises(InputError, match=r"play.yaml:\d+.*levels"):
        played(tmp_path, header, topology | {"spec": {"levels": []}}, job)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*never finishes", "ignore:.*are not added to pods")
@pytest.mark.parametrize(
    ("queues", "job", "pods", "blocks", "racks"),
    [
        ("", "required", 10, 1, 1),
        ("", "preferred", 40, 1, 2),
        ("", "unconstrained", 6, 1, 1),
        ("gpu-", "required", 10, 1, 1),
    ],
)
def test_kueues_examples(tmp_path, queues, job, pods, blocks, racks):
    folder = KUEUE / "topology-examples"
    if not folder.exists():
        pytest.skip("needs kueue/topology-examples under KSCHED_DATA")
    group = {"cloud.provider.com/node-group": "tas-group"}
    nodes = {f"n{i}": {"cpu": 12, "labels": {BLOCK: f"b{i % 2}", RACK: f"r{i % 4}", **group}} for i in range(8)}
    files = (f"sample-{queues}queues.yaml", f"sample-job-{job}.yaml")
    manifests = [one for name in files for one in yaml.safe_load_all((folder / name).read_text()) if one]
    record = played(tmp_path, {"nodes": nodes, "for": "1m"}, *manifests)
    used = [nodes[pod.node]["labels"] for pod in record.pods.values()]
    assert (len(used), len({one[BLOCK] for one in used}), len({one[RACK] for one in used})) == (pods, blocks, racks)
