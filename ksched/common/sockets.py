"""Listening sockets, and the verification of a server's certificate."""

from __future__ import annotations

import socket
import ssl
from contextlib import ExitStack

from ksched.errors import InputError

LOOPBACK = "127.0.0.1"


def listen(host: str, port: int, *, option: str = "--port") -> socket.socket:
    """Open a listening socket; port 0 selects a free one. An error names the ``option``."""
    try:
        listening = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    except OSError as error:
        raise InputError(
            f"cannot listen on {host} port {port}: {error.strerror}",
            where=option,
            hint="choose another, or 0 for any",
        ) from None
    # Connections inherit this. Without it, each response body waits for the delayed ACK of its headers.
    listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listening


def url_of(host: str, listening: socket.socket) -> str:
    """Return the HTTP URL of a socket that listens on ``host``."""
    if ":" in host:
        host = f"[{host}]"
    return f"http://{host}:{listening.getsockname()[1]}"


def free_ports(count: int) -> list[int]:
    """Return distinct loopback ports that are free now."""
    with ExitStack() as sockets:
        return [sockets.enter_context(listen(LOOPBACK, 0)).getsockname()[1] for _ in range(count)]


def verify_like_go(context: ssl.SSLContext) -> None:
    """Accept the authorities that kubectl and Prometheus do. The chain, its dates and the host are still verified."""
    # Since 3.13, Python demands extensions such as keyUsage, which the authorities of older clusters lack.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    # Before 3.13, Python trusts a given intermediate authority only together with its root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
