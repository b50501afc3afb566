"""After a plan, each Deployment can still roll out and each CronJob still run, if it can today. Nodes have 4 CPUs."""

from __future__ import annotations

from random import Random

import pytest

from tests.clusters.dumps import HOST, ZONE, Dump, apart, container, cordon, spread
from tests.clusters.test_removals import plan_of

pytestmark = pytest.mark.slow
RECREATE = {"type": "Recreate"}
IN_PLACE = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}


def add_deployment(dump, name, nodes, cpu=100, strategy=None, **spec):
    """Add a Deployment with its ReplicaSet and pods, and return its spec."""
    dump.deployment(name, nodes, cpu, **spec)
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container(cpu)], **spec}}
    body = {"replicas": len(nodes), "selector": {"matchLabels": {"app": name}}, "template": template}
    if strategy:
        body["strategy"] = strategy
    return dump.add("Deployment", name, "shop", spec=body)["spec"]


def add_cron_job(dump, name, cpu, parallelism=1, namespace="shop", **spec):
    template = {"spec": {"containers": [container(cpu)], "restartPolicy": "Never", **spec}}
    body = {"schedule": "0 2 * * *", "jobTemplate": {"spec": {"parallelism": parallelism, "template": template}}}
    return dump.add("CronJob", name, namespace, spec=body)["spec"]


def planned(dump, folder, drain=True, **options):
    return plan_of(dump, folder, drain=drain, **options).answers["default"]


def three_apart(nodes=6, strategy=None, **spec):
    dump = Dump()
    add_deployment(dump, "api", dump.pool("apps", nodes)[:3], strategy=strategy, **(spec or apart("api")))
    return dump


def with_workers():
    """Three workers of 1 CPU fit one node, and leave it 1 CPU. Three nodes are empty."""
    dump = Dump()
    dump.pool("apps", 4)
    add_deployment(dump, "worker", ["apps-0"] * 3, 1000, RECREATE)
    return dump


# -- rollouts -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("drain", [True, False])
@pytest.mark.parametrize(("strategy", "needed"), [(None, 4), (IN_PLACE, 3), (RECREATE, 3)])
def test_a_surge_pod_with_anti_affinity_keeps_a_node(tmp_path, drain, strategy, needed):
    answer = planned(three_apart(strategy=strategy), tmp_path, drain)
    assert answer.value == needed
    assert [reason.rule for reason in answer.reasons.values()] == ["rollout"] * (needed - 3)
    assert all("Deployment shop/api" in reason.text for reason in answer.reasons.values())


def test_a_surge_pod_needs_its_host_port(tmp_path):
    assert planned(three_apart(containers=[container(port=443)]), tmp_path).value == 4


def test_anti_affinity_within_one_revision_needs_no_node(tmp_path):
    dump = three_apart()
    (rule,) = dump.every("Deployment")[0]["spec"]["template"]["spec"]["affinity"]["podAntiAffinity"].values()
    rule[0]["matchLabelKeys"] = ["pod-template-hash"]
    assert planned(dump, tmp_path).value == 3


def test_a_surge_pod_counts_with_the_sidecar_of_the_running_pods(tmp_path):
    dump = Dump()
    dump.pool("apps", 3)
    add_deployment(dump, "api", ["apps-0"], 1500)
    assert planned(dump, tmp_path).value == 1
    dump.every("Pod")[0]["spec"]["containers"] = [container(1500), container(600, name="mesh")]
    assert planned(dump, tmp_path).value == 2


@pytest.mark.parametrize(
    ("written", "admitted"),
    [
        ({"runtimeClassName": "sandbox"}, {"overhead": {"cpu": "100m"}}),
        ({"priorityClassName": "patient"}, {"priority": 7, "preemptionPolicy": "Never"}),
        ({"priorityClassName": "system-cluster-critical"}, {"priority": 2_000_000_000}),
        ({"hostNetwork": True, "volumes": [{"name": "tmp", "emptyDir": {"medium": "Memory"}}]}, {}),
        ({"schedulerName": "gke.io/default-scheduler"}, {}),
    ],
)
def test_the_model_admits_the_pods_that_the_cluster_has_admitted(tmp_path, written, admitted):
    dump = three_apart(**written, **apart("api"))
    dump.add("RuntimeClass", "sandbox", handler="sandbox", overhead={"podFixed": {"cpu": "100m"}})
    dump.add("PriorityClass", "patient", value=7, preemptionPolicy="Never")
    for pod in dump.every("Pod"):
        pod["spec"] |= admitted
    assert planned(dump, tmp_path).value == 4


@pytest.mark.parametrize("drain", [True, False])
def test_a_rollout_that_only_waits_for_a_job_keeps_its_node(tmp_path, drain):
    dump = Dump()
    add_deployment(dump, "api", dump.pool("apps", 4)[:3], 2100, **apart("api"))
    for name in ("first", "second"):  # together they leave no room for the surge pod, and each fits beside a replica
        dump.pod(name, "apps-3", owner=("Job", name), containers=[container(1000)])
    assert planned(dump, tmp_path, drain).value == 4


def test_a_paused_deployment_keeps_its_room(tmp_path):
    dump = three_apart()
    dump.every("Deployment")[0]["spec"]["paused"] = True
    assert planned(dump, tmp_path).value == 4


@pytest.mark.parametrize(("pods", "needed"), [("3", 3), ("4", 4)])
def test_a_rollout_that_a_quota_blocks_today_keeps_no_node(tmp_path, pods, needed):
    dump = three_apart()
    dump.add("ResourceQuota", "pods", "shop", spec={"hard": {"pods": pods}})
    assert planned(dump, tmp_path).value == needed


def test_a_trial_leaves_the_cluster_and_its_quota_as_they_were(tmp_path):
    dump = three_apart()
    add_deployment(dump, "large", ["apps-0", "apps-1"], 1000)
    add_cron_job(dump, "report", 2000)
    dump.add("ResourceQuota", "pods", "shop", spec={"hard": {"pods": "6"}})
    answer = planned(dump, tmp_path)
    assert (answer.value, answer.losses) == (4, {})


def test_a_rollout_that_finds_no_node_today_keeps_none(tmp_path):
    dump = three_apart(3, nodeSelector={"pool": "apps"}, **apart("api"))
    dump.pool("idle", 2)
    answer = planned(dump, tmp_path)
    assert (answer.value, answer.reasons, answer.losses) == (3, {}, {})


def test_the_spare_node_is_in_the_zone_that_the_rollout_needs(tmp_path):
    dump = Dump()
    dump.pool("apps", 9, zones="abc")
    add_deployment(dump, "web", ["apps-0", "apps-1", "apps-2"], strategy=RECREATE, **spread("web", minDomains=3))
    add_deployment(dump, "api", ["apps-2"], 3000, nodeSelector={ZONE: "c"})
    assert sorted(node.metadata.labels[ZONE] for node in planned(dump, tmp_path).nodes) == list("abcc")


def test_a_surge_pod_needs_devices(tmp_path):
    dump = Dump()
    nodes = dump.pool("gpu", 4)
    dump.devices(nodes)
    dump.claiming("llm", nodes[:2], 8)
    dump.add("Deployment", "llm", "shop", spec=dump.every("ReplicaSet")[0]["spec"])
    assert planned(dump, tmp_path).value == 3


def test_a_cordoned_node_stays_if_its_pods_would_take_the_last_room(tmp_path):
    dump = Dump()
    dump.pool("apps", 2)
    add_deployment(dump, "api", ["apps-0"], 1500)
    add_deployment(dump, "old", ["apps-1"], 2000, RECREATE)
    cordon(dump.every("Node")[1])
    assert planned(dump, tmp_path).reasons["apps-1"].rule == "rollout"


def test_a_released_rule_keeps_no_node_and_names_the_workload(tmp_path):
    plan = plan_of(three_apart(), tmp_path, drain=True, release=["rollout"])
    assert plan.answers["default"].value == 3
    assert "no room for the rollout of Deployment shop/api" in str(plan)


def test_a_dump_without_deployments_says_that_rollouts_are_not_tried(tmp_path):
    plan = plan_of(three_apart().without("Deployment"), tmp_path, drain=True)
    assert any("lacks Deployments" in warning and "shop/api" in warning for warning in plan.warnings)


# -- CronJobs -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("cpu", "parallelism", "needed"), [(1000, 1, 1), (1100, 1, 2), (3500, 3, 4), (5000, 1, 1)])
def test_all_parallel_pods_of_a_cron_job_keep_their_room(tmp_path, cpu, parallelism, needed):
    dump = with_workers()
    add_cron_job(dump, "report", cpu, parallelism, namespace="nightly")
    answer = planned(dump, tmp_path)
    assert answer.value == needed
    assert [reason.rule for reason in answer.reasons.values()] == ["cron-job"] * (needed - 1)


def test_a_job_whose_pods_take_turns_today_keeps_room_for_one(tmp_path):
    dump = with_workers()
    add_cron_job(dump, "report", 3000, parallelism=9)
    assert planned(dump, tmp_path).value == 2


def test_a_job_must_not_have_to_preempt(tmp_path):
    dump = with_workers()
    dump.add("PriorityClass", "urgent", value=1000)
    add_cron_job(dump, "report", 3000, priorityClassName="urgent")
    (reason,) = planned(dump, tmp_path).reasons.values()
    assert "would preempt" in reason.text


def test_a_job_gets_the_requests_of_a_limit_range(tmp_path):
    dump = with_workers()
    add_cron_job(dump, "report", 0, namespace="nightly")
    dump.add("LimitRange", "all", "nightly", spec={"limits": [{"type": "Container", "defaultRequest": {"cpu": "2"}}]})
    assert planned(dump, tmp_path).value == 2


def test_a_job_keeps_the_zone_of_its_volume(tmp_path):
    dump = Dump()
    dump.pool("apps", 4, zones="ab")
    dump.stateful_set("backup", ["apps-1"])
    volumes = dump.items.pop()["spec"]["volumes"]
    dump.without("StatefulSet")
    add_deployment(dump, "web", ["apps-0"], nodeSelector={ZONE: "a"})
    add_cron_job(dump, "backup", 100, volumes=volumes)
    assert sorted(node.metadata.labels[ZONE] for node in planned(dump, tmp_path).nodes) == ["a", "b"]


def test_the_node_that_a_job_keeps_replaces_another(tmp_path):
    dump = with_workers()
    add_cron_job(dump, "report", 100, nodeSelector={HOST: "apps-3"})
    assert [node.name for node in planned(dump, tmp_path).nodes] == ["apps-3"]


def test_each_workload_that_keeps_a_node_is_named(tmp_path):
    dump = with_workers()
    for name in ("backup", "report"):
        dump.pool(name, 2, taint=name)
        add_cron_job(dump, name, 100, nodeSelector={"pool": name}, tolerations=[{"key": name, "operator": "Exists"}])
    plan = plan_of(dump, tmp_path, drain=True)
    assert plan.answers["default"].value == 3
    for name in ("backup", "report"):
        assert f"Node {name}-0 stays because of the next Job of CronJob shop/{name}" in str(plan)


def test_idle_workloads_are_named_and_keep_no_node(tmp_path):
    dump = with_workers()
    add_cron_job(dump, "report", 3000)["suspend"] = True
    add_deployment(dump, "preview", [], 3000)
    answer = planned(dump, tmp_path)
    assert answer.value == 1
    assert sorted(answer.losses) == [
        "a Job of the suspended CronJob shop/report",
        "a first replica of Deployment shop/preview",
    ]


def test_pods_stay_in_place_if_spreading_them_would_leave_a_job_no_node(tmp_path):
    dump = Dump()
    dump.pool("apps", 3)
    dump.pool("idle", 1, taint="idle")
    add_deployment(dump, "worker", ["apps-0"] * 3, 1000, RECREATE)
    add_cron_job(dump, "report", 3500)
    answer = planned(dump, tmp_path, drain=False)
    assert (answer.value, answer.losses) == (2, {})


# -- outages, and random clusters ---------------------------------------------------------------------------------


def test_services_whose_only_pod_moves_are_named(tmp_path):
    dump = Dump()
    dump.pool("apps", 2)
    add_deployment(dump, "stays", ["apps-0"])
    add_deployment(dump, "moves", ["apps-1"])
    add_deployment(dump, "pair", ["apps-0", "apps-1"])
    dump.stateful_set("db", ["apps-1"])
    dump.pod("task", "apps-1", owner=("Job", "task"))
    plan = plan_of(dump, tmp_path, drain=True, keep=["apps-0"])
    assert plan.answers["default"].outages == ("Deployment shop/moves", "StatefulSet shop/db")
    assert "only pod moves: Deployment shop/moves, StatefulSet shop/db." in str(plan)


def test_services_whose_pods_may_all_be_down_at_once_are_named(tmp_path):
    dump = Dump()
    dump.pool("apps", 3)
    add_deployment(dump, "exposed", ["apps-1", "apps-2"])
    add_deployment(dump, "guarded", ["apps-1", "apps-2"])
    add_deployment(dump, "pair", ["apps-0", "apps-1"])
    dump.budget("guarded", maxUnavailable=1)
    plan = plan_of(dump, tmp_path, drain=True, keep=["apps-0"])
    assert plan.answers["default"].unprotected == ("Deployment shop/exposed",)
    assert "keeps one up: Deployment shop/exposed." in " ".join(str(plan).split())


@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(30))
def test_a_pod_that_has_a_place_today_has_one_after_the_plan(tmp_path, seed):
    """With up to three replicas, the default strategy goes on exactly if one more pod fits."""
    draw = Random(seed)
    dump = Dump()
    nodes = dump.pool("apps", draw.randint(5, 8))
    cpus = {"report": draw.choice([500, 2000, 3500])}
    add_cron_job(dump, "report", cpus["report"])
    anti_affine = set()

    def places(app, names, placement):
        for name in names:
            apps = [pod.partition("/")[2].partition("-")[0] for pod, node in placement.items() if node == name]
            if sum(map(cpus.get, apps)) + cpus[app] <= 4000 and not (app in anti_affine and app in apps):
                yield name

    today = {}
    for app in "abcd":
        cpus[app] = draw.choice([300, 700, 1200, 1800])
        if draw.random() < 0.4:
            anti_affine.add(app)
        homes = list(places(app, nodes, today))
        homes = draw.sample(homes, min(len(homes), draw.randint(1, 3)))
        today |= {f"shop/{app}-{number}": home for number, home in enumerate(homes)}
        add_deployment(dump, app, homes, cpus[app], **(apart(app) if app in anti_affine else {}))

    answer = planned(dump, tmp_path, drain=bool(seed % 2))
    kept = [node.name for node in answer.nodes]
    if kept != nodes:
        for app in cpus:
            assert any(places(app, kept, answer.placement)) or not any(places(app, nodes, today)), app
