"""Clients create PodGroups where the scheduler knows them, and find them by discovery."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from ksched.cluster import Cluster
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.testing import Cluster as ReadyCluster
from ksched_plugins.groups.gang_scheduling import GangScheduling

GROUPS = "/apis/scheduling.k8s.io/v1alpha2/namespaces/default/podgroups"
DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


def ask(handler: RequestHandler, path: str, body: Any = None, accept: str = "application/json") -> tuple[int, Any]:
    headers = {"accept": accept, "content-type": "application/json"}
    method, content = ("GET", b"") if body is None else ("POST", json.dumps(body).encode())
    response = asyncio.run(handler.answer(Request(method, path, {}, headers, content)))
    return response.status, response.body if isinstance(response.body, dict) else json.loads(response.body)


def test_pod_groups_are_served_where_the_scheduler_has_a_plugin_for_them() -> None:
    handler = RequestHandler(Backend(ReadyCluster(1, plugins=[GangScheduling])))
    spec = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    status, made = ask(handler, GROUPS, {"metadata": {"name": "train"}, "spec": spec})
    assert (status, made["kind"], made["spec"]) == (201, "PodGroup", spec)
    status, wrong = ask(handler, GROUPS, {"metadata": {"name": "x"}, "spec": {"schedulingPolicy": {}}})
    assert status == 422 and "must specify one of: `basic`, `gang`" in wrong["message"]
    container = {"name": "c", "image": "c"}
    pod = {"metadata": {"name": "a"}, "spec": {"schedulingGroup": {"podGroupName": "train"}, "containers": [container]}}
    status, stored = ask(handler, "/api/v1/namespaces/default/pods", pod)
    assert (status, stored["spec"]["schedulingGroup"]) == (201, {"podGroupName": "train"})
    _, listed = ask(handler, "/apis", accept=DISCOVERY)
    (group,) = (group for group in listed["items"] if group["metadata"]["name"] == "scheduling.k8s.io")
    assert [version["version"] for version in group["versions"]] == ["v1", "v1alpha2"]


def test_elsewhere_they_are_unknown_as_with_the_feature_gate_off() -> None:
    handler = RequestHandler(Backend(Cluster()))
    response = asyncio.run(handler.answer(Request("GET", GROUPS, {}, {}, b"")))
    assert response.status == 404
