"""The usage history of a real cluster, and the services that it is kept by."""

import numpy as np
import pytest
from numpy.testing import assert_array_equal

from ksched.live.history import LiveHistory
from ksched.live.services import service_of_controller, service_of_pod
from ksched.objects import parse
from ksched.tables import NodeView, PodView
from ksched.tables.usage_history import STEP, showing
from ksched.testing import make_node, make_pod, make_table
from ksched.traces.kubernetes.measurements import WHOLE_POD
from ksched.traces.prometheus.pod_series import SeriesOwner

DAY = 288
WEB = SeriesOwner("ReplicaSet", "default", "web")
HASH = "pod-template-hash"


def replica(name="new", controller="ReplicaSet/web-5d4f7b9c6", **options):
    manifest = make_pod(name, cpu="70m", memory=900, **options).to_dict()
    kind, owner = controller.split("/")
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}
    manifest["metadata"]["ownerReferences"] = [reference]
    return parse(manifest, where=name)


@pytest.fixture
def logged():
    return []


@pytest.fixture
def history(logged):
    history = LiveHistory(1, logged.append)
    history.now = lambda: history.end * STEP
    with showing(history):
        yield history


def add(history, steps, value, pod="old", container="c0"):
    history.add(steps, {WEB: {(pod, container): np.full((2, len(steps)), value, np.float32)}})


def memory(**options):
    return PodView(replica()).usage_history("memory", days=1, **options)


@pytest.mark.parametrize("unknown", ["nan", "zero", "request"])
@pytest.mark.parametrize("resource", ["cpu", "memory"])
def test_pods_and_nodes_have_the_mean_cpu_and_peak_memory_of_the_replicas(history, resource, unknown):
    random = np.random.default_rng(0)
    usage = random.integers(1, 1000, (3, 2, 2, 401)).astype(np.float32)  # pods, containers, resources, steps
    usage[random.random(usage.shape) < 0.3] = np.nan
    usage[0, ..., 200:] = np.nan
    usage[2, ..., :300] = np.nan
    for first in range(0, 400, 20):
        parts = {(f"p{pod}", f"c{own}"): usage[pod, own, :, first : first + 21] for pod, own in np.ndindex(3, 2)}
        measured = {key: part for key, part in parts.items() if not np.isnan(part).all()}
        history.add(range(first, first + 21), {WEB: measured})

    last_day = np.ma.masked_invalid(usage[..., -DAY:])
    combined = {"cpu": last_day[:, :, 0].mean(axis=0).round(), "memory": last_day[:, :, 1].max(axis=0)}[resource]
    fills = {"nan": [np.nan] * 2, "zero": [0, 0], "request": [{"cpu": 70, "memory": 900}[resource], 0]}[unknown]
    main, sidecar = (own.filled(fill) for own, fill in zip(combined, fills, strict=True))
    pods = [PodView(replica(name, images=["app", "proxy"])) for name in "xy"]
    options = {"days": 1, "unknown": unknown}
    assert_array_equal(pods[0].usage_history(resource, **options), main + sidecar)
    assert_array_equal(pods[0].usage_history(resource, container="c1", **options), sidecar)
    table = make_table([make_node("a"), make_node("b")])
    for count, pod in enumerate(pods, 1):
        table.add_pod(pod, "b")
        assert_array_equal(NodeView(table).usage_history(resource, **options), [[0] * DAY, count * (main + sidecar)])


def test_an_outage_is_unknown_until_it_is_read(history):
    add(history, range(DAY), 5)
    table = make_table([make_node("a")], [(replica(), "a")])

    def latest():
        return NodeView(table).usage_history("memory", days=1, unknown="request")[0, -3:].tolist()

    history.now = lambda: (DAY + 1) * STEP
    assert latest() == [5, 5, 5]  # the newest step is still on its way
    history.now = lambda: (DAY + 3) * STEP
    assert latest() == [5, 900, 900]
    add(history, range(DAY, DAY + 2), 6)
    assert latest() == [5, 6, 6]


def test_a_step_that_the_server_has_lost_is_kept(history):
    add(history, range(DAY), 5)
    add(history, range(DAY - 1, DAY + 1), [np.nan, 6])
    assert memory()[-2:].tolist() == [5, 6]


def test_a_decision_during_a_refresh_has_the_oldest_step(history):
    add(history, range(DAY), 5)
    add(history, range(DAY - 1, DAY + 1), 5)
    history.end = DAY  # the service has its new series, but other services are still to come
    assert (memory() == 5).all()


def test_samples_by_pod_continue_after_a_time(history):
    history.origin = DAY * STEP + 7
    add(history, range(DAY, DAY + 2), [1, 2])
    add(history, range(DAY + 1, DAY + 4), [3, np.nan, 4], pod="next")
    pod = PodView(replica())
    samples = pod.usage_by_pod("cpu", "c0", days=1)
    assert samples.pod.tolist() == [0, 0, 1, 1]
    assert samples.time.tolist() == [step * STEP - 7 for step in (0, 1, 1, 3)]
    assert samples.value.tolist() == [1, 2, 3, 4]
    for after, values in [(-8, [1, 2, 3, 4]), (-7, [2, 3, 4]), (STEP - 7, [4]), (99 * STEP, [])]:
        assert pod.usage_by_pod("cpu", "c0", days=1, after=after).value.tolist() == values


def test_a_pod_s_total_replaces_its_containers(history):
    add(history, range(DAY), 5, container=WHOLE_POD)
    assert (PodView(replica(images=["app", "proxy"])).usage_history("memory", days=1) == 5).all()


def test_the_samples_of_a_deleted_pod_expire_and_are_freed(history):
    add(history, range(DAY), 5)
    history.add(range(DAY, 2 * DAY - 2), {})
    assert memory(unknown="zero").tolist() == [5, 5] + [0] * (DAY - 2)
    kept = history._services[WEB]["old", "c0"].values
    assert kept.base is None and kept.size < 10
    history.add(range(2 * DAY - 2, 2 * DAY + 1), {})
    assert history.services == 0


def test_reading_more_days_than_are_kept_warns_once(history, logged):
    add(history, range(DAY, 2 * DAY), 5)
    for _ in range(2):
        assert PodView(replica()).usage_history("memory", days=2, unknown="zero").tolist() == [0] * DAY + [5] * DAY
    assert len(logged) == 1 and "--history-days" in logged[0]


@pytest.mark.parametrize(
    ("controller", "labels", "parent", "expected"),
    [
        ("ReplicaSet/web-5d4f7b9c6", {HASH: "5d4f7b9c6"}, "Deployment/web", "web"),
        ("ReplicaSet/web-1234", {HASH: "1234"}, "Deployment/web", "web"),
        ("ReplicaSet/web-5d4f7b9c6", {f"rollouts-{HASH}": "5d4f7b9c6"}, "Rollout/web", "web"),
        ("ReplicaSet/web-5d4f7b9c6", {HASH: "5d4f7b9c6"}, None, "web"),  # orphaned
        ("ReplicaSet/legacy", {}, "Deployment/web", "legacy"),  # adopted
        ("ReplicaSet/db-shard1", {}, "Database/db", "db-shard1"),
        ("Job/report-29981234", {}, "CronJob/report", "report"),
        ("Job/migrate-20260101", {}, None, "migrate-20260101"),
        ("StatefulSet/db-45678", {}, None, "db-45678"),
    ],
)
def test_the_api_and_prometheus_name_the_same_service(controller, labels, parent, expected):
    def owner(text):
        kind, name = text.split("/")
        return SeriesOwner(kind, "default", name)

    service = service_of_pod(replica(controller=controller, labels=labels))
    assert service.name == expected
    assert service_of_controller(owner(controller), {owner(controller): parent and owner(parent)}) == service
