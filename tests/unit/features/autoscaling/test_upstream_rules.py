"""Rules of the cluster-autoscaler's scale-down and of Karpenter's disruption that change what a run costs."""

from __future__ import annotations

import pytest

from ksched.features.autoscaling.cluster_autoscaler.autoscaler import SCALE_UP_DELAY
from ksched.features.autoscaling.cluster_autoscaler.scale_down import CANDIDATE, SAFE_TO_EVICT
from ksched.features.autoscaling.karpenter.packing import Packing
from ksched.features.autoscaling.karpenter.termination import DO_NOT_DISRUPT
from ksched.objects import ManifestWarning, Node
from ksched.objects.manifests import parse
from ksched.objects.wellknown import ZONE_LABEL
from ksched.sim import SECOND
from ksched.testing import make_node
from tests.unit.features.autoscaling.scaled import Scaled
from tests.unit.features.autoscaling.scenarios import bought, group, scaled, workload

MINUTE = 60
OTHER = [make_node("other", cpu=8)]


def autoscaler(start=1, nodes=OTHER, **options):
    return Scaled({"a": group(4, 1, start=start)}, nodes=nodes, scaler={"kind": "cluster-autoscaler", **options})


def karpenter(groups=None, nodes=OTHER, **pool):
    scaler = {"kind": "karpenter", "pools": {"default": pool}}
    return Scaled(groups or {"a": group(4, 1, start=1)}, nodes=nodes, scaler=scaler)


def soft_tainted(cluster):
    return [
        node.name for node in cluster.cluster.objects(Node).values() if CANDIDATE in [t.key for t in node.spec.taints]
    ]


def add_budget(cluster, name="b", allowed=1, **spec):
    spec = {"selector": {"matchLabels": {"app": "x"}}, **(spec or {"maxUnavailable": 1})}
    budget = parse({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name}, "spec": spec})
    client = cluster.cluster.client
    client.create(
        budget,
        lambda made, error: client.update_status(
            made.replaced(status=made.status.replaced(disruptions_allowed=allowed, observed_generation=1))
        ),
    )


# -- cluster-autoscaler ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("count", "tainted"), [(10, ["a-0"]), (0, [])])
def test_an_unneeded_node_has_a_soft_taint_until_it_is_needed(count, tainted):
    cluster = autoscaler(max_bulk_soft_taint_count=count)
    cluster.run(15)
    assert soft_tainted(cluster) == tainted
    cluster.add("p", cpu=3, node_name="a-0")
    cluster.run(25)
    assert soft_tainted(cluster) == []


def test_ten_nodes_are_tainted_in_each_scan():
    cluster, counts = autoscaler(start=15), []
    for time in (11, 21):
        cluster.run(time)
        counts.append(len(soft_tainted(cluster)))
    assert counts == [10, 15]


def test_a_node_waits_for_a_pod_that_is_safe_on_completion_and_then_goes_at_once():
    cluster = autoscaler()
    cluster.add("p", cpu=1, node_name="a-0", owned=False, annotations={SAFE_TO_EVICT: "on-completion"})
    cluster.run(30 * MINUTE)
    assert (cluster.places, soft_tainted(cluster)) == ({"p": "a-0"}, ["a-0"])
    cluster.delete("p")
    cluster.run(30 * MINUTE + 20)
    assert cluster.nodes == ["other"]


def test_a_system_pod_blocks_for_an_hour():
    cluster = autoscaler()
    cluster.add("p", namespace="kube-system", cpu=1, node_name="a-0")
    cluster.run(69 * MINUTE)
    assert "a-0" in cluster.nodes
    cluster.run(77 * MINUTE)
    assert cluster.places == {"p": "other"}


def test_unneeded_nodes_share_a_disruption_budget():
    cluster = autoscaler(start=2)
    add_budget(cluster)
    for number in (0, 1):
        cluster.add(f"p{number}", cpu=1, node_name=f"a-{number}", labels={"app": "x"})
    cluster.run(MINUTE)
    assert len(soft_tainted(cluster)) == 1


def test_expendable_pods_do_not_count_as_utilisation():
    cluster = autoscaler(nodes=())
    cluster.add("p", cpu=4, priority=-20, owned=False)
    cluster.run(12 * MINUTE)
    assert cluster.nodes == []


def test_nodes_with_gpus_have_a_threshold_of_their_own():
    groups = {"a": {"resources": {"cpu": 4, "nvidia.com/gpu": 4}, "max": 1, "start": 1}}
    for threshold, stays in ((0.2, True), (0.25, False)):
        scaler = {"kind": "cluster-autoscaler", "scale_down_gpu_utilization_threshold": threshold}
        cluster = Scaled(groups, nodes=[make_node("other", resources={"nvidia.com/gpu": 4})], scaler=scaler)
        container = {"name": "c", "image": "c", "resources": {"limits": {"nvidia.com/gpu": 1}}}
        cluster.add("p", node_name="a-0", containers=[container])
        cluster.run(MINUTE)
        assert soft_tainted(cluster) == ([] if stays else ["a-0"])


@pytest.mark.parametrize(("option", "annotation"), [("2m", "10s"), ("10s", "2m")])
def test_the_longer_of_two_delays_puts_off_a_scale_up(option, annotation):
    cluster = autoscaler(start=0, nodes=(), new_pod_scale_up_delay=option)
    cluster.add("p", cpu=1, annotations={SCALE_UP_DELAY: annotation})
    cluster.run(5 * MINUTE)
    assert [machine.ordered for machine in cluster.cloud.machines] == [130 * SECOND]


# -- Karpenter ------------------------------------------------------------------------------------------------------


def test_every_candidate_is_tried_although_the_budget_allows_one():
    cluster = karpenter({"l": group(16, 4, start=1), "m": group(8, 2, start=1), "s": group(2, 0.5)}, nodes=())
    cluster.add("full", cpu=16, node_name="l-0")
    cluster.add("little", cpu=1, node_name="m-0")
    cluster.run(5 * MINUTE)
    assert cluster.nodes == ["l-0", "s-0"]


@pytest.mark.parametrize(("value", "minutes"), [("20m", 20), ("0s", 0), ("false", 0)])
def test_a_duration_protects_a_pod_for_that_long(value, minutes):
    cluster = karpenter()
    cluster.add("p", cpu=1, node_name="a-0", annotations={DO_NOT_DISRUPT: value})
    cluster.run(60 * MINUTE)
    assert minutes * MINUTE < cluster.cloud.machines[0].returned / SECOND < (minutes + 1) * MINUTE


@pytest.mark.parametrize(
    ("value", "grace", "returned"), [("true", None, None), ("30m", None, 30), ("true", "5m", 15), ("12m", "5m", 12)]
)
def test_an_expired_node_waits_for_protected_pods_up_to_its_grace_period(value, grace, returned):
    cluster = karpenter(nodes=(), expire_after="10m", termination_grace_period=grace, consolidate_after="Never")
    cluster.add("kept", cpu=1, owned=False, annotations={DO_NOT_DISRUPT: value})
    cluster.add("plain", cpu=1, owned=False)
    cluster.run(11 * MINUTE)
    assert cluster.places == {"kept": "a-0"}
    cluster.run(60 * MINUTE)
    time = cluster.cloud.machines[0].returned
    assert (time and round(time / SECOND / MINUTE - 0.01)) == returned


def test_no_machine_is_bought_for_a_protected_pod_of_an_expired_node():
    cluster = karpenter(nodes=(), expire_after="10m")
    cluster.add("kept", cpu=1, annotations={DO_NOT_DISRUPT: "true"})
    cluster.run(30 * MINUTE)
    assert len(cluster.cloud.machines) == 1


@pytest.mark.parametrize(("cpu", "evicted"), [(4, []), (100, ["p"])])
def test_a_pending_pod_fails_a_validation_only_if_it_needs_a_machine(cpu, evicted):
    cluster = karpenter(nodes=[make_node("other", cpu=2)])
    cluster.add("p", cpu=1, node_name="a-0")
    cluster.run(24.5)  # its batch is still open at the validation, after 10 + 15 s
    cluster.add("pending", cpu=cpu)
    cluster.run(30)
    assert cluster.evicted == evicted


def test_a_whole_polling_period_follows_a_failed_validation():
    cluster = karpenter()
    cluster.add("p", cpu=1, node_name="a-0")
    cluster.run(20)
    cluster.add("protected", cpu=1, node_name="a-0", annotations={DO_NOT_DISRUPT: "true"})
    cluster.run(26)
    cluster.delete("protected")
    cluster.run(25 + 10 + 15 - 1)
    assert cluster.evicted == []
    cluster.run(25 + 10 + 15 + 1)
    assert cluster.evicted == ["p"]


def test_a_validation_draws_its_own_zone_and_launches_the_proposed_one(monkeypatch):
    chosen = []
    choose = Packing.choose

    def record_choice(*arguments):
        chosen.append(choose(*arguments))
        return chosen[-1]

    monkeypatch.setattr(Packing, "choose", record_choice)
    groups = {zone: group(4, 1, zone=zone) for zone in "abcdefgh"}
    cluster = karpenter(groups | {"old": group(8, 2, zone="a", start=1)}, nodes=())
    spread = {"maxSkew": 1, "topologyKey": ZONE_LABEL, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    cluster.add("p", cpu=1, node_name="old-0", topologySpreadConstraints=[spread])
    cluster.run(26)
    proposed, validated = chosen
    assert proposed != validated
    assert [machine.group for machine in cluster.cloud.upcoming()] == [proposed]


def test_critical_pods_are_evicted_last():
    cluster = karpenter(expire_after="1m", consolidate_after="Never")
    cluster.add("dns", cpu=1, node_name="a-0", priorityClassName="system-cluster-critical")
    cluster.add("web", cpu=1, node_name="a-0")
    cluster.run(3 * MINUTE)
    assert cluster.evicted == ["web", "dns"]


def test_a_pod_with_two_budgets_keeps_its_node():
    cluster = karpenter()
    add_budget(cluster, "one")
    add_budget(cluster, "two")
    cluster.add("p", cpu=1, node_name="a-0", labels={"app": "x"})
    cluster.run(5 * MINUTE)
    assert not cluster.cluster.objects(Node)["a-0"].spec.taints


def test_a_node_within_consolidate_after_takes_no_pods_from_a_consolidation():
    cluster = karpenter({"a": group(4, 1, start=2)}, nodes=(), consolidate_after="5m")
    cluster.add("long", "short", cpu=3)
    cluster.run(10 * MINUTE)
    home = cluster.places["long"]
    cluster.delete("short")
    cluster.run(15 * MINUTE)
    assert len(cluster.nodes) == 2
    cluster.run(15 * MINUTE + 30)
    assert (cluster.nodes, cluster.evicted) == ([home], [])


def test_a_node_takes_pods_from_a_consolidation_once_consolidate_after_has_passed():
    cluster = karpenter({"a": group(4, 1, start=2)}, nodes=(), consolidate_after="5m")
    cluster.add("p", cpu=1, node_name="a-0")
    cluster.run(4 * MINUTE)
    cluster.add("q", cpu=1, node_name="a-1")
    cluster.run(9 * MINUTE)
    assert cluster.evicted == []
    cluster.run(11 * MINUTE)
    assert (len(cluster.nodes), len(cluster.evicted)) == (1, 1)


@pytest.mark.parametrize(("capacity_type", "node"), [("spot", "big-0"), ("on-demand", "small-0")])
def test_a_spot_node_is_not_replaced_by_another(capacity_type, node):
    label = "karpenter.sh/capacity-type"
    groups = {"big": group(8, 2, start=1, labels={label: capacity_type}), "small": group(2, 1, labels={label: "spot"})}
    cluster = karpenter(groups, nodes=())
    cluster.add("p", cpu=1)
    cluster.run(5 * MINUTE)
    assert cluster.nodes == [node]


@pytest.mark.slow
def test_the_node_for_a_job_is_kept_during_its_back_off(tmp_path):
    template = workload("work", 0.25, 1, restartPolicy="Never")["spec"]["template"]
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"}}
    job["spec"] = {"parallelism": 5, "completions": 5, "backoffLimit": 50, "template": template}
    groups = {"big": group(8, 4, start=1), "small": group(2, 1)}
    with pytest.warns(ManifestWarning, match="never finishes"):
        record = scaled(tmp_path, groups, "karpenter", job, span="20m")
    assert bought(record) == {"big": 1, "small": 1}
    assert [pod.node for pod in record.pods.values() if pod.ended_ns is None] == ["small-0"] * 5


@pytest.mark.parametrize(
    ("scaler", "key", "value", "warning"),
    [
        ("karpenter", DO_NOT_DISRUPT, "1d", "its value must be"),
        ("karpenter", "karpenter.sh/do-not-evict", "true", "is not modelled"),
        ("cluster-autoscaler", SAFE_TO_EVICT, "False", "its value must be"),
        ("cluster-autoscaler", "autoscaling.x-k8s.io/consume-provisioning-request", "r", "is not modelled"),
    ],
)
def test_an_annotation_without_effect_gets_a_warning(tmp_path, scaler, key, value, warning):
    web = workload("web", 1, 1)
    web["spec"]["template"]["metadata"]["annotations"] = {key: value}
    with pytest.warns(ManifestWarning, match=f"{key} .*{warning}"):
        scaled(tmp_path, {"a": group(2, 1)}, scaler, web, span="1m")
