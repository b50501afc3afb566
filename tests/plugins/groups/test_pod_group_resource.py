"""Coscheduling with the PodGroup and the scheduler configuration of scheduler-plugins."""

from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.experiments.inspection.manifests.explain import explain_objects
from ksched.framework import load_configuration
from ksched.objects import parse
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from tests.plugins.shares.test_kueue_manifests import Played, pod

LABEL = "scheduling.x-k8s.io/pod-group"


def profile(*, sorts=True, **args):
    plugins = {"multiPoint": {"enabled": [{"name": "Coscheduling"}]}}
    if sorts:
        plugins["queueSort"] = {"enabled": [{"name": "Coscheduling"}], "disabled": [{"name": "*"}]}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": plugins, "pluginConfig": [{"name": "Coscheduling", "args": args}]}],
    }


def group_document(name, least, **spec):
    kind = {"apiVersion": "scheduling.x-k8s.io/v1alpha1", "kind": "PodGroup"}
    return kind | {"metadata": {"name": name}, "spec": {"minMember": least, **spec}}


def group(name, least, **spec):
    return parse(group_document(name, least, **spec))


def members(name, count, **fields):
    return [make_pod(f"{name}-{i}", cpu=1, labels={LABEL: name}, **fields) for i in range(count)]


def bound(cluster, prefix=""):
    return sum(bool(one.spec.node_name) for one in cluster.pods().values() if one.name.startswith(prefix))


def messages(cluster):
    return " ".join(one.message or "" for each in cluster.pods().values() for one in each.status.conditions)


@pytest.mark.parametrize("sorts", [False, True])
@pytest.mark.parametrize(("least", "started"), [(3, 4), (4, 4), (5, 0)])
def test_pods_start_only_if_min_member_of_them_fit(least, started, sorts):
    cluster = Cluster(1, profile=profile(sorts=sorts))
    cluster.apply([group("a", least), *members("a", 6)])
    cluster.run(100 * SECOND)
    assert bound(cluster) == started


def test_pods_wait_for_their_pod_group_and_follow_its_changes():
    cluster = Cluster(1, profile=profile())
    cluster.apply(members("a", 3))
    cluster.run(20 * SECOND)
    assert "PodGroup 'a' of scheduling.x-k8s.io/v1alpha1 was not found" in messages(cluster)
    cluster.apply(group("a", 4))
    cluster.run(40 * SECOND)
    assert bound(cluster) == 0
    assert "3 of the 4 pods that start together exist" in messages(cluster)
    cluster.apply(group("a", 3))
    cluster.run(60 * SECOND)
    assert bound(cluster) == 3


@pytest.mark.parametrize("least", [1, 2])
def test_min_resources_have_to_be_free(least):
    cluster = Cluster(1, profile=profile())
    cluster.apply([group("a", least, minResources={"cpu": "6"}), *members("a", 2)])
    cluster.run(20 * SECOND)
    assert bound(cluster) == 0
    assert "too little free cpu for minResources of PodGroup a" in messages(cluster)
    cluster.apply(make_node("more"))
    cluster.run(40 * SECOND)
    assert bound(cluster) == 2


def test_bound_members_count_after_a_restart():
    cluster = Cluster(1, profile=profile())
    cluster.apply([group("a", 3), *members("a", 2, node_name="n0"), members("a", 3)[-1]])
    cluster.run(20 * SECOND)
    assert bound(cluster) == 3


def one_short(spec=None, **args):
    """A gang of three of which a host port lets only two find a node."""
    cluster = Cluster(2, profile=profile(**args))
    cluster.apply([group("a", 3, **(spec or {})), *members("a", 3, host_ports=[80])])
    return cluster


@pytest.mark.parametrize(("spec", "held_s"), [({}, 30), ({"scheduleTimeoutSeconds": 7}, 7)])
def test_a_gang_within_the_reject_percentage_holds_its_nodes_until_its_timeout(spec, held_s):
    cluster = one_short(spec, podGroupRejectPercentage=34, permitWaitingTimeSeconds=30)
    cluster.run((held_s - 1) * SECOND)
    assert len(list(cluster.scheduler.waiting_pods())) == 2
    cluster.run(held_s * SECOND)
    assert f"timeout after waiting {held_s}s" in messages(cluster)


def test_a_gang_beyond_the_reject_percentage_releases_its_nodes_at_once():
    cluster = one_short(podGroupRejectPercentage=33)
    cluster.run(SECOND // 2)
    assert not list(cluster.scheduler.waiting_pods())


def test_a_gang_that_failed_backs_off():
    cluster = one_short(podGroupBackoffSeconds=40)
    cluster.run(5 * SECOND)
    cluster.apply(make_node("more"))
    cluster.run(39 * SECOND)
    assert bound(cluster) == 0
    cluster.run(55 * SECOND)
    assert bound(cluster) == 3


@pytest.mark.slow
def test_gangs_that_never_fit_do_not_wake_each_other():
    cluster = one_short()
    cluster.apply([group("b", 3), *members("b", 3, host_ports=[80])])
    cluster.run(3600 * SECOND)
    assert bound(cluster) == 0
    assert len(cluster.decisions) < 200


@pytest.mark.parametrize(("sorts", "winner"), [(True, "old"), (False, "new")])
def test_queue_sort_prefers_the_older_pod_group(sorts, winner):
    cluster = Cluster(1, profile=profile(sorts=sorts))
    cluster.apply(group("old", 3))
    cluster.run(5 * SECOND)
    cluster.submit_all([group("new", 3), *members("new", 3), *members("old", 3)])
    cluster.run(60 * SECOND)
    assert bound(cluster, winner) == bound(cluster) == 3


def test_the_effective_configuration_loads_again():
    loaded = load_configuration(profile())
    assert load_configuration(loaded.effective()).effective() == loaded.effective()


def test_min_member_is_validated():
    with pytest.raises(InputError, match="minMember"):
        Cluster(1).apply(group("a", 0))


@pytest.mark.parametrize(
    ("groups", "pods", "problem"),
    [
        ([], 3, "was not found"),
        ([group("a", 3)], 2, "2 of the 3 pods that start together exist"),
        ([group("a", 5)], 5, "room for 4 of 5"),
        ([group("a", 2, minResources={"memory": "1Ti"})], 2, "too little free memory"),
        ([group("a", 3)], 3, None),
    ],
)
def test_explain_considers_the_gang(groups, pods, problem):
    objects = [make_node("n0"), *groups, *members("a", pods)]
    decision = explain_objects(objects, "a-0", load_configuration(profile())).decision
    assert decision.node == "n0" if problem is None else problem in decision.message()


@pytest.mark.parametrize(("least", "node"), [(4, "n0"), (5, None)])
def test_explain_counts_the_pods_that_a_job_will_create(least, node):
    spec = members("a", 1)[0].spec.replaced(restart_policy="Never").to_dict()
    template = {"metadata": {"labels": {LABEL: "a"}}, "spec": spec}
    job = {"metadata": {"name": "j"}, "spec": {"parallelism": 5, "template": template}}
    objects = [make_node("n0"), group("a", least), parse({"apiVersion": "batch/v1", "kind": "Job", **job})]
    assert explain_objects(objects, "job/j", load_configuration(profile())).decision.node == node
    assert any("enables Coscheduling" in remark for remark in explain_objects(objects, "job/j").remarks)


def test_a_pod_group_in_a_scenario_enables_the_plugin_and_can_be_deleted(tmp_path):
    first, second = (pod(name, {LABEL: name}) for name in "ab")
    groups = [group_document("a", 2), group_document("b", 1)]
    played = Played(tmp_path, *groups, first, {"at": "1m", "delete": ["PodGroup b"]}, {"at": "2m"}, second)
    assert not played.starts()
    assert "1 of the 2 pods" in played.reasons
    assert "PodGroup 'b' of scheduling.x-k8s.io/v1alpha1 was not found" in played.reasons


def test_a_scenario_warns_of_a_gang_that_no_plugin_keeps_whole(tmp_path):
    assert "start one by one" in Played(tmp_path, pod("a", {LABEL: "a"})).warnings


OWN_GROUP = {
    "apiVersion": "scheduling.k8s.io/v1alpha2",
    "kind": "PodGroup",
    "metadata": {"name": "train"},
    "spec": {"schedulingPolicy": {"gang": {"minCount": 3}}},
}


def member_of_own_group(**reference):
    document = pod("a", {})
    document["spec"] |= reference or {"schedulingGroup": {"podGroupName": "train"}}
    return document


@pytest.mark.parametrize("reference", [{}, {"workloadRef": {"name": "w", "podGroup": "train"}}])
@pytest.mark.parametrize(
    ("plugin", "is_ignored"), [("BestFit", True), ("Coscheduling", True), ("GangScheduling", False)]
)
def test_a_scenario_warns_if_no_plugin_reads_kubernetes_own_pod_group(tmp_path, reference, plugin, is_ignored):
    played = Played(tmp_path, {"policy": {"plugins": [plugin]}}, OWN_GROUP, member_of_own_group(**reference))
    assert ("the pod group train has no effect" in played.warnings) == is_ignored
    assert bool(played.starts()) == is_ignored


def test_explain_says_what_kubernetes_own_pod_group_means_for_the_pod():
    def remarks(*plugins):
        enabled = [{"name": name} for name in plugins]
        configuration = load_configuration({"profiles": [{"plugins": {"multiPoint": {"enabled": enabled}}}]})
        objects = [make_node("n0"), parse(OWN_GROUP), parse(member_of_own_group())]
        return " ".join(explain_objects(objects, "a", configuration).remarks)

    assert "the pod group train is ignored" in remarks()
    assert "only if 3 pods of the pod group train fit at once" in remarks("GangScheduling")
