"""The ports that a pod takes on its node. The scheduler and the kubelet must agree on them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from ksched.objects.core.pod import Container

ANY_ADDRESS: Final = "0.0.0.0"


class HostPort(NamedTuple):
    """A host port that a pod requests."""

    ip: str
    protocol: str
    port: int


def host_ports(containers: Iterable[Container]) -> tuple[HostPort, ...]:
    """List the host ports of some containers."""
    return tuple(
        HostPort(port.host_ip or ANY_ADDRESS, port.protocol or "TCP", port.host_port)
        for container in containers
        for port in container.ports
        if port.host_port
    )


def ports_conflict(first: HostPort, second: HostPort) -> bool:
    """Return whether two host ports cannot be used on the same node."""
    if (first.protocol, first.port) != (second.protocol, second.port):
        return False
    return first.ip == second.ip or ANY_ADDRESS in (first.ip, second.ip)
