"""Tables: what kubectl get shows of an object."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.cluster.cluster import Cluster
from ksched.serve.codecs.encoding import encode
from ksched.serve.discovery import ApiResource, built_in
from ksched.serve.registry.resources import Catalogue, Served
from ksched.serve.schema import type_of
from ksched.serve.tables import table
from ksched.serve.tables.printers import human_duration

MADE = "2025-01-01T00:00:00Z"
NOW = "2025-01-01T00:05:00Z"


def served(kind: str, group: str) -> Served:
    resource = next(resource for resource in built_in() if (resource.kind, resource.group) == (kind, group))
    return Served(resource, None, type_of("any"))  # type: ignore[arg-type]


def obj(kind: str, group: str = "", **parts: Any) -> dict[str, Any]:
    metadata = {"name": "x", "resourceVersion": "7", "creationTimestamp": MADE} | parts.pop("metadata", {})
    version = next(each.api_version for each in built_in() if (each.kind, each.group) == (kind, group))
    return {"kind": kind, "apiVersion": version, "metadata": metadata, **parts}


def cells(kind: str, group: str = "", **parts: Any) -> list[Any]:
    shown = table(served(kind, group), [obj(kind, group, **parts)], None, "None", NOW)
    assert len(shown["columnDefinitions"]) == len(shown["rows"][0]["cells"])
    return list(shown["rows"][0]["cells"])


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-2, "<invalid>"), (-1, "0s"), (119, "119s"), (120, "2m"), (301, "5m1s"), (600, "10m"), (3 * 3600, "3h"),
        (5 * 3600 + 60, "5h1m"), (47 * 3600, "47h"), (50 * 3600, "2d2h"), (8 * 86400, "8d"), (800 * 86400, "2y70d"),
        (9 * 365 * 86400, "9y"),
    ],
)  # fmt: skip
def test_durations(seconds: int, text: str) -> None:
    assert human_duration(seconds) == text


def _container(name: str = "c", restarts: int = 0, **state: Any) -> dict[str, Any]:
    return {"name": name, "restartCount": restarts, "state": state}


RUNNING = {"running": {}}
DONE = {"terminated": {"exitCode": 0, "reason": "Completed"}}


@pytest.mark.parametrize(
    ("status", "metadata", "expected"),
    [
        ({"phase": "Pending"}, {}, ["0/1", "Pending", "0"]),
        ({"phase": "Failed", "reason": "Evicted"}, {}, ["0/1", "Evicted", "0"]),
        (
            {"phase": "Pending", "conditions": [{"type": "PodScheduled", "reason": "SchedulingGated"}]},
            {},
            ["0/1", "SchedulingGated", "0"],
        ),
        (
            {"phase": "Running", "containerStatuses": [_container(running={}) | {"ready": True}]},
            {},
            ["1/1", "Running", "0"],
        ),
        (
            {
                "phase": "Running",
                "containerStatuses": [
                    _container(restarts=3, waiting={"reason": "CrashLoopBackOff"})
                    | {"lastState": {"terminated": {"finishedAt": "2025-01-01T00:04:00Z"}}}
                ],
            },
            {},
            ["0/1", "CrashLoopBackOff", "3 (60s ago)"],
        ),
        ({"phase": "Succeeded", "containerStatuses": [_container(**DONE)]}, {}, ["0/1", "Completed", "0"]),
        (
            {"phase": "Failed", "containerStatuses": [_container(terminated={"exitCode": 3})]},
            {},
            ["0/1", "ExitCode:3", "0"],
        ),
        ({"phase": "Running"}, {"deletionTimestamp": NOW}, ["0/1", "Terminating", "0"]),
        ({"phase": "Running", "reason": "NodeLost"}, {"deletionTimestamp": NOW}, ["0/1", "Unknown", "0"]),
    ],
)
def test_status_of_a_pod(status: dict[str, Any], metadata: dict[str, Any], expected: list[str]) -> None:
    assert cells("Pod", spec={"containers": [{"name": "c"}]}, status=status, metadata=metadata)[1:4] == expected


def test_a_pod_that_initializes() -> None:
    spec = {
        "containers": [{"name": "c"}],
        "initContainers": [{"name": "side", "restartPolicy": "Always"}, {"name": "i"}, {"name": "j"}],
    }
    started = [_container("side", **RUNNING) | {"started": True, "ready": True}, _container("i", 2, **DONE)]
    status = {"phase": "Pending", "initContainerStatuses": [*started, _container("j", **RUNNING)]}
    assert cells("Pod", spec=spec, status=status)[1:4] == ["1/2", "Init:2/3", "2"]
    failed = status | {"initContainerStatuses": [*started, _container("j", terminated={"exitCode": 1})]}
    assert cells("Pod", spec=spec, status=failed)[2] == "Init:ExitCode:1"
    running = {
        "phase": "Running",
        "initContainerStatuses": [*started, _container("j", **DONE)],
        "containerStatuses": [_container(running={}) | {"ready": True}],
    }
    assert cells("Pod", spec=spec, status=running)[1:4] == ["2/2", "Running", "0"]


@pytest.mark.parametrize(
    ("kind", "group", "parts", "expected"),
    [
        (
            "Deployment",
            "apps",
            {
                "spec": {
                    "replicas": 3,
                    "selector": {"matchExpressions": [{"key": "a", "operator": "In", "values": ["y", "x"]}]},
                },
                "status": {"readyReplicas": 1, "updatedReplicas": 2},
            },
            ["x", "1/3", 2, 0, "5m", "", "", "a in (x,y)"],
        ),
        (
            "Job",
            "batch",
            {"spec": {"parallelism": 2}, "status": {"startTime": MADE, "completionTime": "2025-01-01T00:00:09Z"}},
            ["x", "Running", "0/1 of 2", "9s", "5m", "", "", "<none>"],
        ),
        (
            "Node",
            "",
            {
                "metadata": {"labels": {"node-role.kubernetes.io/worker": "", "kubernetes.io/role": "gpu"}},
                "spec": {"unschedulable": True},
                "status": {"conditions": [{"type": "Ready", "status": "False"}]},
            },
            ["x", "NotReady,SchedulingDisabled", "gpu,worker", "5m", "", "<none>", "<none>", *["<unknown>"] * 3],
        ),
        (
            "Service",
            "",
            {"spec": {"type": "LoadBalancer", "ports": [{"port": 80, "nodePort": 30000, "protocol": "TCP"}]}},
            ["x", "LoadBalancer", "<none>", "<pending>", "80:30000/TCP", "5m", "<none>"],
        ),
        (
            "Endpoints",
            "",
            {"subsets": [{"addresses": [{"ip": f"10.0.0.{n}"} for n in range(5)], "ports": [{"port": 80}]}]},
            ["x", "10.0.0.0:80,10.0.0.1:80,10.0.0.2:80 + 2 more...", "5m"],
        ),
        (
            "ResourceQuota",
            "",
            {"status": {"hard": {"pods": "4", "limits.cpu": "2", "cpu": "1"}, "used": {"pods": "1"}}},
            ["x", "cpu: 0/1, pods: 1/4", "limits.cpu: 0/2", "5m"],
        ),
        (
            "HorizontalPodAutoscaler",
            "autoscaling",
            {
                "spec": {
                    "scaleTargetRef": {"kind": "Deployment", "name": "d"},
                    "maxReplicas": 9,
                    "metrics": [
                        {"type": "Resource", "resource": {"name": "cpu", "target": {"averageUtilization": 80}}},
                        {"type": "Pods", "pods": {"target": {"averageValue": "10"}}},
                        {"type": "External", "external": {"target": {"value": "1"}}},
                    ],
                },
                "status": {"currentMetrics": [{"resource": {"current": {"averageUtilization": 20}}}]},
            },
            ["x", "Deployment/d", "cpu: 20%/80%, <unknown>/10 + 1 more...", "<unset>", 9, 0, "5m"],
        ),
        ("LimitRange", "", {}, ["x", MADE]),
    ],
)
def test_cells(kind: str, group: str, parts: dict[str, Any], expected: list[Any]) -> None:
    assert cells(kind, group, **parts) == expected


def test_every_kind_has_a_table() -> None:
    """Even for the object of a bookmark, in which nothing is set."""
    catalogue = Catalogue(Cluster().api)
    for resource in built_in():
        found = catalogue.find(resource.group, resource.version, resource.plural)
        if found is None or "list" not in resource.verbs:
            continue
        nothing = encode({"kind": resource.kind, "apiVersion": resource.api_version, "metadata": {}}, found.go_type)
        shown = table(found, [nothing], None, "None", NOW)
        assert len(shown["columnDefinitions"]) in (len(shown["rows"][0]["cells"]), len(shown["rows"][0]["cells"]) - 1)


def test_a_scale_has_a_table_of_its_own() -> None:
    scale = {"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": {"name": "x"}, "spec": {"replicas": 2}}
    shown = table(served("ReplicationController", ""), [scale], None, "None", NOW)
    assert [column["name"] for column in shown["columnDefinitions"]] == ["Name", "Desired", "Available", "Age"]
    assert shown["rows"][0]["cells"] == ["x", 2, 0, "<unknown>"]


def test_one_default_storage_class() -> None:
    annotations = {"storageclass.kubernetes.io/is-default-class": "true"}
    classes = [
        obj(
            "StorageClass",
            "storage.k8s.io",
            metadata={"name": name, "annotations": annotations, "creationTimestamp": at},
        )
        for name, at in (("a", MADE), ("b", NOW), ("c", NOW))
    ]
    shown = table(served("StorageClass", "storage.k8s.io"), classes, {}, "None", NOW)
    assert [row["cells"][0] for row in shown["rows"]] == ["a", "b (default)", "c"]


def test_what_a_row_holds_of_its_object() -> None:
    pod = obj("Pod", spec={}, status={"phase": "Failed"})
    rows = {
        wanted: table(served("Pod", ""), [pod], None, wanted, NOW)["rows"][0]
        for wanted in ("Metadata", "Object", "None")
    }
    assert rows["None"]["object"] is None
    assert rows["Object"]["object"] == pod
    assert set(rows["Metadata"]["object"]) == {"kind", "apiVersion", "metadata"}
    assert rows["None"]["conditions"][0]["reason"] == "Failed"


def test_columns_of_a_custom_resource() -> None:
    columns = (
        {"name": "Ready", "type": "string", "jsonPath": '.status.conditions[?(@.type=="Ready")].status'},
        {"name": "Size", "type": "integer", "jsonPath": ".spec.size", "priority": 1, "description": "How large."},
        {"name": "Since", "type": "date", "jsonPath": ".status.since"},
        {"name": "Tier", "type": "string", "jsonPath": r".metadata.labels.example\.com/tier"},
    )
    resource = ApiResource("example.com", "v1", "gadgets", "Gadget", True, ("list",), (), columns)
    gadget = {
        "kind": "Gadget",
        "apiVersion": "example.com/v1",
        "metadata": {"name": "g", "creationTimestamp": MADE, "labels": {"example.com/tier": "front"}},
        "spec": {"size": 3.0},
        "status": {"since": MADE, "conditions": [{"type": "Ready", "status": "True"}]},
    }
    shown = table(Served(resource, None, type_of("any")), [gadget], None, "None", NOW)  # type: ignore[arg-type]
    assert shown["rows"][0]["cells"] == ["g", "True", 3, "5m", "front"]
    assert [column["priority"] for column in shown["columnDefinitions"]] == [0, 0, 1, 0, 0]
