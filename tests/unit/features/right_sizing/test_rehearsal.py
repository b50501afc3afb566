"""Rollouts in the cluster model, and beside the real controllers. There are three nodes of eight cores."""

import time
from contextlib import suppress
from typing import NamedTuple

import pytest

from ksched.features.right_sizing.rehearsal import rehearse
from ksched.features.right_sizing.templates import current_templates, last_nodes
from ksched.objects.manifests import parse
from ksched.traces.kubernetes.controllers import template_manifests
from tests.unit.features.right_sizing.histories import MIB, History, container

pytestmark = pytest.mark.slow
PORT = {"ports": [{"containerPort": 80, "hostPort": 80}]}
NOTHING = {}
PINNED = {"nodeSelector": {"kubernetes.io/hostname": "a"}}


def rolling(field="strategy", **bounds):
    return {field: {"type": "RollingUpdate", "rollingUpdate": bounds}}


def apart(app="web", **fields):
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname", **fields}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


class Case(NamedTuple):
    """A workload `web` with a pod on each of some ``nodes``, whose CPU goes from ``given`` to ``wanted``."""

    kind: str = "Deployment"
    nodes: str = "abc"
    given: int = 1000
    wanted: int = 200
    spec: dict = NOTHING
    pod_spec: dict = NOTHING
    more: dict = NOTHING
    quota: int | None = None
    unready: str | None = None

    def history(self):
        history = History()
        app = container(cpu=self.given) | self.more
        for node in self.nodes:
            history.pod(f"{self.kind}/web", app, node=node, pod_spec=self.pod_spec)
        replicas = {} if self.kind == "DaemonSet" else {"replicas": len(self.nodes)}
        history.template(f"{self.kind}/web", app, pod_spec=self.pod_spec, **self.spec, **replicas)
        if self.quota:
            history.quota(self.quota)
        if self.unready:
            owner = {"apiVersion": "apps/v1", "kind": self.kind, "name": "web", "uid": "1", "controller": True}
            pod = {"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "a", "containers": [app]}}
            pod["metadata"] = {"name": self.unready, "namespace": "shop", "ownerReferences": [owner]}
            pod["status"] = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
            objects = [parse(manifest, lenient=True) for manifest in (*history.record.controllers, pod)]
            history.record.controllers = list(template_manifests(objects))
        return history

    def rehearsed(self, *, autoscales=False):
        """Return the objection's text, or "" if the patch rolls out."""
        return rehearsed(self.history(), autoscales=autoscales, web=self.wanted).get("web", "")


def rehearsed(history, *, autoscales=False, **wanted):
    trace = history.trace()
    services = {service.name: service for service in current_templates(trace)}
    patches = {services[name]: {("app", "cpu"): cpu} for name, cpu in wanted.items()}
    objections = rehearse(trace, patches, "1.34", last_nodes(trace)[:1] if autoscales else ())
    return {service.name: objection.text for service, objection in objections.items()}


PARALLEL = {"podManagementPolicy": "Parallel"}
FAILURES = {
    "no room": (Case(given=6000, wanted=2001), "0 of 3 pods, since a new pod found no node (0/3 nodes"),
    "quota": (Case(quota=3199), "0 of 3 pods, since a new pod was refused (exceeded quota: team"),
    "unready first": (Case("StatefulSet", unready="web-0"), "0 of 3 pods, since its pod web-0 is not ready"),
    "second member": (Case("StatefulSet", spec=PARALLEL, unready="web-0"), "left only 1 of 3 pods ready"),
}
SUCCESS = Case(given=6000, wanted=2000, quota=20_000)


@pytest.mark.parametrize(
    ("case", "cause"),
    [
        *FAILURES.values(),
        (SUCCESS, ""),
        (Case(quota=3200), ""),
        (Case(given=6000, wanted=2001, spec=rolling(maxUnavailable=1)), ""),
        (Case(nodes="a", given=5000, wanted=3001, pod_spec=PINNED), "Insufficient cpu"),
        (Case(more=PORT), "free ports"),
        (Case(more=PORT, nodes="ab"), ""),
        (Case(pod_spec=apart()), "anti-affinity"),
        (Case(pod_spec=apart("db")), ""),
        (Case(pod_spec=apart(matchLabelKeys=["pod-template-hash"])), ""),
        (Case("StatefulSet", more=PORT, spec=PARALLEL), ""),
        (Case("StatefulSet", wanted=8001), "0 of 3 pods, since a new pod found no node"),
        (Case("DaemonSet", more=PORT), ""),
        (Case("DaemonSet", more=PORT, spec=rolling("updateStrategy", maxSurge=1, maxUnavailable=0)), "free ports"),
    ],
)
def test_a_rollout_ends_or_says_why_not(case, cause):
    text = case.rehearsed()
    assert cause in text and bool(text) == bool(cause)


@pytest.mark.parametrize(
    ("case", "is_held_back"),
    [
        (Case(given=6000, wanted=2001), False),
        (Case(pod_spec=apart()), False),
        (Case(wanted=8001), True),
        (Case(nodes="a", given=5000, wanted=3001, pod_spec=PINNED), True),
    ],
)
def test_an_autoscaler_adds_the_node_for_an_extra_pod(case, is_held_back):
    assert bool(case.rehearsed(autoscales=True)) == is_held_back


def test_a_patch_may_use_what_an_earlier_one_frees():
    history = History()
    for node in "abc":
        history.pod("StatefulSet/db", container(cpu=4000), node=node).pod(
            "Deployment/web", container(cpu=4000), node=node
        )
    assert rehearsed(history, web=2000).keys() == {"web"}
    assert rehearsed(history, db=1000, web=2000) == {}


@pytest.mark.parametrize(("quota", "is_held_back"), [(3 * 1000 + 999, True), (3 * 1000 + 1000, False)])
def test_a_memory_cut_alone_needs_quota_for_an_extra_pod_with_the_current_cpu(quota, is_held_back):
    trace = Case(quota=quota).history().trace()
    (service,) = current_templates(trace)
    objections = rehearse(trace, {service: {("app", "memory"): 200 * MIB}}, "1.34")
    assert bool(objections) == is_held_back
    if is_held_back:
        assert "exceeded quota: team, requested: requests.cpu=1," in objections[service].text


def test_a_stuck_rollout_does_not_cost_another_its_quota():
    history = History().pod("Deployment/index", container(cpu=5000), pod_spec=PINNED).quota(10_100)
    history.replicas("Deployment/web", node="b")
    assert rehearsed(history, index=3001, web=200).keys() == {"index"}


def test_a_stuck_rollout_does_not_cost_another_the_spare_node():
    history = History()
    for node in "ab":
        history.pod("Deployment/index", container(cpu=3000), node=node)
        history.pod("Deployment/web", container(cpu=4500), node=node)
    assert rehearsed(history, index=7000, web=4000).keys() == {"index"}


@pytest.mark.parametrize(("priority", "is_held_back"), [(0, True), (-1, False)])
def test_a_new_pod_must_preempt_no_ordinary_one(priority, is_held_back):
    history = History().pod("Deployment/web", container(cpu=4000), pod_spec=PINNED | {"priority": 10})
    history.pod("Deployment/other", container(cpu=4000), pod_spec={"priority": priority})
    assert ("preempted shop/other" in rehearsed(history, web=200).get("web", "")) == is_held_back


def test_without_names_the_status_says_how_many_pods_are_unready():
    history = Case("StatefulSet", spec=PARALLEL).history()
    history.record.controllers[0]["status"] = {"replicas": 3, "readyReplicas": 2}
    assert "only 1 of 3" in rehearsed(history, web=200)["web"]


@pytest.mark.parametrize(
    ("kind", "spec", "wanted", "cause"),
    [
        ("Deployment", rolling(maxUnavailable=1), 5000, "a new pod found no node"),
        ("Deployment", NOTHING, 2000, ""),
        ("StatefulSet", NOTHING, 2000, "0 of 4 pods, since its pod web-3 is not ready"),
        ("StatefulSet", PARALLEL, 2000, ""),
    ],
)
def test_a_pending_replica_is_part_of_the_rollout(kind, spec, wanted, cause):
    history = Case(kind, given=6000).history()
    history.record.controllers[0]["spec"] |= {"replicas": 4, **spec}
    history.record.controllers[0]["status"] = {"replicas": 4, "readyReplicas": 3}
    history.pod(f"{kind}/web", container(cpu=6000), node=None)
    history.record.pods[-1].start = None
    history.record.pods[-1].measured = ()
    text = rehearsed(history, web=wanted).get("web", "")
    assert cause in text and bool(text) == bool(cause)


@pytest.mark.parametrize(("wanted", "is_held_back"), [(3000, False), (3001, True)])
def test_a_template_that_names_its_node_surges_there(wanted, is_held_back):
    assert bool(Case(nodes="a", given=5000, wanted=wanted, pod_spec={"nodeName": "a"}).rehearsed()) == is_held_back


# -- the real controllers ---------------------------------------------------------------------------------------------

PODS = "/api/v1/namespaces/default/pods"
QUIET_S = 4


def act_as_kubelets(plane, case):
    """Start and remove pods until nothing has changed for a while. Return the last pods, and the fewest ready ones."""
    last_change = time.monotonic()
    seen = None
    least_ready = len(case.nodes)
    while time.monotonic() < last_change + QUIET_S or not seen:
        pods = plane.request("GET", PODS)["items"]
        least_ready = min(least_ready, sum(map(is_ready, pods)))
        state = [pod["metadata"]["resourceVersion"] for pod in pods]
        if state != seen:
            seen = state
            last_change = time.monotonic()
        for pod in pods:
            path = f"{PODS}/{pod['metadata']['name']}"
            with suppress(Exception):  # the pod may be gone by now
                if "deletionTimestamp" in pod["metadata"]:
                    plane.request("DELETE", f"{path}?gracePeriodSeconds=0")
                elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
                    set_ready(plane, pod["metadata"]["name"], True)
        time.sleep(0.1)
    return pods, least_ready


def set_ready(plane, name, is_ready):
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
    plane.request("PATCH", f"{PODS}/{name}/status", {"status": status}, "application/strategic-merge-patch+json")


def is_ready(pod):
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


@pytest.mark.needs("kube-controller-manager")
@pytest.mark.sample(1)
@pytest.mark.parametrize("name", ["second member", "no room", "quota", "unready first", "success"])
def test_the_real_controllers_agree(name, control_plane):
    case = FAILURES[name][0] if name in FAILURES else SUCCESS
    for node in "abc":
        control_plane.add_node(node, {"cpu": "8", "memory": "32Gi", "pods": "110"})
    control_plane.start_scheduler()
    control_plane.start_controller_manager(["deployment", "replicaset", "statefulset", "resourcequota"])
    manifests = Case(*case)._replace(unready=None).history().record.controllers
    # A quota comes last: its controller would miss pods that are created while it first counts them.
    for manifest in sorted(manifests, key=lambda manifest: manifest["kind"] == "ResourceQuota"):
        manifest["metadata"] = {"name": manifest["metadata"]["name"]}
        group = "api/v1" if manifest["kind"] == "ResourceQuota" else "apis/apps/v1"
        control_plane.request("POST", f"/{group}/namespaces/default/{manifest['kind'].lower()}s", manifest)
        pods, _ = act_as_kubelets(control_plane, case)
    assert sum(map(is_ready, pods)) == 3
    if case.unready:
        set_ready(control_plane, case.unready, False)
        time.sleep(0.5)

    patch = {"spec": {"template": {"spec": {"containers": [container(cpu=case.wanted)]}}}}
    path = f"/apis/apps/v1/namespaces/default/{case.kind.lower()}s/web"
    control_plane.request("PATCH", path, patch, "application/strategic-merge-patch+json")
    old = {pod["metadata"]["uid"] for pod in pods}
    pods, least_ready = act_as_kubelets(control_plane, case)
    replaced = sum(is_ready(pod) for pod in pods if pod["metadata"]["uid"] not in old)

    text = case.rehearsed()
    if least_ready < 2:
        assert f"left only {least_ready} of 3 pods ready" in text
    elif replaced < 3:
        assert f"stopped at {replaced} of 3 pods" in text
    else:
        assert text == ""
