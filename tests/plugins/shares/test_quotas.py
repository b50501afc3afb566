"""Quotas with borrowing and reclaim: decisions of Kueue's own tests, and workloads in a small cluster."""

from __future__ import annotations

import os
from pathlib import Path
from random import Random

import pytest
import yaml

from ksched.objects.machinery.quantity import Quantity
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.fair_reclaim import fair_targets
from ksched_plugins.shares.kueue_spec import KueueArgs, cluster_queues
from ksched_plugins.shares.quota import Workload
from ksched_plugins.shares.reclaim import short_of, targets
from tests.unit.experiments.small import S, columns, make_trace, run_one

KUEUE_CASES = Path(os.environ.get("KSCHED_DATA", ""), "kueue", "preemption.yaml")
TABLE = yaml.safe_load(KUEUE_CASES.read_text()) if KUEUE_CASES.is_file() else {}


def kueue_cases(kind):
    missing = pytest.param(None, marks=pytest.mark.skip(reason="needs kueue/preemption.yaml under KSCHED_DATA"))
    cases = [pytest.param(case, id=case["name"], marks=pytest.mark.data) for case in TABLE.get(kind, ())]
    return pytest.mark.parametrize("case", cases or [missing])


def queues_of(case):
    return cluster_queues(KueueArgs(cluster_queues=TABLE["queues"][case["queues"]]).cluster_queues)


def workload(text):
    """(queue, workload) of a line of the table."""
    name, *rest = text.split()
    said = dict(part.split("=") for part in rest if "=" in part)
    times = {key: int(said.pop(key, 0)) for key in ("priority", "created", "admitted")}
    requests = {
        key: Quantity.parse(amount).milli_value() if key == "cpu" else Quantity.parse(amount).value()
        for key, amount in said.items()
    }
    queue, _, name = name.partition("/")
    return queue, Workload(name, requests, evicted="evicted" in rest, **times)


def preempted(case, choose):
    queues = queues_of(case)
    for line in case["admitted"]:
        name, one = workload(line)
        queues[name].admit(one)
    before = {name: queue.usage.copy() for name, queue in queues.items()}
    name, incoming = workload(case["incoming"])
    found = {target.workload.name: str(target.reason) for target in choose(queues[name], incoming)}
    assert {name: queue.usage for name, queue in queues.items()} == before, "asking changes nothing"
    return found


@kueue_cases("classical")
def test_the_workloads_are_preempted_that_kueue_preempts(case):
    assert preempted(case, lambda queue, one: targets(queue, one, case["needed"])) == case["preempted"]


@kueue_cases("fair")
def test_under_fair_sharing_too(case):
    def choose(queue, one):
        return fair_targets(queue, one, short_of(queue, one), case["strategies"])

    assert preempted(case, choose) == case["preempted"]


# --- in a cluster -------------------------------------------------------------------------------------------------


def spec(cpu, *, cohort="all", **more):
    resources = [{"name": "cpu", "nominalQuota": cpu}]
    group = {"coveredResources": ["cpu"], "flavors": [{"name": "default", "resources": resources}]}
    return {"cohort": cohort, "resourceGroups": [group], **more}


def cluster_of(nodes=4, **args):
    config = {"name": "Kueue", "args": {"quotaCheckStrategy": "IgnoreUndeclared"} | args}
    enabled = {"multiPoint": {"enabled": [{"name": "ksched_plugins.shares.kueue:Kueue"}]}}
    profile = {"schedulerName": "default-scheduler", "plugins": enabled, "pluginConfig": [config]}
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    return Cluster([make_node(f"n{i}", cpu=4) for i in range(nodes)], profile=kind | {"profiles": [profile]})


def pod(name, queue, cpu=1, gang=None, **more):
    annotations = {"ksched.dev/gang": gang[0], "ksched.dev/gang-min": str(gang[1])} if gang else {}
    return make_pod(name, cpu=cpu, labels={"ksched.dev/queue": queue}, annotations=annotations, **more)


def running(cluster, prefix=""):
    return sum(
        one.spec.node_name is not None and not one.metadata.deletion_timestamp and f"/{prefix}" in name
        for name, one in cluster.pods().items()
    )


def test_a_queue_has_its_quota_and_what_others_leave_idle():
    cluster = cluster_of(clusterQueues={"a": spec(4), "b": spec(4), "alone": spec(2, cohort=None)})
    cluster.apply([*(pod(f"a-{i}", "a") for i in range(12)), *(pod(f"alone-{i}", "alone") for i in range(6))])
    cluster.run(10 * SECOND)
    assert (running(cluster, "a-"), running(cluster, "alone-")) == (8, 2)


def test_what_was_lent_is_reclaimed():
    preemption = {"reclaimWithinCohort": "Any"}
    cluster = cluster_of(clusterQueues={"a": spec(4), "b": spec(4, preemption=preemption)})
    cluster.apply([pod(f"a-{i}", "a") for i in range(12)])
    cluster.run(10 * SECOND)
    cluster.apply([pod(f"b-{i}", "b") for i in range(6)])
    cluster.run(600 * SECOND)
    assert (running(cluster, "a-"), running(cluster, "b-")) == (4, 4)


def test_a_workload_gets_quota_for_all_of_its_pods_or_none():
    cluster = cluster_of(clusterQueues={"a": spec(4, cohort=None)})
    cluster.apply([*(pod(f"big-{i}", "a", gang=("big", 5)) for i in range(5)), *(pod(f"x-{i}", "a") for i in range(3))])
    cluster.run(10 * SECOND)
    assert (running(cluster, "big-"), running(cluster, "x-")) == (0, 3)


def test_workloads_of_two_namespaces_may_have_the_same_name():
    cluster = cluster_of(clusterQueues={"a": spec(16)})
    cluster.apply([pod(f"here-{i}", "a", gang=("g", 3)) for i in range(3)])
    cluster.run(10 * SECOND)
    cluster.apply(pod("there-0", "a", gang=("g", 3), namespace="other"))
    cluster.run(20 * SECOND)
    assert (running(cluster, "here-"), running(cluster, "there-")) == (3, 0)
    cluster.apply([pod(f"there-{i}", "a", gang=("g", 3), namespace="other") for i in (1, 2)])
    cluster.run(30 * SECOND)
    assert running(cluster, "there-") == 3


def test_a_workload_is_preempted_whole():
    preemption = {"reclaimWithinCohort": "Any"}
    cluster = cluster_of(clusterQueues={"a": spec(2), "b": spec(4, preemption=preemption)})
    cluster.apply([pod(f"{name}-{i}", "a", gang=(name, 3)) for name in ("old", "new") for i in range(3)])
    cluster.run(10 * SECOND)
    assert (running(cluster, "old-"), running(cluster, "new-")) == (3, 3)
    cluster.apply(pod("b-0", "b"))
    cluster.run(60 * SECOND)
    assert (running(cluster, "old-"), running(cluster, "new-"), running(cluster, "b-")) == (3, 0, 1)


class MoveOnce:
    """Moves the first job to the last node at 10 s."""

    name = "MoveOnce"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s < 10:
            plan.wake_at(10)
        elif plan.now_s == 10 and jobs.id[0] == 0:
            plan.run(0, nodes=[len(nodes) - 1] * jobs.pods[0])
        plan.fill(plan.order)


@pytest.mark.slow
@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.parametrize("size", [1, 2])
def test_a_job_that_migrates_keeps_its_quota(tmp_path, expand, size):
    first = [{"workload_id": 0, "index": index, "run_us": 100 * S} for index in range(size)]
    pods = [*first, {"workload_id": 1, "t_submit": S}]
    make_trace(tmp_path, pods, [{"cpu_milli": 8000.0}, {"cpu_milli": 2000.0}], gangs=True, queue="a")
    quotas = {"quotaCheckStrategy": "IgnoreUndeclared", "clusterQueues": {"a": spec(size)}}
    policy = {"plugins": ["Kueue", f"{__name__}:MoveOnce"], "args": {"Kueue": quotas}}
    output = run_one(tmp_path, {"expand": expand}, policy=policy, on_preemption="resume")
    assert ("w0", "migrate") in columns(output, "job_events", "job", "action")
    (_, moved_end), (other_start, _) = columns(output, "jobs", "t_start_us", "t_end_us")
    assert 100 * S <= moved_end == other_start <= 102 * S


@pytest.mark.slow
def test_a_run_warns_that_jobs_without_an_owner_need_no_quota(tmp_path):
    make_trace(tmp_path, [{}])
    quotas = {"localQueues": {"*": "a"}, "clusterQueues": {"a": spec(1)}}
    output = run_one(tmp_path, {}, policy={"plugins": ["Kueue"], "args": {"Kueue": quotas}})
    assert ["run without quota" in warning for warning in output.warnings] == [True]


def test_pods_of_a_queue_that_does_not_exist_are_told_so():
    cluster = cluster_of(clusterQueues={"a": spec(4)})
    cluster.apply([pod("lost", "c"), make_pod("free", cpu=1)])
    cluster.run(10 * SECOND)
    assert (running(cluster, "lost"), running(cluster, "free")) == (0, 1)
    assert "'c' belongs to no ClusterQueue" in next(d for d in cluster.decisions if d.node is None).message()


# --- admission ----------------------------------------------------------------------------------------------------


def admission(specs, waiting, fair=False):
    """The queues, and the admission of workloads that came in this order: (queue, name, cores, priority)."""
    queues = cluster_queues(KueueArgs(cluster_queues=specs).cluster_queues)
    found = Admission(queues.values(), ["LessThanInitialShare"] if fair else None)
    for number, (queue, name, cores, priority) in enumerate(waiting):
        found.add(queues[queue], Workload(name, {"cpu": 1000 * cores}, priority, number))
    return queues, found


ORDERS = [
    ("who need not borrow first, though later", {}, [("a", "big", 6, 0), ("b", "small", 4, 0)], ["small"]),
    ("then higher priority", {}, [("a", "low", 2, 0), ("b", "low2", 4, 0), ("a", "high", 4, 1)], ["high", "low2"]),
    ("newer ones pass one that does not fit", {}, [("a", "big", 9, 0), ("a", "next", 4, 0)], ["next"]),
    ("not in a strict queue", {"queueingStrategy": "StrictFIFO"}, [("a", "big", 9, 0), ("a", "next", 4, 0)], []),
]


@pytest.mark.parametrize(("more", "waiting", "admitted"), [row[1:] for row in ORDERS], ids=[row[0] for row in ORDERS])
def test_workloads_get_quota_in_kueues_order(more, waiting, admitted):
    _, found = admission({"a": spec(4, **more), "b": spec(4, **more)}, waiting)
    assert [workload.name for workload in found.run()[0]] == admitted


def test_under_fair_sharing_idle_quota_goes_to_the_queue_that_borrows_least():
    waiting = [*(("a", f"a{i}", 1, 0) for i in range(9)), *(("b", f"b{i}", 1, 0) for i in range(9))]
    specs = {"a": spec(0), "b": spec(0), "idle": spec(6)}
    queues, found = admission(specs, waiting, fair=True)
    found.run()
    assert (queues["a"].used("cpu"), queues["b"].used("cpu")) == (3000, 3000)
    heavy = spec(0, fairSharing={"weight": 2}, preemption={"reclaimWithinCohort": "Any"})
    _, found = admission({**specs, "b": heavy}, waiting, fair=True)
    _, preempting = found.run()
    assert {name: [target.workload.name for target in going] for name, going in preempting.items()} == {"b3": ["a2"]}


@pytest.mark.parametrize("seed", range(20))
def test_no_queue_and_no_cohort_ever_has_more_than_its_limits(seed):
    draw = Random(seed)
    limits = {name: (draw.randint(0, 9), draw.choice([None, 2, 5]), draw.choice([None, 1, 4])) for name in "abc"}
    specs = {}
    for name, (nominal, borrowing, lending) in limits.items():
        specs[name] = spec(nominal, preemption={"reclaimWithinCohort": draw.choice(["Never", "Any"])})
        quota = specs[name]["resourceGroups"][0]["flavors"][0]["resources"][0]
        quota.update(borrowingLimit=borrowing, lendingLimit=lending)
    queues, found = admission(specs, [], fair=draw.random() < 0.5)
    for step in range(60):
        queue = queues[draw.choice("abc")]
        holding = list(queue.workloads.values())
        if holding and draw.random() < 0.4:
            queue.release(draw.choice(holding))
            found.released(queue)
        else:
            found.add(queue, Workload(f"w{step}", {"cpu": 1000 * draw.randint(1, 4)}, draw.randint(0, 2), step))
        found.run()
        for name, (nominal, borrowing, _) in limits.items():
            assert borrowing is None or queues[name].used("cpu") <= 1000 * (nominal + borrowing)
        assert sum(one.used("cpu") for one in queues.values()) <= 1000 * sum(nominal for nominal, *_ in limits.values())
