"""How the nodes of a history leave, in the trace and in its replay, and the simulation of its autoscaler."""

from __future__ import annotations

import json

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.features.autoscaling.report import explanation
from ksched.report.analysis.difference import MetricColumn
from ksched.report.answer.differences import recorded_value
from ksched.traces import load_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.recorded.scaled_pools import recorded_autoscaler, scaled_pools
from ksched.traces.replaying.nodes import node_changes

from .test_history import REPLICA, event, node, on, pod, stamp, started, text_of

REMOVING = "ToBeDeletedByClusterAutoscaler"
UNREACHABLE = "node.kubernetes.io/unreachable"
PROTECTED = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}


def job(name, created, annotations=None, cpu="1"):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
    made = pod(name, created, cpu, owner, restartPolicy="Never")
    made["metadata"]["annotations"] = annotations or {}
    return made


def tainted(time, *keys, name="a"):
    return event(time, "patch", node(name, taints=[{"key": key, "effect": "NoSchedule"} for key in keys]))


def cordoned(time):
    return event(time, "patch", node("a", unschedulable=True))


def deleted(time, name="a"):
    return event(time, "delete", node(name), request={})


def finished(time, made, name="a"):
    return event(time, "patch", on(name, made, "Succeeded", time), "status")


def stopped(time, made, reason=None):
    state = on("a", made)
    if reason:
        state["status"]["conditions"] = [{"type": "DisruptionTarget", "status": "True", "reason": reason}]
    return event(time, "delete", state)


def evicted(time, made):
    return event(time, "create", made, "eviction", {})


def finalizing(time, verb, *taints):
    state = tainted(time, *taints)["responseObject"]
    state["metadata"]["deletionTimestamp"] = stamp(100)
    return event(time, verb, state)


@pytest.fixture
def history(tmp_path):
    def read(*events):
        events = sorted([event(0, "create", node("a")), *events], key=lambda one: one["requestReceivedTimestamp"])
        (tmp_path / "audit.log").write_text(text_of(events))
        return load_trace("audit-log", data=tmp_path / "audit.log")

    return read


def departures(trace):
    changes = [change for change in node_changes(trace) if change.action in ("evict", "leave")]
    return ", ".join(f"{change.time_ns // 10**9} {change.action} {change.departure}" for change in changes)


JOB = job("j", 0)
GUARDED = job("j", 0, PROTECTED)
WEB = pod("web", 0, owner=REPLICA)
AGENT = pod("agent", 0, owner=REPLICA | {"kind": "DaemonSet"})
EVIDENCE = {
    "deleted while empty": (JOB, [finished(50, JOB), deleted(200)], "200 leave scale-down"),
    "only a daemon": (JOB, [*started(0, AGENT), finished(50, JOB), deleted(200)], "200 leave scale-down"),
    "shut down by the autoscaler": (
        JOB,
        [finished(50, JOB), tainted(100, REMOVING), tainted(150, REMOVING, UNREACHABLE), deleted(600)],
        "600 leave scale-down",
    ),
    "cordoned until its job ended": (JOB, [cordoned(10), finished(50, JOB), deleted(200)], "200 leave scale-down"),
    "a service moved": (
        WEB,
        [tainted(100, REMOVING), evicted(110, WEB), deleted(200)],
        "110 evict scale-down, 200 leave scale-down",
    ),
    "a job moved, under a finalizer": (
        JOB,
        [
            finalizing(100, "delete"),
            finalizing(101, "patch", "karpenter.sh/disrupted"),
            evicted(110, JOB),
            finalizing(200, "patch", "karpenter.sh/disrupted"),
        ],
        "110 evict consolidation, 200 leave consolidation",
    ),
    "protection overridden": (
        GUARDED,
        [tainted(100, REMOVING), evicted(110, GUARDED), deleted(200)],
        "110 evict drain, 200 leave drain",
    ),
    "drained and rebooted": (JOB, [cordoned(10), evicted(900, JOB), tainted(2000)], "900 evict drain"),
    "drained without reasons": (
        JOB,
        [cordoned(99), stopped(110, JOB), deleted(200)],
        "110 evict drain, 200 leave drain",
    ),
    "a user's deletion during a cordon": (JOB, [*started(0, WEB), cordoned(10), stopped(20, JOB), tainted(90)], ""),
    "deleted under a pod": (JOB, [deleted(200), stopped(250, JOB, "DeletionByPodGC")], "200 leave crash"),
    "cordoned, and deleted under a pod": (JOB, [cordoned(10), deleted(200), stopped(250, JOB)], "200 leave crash"),
    "failed while empty": (JOB, [finished(50, JOB), tainted(100, UNREACHABLE), deleted(200)], "200 leave crash"),
    "failed and returned": (
        JOB,
        [tainted(100, UNREACHABLE), stopped(400, JOB, "DeletionByTaintManager"), tainted(900), stopped(905, JOB)],
        "400 evict crash",
    ),
    "an outage that the job survived": (JOB, [tainted(100, UNREACHABLE), tainted(900), finished(950, JOB)], ""),
    "two lives": (
        JOB,
        [deleted(100), stopped(150, JOB), event(300, "create", node("a", 300)), deleted(400)],
        "100 leave crash, 400 leave scale-down",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize(("first", "events", "expected"), EVIDENCE.values(), ids=EVIDENCE)
def test_a_departure_is_classified_by_its_evidence(history, first, events, expected):
    assert departures(history(*started(0, first), *events)) == expected


def elsewhere(made):
    """Record a pod on node b for 1,000 s. The replay puts it on node a, which is there first."""
    creation, _ = started(0, made)
    _, binding = started(20, made, "b")
    return [creation, event(20, "create", node("b", 20)), binding, finished(1020, made, "b")]


def left_at(tables, name="a"):
    nodes = tables["nodes"]
    return (nodes.loc[nodes["node"] == name, "t_remove_us"].fillna(0) // 10**6).tolist()


def reasons(tables, name):
    pods = tables["pods"]
    pods = pods[pods["workload"].str.contains(name) & pods["outcome"].isin(["evicted", "failed"])]
    return pods["reason"].tolist()


CONSOLIDATED = [tainted(100, REMOVING), evicted(110, JOB), deleted(200)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("long", "events", "expected", "left"),
    [
        (job("long", 0), [finished(50, JOB), tainted(100, REMOVING), deleted(200)], [], 1000),
        (job("long", 0), CONSOLIDATED, ["NodeScaleDown"], 200),
        (job("long", 0, PROTECTED), CONSOLIDATED, [], 1000),
        (pod("long", 0), CONSOLIDATED, [], 1000),
        (job("long", 0, PROTECTED), [cordoned(100), evicted(110, JOB), tainted(200)], ["Evicted"], 0),
        (job("long", 0, PROTECTED), EVIDENCE["failed and returned"][1], ["NodeLost"], 0),
        (
            job("long", 0),
            [finished(50, JOB), deleted(200), event(300, "create", node("a", 300)), deleted(1010)],
            [],
            1010,
        ),
    ],
)
def test_a_departure_treats_the_pods_of_the_replay_alike(history, long, events, expected, left):
    late = job("late", 1100)
    trace = history(*started(0, JOB), *elsewhere(long), *events, *started(1100, late, "b"), finished(1110, late, "b"))
    tables = ksched.start_trace(trace).finish()
    assert reasons(tables, "long") == expected
    assert left_at(tables) == [left]


@pytest.mark.slow
@pytest.mark.parametrize("case", ["drained without reasons", "a job moved, under a finalizer", "failed and returned"])
def test_a_replay_with_the_recorded_placement_has_the_recorded_restart(history, case):
    again = JOB | {"metadata": JOB["metadata"] | {"name": "j-2", "uid": "j-2", "creationTimestamp": stamp(410)}}
    replacement = [event(20, "create", node("b", 20)), *started(410, again, "b"), finished(2000, again, "b")]
    jobs = ksched.start_trace(history(*started(0, JOB), *EVIDENCE[case][1], *replacement)).finish()["jobs"]
    assert jobs[["state", "restarts"]].to_numpy().tolist() == [["completed", 1]]


def test_a_flavor_splits_a_pool(history):
    quota = {"name": "q", "resources": [{"name": "cpu", "nominalQuota": 8}]}
    specs = {
        "ResourceFlavor": {"nodeLabels": {"capacity": "spot"}},
        "ClusterQueue": {
            "namespaceSelector": {},
            "resourceGroups": [{"coveredResources": ["cpu"], "flavors": [quota]}],
        },
        "LocalQueue": {"clusterQueue": "q"},
    }
    queued = job("j", 0)
    queued["metadata"]["labels"]["kueue.x-k8s.io/queue-name"] = "q"
    events = [*started(0, queued), finished(100, queued)]
    for kind, spec in specs.items():
        metadata = {"name": "q", "namespace": "ml"} if kind == "LocalQueue" else {"name": "q"}
        manifest = {"apiVersion": "kueue.x-k8s.io/v1beta1", "kind": kind, "metadata": metadata, "spec": spec}
        events.append(event(0, "create", manifest))
        events[-1]["objectRef"]["apiGroup"] = "kueue.x-k8s.io"
    for name, capacity in ("b", "spot"), ("c", "reserved"):
        machine = node(name, 10)
        machine["metadata"]["labels"] |= {"pool": "work", "capacity": capacity}
        events.append(event(10, "create", machine))
    assert [pool.nodes for pool in scaled_pools(history(*events))] == [["b"], ["c"]]


@pytest.mark.slow
def test_a_budget_holds_a_drained_node_until_a_replacement_runs(history):
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "w", "namespace": "ml"}}
    budget["spec"] = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}}
    events = [event(0, "create", budget), *started(0, JOB), cordoned(100), evicted(110, JOB), deleted(200)]
    events += [event(0, "create", pod(name, 0, owner=REPLICA)) for name in ("web-1", "web-2")]
    late = job("late", 900)
    events += [event(500, "create", node("b", 500)), *started(900, late, "b"), finished(910, late, "b")]
    tables = ksched.start_trace(history(*events)).finish()
    assert reasons(tables, "web") == ["Evicted", "Evicted"]
    assert 500 <= left_at(tables)[0] <= 540


@pytest.fixture
def autoscaled(history):
    """Node a is always busy. Each of four more jobs waits 90 s for a node, which goes ten minutes after it."""
    base = job("base", 0, cpu="4")
    events = [*started(0, base), finished(7200, base)]
    for number, time in enumerate([100, 200, 3000, 3100]):
        made = job(f"j{number}", time, cpu="4")
        name = f"a{number}"
        events += [event(time, "create", made), event(time + 90, "create", node(name, time + 90))]
        events += [started(time + 90, made, name)[1], finished(time + 1290, made, name)]
        events += [tainted(time + 1880, REMOVING, "maintenance", name=name), deleted(time + 1890, name)]
    return history(*events)


@pytest.mark.slow
@pytest.mark.parametrize(
    "edits", [{"nodes": "50%"}, {"nodes": "200%"}, {"load": 2}, {"from": "150s"}, {"resample": "days"}]
)
def test_edits_keep_the_departures(autoscaled, edits):
    edited = edit_trace(autoscaled, TraceEdits.model_validate(edits))
    assert {change.departure for change in node_changes(edited) if change.action == "leave"} == {"scale-down"}
    assert [pool.start_up_s for pool in scaled_pools(edited)] == [90]


@pytest.mark.slow
def test_a_group_copies_the_machine_and_not_its_state(autoscaled):
    scaling = {"scaler": "cluster-autoscaler", "groups": {"g": {"like": "a0", "max": 3}}}
    jobs = ksched.start_trace(autoscaled, cluster={"autoscaling": scaling}).finish()["jobs"]
    assert jobs["state"].tolist() == ["completed"] * 5


@pytest.mark.slow
def test_the_simulated_autoscaler_reproduces_the_recorded_node_hours(autoscaled, tmp_path):
    assert recorded_autoscaler(autoscaled) == "cluster-autoscaler"
    modes = {"replayed": {}, "simulated": {"recorded": True}}
    ksched.traces.write_trace(autoscaled, tmp_path / "trace")
    experiment = {"name": "x", "axes": {"autoscaling": modes}, "trace": {"path": "trace"}}
    experiment["baseline"] = {"autoscaling": "replayed"}
    (tmp_path / "experiment.yaml").write_text(json.dumps(experiment))
    results = ksched.run_experiment(tmp_path / "experiment.yaml", tmp_path / "out", jobs=1).results
    comparison = ksched.compare(results)
    (workload,) = comparison.workloads
    assert comparison.mean("replayed", workload, "node_hours") == pytest.approx(4)
    assert comparison.mean("simulated", workload, "node_hours") == pytest.approx(4, rel=0.02)
    paid = MetricColumn("nodes_provisioned", "", "")
    assert recorded_value(comparison, workload, paid) == 2  # four node-hours in two hours
    assert comparison.mean("simulated", workload, paid.metric) == pytest.approx(2, rel=0.05)  # with start-ups
    (groups,) = explanation(comparison)
    assert groups.endswith(": a.")  # the recorded sizes, 1 to 3, are no bounds
    hints = {run.axes["autoscaling"]: "--autoscale" in str(run.facts) for run in results.finished}
    assert hints == {"replayed": True, "simulated": False}


def sizes_of_groups(tables):
    return tables["recorded_groups"][["group", "min", "max", "start", "is_max_guessed"]].to_dict("records")


@pytest.mark.slow
def test_recorded_groups_take_overrides_and_another_autoscaler(autoscaled):
    scaling = {"recorded": True, "scaler": "karpenter", "overrides": {"a": {"max": 2, "price": 3}}}
    tables = ksched.start_trace(autoscaled, cluster={"autoscaling": scaling}).finish()
    assert sizes_of_groups(tables) == [{"group": "a", "min": 0, "max": 2, "start": 1, "is_max_guessed": 0}]
    assert set(tables["node_costs"]["price_per_hour"]) == {3}
    assert tables["jobs"]["state"].tolist() == ["completed"] * 5
    with pytest.raises(InputError, match="no recorded group 'b'"):
        ksched.start_trace(autoscaled, cluster={"autoscaling": scaling | {"overrides": {"b": {}}}})


@pytest.mark.slow
def test_a_smaller_machine_can_take_the_name_of_a_node_that_still_runs_a_job(history):
    small = node("a", 300)
    small["status"]["allocatable"]["cpu"] = "1"
    trace = history(*elsewhere(job("long", 0, cpu="4")), deleted(200), event(300, "create", small))
    jobs = ksched.start_trace(trace).finish()["jobs"]
    assert jobs[["state", "restarts"]].to_numpy().tolist() == [["completed", 0]]


@pytest.mark.slow
def test_karpenter_gets_a_group_per_zone_beside_fixed_nodes_and_daemons(history):
    events = [*started(0, AGENT), *started(0, JOB), finished(2000, JOB)]
    for zone in "xy":
        labels = {"karpenter.sh/nodepool": "work", "topology.kubernetes.io/zone": f"z{zone}"}
        machine = node(zone, 60)
        machine["metadata"]["labels"] |= labels
        made = job(f"in-{zone}", 10, cpu="3")
        made["spec"]["nodeSelector"] = labels
        events += [event(10, "create", made), event(60, "create", machine), started(60, made, zone)[1]]
        events += [*started(60, pod(f"agent-{zone}", 60, owner=REPLICA | {"kind": "DaemonSet"}), zone)]
        events += [finished(500, made, zone), deleted(530, zone)]
    tables = ksched.start_trace(history(*events), cluster={"autoscaling": {"recorded": True}}).finish()
    assert sorted(tables["nodes"]["node"]) == ["a", "work-zx-0", "work-zy-0"]
    assert left_at(tables, "work-zx-0") == [pytest.approx(530, abs=30)]
    assert (tables["jobs"]["state"] == "completed").sum() == 3


@pytest.mark.slow
def test_a_history_without_an_autoscaler_is_refused_only_if_no_pool_can_be_scaled(history):
    cluster = {"autoscaling": {"recorded": True}}
    tables = ksched.start_trace(history(*started(0, JOB), finished(100, JOB)), cluster=cluster).finish()
    assert sizes_of_groups(tables) == [{"group": "a", "min": 0, "max": 1, "start": 1, "is_max_guessed": 1}]
    pinned = pod("pinned", 0, nodeSelector={"kubernetes.io/hostname": "a"})
    with pytest.raises(InputError, match="no pool of the trace can be scaled"):
        ksched.start_trace(history(*started(0, pinned)), cluster=cluster)


@pytest.mark.slow
def test_autoscaling_says_that_it_drops_the_times_of_a_node_table():
    nodes = pd.DataFrame({"name": ["steady", "brief"], "cpu": 4, "leave": [None, 50]})
    jobs = 2 * [{"submit": 0, "run": 100, "cpu": 4}]
    for table, warns in ((nodes, True), (nodes.drop(columns="leave"), False)):
        result = ksched.evaluate({"default": {}}, jobs, nodes=table, autoscaling={"recorded": True}, jobs=1)
        assert ("drops the join and leave times of 1 node (brief)" in " ".join(str(result).split())) == warns
