"""Custom resources are served as long as their definition exists, and PodGroups where the scheduler knows them."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from ksched.cluster.cluster import Cluster
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, Response
from ksched.testing import Cluster as ReadyCluster
from ksched_plugins.groups.gang_scheduling import GangScheduling

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
GADGETS = "/apis/example.com/v1/namespaces/default/gadgets"
SCALE = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


def definition(**changes: Any) -> dict[str, Any]:
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "gadgets", "kind": "Gadget"},
        "versions": [
            {"name": "v1beta1", "served": True, "storage": False},
            {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}, "scale": SCALE}},
        ],
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "gadgets.example.com"},
        "spec": spec | changes,
    }


class Client:
    """Talks to a handler of its own."""

    def __init__(self) -> None:
        self.handler = RequestHandler(Backend(Cluster()))

    def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Response:
        raw = b"" if body is None else json.dumps(body).encode()
        return asyncio.run(self.handler.answer(Request(method, path, headers=headers, body=raw)))

    def read(self, path: str, accept: str = "application/json") -> Any:
        return json.loads(self.ask("GET", path, accept=accept).encoded())


def test_a_definition_is_served_until_it_is_deleted() -> None:
    client = Client()
    assert client.ask("GET", GADGETS).status == 404
    assert client.ask("POST", DEFINITIONS, definition()).status == 201
    gadget = {"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": {"name": "g"}, "data": {"a": 1}}
    created = client.ask("POST", GADGETS, gadget | {"status": {"ready": True}})
    assert (created.status, "status" in created.body) == (201, False)
    ready = created.body | {"status": {"ready": True}}
    assert client.ask("PUT", f"{GADGETS}/g/status", ready).body["status"] == {"ready": True}
    assert client.read(f"{GADGETS}/g")["data"] == {"a": 1}
    assert client.read(f"{GADGETS.replace('v1', 'v1beta1')}/g")["apiVersion"] == "example.com/v1beta1"
    conditions = client.read(f"{DEFINITIONS}/gadgets.example.com")["status"]["conditions"]
    assert [condition["type"] for condition in conditions] == ["NamesAccepted", "Established"]
    assert client.ask("DELETE", f"{DEFINITIONS}/gadgets.example.com").status == 200
    assert client.ask("GET", GADGETS).status == 404
    client.ask("POST", DEFINITIONS, definition())
    assert client.read(GADGETS)["items"] == []


def test_discovery_tells_of_it() -> None:
    client = Client()
    before = client.ask("GET", "/apis", accept=AGGREGATED).headers["ETag"]
    client.ask("POST", DEFINITIONS, definition())
    after = client.ask("GET", "/apis", accept=AGGREGATED)
    assert after.headers["ETag"] != before
    assert [version["version"] for version in json.loads(after.encoded())["items"][-1]["versions"]] == ["v1", "v1beta1"]
    assert client.read("/apis")["groups"][-1]["preferredVersion"]["version"] == "v1"
    assert client.read("/apis/example.com")["name"] == "example.com"
    listed = client.read("/apis/example.com/v1")["resources"]
    assert [resource["name"] for resource in listed] == ["gadgets", "gadgets/status", "gadgets/scale"]
    url = client.read("/openapi/v3")["paths"]["apis/example.com/v1"]["serverRelativeURL"]
    assert "com.example.v1.Gadget" in client.read(url.partition("?")[0])["components"]["schemas"]


def test_a_document_is_not_sent_twice() -> None:
    client = Client()
    etag = client.ask("GET", "/openapi/v2").headers["ETag"]
    again = client.ask("GET", "/openapi/v2", **{"if-none-match": etag})
    assert (again.status, again.encoded()) == (304, b"")


def test_a_definition_with_another_name_is_refused() -> None:
    refused = Client().ask("POST", DEFINITIONS, definition(group="example.org"))
    assert (refused.status, refused.body["details"]["causes"][0]["field"]) == (422, "metadata.name")


@pytest.mark.parametrize("spec", [None, 5, {}, {"versions": ["a"]}, {"names": 5, "versions": [{"name": "v1"}]}])
def test_a_malformed_definition_is_refused(spec: Any) -> None:
    refused = Client().ask("POST", DEFINITIONS, {"metadata": {"name": "gadgets.example.com"}, "spec": spec})
    assert refused.status == 422


def test_a_malformed_column_is_empty() -> None:
    client = Client()
    columns = [{"name": "A", "type": "string", "jsonPath": "spec["}, {"name": "B", "type": "x", "jsonPath": ".spec"}]
    version = {"name": "v1", "served": True, "storage": True, "additionalPrinterColumns": columns}
    client.ask("POST", DEFINITIONS, definition(versions=[version]))
    client.ask("POST", GADGETS, {"metadata": {"name": "g"}, "spec": 5})
    shown = client.read(GADGETS, "application/json;as=Table;g=meta.k8s.io;v=v1")
    assert shown["rows"][0]["cells"] == ["g", None, None]


def test_health() -> None:
    client = Client()
    assert client.ask("GET", "/livez").encoded() == b"ok"
    assert client.ask("GET", "/readyz/ping").encoded() == b"ok"
    assert client.ask("GET", "/readyz/none").status == 404


def test_a_custom_resource_is_scaled() -> None:
    client = Client()
    client.ask("POST", DEFINITIONS, definition())
    client.ask("POST", GADGETS, {"metadata": {"name": "g"}, "spec": {"size": 1, "a": 2}})
    scale = client.read(f"{GADGETS}/g/scale")
    assert scale["spec"] == {"replicas": 1}
    assert client.ask("PUT", f"{GADGETS}/g/scale", scale | {"spec": {"replicas": 5}}).status == 200
    assert client.read(f"{GADGETS}/g")["spec"] == {"size": 5, "a": 2}


GROUPS = "/apis/scheduling.k8s.io/v1alpha2/namespaces/default/podgroups"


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
    _, listed = ask(handler, "/apis", accept=AGGREGATED)
    (group,) = (group for group in listed["items"] if group["metadata"]["name"] == "scheduling.k8s.io")
    assert [version["version"] for version in group["versions"]] == ["v1", "v1alpha2"]


def test_elsewhere_pod_groups_are_unknown_as_with_the_feature_gate_off() -> None:
    handler = RequestHandler(Backend(Cluster()))
    response = asyncio.run(handler.answer(Request("GET", GROUPS, {}, {}, b"")))
    assert response.status == 404
