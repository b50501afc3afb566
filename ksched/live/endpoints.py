"""Serve ``/healthz``, ``/readyz`` and ``/metrics``.

The server has its own threads, so it also responds while the usage history is read or a plugin blocks the event loop.
"""

from __future__ import annotations

import re
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from ksched.common.sockets import LOOPBACK, listen, url_of
from ksched.errors import InputError

_OPTION = "--metrics-address"
_ADDRESS = re.compile(r"(?:(?:\[(?P<ipv6>[\w:.%]+)\]|(?P<host>[\w.-]+)):)?(?P<port>\d{1,5})", re.ASCII)
_MAX_PORT = 65535
_SHUTDOWN_POLL_S = 0.1
_PLAIN_TEXT = "text/plain; charset=utf-8"
Check = Callable[[], str | None]
"""Returns the problem, or None if there is none. It is called from another thread, so it may only read attributes."""


class Health:
    """The checks behind ``/healthz`` and ``/readyz``. Each stage of the start-up installs its own."""

    def __init__(self) -> None:
        self.liveness: Check = lambda: None
        self.readiness: Check = lambda: "loading the policy and its inputs"


def parse_address(address: str) -> tuple[str, int]:
    """Split ``[HOST:]PORT``. The default host is loopback."""
    match = _ADDRESS.fullmatch(address)
    if match is None or int(match["port"]) > _MAX_PORT:
        hint = "for example 10251 for loopback, or 0.0.0.0:10251 or [::]:10251 for all interfaces"
        raise InputError(f"{address!r} is neither a port nor HOST:PORT", where=_OPTION, hint=hint)
    return match["ipv6"] or match["host"] or LOOPBACK, int(match["port"])


@contextmanager
def serving_endpoints(address: str, health: Health, registry: CollectorRegistry) -> Iterator[str]:
    """Serve until the block ends, and yield the URL.

    Raises:
        InputError: The address is invalid or in use.
    """
    host, port = parse_address(address)
    with _Server(listen(host, port, option=_OPTION), health, registry) as server:
        threading.Thread(target=server.serve_forever, args=(_SHUTDOWN_POLL_S,), name="endpoints", daemon=True).start()
        try:
            yield url_of(host, server.socket)
        finally:
            server.shutdown()


class _Server(ThreadingHTTPServer):
    def __init__(self, listening: socket.socket, health: Health, registry: CollectorRegistry) -> None:
        super().__init__(listening.getsockname(), _Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listening
        self.health = health
        self.registry = registry


class _Handler(BaseHTTPRequestHandler):
    server: _Server
    timeout = 10  # an idle client must not keep its thread

    def handle(self) -> None:
        with suppress(ConnectionError):  # a probe has timed out
            super().handle()

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        health = self.server.health
        if path == "/healthz":
            self._respond_to_probe(health.liveness)
        elif path == "/readyz":
            self._respond_to_probe(lambda: health.liveness() or health.readiness())
        elif path == "/metrics":
            encode, content_type = choose_encoder(self.headers.get("Accept", ""))
            self._respond(HTTPStatus.OK, encode(self.server.registry), content_type)
        else:
            self._respond(HTTPStatus.NOT_FOUND, b"the paths are /healthz, /readyz and /metrics")

    def _respond_to_probe(self, check: Check) -> None:
        problem = check()
        if problem is None:
            self._respond(HTTPStatus.OK, b"ok")
        else:
            self._respond(HTTPStatus.SERVICE_UNAVAILABLE, problem.encode())

    def _respond(self, status: HTTPStatus, body: bytes, content_type: str = _PLAIN_TEXT) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        """Keep probes and scrapes out of the log."""
