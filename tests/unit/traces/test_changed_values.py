"""What changes during a history is replayed, as budgets are, or named in a warning."""

import pytest

import ksched
from ksched.objects import PodDisruptionBudget
from ksched.objects.wellknown import DELETION_COST, DISRUPTION_COST
from ksched.traces import load_trace
from ksched.traces.edit.edits import TraceEdits, edit_trace
from ksched.traces.kubernetes.recorded import budget_changes, origins_of, recorded_objects
from ksched.traces.replicates import cut_window
from tests.e2e.recordings import Recording
from tests.unit.traces.test_history import REPLICA, convert, event, node, on, pod, stamp, started  # noqa: F401

pytestmark = pytest.mark.slow

HOUR = 3600
PROTECTION = {"karpenter.sh/do-not-disrupt": "true"}
KARPENTER = {"kind": "karpenter", "pools": {"general": {"consolidate_after": "10m"}}}
LIFE = [(0, "ADDED", 1), (0, "MODIFIED", 1.5), (1, "MODIFIED", 2), (1, "DELETED", 3), (2, "ADDED", 4)]


def specs(trace, unit_s=HOUR):
    """List maxUnavailable from each time of a replay on; None while there is no budget."""
    states = [(0, obj) for obj in recorded_objects(trace) if isinstance(obj, PodDisruptionBudget)]
    states += [(change.time_ns / 1e9 / unit_s, change.new) for change in budget_changes(trace)]
    return [(time, budget and budget.spec.max_unavailable) for time, budget in states]


def with_budget(states):
    recording = Recording()
    for state in states:
        recording.budget("web", *state)
    return recording


@pytest.fixture(scope="module")
def changing(tmp_path_factory):
    recording = with_budget(LIFE)
    recording.node("a")
    recording.pod("web", "a", -1, service="web")
    for number in range(8):
        recording.pod(f"job-{number}", "a", number / 2, number / 2 + 0.1)
    return load_trace(recording.trace(tmp_path_factory.mktemp("budgets"), 5))


@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        ({}, [(1, 0), (2, 1), (3, None), (4, 2)]),
        ({"from": "2h"}, [(0, 1), (1, None), (2, 2)]),
        ({"from": "3h"}, [(1, 2)]),
        ({"load": 2}, [(0.5, 0), (1, 1), (1.5, None), (2, 2)]),
        ({"draw": 1}, [(1, 0), (2, 1), (3, None), (4, 2)]),
    ],
)
def test_a_budget_keeps_its_history_through_edits(changing, edits, expected):
    assert specs(edit_trace(changing, TraceEdits.model_validate(edits))) == expected


def test_a_period_on_the_clock_of_its_trace_has_the_same_budgets(changing):
    assert specs(cut_window(changing, 2 * HOUR * 10**6, 5 * HOUR * 10**6, keeps_times=True)) == specs(changing)


def test_a_budget_that_comes_and_goes_with_its_pods_covers_them_wherever_a_draw_puts_them(tmp_path):
    recording = with_budget([(1, "ADDED", 1), (1, "DELETED", 2)])
    recording.node("a")
    recording.pod("other", "a", -1, service="other")
    recording.pod("web", "a", 1, 2, service="web")
    assert specs(load_trace(recording.trace(tmp_path, 3))) == [(0, 1)]


@pytest.mark.parametrize("plain", ["", "1"])
@pytest.mark.parametrize(
    ("states", "evicted_from"),
    [
        ([(0, "LISTED", 0), (1, "MODIFIED", 1)], 1),
        ([(0, "LISTED", 0), (0, "DELETED", 1)], 1),
        ([(0, "ADDED", 0.05), (1, "MODIFIED", 1)], 1),
        ([(1, "LISTED", 0), (0, "MODIFIED", 1)], 0),
        ([(0, "ADDED", 1)], 0),
    ],
)
@pytest.mark.parametrize("scaler", [{"kind": "cluster-autoscaler"}, KARPENTER])
@pytest.mark.sample(3)
def test_an_autoscaler_obeys_the_budget_of_the_moment(tmp_path, monkeypatch, scaler, states, evicted_from, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    recording = with_budget(states)
    for name in "ab":
        recording.node(name)
        recording.pod(f"web-{name}", name, -1, service="web")
    keys = {"autoscaling": {"recorded": True, "scaler": scaler}, "replay": {"start": "recorded"}}
    result = ksched.evaluate(["default"], recording.trace(tmp_path, 2), jobs=1, progress=False, **keys)
    (evicted_us,) = result.table("pods").query("outcome == 'evicted'")["t_end_us"]
    assert evicted_from <= evicted_us / 1e6 / HOUR < evicted_from + 0.3


def budget(unavailable, created):
    metadata = {"name": "web", "namespace": "ml", "creationTimestamp": stamp(created)}
    spec = {"maxUnavailable": unavailable, "selector": {"matchLabels": {"app": "web"}}}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": spec}


@pytest.mark.parametrize(
    ("initial", "events", "expected"),
    [
        (budget(1, -50), [event(100, "patch", budget(2, -50))], [(0, 1), (100, 2)]),
        (budget(1, -50), [event(100, "delete", budget(1, -50), request={})], [(0, 1), (100, None)]),
        (budget(1, 100), [], [(100, 1)]),
        (
            budget(2, 100),
            [event(100.5, "create", budget(1, 100)), event(200, "patch", budget(2, 100))],
            [(100.5, 1), (200, 2)],
        ),
    ],
)
def test_a_snapshot_gives_the_budget_until_the_log_changes_it(convert, initial, events, expected):  # noqa: F811
    snapshot = [node("a", -99), on("a", pod("web", -50, owner=REPLICA)), initial]
    assert specs(convert(*started(0, pod("job", 0)), *events, initial=snapshot), 1) == expected


def edited(manifest, **metadata):
    return manifest | {"metadata": manifest["metadata"] | metadata}


def states_of(kind, *states):
    heading = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "x", "namespace": "ml"}}
    return [event(5, "update", heading | {"spec": spec}) for spec in states]


def rollout(cpu):
    owner = REPLICA | {"kind": "DaemonSet", "name": "agent"}
    old = pod("old", 2, owner=owner)
    return [*started(2, old), event(3, "delete", on("a", old)), *started(4, pod("new", 4, cpu, owner))]


RUNNING = on("a", pod("p", 1))


@pytest.mark.parametrize(
    ("events", "warnings"),
    [
        ([event(5, "patch", edited(RUNNING, labels={"role": "leader"}))], {"changed-pods": ("ml/p",)}),
        ([event(5, "patch", edited(RUNNING, annotations=PROTECTION))], {"changed-pods": ("ml/p",)}),
        ([event(5, "patch", edited(RUNNING, annotations={DELETION_COST: "1"}))], {"changed-pods": ("ml/p",)}),
        ([event(5, "patch", edited(RUNNING, labels={"topology.kubernetes.io/zone": "a"}))], {}),
        ([event(5, "patch", on("a", pod("p", 1, "2")), "resize")], {"resized-pods": ("ml/p",)}),
        ([event(5, "patch", edited(node("a"), annotations=PROTECTION))], {"changed-nodes": ("a",)}),
        (rollout("2"), {}),
        (rollout("1"), {}),
        (states_of("Service", {"selector": {"a": "b"}}, {}), {"changed-objects": ("Service ml/x",)}),
        (states_of("PersistentVolumeClaim", {}, {"volumeName": "a"}), {}),
        (
            states_of("PersistentVolumeClaim", {"volumeName": "a"}, {}, {"volumeName": "b"}),
            {"changed-objects": ("PersistentVolumeClaim ml/x",)},
        ),
    ],
)
def test_a_value_that_a_trace_keeps_once_is_named_if_it_changed(convert, events, warnings):  # noqa: F811
    trace = convert(event(0, "create", node("a")), *started(1, pod("p", 1)), *events)
    assert {warning.kind: warning.names for warning in trace.manifest.warnings} == warnings


@pytest.mark.parametrize("key", [DELETION_COST, DISRUPTION_COST])
def test_each_replica_keeps_its_own_cost(convert, key):  # noqa: F811
    replicas = [edited(pod(f"web-{cost}", 1, owner=REPLICA), annotations={key: cost}) for cost in "12"]
    trace = convert(event(0, "create", node("a")), *(line for one in replicas for line in started(1, one)))
    assert [origins_of(trace).metadata(row)["annotations"] for row in (0, 1)] == [{key: "1"}, {key: "2"}]
    assert trace.workloads.num_rows == 1
