"""Single connections to Services: which pod the node's rules choose, and whether it answers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple

from ksched.cluster.proxy.balancers import Balancer, balancer
from ksched.cluster.proxy.proxies import KubeProxies
from ksched.cluster.proxy.service_port import Backend, Backends, Reach, ServicePort
from ksched.errors import InputError
from ksched.objects.core.pod import Pod
from ksched.objects.wellknown import RUNNING
from ksched.sim.kernel import SECOND, Kernel
from ksched.sim.streams import Streams

ConnectionResult = Literal["answered", "refused", "timed out"]
UDP_TIMEOUT = 120 * SECOND
"""A node remembers for so long where it sent the packets of a socket (nf_conntrack_udp_timeout_stream)."""


class Connection(NamedTuple):
    """The outcome of a connection: ``pod`` (namespace/name) and ``node`` are where it was sent, "" for nowhere."""

    outcome: ConnectionResult
    pod: str = ""
    node: str = ""
    address: str = ""
    close: Callable[[], object] = lambda: None
    """Ends it, which matters to a balancer that counts connections."""

    def __bool__(self) -> bool:
        return self.outcome == "answered"


class Caller(NamedTuple):
    """Who connects: from which node, with which address. ``outside``: to the node's port, from outside the cluster.

    Without a node it is the api-server, for which no policy of a Service holds.
    """

    node: str
    ip: str
    outside: bool = False


class Connections:
    """Opens connections. ``answers`` tells whether the pod of a backend listens, which no rule knows.

    ``name`` is that of the random streams: so no choice depends on what others connect to.
    """

    def __init__(
        self,
        kernel: Kernel,
        streams: Streams,
        proxies: KubeProxies,
        answers: Callable[[Backend], bool],
        name: str = "kube-proxy",
    ) -> None:
        self._name = name
        self._kernel = kernel
        self._streams = streams
        self._proxies = proxies
        self._answers = answers
        self._balancers: dict[tuple[str, bool, tuple[str, str, str]], tuple[Balancer, Backends]] = {}
        self._remembered: dict[tuple[object, ...], tuple[str, int]] = {}
        """Where clients were sent, and when last: for affinity by client, for UDP by socket."""

    def connect(self, caller: Caller, service: str, port: int | str | None = None, socket: int = 0) -> Connection:
        """A new connection to ``service`` (namespace/name). ``port`` is a number or a name, by default the first.

        ``socket`` is the caller's own port. UDP has no connections: packets from one socket go to one pod.
        """
        found = _port(self._proxies.ports(caller.node, service), service, port)
        if found is None or (caller.outside and found.node_port is None):
            return Connection("refused")
        if caller.node:
            reach = self._proxies.reach(caller.node, found, outside=caller.outside)
        else:
            reach = Reach(found.backends_for("", ""))
        if not reach.backends:
            return Connection("timed out" if reach.dropped else "refused")
        chosen = self.choose(caller, found, reach.backends, socket)
        outcome: ConnectionResult = "answered" if self._answers(chosen) else "timed out"
        return Connection(
            outcome, chosen.pod, chosen.node, chosen.address, lambda: self._close(caller, found, chosen.address)
        )

    def choose(
        self, caller: Caller, port: ServicePort, backends: Backends, socket: int = 0, quiet: int | None = None
    ) -> Backend:
        """Whom the node takes of the ``backends`` it reaches, of which there is at least one.

        ``quiet``: for how many ns nothing came from the caller, by default since it was last asked for.
        """
        address = None
        keys: list[tuple[tuple[object, ...], int]] = []
        if port.protocol == "UDP":
            keys.append(((caller, port.key, socket), UDP_TIMEOUT))
            address = self._recall(*keys[0], quiet)
            known = port.backends.get(address or "")
            # The rules only count for new sockets. kube-proxy makes nodes forget endpoints that no longer serve, unless
            # none does.
            if (known is None or not known.serving) and any(one.serving for one in port.backends.values()):
                address = None
        if address is None and port.affinity_ns is not None:
            keys.append(((caller, port.key), port.affinity_ns))
            address = self._recall(*keys[-1], quiet)
            if address not in backends:
                address = None
        if address is None:
            address = self._balancer(caller, port, backends).choose(caller.ip, self._kernel.now)
        for key, _ in keys:
            self._remembered[key] = (address, self._kernel.now)
        return port.backends.get(address) or Backend(address, "", "")

    def _recall(self, key: tuple[object, ...], timeout: int, quiet: int | None) -> str | None:
        """Where a client was sent, unless that is too long ago."""
        address, since = self._remembered.get(key, (None, 0))
        return address if (self._kernel.now - since if quiet is None else quiet) < timeout else None

    def _balancer(self, caller: Caller, port: ServicePort, backends: Backends) -> Balancer:
        key = (caller.node, caller.outside, port.key)
        found, known = self._balancers.get(key, (None, {}))
        if found is None:
            name = "/".join((self._name, caller.node, "outside" if caller.outside else "pods", *port.key))
            found = balancer(self._proxies.config, self._streams.generator(name).random)
        if known is not backends:
            found.update(tuple(backends))
            self._balancers[key] = found, backends
        return found

    def _close(self, caller: Caller, port: ServicePort, address: str) -> None:
        chooser, _ = self._balancers.get((caller.node, caller.outside, port.key), (None, {}))
        if chooser is not None:
            chooser.closed(address, self._kernel.now)


def is_listening(pod: Pod) -> bool:
    """Whether the pod's containers run."""
    statuses = pod.status.container_statuses
    return pod.status.phase == RUNNING and all(one.state is None or one.state.running is not None for one in statuses)


def _port(ports: tuple[ServicePort, ...], service: str, wanted: int | str | None) -> ServicePort | None:
    if not ports:
        return None
    if wanted is None:
        return ports[0]
    for one in ports:
        if wanted in (one.port, one.node_port, one.name):
            return one
    known = ", ".join(f"{one.port} {one.name}".strip() for one in ports)
    raise InputError(f"Service {service} has no port {wanted!r}", hint=f"it has {known}")
