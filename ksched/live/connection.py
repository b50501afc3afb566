"""The connection to a real api-server: JSON documents in and out, and every failure an :class:`ApiError`."""

from __future__ import annotations

import asyncio
import json
import random
import re
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

import aiohttp

from ksched._version import __version__
from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import InputError
from ksched.live.credentials import Credential, Credentials
from ksched.live.diagnostics import without_credentials
from ksched.live.kubeconfig import Kubeconfig, load_kubeconfig

JSON, MERGE_PATCH = "application/json", "application/merge-patch+json"
_MAX_RETRIES = 10
"""How often client-go repeats a request that is answered with Retry-After."""
_SHORTEST_PAUSE_S, _LONGEST_PAUSE_S = 0.1, 5.0
MAX_DEPTH, _MAX_DIGITS = 100, 1000
_STRING_OR_BRACKET = re.compile(rb'"(?:[^"\\]++|\\.)*+"|[][{}]')
_TIMEOUT_S = 30
_WATCH_S = 300
"""The api-server ends a watch after that long, and it begins again: so a dead connection is noticed."""


class Unreachable(ApiError):
    """The api-server did not answer, or there was no credential with which to ask it."""

    def __init__(self, host: str, why: str, problem: str = "does not answer") -> None:
        super().__init__(503, "ServiceUnavailable", f"{host} {problem}: {why}")


class Backoff:
    """The pauses between attempts: doubled each time, with jitter."""

    def __init__(self) -> None:
        self._seconds = _SHORTEST_PAUSE_S

    async def wait(self) -> None:
        """Pause before the next attempt."""
        await asyncio.sleep(self._seconds * random.uniform(0.5, 1))
        self._seconds = min(2 * self._seconds, _LONGEST_PAUSE_S)


class Connection:
    """Requests as one user of a cluster.

    ``kubeconfig`` alone says which cluster and who; without it those of the pod that this process runs in do. ``log``
    is called with a line when the connection is lost, and when it is back.
    """

    def __init__(self, kubeconfig: Kubeconfig | Path | None, log: Callable[[str], object]) -> None:
        self.may_write: Callable[[], bool] = lambda: True
        """Asked just before each request that changes something."""
        self.kubeconfig = kubeconfig if isinstance(kubeconfig, Kubeconfig) else load_kubeconfig(kubeconfig)
        """Read once, so that a later change of the current context does not lead to another cluster."""
        self._server = str(self.kubeconfig.server).rstrip("/")
        self._credentials = Credentials(self.kubeconfig)
        self._log = log
        self._session: aiohttp.ClientSession
        self._answers: bool | None = None
        """Whether the api-server answered last time; None before the first."""

    async def __aenter__(self) -> Self:
        await self._credentials.get()
        headers = [("Accept", JSON), ("User-Agent", f"ksched/{__version__}")]
        headers += self.kubeconfig.user.impersonation_headers()
        if self.kubeconfig.cluster.disable_compression:
            headers.append(("Accept-Encoding", "identity"))
        self._session = aiohttp.ClientSession(
            headers=headers, proxy=self.kubeconfig.proxy, cookie_jar=aiohttp.DummyCookieJar()
        )
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self._session.close()

    async def version(self) -> str:
        """Fetch the Kubernetes version, such as "v1.36.2"; raise InputError if refused."""
        try:
            found = await self.request("GET", "/version")
            for kind in ("nodes", "pods"):
                await self.request("GET", f"/api/v1/{kind}", {"limit": 1})
        except ApiError as error:
            message = without_credentials(" ".join(error.message.split()))
            raise InputError(message, where=self.kubeconfig.where) from None
        return str(found.get("gitVersion"))

    async def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        content_type: str = JSON,
    ) -> Any:
        """Send a request and return the response document."""
        try:
            answer = await self._send(method, path, query, body, content_type, aiohttp.ClientTimeout(_TIMEOUT_S))
            content = await answer.read()
        except (aiohttp.ClientError, OSError) as error:
            raise self._unreachable(error) from None
        return read_answer(answer.status, content)

    async def watch(self, path: str, query: Mapping[str, Any]) -> AsyncGenerator[dict[str, Any], None]:
        """Yield the events of one watch, for some minutes at most."""
        query = {**query, "watch": "true", "allowWatchBookmarks": "true", "timeoutSeconds": _WATCH_S}
        timeout = aiohttp.ClientTimeout(_WATCH_S + _TIMEOUT_S, sock_connect=_TIMEOUT_S)
        try:
            answer = await self._send("GET", path, query, None, JSON, timeout)
            async with answer:
                if answer.status != 200:
                    read_answer(answer.status, await answer.read())
                line = bytearray()  # aiohttp's own reader limits the length of a line
                async for chunk in answer.content.iter_any():
                    *ends, rest = chunk.split(b"\n")
                    for end in ends:
                        yield decode(line + end)
                        line.clear()
                    line += rest
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise self._unreachable(error) from None

    async def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, Any] | None,
        body: Any,
        content_type: str,
        timeout: aiohttp.ClientTimeout,
    ) -> aiohttp.ClientResponse:
        async def send(credential: Credential) -> aiohttp.ClientResponse:
            if method != "GET" and not self.may_write():
                raise ApiError(403, "Forbidden", "this instance has lost its lease")
            server_name = self.kubeconfig.cluster.tls_server_name if self._server.startswith("https") else None
            return await self._session.request(
                method,
                self._server + path,
                params=query,
                data=None if body is None else json.dumps(body).encode(),
                headers={"Content-Type": content_type, **credential.headers},
                ssl=credential.tls,
                server_hostname=server_name or None,
                timeout=timeout,
            )

        credential = await self._credential()
        answer = await send(credential)
        if answer.status == 401:  # the credentials of plugins and files run out
            answer.release()
            answer = await send(await self._credential(rejected=credential))
        # An eviction rests on a plan, which would be outdated after the pause.
        is_eviction = method == "POST" and path.endswith("/eviction")
        for _ in range(0 if is_eviction else _MAX_RETRIES):
            seconds = answer.headers.get("Retry-After", "")
            if not (seconds.isdecimal() and (answer.status == 429 or answer.status >= 500)):
                break
            answer.release()
            await asyncio.sleep(int(seconds))
            answer = await send(await self._credential())
        if self._answers is False:
            self._log("the api-server is reachable again")
        self._answers = True
        return answer

    async def _credential(self, rejected: Credential | None = None) -> Credential:
        """Treat a plugin that fails like an outage: no request is sent, and the caller tries again later."""
        try:
            return await self._credentials.get(rejected)
        except InputError as error:
            raise self._unreachable(error, "cannot be asked without a credential") from None

    def _unreachable(self, error: Exception, problem: str = "does not answer") -> Unreachable:
        unreachable = Unreachable(self._server, without_credentials(str(error)) or type(error).__name__, problem)
        if self._answers:
            self._answers = False
            self._log(unreachable.message)
        return unreachable


def decode(content: bytes | bytearray) -> Any:
    """Decode JSON. Opaque parts of objects may exceed Python's limits: those values become None."""
    with suppress(RecursionError, ValueError):
        return json.loads(content)
    kept, start, depth = [], 0, 0
    for token in _STRING_OR_BRACKET.finditer(content):
        if token[0] in (b"[", b"{"):
            depth += 1
            if depth == MAX_DEPTH:
                kept += [content[start : token.start()], b"null"]
        elif token[0] in (b"]", b"}"):
            if depth == MAX_DEPTH:
                start = token.end()
            depth -= 1
    pruned = b"".join([*kept, content[start:]])
    return json.loads(pruned, parse_int=lambda digits: int(digits) if len(digits) < _MAX_DIGITS else None)


def read_answer(status: int, content: bytes) -> Any:
    """Decode a response; raise ApiError if the request was refused."""
    try:
        document = decode(content)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        document = {"message": content.decode(errors="replace").strip()}
    if status < 400:
        return document
    raise refusal({"code": status, **document})


def refusal(status: Mapping[str, Any]) -> ApiError:
    """Convert a Status object to an error."""
    return ApiError(
        int(status.get("code") or 500),
        str(status.get("reason") or ""),
        str(status.get("message") or "no reason given"),
        status.get("details"),
    )
