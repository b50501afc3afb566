"""Writes over HTTP: what is stored, who manages it, and when nothing is written."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from ksched.cluster.cluster import Cluster, ClusterConfig
from ksched.cluster.controllers.config import ControllersConfig
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, Response
from ksched.serve.start import api_server_alone

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
DEPLOYMENT = {
    "metadata": {"name": "d"},
    "spec": {
        "selector": {"matchLabels": {"a": "b"}},
        "template": {
            "metadata": {"labels": {"a": "b"}},
            "spec": {"containers": [{"name": "c", "image": "i:1", "resources": {"limits": {"cpu": "1000m"}}}]},
        },
    },
}
APPLY = "application/apply-patch+yaml"


class Client:
    """Talks to a handler of its own."""

    def __init__(self, cluster: Cluster | None = None) -> None:
        cluster = cluster or Cluster(ClusterConfig(controllers=ControllersConfig(enabled=False)))
        self._handler = RequestHandler(Backend(cluster))

    def ask(
        self, method: str, path: str, body: Any = None, content_type: str = "application/json", **query: str
    ) -> Response:
        headers = {"content-type": content_type, "user-agent": "test/1"}
        options = {name: [value] for name, value in query.items()}
        raw = b"" if body is None else json.dumps(body).encode()
        return asyncio.run(self._handler.answer(Request(method, path, options, headers, raw)))

    def read(self, path: str) -> Any:
        return json.loads(self.ask("GET", path).encoded())


@pytest.fixture
def client() -> Client:
    found = Client()
    found.ask("POST", CONFIG_MAPS, {"metadata": {"name": "c"}, "data": {"k": "v"}})
    found.ask("POST", DEPLOYMENTS, DEPLOYMENT)
    return found


@pytest.mark.parametrize("path", [f"{CONFIG_MAPS}/c", f"{DEPLOYMENTS}/d"])
def test_what_was_read_can_be_put_back_without_a_write(client: Client, path: str) -> None:
    before = client.read(path)
    assert client.ask("PUT", path, before).body == before
    assert client.ask("PATCH", path, {"kind": before["kind"]}, "application/merge-patch+json").body == before


def test_taking_a_field_without_changing_it_is_a_write(client: Client) -> None:
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"k": "v"}}
    before = client.read(f"{CONFIG_MAPS}/c")["metadata"]
    after = client.ask("PATCH", f"{CONFIG_MAPS}/c", config, APPLY, fieldManager="m").body["metadata"]
    assert [entry["manager"] for entry in after["managedFields"]] == ["m", "test"]
    assert int(after["resourceVersion"]) > int(before["resourceVersion"])


def test_applying_creates_what_is_missing_unless_it_is_a_dry_run(client: Client) -> None:
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}, "data": {"k": "v"}}
    for dry_run, found in (("All", 404), (None, 200)):
        query = {"fieldManager": "m"} | ({"dryRun": dry_run} if dry_run else {})
        answer = client.ask("PATCH", f"{CONFIG_MAPS}/new", config, APPLY, **query)
        assert (answer.status, answer.body["metadata"]["namespace"]) == (201, "default")
        assert client.ask("GET", f"{CONFIG_MAPS}/new").status == found


@pytest.mark.parametrize(
    ("content_type", "query", "status", "message"),
    [
        (APPLY, {}, 422, "fieldManager: Required value: is required for apply patch"),
        (
            "application/merge-patch+json",
            {"force": "true"},
            422,
            "force: Forbidden: may not be specified for non-apply",
        ),
        ("text/plain", {}, 415, "the body of the request was in an unknown format"),
    ],
)
def test_a_patch_needs_the_options_of_its_form(
    client: Client, content_type: str, query: dict[str, str], status: int, message: str
) -> None:
    answer = client.ask("PATCH", f"{CONFIG_MAPS}/c", {}, content_type, **query)
    assert answer.status == status
    assert message in answer.body["message"]


def test_the_update_that_ends_a_deletion_shows_the_object_as_it_was(client: Client) -> None:
    path = f"{CONFIG_MAPS}/c"
    client.ask("PATCH", path, {"metadata": {"finalizers": ["a.b/c"]}}, "application/merge-patch+json")
    client.ask("DELETE", path)
    leaving = client.read(path)
    last = client.ask("PATCH", path, {"metadata": {"finalizers": None}}, "application/merge-patch+json").body
    assert last["metadata"]["resourceVersion"] == leaving["metadata"]["resourceVersion"]
    assert client.ask("GET", path).status == 404


def test_owners_that_are_named_twice_are_joined(client: Client) -> None:
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u"}
    answer = client.ask("POST", CONFIG_MAPS, {"metadata": {"name": "o", "ownerReferences": [owner, owner]}})
    assert answer.body["metadata"]["ownerReferences"] == [owner]
    assert answer.warnings[0].endswith("duplicate UID(s) observed: u")


DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "toys.a.b"},
    "spec": {
        "group": "a.b",
        "scope": "Namespaced",
        "names": {"plural": "toys", "singular": "toy", "kind": "Toy"},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        ],
    },
}
TOYS = "/apis/a.b/v1/namespaces/default/toys"


def toy(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "a.b/v1", "kind": "Toy", "metadata": {"name": "t"}, "spec": spec}


def test_custom_resources_take_all_patches_but_strategic_ones(client: Client) -> None:
    client.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
    client.ask("POST", TOYS, toy(size=1, parts=[{"a": 1}]))
    assert client.ask("PATCH", f"{TOYS}/t", {}, "application/strategic-merge-patch+json").status == 415
    patched = client.ask("PATCH", f"{TOYS}/t", {"spec": {"size": 2}}, "application/merge-patch+json").body
    assert patched["spec"] == {"size": 2, "parts": [{"a": 1}]}
    refused = client.ask("PATCH", f"{TOYS}/t", toy(size=3), APPLY, fieldManager="m")
    assert refused.body["message"] == 'Apply failed with 1 conflict: conflict with "test" using a.b/v1: .spec.size'
    wrong = client.ask("POST", TOYS, toy() | {"metadata": {"labels": 1}})
    assert (wrong.status, wrong.body["reason"]) == (400, "BadRequest")


@pytest.mark.parametrize(
    "fields", [{"g:data": {}}, {"f:data": "x"}, {"f:data": {"k:no JSON": {}}}, {"f:data": {"k:3.5": {}}}, {"data": {}}]
)
def test_managed_fields_that_cannot_be_read_are_left_out(fields: Any) -> None:
    client = Client()
    client.ask("POST", CONFIG_MAPS, {"metadata": {"name": "c"}, "data": {"a": "1"}})
    stored = client.read(f"{CONFIG_MAPS}/c")
    broken = {"manager": "m", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": fields}
    changed = {"metadata": {"name": "c", "managedFields": [broken]}, "data": {"a": "2"}}
    answer = client.ask("PUT", f"{CONFIG_MAPS}/c", changed)
    assert answer.status == 200
    after = client.read(f"{CONFIG_MAPS}/c")
    assert after["data"] == {"a": "2"}
    assert after["metadata"]["managedFields"][0]["fieldsV1"] == stored["metadata"]["managedFields"][0]["fieldsV1"]


def test_an_unknown_field_of_a_custom_resource_is_warned_of() -> None:
    client = Client()
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"plural": "tests", "singular": "test", "kind": "Test", "listKind": "TestList"}
    definition = {"group": "x.io", "scope": "Namespaced", "names": names, "versions": [version]}
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    client.ask("POST", path, {"metadata": {"name": "tests.x.io"}, "spec": definition})
    body = {"metadata": {"name": "a", "oops": 1}}
    for validation, warnings in (("Warn", ['unknown field "metadata.oops"']), ("Ignore", [])):
        body["metadata"]["name"] = validation.lower()
        answer = client.ask("POST", "/apis/x.io/v1/namespaces/default/tests", body, fieldValidation=validation)
        assert (answer.status, answer.warnings) == (201, warnings)


def test_replicas_beyond_the_input_limit_are_forbidden() -> None:
    client, patch = Client(api_server_alone()), "application/merge-patch+json"
    client.ask("POST", "/api/v1/namespaces", {"metadata": {"name": "default"}})
    too_many = {"spec": {"replicas": 1_000_001}}
    answers = [client.ask("POST", DEPLOYMENTS, DEPLOYMENT | {"spec": DEPLOYMENT["spec"] | too_many["spec"]})]
    assert client.ask("POST", DEPLOYMENTS, DEPLOYMENT).status == 201
    answers += [client.ask("PATCH", f"{DEPLOYMENTS}/{path}", too_many, patch) for path in ("d", "d/scale")]
    assert [answer.status for answer in answers] == [403] * 3
    assert client.ask("PATCH", f"{DEPLOYMENTS}/d/scale", {"spec": {"replicas": 1_000_000}}, patch).status == 200
