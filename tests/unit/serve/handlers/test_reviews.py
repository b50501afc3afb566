"""Who am I, and may I."""

from __future__ import annotations

import asyncio
import base64
import json
from typing import Any

import pytest

from ksched.cluster.cluster import Cluster
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request


@pytest.mark.parametrize(
    ("path", "kind", "spec", "status"),
    [
        (
            "authorization.k8s.io/v1/selfsubjectaccessreviews",
            "SelfSubjectAccessReview",
            {"resourceAttributes": {"verb": "create", "resource": "pods"}},
            {"allowed": True},
        ),
        (
            "authentication.k8s.io/v1/tokenreviews",
            "TokenReview",
            {"token": "x"},
            {"user": {}, "error": "invalid bearer token"},
        ),
    ],
)
def test_answers(path: str, kind: str, spec: dict[str, Any], status: dict[str, Any]) -> None:
    body = {"apiVersion": path.rpartition("/")[0], "kind": kind, "spec": spec}
    request = Request("POST", f"/apis/{path}", body=json.dumps(body).encode())
    response = asyncio.run(RequestHandler(Backend(Cluster())).answer(request))
    assert (response.status, response.body) == (201, {**body, "metadata": {}, "status": status})


def _token(handler: RequestHandler, seconds: int) -> Any:
    body = json.dumps({"spec": {"expirationSeconds": seconds}}).encode()
    path = "/api/v1/namespaces/default/serviceaccounts"
    asyncio.run(handler.answer(Request("POST", path, body=b'{"metadata":{"name":"a"}}')))
    return asyncio.run(handler.answer(Request("POST", f"{path}/a/token", body=body)))


def test_a_token_says_whose_it_is() -> None:
    handler = RequestHandler(Backend(Cluster()))
    issued = _token(handler, 600)
    claims = issued.body["status"]["token"].split(".")[1]
    assert json.loads(base64.urlsafe_b64decode(claims + "=="))["sub"] == "system:serviceaccount:default:a"
    assert _token(handler, 599).status == 422
