"""Logs of pods: empty, or an error."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from ksched.cluster.cluster import Cluster
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, Response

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
