"""Logs of pods, and requests to Services through the api-server."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.cluster import Cluster
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, Response
from ksched.testing import Cluster as ReadyCluster
from ksched.testing import make_pod

PODS = "/api/v1/namespaces/default/pods"


def ask(handler: RequestHandler, method: str, path: str, body: Any = None, **query: str) -> Response:
    raw = json.dumps(body).encode() if body else b""
    return asyncio.run(handler.answer(Request(method, path, {key: [value] for key, value in query.items()}, body=raw)))


@pytest.mark.parametrize(
    ("spec", "container", "message"),
    [
        ({}, "a", "pod p does not have a host assigned"),
        ({}, "", "a container name must be specified for pod p, choose one of: [a b]"),
        ({}, "c", "container c is not valid for pod p"),
        ({"nodeName": "away"}, "a", 'nodes "away" not found'),
        ({"nodeName": "n"}, "a", "no preferred addresses found; known addresses: []"),
        ({"nodeName": "there"}, "a", None),
    ],
)
def test_logs(spec: dict[str, str], container: str, message: str | None) -> None:
    handler = RequestHandler(Backend(Cluster()))
    addresses = {"there": [{"type": "InternalIP", "address": "10.0.0.1"}], "n": []}
    for name, found in addresses.items():
        ask(handler, "POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": {"addresses": found}})
    containers = [{"name": name, "image": "i"} for name in ("a", "b")]
    ask(handler, "POST", PODS, {"metadata": {"name": "p"}, "spec": {"containers": containers} | spec})
    response = ask(handler, "GET", f"{PODS}/p/log", container=container)
    assert (response.body["message"] if message else response.body) == (message or "")


SERVICE = """
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{name: http, port: 80}]}
"""


@pytest.mark.slow
def test_a_service_answers_with_the_name_of_the_pod():
    cluster = ReadyCluster(2, options={"apiserver": ApiServerConfig(admission="strict"), "proxy": {"mode": "ipvs"}})
    handler = RequestHandler(Backend(cluster))

    def get(target, **query):
        path = f"/api/v1/namespaces/default/services/{target}/proxy/"
        response = asyncio.run(
            handler.answer(Request("GET", path, {key: [value] for key, value in query.items()}, body=b""))
        )
        return response.status, response.body["message"] if response.status != 200 else response.body

    assert get("web")[0] == 404
    cluster.apply(SERVICE)
    assert get("web") == (503, 'no endpoints available for service "web"')
    cluster.apply([make_pod(f"web-{i}", cpu=1, labels={"app": "web"}) for i in range(2)])
    cluster.run(cluster.kernel.now + 3 * 10**9)
    assert {get("web") for _ in range(2)} == {(200, "default/web-0\n"), (200, "default/web-1\n")}
    assert get("web:80") != get("http:web:http")
    assert get("web", node="n1")[0] == 200
    assert get("web", node="n7")[0] == get("web:81")[0] == 503
