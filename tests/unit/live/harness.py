"""A real cluster as ksched.live sees it, in this process: the served api without a network."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from ksched.cluster.apiserver.errors import gone
from ksched.cluster.cluster import Cluster, ClusterConfig
from ksched.framework import SchedulerConfiguration, load_configuration
from ksched.live.connection import Unreachable, read_answer
from ksched.live.scheduler import Lines, first_error, start
from ksched.serve.backend import Backend, RealTime
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, failure
from ksched.testing import make_node

WAIT_S = 20


class Inside:
    """A connection that can be cut. ``requests`` are those that wrote something."""

    def __init__(self, cluster: Cluster, pace: RealTime) -> None:
        self._handler = RequestHandler(Backend(cluster, pace))
        self.requests: list[tuple[str, str]] = []
        self.is_cut = False
        self.forgets = False

    async def request(
        self, method: str, path: str, query: Any = None, body: Any = None, content_type: str = "application/json"
    ) -> Any:
        if self.is_cut:
            raise Unreachable("the api-server", "cut")
        if method != "GET":
            self.requests.append((method, path))
        answer = await self._handler.answer(self._request(method, path, query or {}, body, content_type))
        return read_answer(answer.status, answer.encoded())

    async def watch(self, path: str, query: Any) -> Any:
        if self.forgets:
            yield {"type": "ERROR", "object": failure(gone(1, 2)).body}
            return
        query = {**query, "watch": "true", "timeoutSeconds": 300}
        answer = await self._handler.answer(self._request("GET", path, query, None, ""))
        assert answer.stream is not None
        events = answer.stream.__aiter__()
        coming = asyncio.ensure_future(anext(events))
        while not self.is_cut and not self.forgets:
            done, _ = await asyncio.wait([coming], timeout=0.02)
            if done:
                yield json.loads(json.dumps(coming.result()))
                coming = asyncio.ensure_future(anext(events))
        coming.cancel()
        raise Unreachable("the api-server", "cut")

    def _request(self, method: str, path: str, query: dict[str, Any], body: Any, content_type: str) -> Request:
        options = {name: [str(value)] for name, value in query.items()}
        content = b"" if body is None else json.dumps(body).encode()
        return Request(method, path, options, {"content-type": content_type}, content)


class Live:
    """A cluster without a scheduler, and the lines of those that come."""

    def __init__(self, cluster: Cluster, connection: Inside, tasks: asyncio.TaskGroup) -> None:
        self.cluster = cluster
        self.connection = connection
        self.tasks = tasks
        self.lines: list[str] = []
        self.warnings: list[str] = []

    def schedule(self, *, writes: bool, configuration: SchedulerConfiguration | None = None) -> Any:
        clock, scheduler = start(
            self.connection, configuration or load_configuration({}), self.tasks, self.warnings.append, writes=writes
        )
        scheduler.recorders.append(Lines(self.lines.append))
        self.tasks.create_task(clock.run())
        return scheduler

    async def create(self, obj: Any) -> None:
        namespace = f"namespaces/{obj.namespace or 'default'}/" if obj.NAMESPACED else ""
        group = "apis" if "/" in obj.API_VERSION else "api"
        path = f"/{group}/{obj.API_VERSION}/{namespace}{obj.PLURAL}"
        await self.connection.request("POST", path, body=obj.to_dict())

    async def pod(self, name: str) -> dict[str, Any]:
        return await self.connection.request("GET", f"/api/v1/namespaces/default/pods/{name}")

    async def says(self, text: str) -> None:
        await until(lambda: any(text in line for line in self.lines), f"{text!r} in {self.lines}")


async def until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, f"never happened: {what}"
        await asyncio.sleep(0.01)


@asynccontextmanager
async def live(nodes: int = 1, **capacity: str) -> AsyncIterator[Live]:
    """A cluster of n0, n1, ... for as long as the test needs it."""
    cluster = Cluster(ClusterConfig())
    for number in range(nodes):
        cluster.client.create(make_node(f"n{number}", **capacity))
    cluster.run(0)
    pace = RealTime(cluster.kernel)
    passing = asyncio.create_task(pace.run())
    with suppress(_OverError), first_error():
        async with asyncio.TaskGroup() as tasks:
            yield Live(cluster, Inside(cluster, pace), tasks)
            raise _OverError
    passing.cancel()


class _OverError(Exception):
    """Ends the tasks of a test."""
