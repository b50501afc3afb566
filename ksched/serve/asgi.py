"""The ASGI application that connects HTTP to the request handler."""

from __future__ import annotations

import asyncio
import hmac
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, NoReturn

import uvicorn
from starlette import responses
from starlette.applications import Starlette
from starlette.requests import ClientDisconnect
from starlette.requests import Request as HttpRequest
from starlette.routing import Route

from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import PluginError
from ksched.serve.backend import RealTime, WhileWaiting
from ksched.serve.credentials import Certificate
from ksched.serve.handlers.router import RequestHandler, check_size
from ksched.serve.messages import JSON, Request, Response, failure, json_line

_METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]
_OPEN = ("/healthz", "/livez", "/readyz", "/version")
"""Paths that need no token."""


def _raise(error: PluginError) -> NoReturn:
    raise error


def application(
    handler: RequestHandler,
    pace: RealTime | WhileWaiting | None,
    token: str | None,
    on_plugin_error: Callable[[PluginError], object] = _raise,
) -> Starlette:
    """Build the application. Clients must present ``token`` unless it is None. It runs ``pace``, if given.

    ``on_plugin_error`` is called when a plugin fails, after which the simulation cannot continue.
    """

    async def pass_time(pace: RealTime | WhileWaiting) -> None:
        try:
            await pace.run()
        except PluginError as error:
            on_plugin_error(error)

    @asynccontextmanager
    async def running(app: Starlette) -> AsyncIterator[None]:
        passing = None if pace is None else asyncio.create_task(pass_time(pace))
        yield
        if passing is not None:
            passing.cancel()

    async def answer(http: HttpRequest) -> responses.Response:
        if token is not None and http.url.path not in _OPEN and not _is_allowed(http, token):
            return _sent(failure(ApiError(401, "Unauthorized", "Unauthorized")))
        try:
            body = await _body(http)
        except ApiError as error:
            return _sent(failure(error))
        query: dict[str, list[str]] = {}
        for name, value in http.query_params.multi_items():
            query.setdefault(name, []).append(value)
        try:
            return _sent(await handler.answer(Request(http.method, http.url.path, query, http.headers, body)))
        except PluginError as error:
            on_plugin_error(error)
            return _sent(failure(ApiError(500, "InternalError", error.message)))

    return Starlette(routes=[Route("/{path:path}", answer, methods=_METHODS)], lifespan=running)


def server_config(
    app: Starlette, certificate: Certificate | None, folder: Path, *, log_level: str = "warning"
) -> uvicorn.Config:
    """Configure the HTTP server. With a certificate it uses TLS, and keeps the files for that in ``folder``."""
    options: dict[str, Any] = {}
    if certificate is not None:
        for name, content in (("ssl_certfile", certificate.certificate), ("ssl_keyfile", certificate.key)):
            options[name] = path = folder / name
            path.touch(0o600)
            path.write_bytes(content)
    return uvicorn.Config(app, log_level=log_level, access_log=False, timeout_graceful_shutdown=1, **options)


def _is_allowed(http: HttpRequest, token: str) -> bool:
    kind, _, given = http.headers.get("authorization", "").partition(" ")
    return kind.lower() == "bearer" and hmac.compare_digest(given.encode(), token.encode())


async def _body(http: HttpRequest) -> bytes:
    """Read the body, stopping as soon as it exceeds the size limit."""
    parts, size = [], 0
    try:
        async for part in http.stream():
            size += len(part)
            check_size(size)
            parts.append(part)
    except ClientDisconnect:
        raise ApiError(400, "BadRequest", "the client has gone") from None
    return b"".join(parts)


def _sent(response: Response) -> responses.Response:
    headers = {"Content-Type": JSON} | response.headers
    if response.stream is not None:
        lines = (json_line(event) async for event in response.stream)
        sent: responses.Response = responses.StreamingResponse(lines, response.status, headers)
    else:
        sent = responses.Response(response.encoded(), response.status, headers)
    for warning in response.warnings:
        sent.headers.append("Warning", f"299 - {json.dumps(warning, ensure_ascii=False)}")
    return sent
