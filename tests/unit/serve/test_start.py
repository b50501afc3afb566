"""A cluster that is served from a trace at a relative path."""

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.serve.start import MACHINE, SERVED_VERSION, from_trace


@pytest.fixture
def handler(monkeypatch: pytest.MonkeyPatch) -> RequestHandler:
    monkeypatch.chdir(Path(__file__).parents[3] / "traces")
    return RequestHandler(Backend(from_trace("./quickstart", None, None).cluster))


def get(handler: RequestHandler, path: str, after: float = 0) -> Any:
    asyncio.run(handler.backend.pace.wait(after))
    return json.loads(asyncio.run(handler.answer(Request("GET", f"/api/v1/{path}", {}))).encoded())


@pytest.mark.slow
def test_it_has_the_system_namespaces(handler: RequestHandler) -> None:
    names = {item["metadata"]["name"] for item in get(handler, "namespaces")["items"]}
    assert names >= {"default", "kube-system", "kube-public", "kube-node-lease"}


@pytest.mark.slow
def test_pods_run_and_events_are_written(handler: RequestHandler) -> None:
    assert "Running" in {pod["status"]["phase"] for pod in get(handler, "pods", after=120)["items"]}
    assert {event["reason"] for event in get(handler, "events")["items"]} >= {"Scheduled", "Started"}


@pytest.mark.slow
def test_the_annotation_switches_a_machine_off_and_on(handler: RequestHandler) -> None:
    path = f"nodes/{get(handler, 'nodes', after=1)['items'][0]['metadata']['name']}"
    headers = {"content-type": "application/merge-patch+json"}
    for value, ready in (("off", "Unknown"), (None, "True")):
        body = json.dumps({"metadata": {"annotations": {MACHINE: value}}}).encode()
        assert asyncio.run(handler.answer(Request("PATCH", f"/api/v1/{path}", {}, headers, body))).status == 200
        conditions = get(handler, path, after=70)["status"]["conditions"]
        assert [condition["status"] for condition in conditions if condition["type"] == "Ready"] == [ready]


def test_nodes_report_a_version_and_distinct_addresses(handler: RequestHandler) -> None:
    statuses = [node["status"] for node in get(handler, "nodes", after=1)["items"]]
    assert {status["nodeInfo"]["kubeletVersion"] for status in statuses} == {SERVED_VERSION}
    assert len({status["addresses"][0]["address"] for status in statuses}) == len(statuses)
