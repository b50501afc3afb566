"""DaemonSets, topology rules and node labels in the decisions of both autoscalers."""

from __future__ import annotations

from collections import Counter

import pytest

from ksched.objects import Node
from ksched.objects.manifests import parse
from ksched.testing import make_pod
from tests.unit.features.autoscaling.scaled import Scaled
from tests.unit.features.autoscaling.scenarios import HOST, ZONE, affinity, bought, group, scaled, spread, workload

SIZES = {"small": group(4, 1), "big": group(8, 2.1)}
ZONES = {zone: group(4, 1, zone=zone) for zone in "abc"}
CRITICAL = {"priorityClassName": "system-node-critical"}
both = pytest.mark.parametrize("scaler", ["karpenter", "cluster-autoscaler"])


def places(record, name="app"):
    """The number of a workload's running pods in each group."""
    pods = [pod for pod in record.pods.values() if pod.workload == name and pod.ended_ns is None]
    return Counter((pod.node or "").rpartition("-")[0] for pod in pods)


@both
@pytest.mark.parametrize(
    ("daemon", "small", "expected"),
    [
        pytest.param({}, {}, "big", id="everywhere"),
        pytest.param({"nodeSelector": {"disk": "ssd"}}, {}, "small", id="selects other nodes"),
        pytest.param({"nodeSelector": {"disk": "ssd"}}, {"labels": {"disk": "ssd"}}, "big", id="selects this group"),
        pytest.param({}, {"taints": [{"key": "own"}]}, "small", id="does not tolerate"),
        pytest.param({"tolerations": [{"operator": "Exists"}]}, {"taints": [{"key": "own"}]}, "big", id="tolerates"),
    ],
)
def test_an_empty_group_counts_the_daemon_sets_that_would_run_on_it(tmp_path, scaler, daemon, small, expected):
    app = workload("app", 3.5, 1, tolerations=[{"key": "own", "operator": "Exists"}])
    groups = SIZES | {"small": SIZES["small"] | small}
    record = scaled(tmp_path, groups, scaler, workload("agent", 1, **CRITICAL, **daemon), app)
    assert bought(record) == places(record) == {expected: 1}


@both
@pytest.mark.slow
def test_starting_nodes_count_their_daemon_sets(tmp_path, scaler):
    later = [{"at": "20s"}, workload("other", 2, 1)]
    groups = {"small": group(4, 1, start_up="5m")}
    record = scaled(
        tmp_path, groups, scaler, workload("agent", 1, **CRITICAL), workload("app", 2, 1), *later, span="6m"
    )
    assert bought(record) == {"small": 2}


@pytest.mark.slow
def test_consolidation_counts_the_daemon_sets_of_the_replacement(tmp_path):
    groups = SIZES | {"big": SIZES["big"] | {"start": 1}}
    for cpu, nodes in ((3.5, {"big": 1}), (3, {"big": 1, "small": 1})):
        record = scaled(tmp_path, groups, "karpenter", workload("agent", 1, **CRITICAL), workload("app", cpu, 1))
        assert bought(record) == nodes


@pytest.mark.parametrize(("ignore", "left"), [(False, 2), (True, 1)])
def test_daemon_sets_can_be_left_out_of_the_utilization(tmp_path, ignore, left):
    scaler = {"kind": "cluster-autoscaler", "ignore_daemonsets_utilization": ignore}
    manifests = workload("agent", 2), workload("app", 0.75, 2)
    record = scaled(tmp_path, {"small": group(4, 1, start=2)}, scaler, *manifests, span="15m")
    assert sum(node.present[-1][1] is None for node in record.nodes.values()) == left, "2.75 / 4, or 0.75 / 2"


@pytest.mark.parametrize(
    ("rules", "replicas", "cpu", "expected"),
    [
        pytest.param(spread("app"), 4, 1, [1, 1, 2], id="zones"),
        pytest.param(spread("app", maxSkew=3), 3, 3, [1, 1, 1], id="the emptiest zone first"),
        pytest.param(spread("app", whenUnsatisfiable="ScheduleAnyway"), 3, 1, [1, 1, 1], id="preferred"),
        pytest.param(spread("app", "rack", whenUnsatisfiable="ScheduleAnyway"), 3, 1, [3], id="preference dropped"),
        pytest.param(affinity("podAntiAffinity", "app", ZONE), 3, 1, [1, 1, 1], id="anti-affinity"),
        pytest.param(affinity("podAffinity", "app", ZONE), 3, 3, [3], id="affinity"),
    ],
)
def test_karpenter_counts_every_zone_that_it_could_buy_in(tmp_path, rules, replicas, cpu, expected):
    record = scaled(tmp_path, ZONES, "karpenter", workload("app", cpu, replicas, **rules))
    assert sorted(places(record).values()) == expected
    assert all(node.present[-1][1] is None for node in record.nodes.values()), "consolidation keeps them"


def test_karpenter_can_ignore_preferences(tmp_path):
    app = workload("app", 1, 3, **spread("app", whenUnsatisfiable="ScheduleAnyway"))
    assert bought(scaled(tmp_path, ZONES, {"kind": "karpenter", "preference_policy": "Ignore"}, app)) == {"a": 1}


def test_karpenter_assumes_that_there_is_always_another_hostname(tmp_path):
    app = workload("app", 0.5, 4, **spread("app", HOST, maxSkew=2))
    assert bought(scaled(tmp_path, SIZES, "karpenter", app)) == {"small": 2}


@pytest.mark.parametrize(("fields", "zones"), [({}, 1), ({"minDomains": 3}, 3)])
def test_the_cluster_autoscaler_counts_only_zones_with_nodes(tmp_path, fields, zones):
    record = scaled(tmp_path, ZONES, "cluster-autoscaler", workload("app", 1, 3, **spread("app", **fields)))
    assert len(bought(record)) == len(places(record)) == zones


@both
@pytest.mark.parametrize("key", [HOST, ZONE])
def test_pods_that_repel_each_other_get_a_node_each(tmp_path, scaler, key):
    record = scaled(tmp_path, ZONES, scaler, workload("app", 1, 3, **affinity("podAntiAffinity", "app", key)))
    assert bought(record).total() == 3 and "" not in places(record)


def test_a_claim_grows_only_to_a_group_that_suits_its_earlier_pods():
    cluster = Scaled({"a": group(4, 1, zone="a"), "b": group(8, 1.5, zone="b")}, scaler="karpenter")
    cluster.add("fixed", cpu=3, node_selector={ZONE: "a"}, affinity=affinity("podAntiAffinity", "x", HOST)["affinity"])
    cluster.add("free", cpu=2)
    cluster.run(5)
    assert [machine.group for machine in cluster.cloud.machines] == ["a", "a"]


def test_a_node_is_kept_for_a_pending_pod_that_fits_on_it():
    cluster = Scaled({"small": group(4, 1)}, scaler="karpenter")
    pod = make_pod("p", cpu=1, schedulingGates=[{"name": "example.com/wait"}])
    cluster.cluster.client.create(pod)
    cluster.run(1)
    refused = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
    status = parse(pod.to_dict() | {"status": refused}).status
    cluster.cluster.client.patch(
        type(pod), "default", "p", lambda now: now.replaced(status=status), subresource="status"
    )
    cluster.run(600)
    assert [(machine.name, machine.returned) for machine in cluster.cloud.machines] == [("small-0", None)]


def test_a_pod_that_is_bound_during_a_drain_is_evicted_before_the_node_goes():
    cluster = Scaled({"small": group(4, 1, start=1)}, scaler="karpenter")
    cluster.run(26)
    cluster.add("late", cpu=1, node_name="small-0")
    cluster.run(120)
    assert cluster.evicted == ["late"] and cluster.places == {"late": "small-1"}


def test_nodes_of_groups_carry_the_labels_of_a_cloud_provider():
    groups = {
        "m5.large": group(2, 1, min=1, zone="us-east-1a"),
        "cheap": group(2, 1, min=1, labels={"karpenter.sh/capacity-type": "spot", "kubernetes.io/arch": "arm64"}),
    }
    usual, cheap = (
        node.metadata.labels
        for node in sorted(Scaled(groups, scaler="karpenter")._every(Node), key=lambda node: node.name, reverse=True)
    )
    assert usual.items() >= {
        (HOST, "m5.large-0"),
        ("kubernetes.io/os", "linux"),
        ("node.kubernetes.io/instance-type", "m5.large"),
        ("topology.kubernetes.io/region", "us-east-1"),
        ("karpenter.sh/nodepool", "default"),
        ("karpenter.sh/capacity-type", "on-demand"),
    }
    assert (cheap["karpenter.sh/capacity-type"], cheap["beta.kubernetes.io/arch"]) == ("spot", "arm64")
    assert "karpenter.sh/nodepool" not in Scaled(groups).cloud.node("cheap", "x").metadata.labels


def test_requests_that_admission_adds_to_daemon_set_pods_count(tmp_path):
    limits = {"limits": [{"type": "Container", "defaultRequest": {"cpu": 1}}]}
    defaults = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "defaults"}, "spec": limits}
    agent = workload("agent", 1, **CRITICAL)
    del agent["spec"]["template"]["spec"]["containers"][0]["resources"]
    groups = SIZES | {"system": group(1, 9, min=1)}
    record = scaled(tmp_path, groups, "karpenter", defaults, agent, {"at": "1m"}, workload("app", 3.5, 1))
    assert bought(record) == {"system": 1, "big": 1}
