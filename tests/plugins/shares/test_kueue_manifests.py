"""Kueue with its users' own input: its labels on workloads, and its objects in scenarios, arguments and files."""

from __future__ import annotations

import json
import warnings

import pytest
import yaml

from ksched.errors import InputError
from ksched.framework import load_configuration
from ksched.objects import Job, parse
from ksched.play.file import read_play
from ksched.play.player import play
from ksched.sim import SECOND
from ksched.testing import Cluster

QUEUE = "kueue.x-k8s.io/queue-name"


def kueue(kind, name, spec=None, *, version="v1beta2", namespace=None, **fields):
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    body = {} if spec is None else {"spec": spec}
    return {"apiVersion": f"kueue.x-k8s.io/{version}", "kind": kind, "metadata": metadata, **body, **fields}


def quota(amount, flavor="f", resource="cpu"):
    resources = [{"name": resource, "nominalQuota": amount}]
    return [{"coveredResources": [resource], "flavors": [{"name": flavor, "resources": resources}]}]


def queues(cpu=2, local="q", version="v1beta2", **spec):
    return [
        kueue("ResourceFlavor", "f", version=version),
        kueue("ClusterQueue", "cq", {"namespaceSelector": {}, "resourceGroups": quota(cpu), **spec}, version=version),
        kueue("LocalQueue", local, {"clusterQueue": "cq"}, version=version),
    ]


def template(labels=None, *, annotations=None, restart="Never", run="2m", **spec):
    behavior = {"ksched.dev/containers": f"{{c: {{run: {run}}}}}"} if restart == "Never" else {}
    container = {"name": "c", "image": "c", "resources": {"requests": {"cpu": "1"}}}
    return {
        "metadata": {"labels": labels or {}, "annotations": behavior | (annotations or {})},
        "spec": {"restartPolicy": restart, "containers": [container], **spec},
    }


def job(name, pods=2, labels=None, *, pod=None, **spec):
    metadata = {"name": name, "labels": {QUEUE: "q"} if labels is None else labels}
    spec = {"parallelism": pods, "completions": pods, "template": pod or template(), **spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def pod(name, labels, **more):
    body = template(labels, **more)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, **body["metadata"]}, "spec": body["spec"]}


def service(kind, replicas):
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": "s"}}}
    spec["template"] = template({"app": "s"}, restart="Always")
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "s", "labels": {QUEUE: "q"}}, "spec": spec}


class Played:
    """A scenario's pods and warnings."""

    def __init__(self, folder, *documents):
        path = folder / "play.yaml"
        path.write_text(yaml.safe_dump_all(json.loads(json.dumps(documents))))
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            file = read_play(path)
            self.pods = list(play(file, file.cells[0]).pods.values())
        self.warnings = " ".join(str(one.message) for one in caught)
        self.reasons = " ".join(one.waited_for for one in self.pods if one.bound_ns is None)

    def starts(self, prefix=""):
        """The minutes in which the pods were bound."""
        chosen = [one.bound_ns for one in self.pods if one.key.partition("/")[2].startswith(prefix)]
        return sorted(time // (60 * SECOND) for time in chosen if time is not None)


@pytest.mark.parametrize("version", ["v1beta1", "v1beta2"])
@pytest.mark.parametrize("suspend", [False, True])
def test_queues_among_the_manifests_admit_jobs_as_a_whole(tmp_path, version, suspend):
    played = Played(tmp_path, *queues(3, version=version), job("a", suspend=suspend), job("b", suspend=suspend))
    assert (played.starts("a"), played.starts("b"), played.warnings) == ([0, 0], [2, 2], "")


@pytest.mark.slow
@pytest.mark.parametrize(("args", "order"), [({}, "ac"), ({"workloadPriorityClassDefaulting": False}, "ca")])
def test_the_class_called_default_applies_to_jobs_that_name_none(tmp_path, args, order):
    classes = [kueue("WorkloadPriorityClass", name, value=value) for name, value in (("default", 9), ("low", 1))]
    waiting = [job("c", labels={QUEUE: "q", "kueue.x-k8s.io/priority-class": "low"}), job("a")]
    policy = {"policy": {"plugins": ["Kueue"], "args": {"Kueue": args}}}
    played = Played(tmp_path, policy, *queues(2), *classes, job("first"), {"at": "1m"}, *waiting)
    assert [played.starts(name)[0] for name in order] == [2, 4]


def test_a_job_larger_than_its_quota_starts_no_pod(tmp_path):
    played = Played(tmp_path, *queues(3), job("a", 4))
    assert not played.starts()
    assert "ClusterQueue cq has too little free quota of cpu" in played.reasons


@pytest.mark.slow
def test_a_job_keeps_its_quota_for_later_pods_and_returns_what_the_last_leave(tmp_path):
    played = Played(tmp_path, *queues(2), job("a", 2, completions=3), job("b", 1))
    assert (played.starts("a"), played.starts("b")) == ([0, 0, 2], [2])
    played = Played(tmp_path, *queues(2), job("a", 2, completions=4), job("b", 1))
    assert (played.starts("a"), played.starts("b")) == ([0, 0, 2, 2], [4])


@pytest.mark.parametrize(
    ("workloads", "starts"),
    [
        ([pod(f"p{i}", {QUEUE: "q"}) for i in range(3)], [0, 0, 2]),
        ([job("a", 3, {"app": "a"}, pod=template({QUEUE: "q"}))], [0, 0, 2]),
        ([job("a", 3, {}, pod=template({QUEUE: "q"}))], []),  # a Job without labels gets those of its template
        ([service("Deployment", 3)], [0, 0]),
        ([service("StatefulSet", 3)], []),
        ([service("StatefulSet", 2)], [0, 0]),
        ([job("a", 3, {})], [0, 0, 0]),
    ],
    ids=["pods", "template", "inherited", "deployment", "large statefulset", "statefulset", "no label"],
)
def test_the_label_is_read_where_kueue_reads_it(tmp_path, workloads, starts):
    assert Played(tmp_path, *queues(2), *workloads).starts() == starts


def test_the_jobs_of_a_cron_job_are_queued(tmp_path):
    one = job("a", pod=template(run="5m"), suspend=True)
    spec = {"schedule": "* * * * *", "jobTemplate": {"metadata": {"labels": {QUEUE: "q"}}, "spec": one["spec"]}}
    cron = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c"}, "spec": spec}
    assert Played(tmp_path, *queues(2), cron).starts() == [1, 1, 6, 6]


def test_a_pod_group_waits_for_all_its_pods(tmp_path):
    labels = {QUEUE: "q", "kueue.x-k8s.io/pod-group-name": "g"}
    first, second = (pod(n, labels, annotations={"kueue.x-k8s.io/pod-group-total-count": "2"}) for n in "ab")
    assert Played(tmp_path, *queues(2), first, {"at": "3m"}, second).starts() == [3, 3]


def test_a_pod_group_may_be_named_in_an_annotation(tmp_path):
    group = {"kueue.x-k8s.io/pod-group-name": "g", "kueue.x-k8s.io/pod-group-total-count": "2"}
    first, second = (pod(name, {QUEUE: "q"}, annotations=group) for name in "ab")
    assert Played(tmp_path, *queues(2), first, {"at": "3m"}, second).starts() == [3, 3]


def member(name, behavior="run: 5m", **marks):
    marks |= {"pod-group-name": "g", "pod-group-total-count": "2"}
    annotations = {f"kueue.x-k8s.io/{key.replace('_', '-')}": value for key, value in marks.items()}
    return pod(name, {QUEUE: "q"}, annotations=annotations | {"ksched.dev/containers": f"{{c: {{{behavior}}}}}"})


FAILS = "run: 1m, exit: 1"
REPLACED = [{"at": "3m"}, member("g3")]


@pytest.mark.parametrize(
    ("second", "steps", "group", "other"),
    [
        pytest.param(member("g2", "run: 1m"), [], [0, 0], [1], id="succeeded"),
        pytest.param(member("g2", FAILS), REPLACED, [0, 0, 3], [5], id="failed"),
        pytest.param(member("g2"), [{"at": "1m", "delete": ["Pod g2"]}, *REPLACED], [0, 0, 3], [5], id="deleted"),
        pytest.param(member("g2"), [{"at": "1m", "delete": ["Pod g2"]}, member("g3")], [0, 0, 1], [5], id="at once"),
        pytest.param(member("g2", "run: 1m", pod_group_serving="true"), REPLACED, [0, 0, 3], [5], id="serving"),
        pytest.param(member("g2", FAILS), [{"at": "2m", "delete": ["Pod g1", "Pod g2"]}], [0, 0], [2], id="ended"),
    ],
)
def test_a_pod_group_holds_the_quota_of_a_lost_pod(tmp_path, second, steps, group, other):
    played = Played(tmp_path, *queues(2), member("g1"), second, {"at": "5s"}, job("other", 1), *steps)
    assert (played.starts("g"), played.starts("other")) == (group, other)


@pytest.mark.parametrize(("retriable", "starts"), [("true", []), ("false", [5, 5])])
def test_a_failed_pod_group_ends_only_if_it_is_not_retriable(tmp_path, retriable, starts):
    group = [member("g1"), member("g2", FAILS, retriable_in_group=retriable)]
    assert Played(tmp_path, *queues(2), *group, {"at": "5s"}, job("other")).starts("other") == starts


def test_a_pod_group_that_lost_all_its_pods_can_be_preempted(tmp_path):
    objects = [
        *queues(2, preemption={"withinClusterQueue": "LowerPriority"}),
        kueue("WorkloadPriorityClass", "high", value=9),
    ]
    urgent = job("urgent", 2, {QUEUE: "q", "kueue.x-k8s.io/priority-class": "high"})
    played = Played(tmp_path, *objects, member("g1", FAILS), member("g2", FAILS), {"at": "3m"}, urgent)
    assert played.starts("urgent") == [3, 3]


def test_the_default_local_queue_receives_workloads_without_a_label(tmp_path):
    assert Played(tmp_path, *queues(2, "default"), job("a", 2, {}), job("b", 2, {})).starts() == [0, 0, 2, 2]


def test_a_quota_of_pods_counts_them(tmp_path):
    groups = quota(9) + quota(2, resource="pods")
    assert Played(tmp_path, *queues(resourceGroups=groups), job("a"), job("b")).starts() == [0, 0, 2, 2]


def test_a_cohort_lends_its_own_quota(tmp_path):
    cohort = kueue("Cohort", "all", {"resourceGroups": quota(2)})
    played = Played(tmp_path, cohort, *queues(2, cohortName="all"), job("a"), job("b"), job("c"))
    assert played.starts() == [0, 0, 0, 0, 2, 2]


def test_a_preempted_job_is_suspended_and_does_not_fail(tmp_path):
    setup = [
        *queues(2, preemption={"withinClusterQueue": "LowerPriority"}),
        kueue("WorkloadPriorityClass", "hi", value=9),
    ]
    urgent = job("urgent", labels={QUEUE: "q", "kueue.x-k8s.io/priority-class": "hi"})
    played = Played(tmp_path, *setup, job("low", backoffLimit=0), {"at": "1m"}, urgent)
    assert (played.starts("urgent"), played.starts("low")) == ([1, 1], [0, 0, 3, 3])


def test_a_job_that_grows_needs_quota_for_its_new_size():
    cluster = Cluster(3, profile=profile(manifests=queues(3)))
    cluster.apply(parse(job("a", 2, completions=9)))
    cluster.run(10 * SECOND)
    cluster.client.patch(Job, "default", "a", lambda old: old.replaced(spec=old.spec.replaced(parallelism=4)))
    cluster.run(100 * SECOND)
    assert [one.spec.node_name for one in cluster.pods().values()] == [None] * 4


def test_deleting_a_job_frees_its_quota(tmp_path):
    played = Played(tmp_path, *queues(2), job("a"), job("b"), {"at": "1m", "delete": ["Job a"]})
    assert played.starts("b") == [1, 1]


TAINTED = kueue("ResourceFlavor", "f", {"nodeTaints": [{"key": "spot", "effect": "NoSchedule"}]})


@pytest.mark.parametrize(
    ("setup", "labels", "reason"),
    [
        (queues(), {QUEUE: "typo"}, "LocalQueue typo does not exist in namespace default"),
        (queues(), {QUEUE: "cq"}, "LocalQueue cq does not exist"),
        ([*queues()[:2], kueue("LocalQueue", "q", {"clusterQueue": "cq"}, namespace="x")], None, "does not exist in"),
        (queues()[2:], None, "ClusterQueue cq of LocalQueue q does not exist"),
        (queues(stopPolicy="Hold"), None, "ClusterQueue cq is stopped"),
        (queues(namespaceSelector=None), None, "write namespaceSelector: {}"),
        (queues(namespaceSelector={"matchLabels": {"team": "a"}}), None, "does not match namespace default"),
        (queues(), {QUEUE: "q", "kueue.x-k8s.io/priority-class": "x"}, "WorkloadPriorityClass x does not exist"),
        ([TAINTED, *queues()[1:]], None, "does not tolerate the taint spot"),
    ],
)
def test_a_job_that_cannot_be_admitted_waits_and_says_why(tmp_path, setup, labels, reason):
    played = Played(tmp_path, *setup, job("a", 1, labels, suspend=True))
    assert not played.starts()
    assert reason in played.reasons
    assert reason in played.warnings


def test_a_namespace_selector_reads_the_labels_of_the_namespace(tmp_path):
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": {"team": "a"}}}
    setup = queues(namespaceSelector={"matchLabels": {"team": "a"}})
    assert Played(tmp_path, *setup, job("a"), {"at": "1m"}, namespace).starts() == [1, 1]


def test_labels_without_effect_are_reported(tmp_path):
    assert "Kueue is not enabled" in Played(tmp_path, job("a")).warnings
    disabled = Played(tmp_path, {"policy": {"disable": ["Kueue"]}}, *queues(1), job("a"))
    assert disabled.starts() == [0, 0]
    partial = job("a")
    partial["metadata"]["annotations"] = {"kueue.x-k8s.io/job-min-parallelism": "1"}
    assert "job-min-parallelism is not modelled" in Played(tmp_path, *queues(), partial).warnings


F, G = quota(1)[0]["flavors"], quota(1, "g")[0]["flavors"]
REFUSED = [
    (queues(admissionChecksStrategy={"admissionChecks": [{"name": "x"}]}), "admissionChecksStrategy is not modelled"),
    (queues(admissionScope={"admissionMode": "UsageBasedAdmissionFairSharing"}), "admissionScope is not modelled"),
    (queues(resourceGroups=[{"flavors": F + F}]), "f is listed twice"),
    (queues(resourceGroups=[{"flavors": F + quota(1, "g", "memory")[0]["flavors"]}]), "must list the same resources"),
    (queues(resourceGroups=[{"flavors": F + G}, *quota(1, "h")]), "cpu is listed twice"),
    (queues(resourceGroups=[{"flavors": F + G}], flavorFungibility={"whenCanBorrow": "Yes"}), "whenCanBorrow"),
    (queues(resourceGroups=[{"flavors": F + G}]), "'g', which is not defined"),
    (queues(resourceGroups=quota(1, "typo")), "'typo', which is not defined"),
    (queues(queueingStrateg="x"), "queueingStrateg"),
    ([kueue("ResourceFlavor", "f", {"tolerations": [{"key": 5}]}), *queues()[1:]], "tolerations"),
    ([kueue("Cohort", "all", {"parentName": "root"}), *queues()], "parentName is not modelled"),
    ([*queues(), queues()[1]], "ClusterQueue cq is defined twice"),
    ([*queues(), kueue("LocalQeue", "x")], "did you mean LocalQueue"),
]


@pytest.mark.parametrize(("setup", "problem"), [*REFUSED, ([{"for": "9m"}, {"at": "1m"}, *queues()], "cannot change")])
def test_a_scenario_is_refused_with_the_field_and_its_line(tmp_path, setup, problem):
    with pytest.raises(InputError, match=problem) as refused:
        Played(tmp_path, *setup)
    assert "play.yaml:" in str(refused.value)


def profile(**args):
    plugins = {"multiPoint": {"enabled": [{"name": "Kueue"}]}}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": plugins, "pluginConfig": [{"name": "Kueue", "args": args}]}],
    }


@pytest.mark.parametrize("key", ["manifests", "clusterQueues"])
@pytest.mark.parametrize(("setup", "problem"), [*REFUSED, (REFUSED[0][0][1:2], REFUSED[0][1])])
def test_arguments_are_refused_with_the_field(key, setup, problem):
    with pytest.raises(InputError, match=problem):
        load_configuration(profile(**{key: setup}))


@pytest.mark.parametrize("form", ["file", "manifests", "clusterQueues", "localQueues"])
def test_queues_may_be_arguments_or_a_file(tmp_path, form):
    (tmp_path / "export.yaml").write_text(yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": queues()}))
    by_name = {"clusterQueues": {"cq": {"resourceGroups": quota(2)}}, "localQueues": {"*": "cq"}}
    args = {"file": {"file": "export.yaml"}, "localQueues": by_name}.get(form, {form: queues()})
    policy = {"policy": {"plugins": ["Kueue"], "args": {"Kueue": args}}}
    assert Played(tmp_path, policy, job("a", suspend=True), job("b")).starts() == [0, 0, 2, 2]


def test_pods_that_ran_before_the_scheduler_started_hold_quota():
    cluster = Cluster(3, profile=profile(manifests=queues(2)))
    cluster.apply([parse(pod(name, {QUEUE: "q"}, nodeName="n0")) for name in "ab"])
    cluster.apply(parse(pod("c", {QUEUE: "q"})))
    cluster.run(60 * SECOND)
    assert cluster.pods()["default/c"].spec.node_name is None
    cluster.until("c is Running", "2m")


@pytest.mark.slow
def test_a_pod_whose_owner_cannot_be_read_starts_with_a_warning():
    orphan = pod("a", {})
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "gone", "uid": "1", "controller": True}
    orphan["metadata"]["ownerReferences"] = [owner]
    cluster = Cluster(1, profile=profile(manifests=queues(2)), options={"controllers": {"enabled": False}})
    cluster.apply(parse(orphan))
    cluster.run(4 * SECOND)
    assert cluster.pods()["default/a"].spec.node_name is None
    cluster.run(6 * SECOND)
    assert cluster.pods()["default/a"].spec.node_name == "n0"
    assert "cannot read Job gone" in next(iter(cluster.scheduler.jobs.planner.warnings)).text
