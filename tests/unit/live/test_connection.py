"""The connection over HTTP, against a server on loopback."""

from __future__ import annotations

import asyncio
import json
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from ksched.cluster.apiserver.errors import ApiError
from ksched.live import connection
from ksched.live.parsing import Parser
from ksched.live.watches import Watches, WatchSource
from ksched.objects import Node
from ksched.serve.credentials import write_kubeconfig
from ksched.testing import make_node

from .harness import in_loop


@asynccontextmanager
async def connected(tmp_path, respond):
    async def handler(request):
        return respond()

    async with RawTestServer(handler, host="127.0.0.1") as server:
        write_kubeconfig(tmp_path / "kubeconfig", f"http://127.0.0.1:{server.port}", None, None)
        async with connection.Connection(tmp_path / "kubeconfig", print) as made:
            yield made


@pytest.mark.parametrize(
    ("answers", "pauses", "code"),
    [
        ([(429, "20"), (503, "1"), (200, "")], [20, 1], None),
        ([(429, "2")] * 11, [2] * 10, 429),
        ([(429, "")], [], 429),
        ([(409, "5")], [], 409),
    ],
)
@in_loop
async def test_retry_after_is_honoured_as_by_client_go(tmp_path, monkeypatch, answers, pauses, code) -> None:
    slept, left, refused = [], iter(answers), None

    async def sleep(seconds):
        slept.append(seconds)
        await asyncio.sleep(0)

    def respond():
        status, seconds = next(left)
        return web.json_response({}, status=status, headers={"Retry-After": seconds} if seconds else {})

    monkeypatch.setattr(connection, "asyncio", SimpleNamespace(sleep=sleep))
    async with connected(tmp_path, respond) as api:
        try:
            await api.request("POST", "/binding", body={})
        except ApiError as error:
            refused = error.code
    assert (slept, refused, list(left)) == (pauses, code, [])


@in_loop
async def test_a_watch_line_may_have_any_length(tmp_path) -> None:
    events = [{"value": "<" * size} for size in (1, 10_000_000, 2)]
    body = "".join(f"{json.dumps(event)}\n" for event in events).encode()

    async def chunks():
        yield body

    async with connected(tmp_path, lambda: web.Response(body=chunks())) as api:
        assert [event async for event in api.watch("/pods", {})] == events


def test_opaque_values_beyond_the_limits_of_python_do_not_hide_an_object() -> None:
    text = f'{{"name": "a\\"[", "deep": {"[" * 5000}{"]" * 5000}, "long": {"9" * 5000}, "count": 3}}'
    document = connection.decode(text.encode())
    assert (document["name"], document["long"], document["count"]) == ('a"[', None, 3)


@in_loop
async def test_a_refused_eviction_is_not_repeated(tmp_path) -> None:
    statuses = iter([429, 201])

    def respond():
        return web.json_response({}, status=next(statuses), headers={"Retry-After": "0"})

    async with connected(tmp_path, respond) as api:
        with pytest.raises(ApiError, match="429"):
            await api.request("POST", "/pods/web/eviction", body={})


@in_loop
async def test_the_path_of_the_server_is_kept_and_no_token_is_sent_without_tls(tmp_path) -> None:
    async def handler(request):
        return web.json_response({"path": request.path_qs, "authorization": request.headers.get("Authorization")})

    async with RawTestServer(handler, host="127.0.0.1") as server:
        write_kubeconfig(tmp_path / "kubeconfig", f"http://127.0.0.1:{server.port}/c/team/?x=1", None, "s3cret")
        async with connection.Connection(tmp_path / "kubeconfig", print) as api:
            seen = await api.request("GET", "/api/v1/pods", {"limit": 1})
    assert seen == {"path": "/c/team/api/v1/pods?limit=1", "authorization": None}


@in_loop
async def test_paging_ends_although_every_continue_token_expires() -> None:
    queries = []

    async def request(method, path, query):
        queries.append(dict(query))
        if "continue" in query:
            raise ApiError(410, "Expired", "the continue token is too old")
        names = ["gone"] if "limit" in query else ["a", "b"]
        metadata = {"resourceVersion": "7", "continue": "more" if "limit" in query else ""}
        return {"metadata": metadata, "items": [make_node(name).to_dict() for name in names]}

    watches = Watches(SimpleNamespace(request=request), None, None, Parser(print), print)
    listed = await asyncio.wait_for(watches._list(WatchSource(Node)), 5)
    assert [node.name for node in listed.items] == ["a", "b"]
    assert queries == [{"limit": 500}, {"limit": 500, "continue": "more"}, {}]
