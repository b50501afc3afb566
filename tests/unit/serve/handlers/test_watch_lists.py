"""Watches that begin with the current objects (sendInitialEvents)."""

from __future__ import annotations

import asyncio
import json

import pytest

from ksched.cluster.cluster import Cluster, ClusterConfig
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request

MAPS = "/api/v1/namespaces/default/configmaps"
WATCH = {"watch": "true", "resourceVersionMatch": "NotOlderThan", "timeoutSeconds": "1"}


async def ask(handler, method, body=None, **query):
    options = {name: [value] for name, value in query.items()}
    content = b"" if body is None else json.dumps(body).encode()
    return await handler.answer(Request(method, MAPS, options, {"content-type": "application/json"}, content))


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"sendInitialEvents": "true", "allowWatchBookmarks": "true"}, ["a", "b", "end"]),
        ({"sendInitialEvents": "true", "allowWatchBookmarks": "true", "resourceVersion": "1"}, ["a", "b", "end"]),
        (
            {"sendInitialEvents": "true", "allowWatchBookmarks": "true", "fieldSelector": "metadata.name=b"},
            ["b", "end"],
        ),
        ({"sendInitialEvents": "true"}, ["a", "b"]),
        ({"sendInitialEvents": "false"}, []),
    ],
)
def test_a_bookmark_ends_the_initial_objects(query: dict[str, str], expected: list[str]) -> None:
    async def watch():
        handler = RequestHandler(Backend(Cluster(ClusterConfig())))
        for name in "ab":
            await ask(handler, "POST", {"metadata": {"name": name}})
        return [event async for event in (await ask(handler, "GET", **WATCH, **query)).stream]

    events = asyncio.run(watch())
    assert [event["object"]["metadata"].get("name", "end") for event in events] == expected
    if "end" in expected:
        last, bookmark = (event["object"]["metadata"] for event in events[-2:])
        assert events[-1]["type"] == "BOOKMARK"
        assert bookmark["annotations"] == {"k8s.io/initial-events-end": "true"}
        assert int(bookmark["resourceVersion"]) >= int(last["resourceVersion"])


def test_a_list_refuses_the_option() -> None:
    handler = RequestHandler(Backend(Cluster(ClusterConfig())))
    response = asyncio.run(ask(handler, "GET", sendInitialEvents="true"))
    assert response.status == 422
    assert b"sendInitialEvents is forbidden for list" in response.encoded()
