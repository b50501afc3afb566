"""A real cluster as ksched.live sees it, in this process: the served api without a network."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import wraps
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, gone
from ksched.cluster.cluster import Cluster, ClusterConfig
from ksched.framework import SchedulerConfiguration, load_configuration
from ksched.live.connection import Unreachable, read_answer
from ksched.live.scheduler import Lines, LiveScheduler, first_error
from ksched.serve.backend import Backend, RealTime
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, failure
from ksched.serve.registry.definitions import serve_pod_groups
from ksched.testing import make_node

WAIT_S = 20


def in_loop(test):
    @wraps(test)
    def run(*args, **kwargs):
        asyncio.run(test(*args, **kwargs))

    return run


class Inside:
    """A connection that can be cut. ``requests`` are those that wrote something.

    ``refusals`` are errors by method and the end of the path. The response to each request in ``unanswered`` is lost.
    """

    def __init__(self, cluster: Cluster, pace: RealTime) -> None:
        self._handler = RequestHandler(Backend(cluster, pace))
        serve_pod_groups(self._handler.catalogue)
        self.requests: list[tuple[str, str]] = []
        self.is_cut = False
        self.forgets = False
        self.refusals: dict[tuple[str, str], ApiError] = {}
        self.unanswered: list[tuple[str, str]] = []

    async def request(
        self, method: str, path: str, query: Any = None, body: Any = None, content_type: str = "application/json"
    ) -> Any:
        if self.is_cut:
            raise Unreachable("the api-server", "cut")
        if refusal := self.refusals.get((method, path.rpartition("/")[2])):
            raise refusal
        if method != "GET":
            self.requests.append((method, path))
        answer = await self._handler.answer(self._request(method, path, query or {}, body, content_type))
        if (method, path) in self.unanswered:
            self.unanswered.remove((method, path))
            raise Unreachable("the api-server", "cut")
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
        self._task: asyncio.Task[None] | None = None

    async def schedule(
        self, *, writes: bool = True, configuration: SchedulerConfiguration | None = None, observers=()
    ) -> Any:
        """Start a scheduler in place of the last one, and return it once it has listed the cluster."""
        await self.stop()
        configuration, lines = configuration or load_configuration({}), Lines(self.lines.append)
        self.running = LiveScheduler(
            self.connection, configuration, self.warnings.append, [lines, *observers], writes=writes
        )
        self._task = self.tasks.create_task(self.running.run())
        await until(lambda: self.running.current, "the scheduler has listed the cluster")
        return self.running.current

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def reason(self, name: str) -> tuple[str, str]:
        """Wait for the reason and message of a pod's PodScheduled condition."""
        async with asyncio.timeout(WAIT_S):
            while not (conditions := (await self.pod(name))["status"].get("conditions")):
                await asyncio.sleep(0.01)
        return conditions[0].get("reason"), conditions[0].get("message")

    async def create(self, obj: Any) -> None:
        namespace = f"namespaces/{obj.namespace or 'default'}/" if obj.NAMESPACED else ""
        group = "apis" if "/" in obj.API_VERSION else "api"
        path = f"/{group}/{obj.API_VERSION}/{namespace}{obj.PLURAL}"
        await self.connection.request("POST", path, body=obj.to_dict())

    async def pod(self, name: str) -> dict[str, Any]:
        return await self.connection.request("GET", f"/api/v1/namespaces/default/pods/{name}")

    async def says(self, text: str) -> None:
        await until(lambda: any(text in line for line in self.lines), (text, self.lines, self.warnings))


async def until(condition: Callable[[], object], what: object) -> None:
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
