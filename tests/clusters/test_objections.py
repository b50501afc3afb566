"""A drain and a job policy's move object to the same pods of a dump."""

import pytest

import ksched
from ksched.features.freed_nodes.replacements import replacements_of
from ksched.framework.jobs.owners import Owners
from ksched.framework.listers import Listers
from ksched.objects import Pod, default
from ksched.objects.manifests import read_manifests
from tests.clusters.dumps import Dump, container

NODES = ["apps-0", "apps-1", "apps-2"]
ALL = [0, 1, 2]


def running_cluster(kind):
    """Build a controller that has settled, with a ready pod on each of three nodes."""
    dump = Dump()
    dump.pool("apps", 3)
    spec = {"containers": [container(1000)]} | ({"restartPolicy": "Never"} if kind == "Job" else {})
    controller = dump.controller(kind, "db", NODES, spec, dict(spec), **({"parallelism": 3} if kind == "Job" else {}))
    controller["status"] = {"Job": {"active": 3}, "StatefulSet": {"updatedReplicas": 3}}.get(kind, {})
    for pod in dump.every("Pod"):
        pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    return dump, controller


def put(path, value):
    """Return an edit that sets a field of the controller."""

    def edit(dump, controller):
        *parents, last = path.split(".")
        for key in parents:
            controller = controller[key]
        controller[last] = value

    return edit


def condition(kind):
    return put("status.conditions", [{"type": kind, "status": "True"}])


def unready(number):
    return lambda dump, controller: dump.every("Pod")[number]["status"]["conditions"][0].update(status="False")


def without_first_pod(dump, controller):
    dump.items.remove(dump.every("Pod")[0])


def with_terminating_pod(dump, controller):
    pod = dump.pod("db-3", "apps-0", labels={"app": "db"}, owner=(controller["kind"], "db"))
    pod["metadata"]["deletionTimestamp"] = "2026-03-02T00:00:00Z"


def without_controller(dump, controller):
    dump.controller(controller["kind"], "other", ["apps-0"], *[{"containers": [container(100)]}] * 2)
    dump.items.remove(controller)


def kept_by_a_drain(path):
    reasons = [reason for _, reason in replacements_of(ksched.load_trace(path)).reasons if "/db-" in reason.pod]
    return sorted({int(reason.pod[-1]) for reason in reasons}), {reason.rule for reason in reasons}


def kept_by_a_move(path):
    objects = [default(obj) for obj in read_manifests(path)]
    pods = [obj for obj in objects if isinstance(obj, Pod) and obj.metadata.deletion_timestamp is None]
    owners = Owners(Listers(objects), lambda: pods, allows_moves=True, spares_bare_pods=True)
    return [int(pod.name[-1]) for pod in pods if pod.name.startswith("db-") and owners.objection(pod, 0)]


SHARED = {
    "a settled ReplicaSet": ("ReplicaSet", put("spec.replicas", 3), [], None),
    "a settled StatefulSet": ("StatefulSet", put("spec.replicas", 3), [], None),
    "a settled Job": ("Job", put("spec.parallelism", 3), [], None),
    "a pod that is replaced already": ("ReplicaSet", with_terminating_pod, [], None),
    "gone": ("ReplicaSet", without_controller, ALL, "no-replacement"),
    "being deleted": ("StatefulSet", put("metadata.deletionTimestamp", "2026-01-01T00:00:00Z"), ALL, "no-replacement"),
    "scaling down": ("ReplicaSet", put("spec.replicas", 2), ALL, "no-replacement"),
    "failing to create pods": ("ReplicaSet", condition("ReplicaFailure"), ALL, "no-replacement"),
    "a nodeName": ("ReplicaSet", put("spec.template.spec.nodeName", "apps-0"), ALL, "no-replacement"),
    "gates": ("ReplicaSet", put("spec.template.spec.schedulingGates", [{"name": "a/b"}]), ALL, "unmodelled"),
    "another scheduler": ("Job", put("spec.template.spec.schedulerName", "other"), ALL, "unmodelled"),
    "another manager": ("Job", put("spec.managedBy", "example.com/manager"), ALL, "no-replacement"),
    "suspended": ("Job", put("spec.suspend", True), ALL, "no-replacement"),
    "ending": ("Job", condition("FailureTarget"), ALL, "no-replacement"),
    "a deadline": ("Job", put("spec.activeDeadlineSeconds", 3600), ALL, "job-failure"),
    "no retry": ("Job", put("spec.backoffLimit", 0), ALL, "job-failure"),
    "failures that are not counted yet": ("Job", put("status.active", 9), ALL, "job-failure"),
    "an unready first pod": ("StatefulSet", unready(0), [1, 2], "no-replacement"),
    "a missing first pod": ("StatefulSet", without_first_pod, [1, 2], "no-replacement"),
}
ONLY_MOVES = {
    "a larger template": ("ReplicaSet", put("spec.template.spec.containers", [container(2000)]), ALL),
    "an unfinished update": ("StatefulSet", put("status.updatedReplicas", 1), ALL),
    "an unready last pod": ("StatefulSet", unready(2), [0, 1]),
    "an outdated status": ("Job", put("status.active", 1), ALL),
}
"""A move holds the old pod's size for a replacement that comes at once. A drain predicts it, and waits for it."""


def written(kind, edit, folder):
    dump, controller = running_cluster(kind)
    edit(dump, controller)
    return dump.write(folder)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "edit", "kept", "rule"), SHARED.values(), ids=SHARED)
def test_a_pod_that_would_not_come_back_is_neither_drained_nor_moved(tmp_path, kind, edit, kept, rule):
    path = written(kind, edit, tmp_path)
    assert kept_by_a_move(path) == kept
    assert kept_by_a_drain(path) == (kept, {rule} if rule else set())


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "edit", "kept"), ONLY_MOVES.values(), ids=ONLY_MOVES)
def test_a_pod_that_comes_back_later_or_changed_is_drained_but_not_moved(tmp_path, kind, edit, kept):
    path = written(kind, edit, tmp_path)
    assert kept_by_a_move(path) == kept
    assert kept_by_a_drain(path) == ([], set())
