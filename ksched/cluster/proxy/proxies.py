"""The kube-proxies of all nodes: they follow Services and EndpointSlices and keep the rules of their node.

All hear of a change at the same time and write their rules at the same time, so one table serves every node. A node
that is cut off from the api-server keeps the table it had.
"""

from __future__ import annotations

from collections.abc import Callable

from ksched.cluster.apiserver.client import Client
from ksched.cluster.priorities import PROXY
from ksched.cluster.proxy.config import ProxyConfig, next_sync
from ksched.cluster.proxy.service_port import Reach, ServicePort, service_ports
from ksched.objects.core.networking import EndpointSlice, Service
from ksched.objects.core.node import Node
from ksched.objects.wellknown import SERVICE_NAME, ZONE_LABEL
from ksched.sim.delays import Sampler
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams

Rules = dict[str, tuple[ServicePort, ...]]
"""The ports of each Service, by its namespace/name."""


class KubeProxies:
    """``rules`` are those that the nodes' kernels follow now.

    Functions in ``on_sync`` are called with the names of the Services whose rules are about to change.
    """

    def __init__(self, kernel: Kernel, streams: Streams, client: Client, config: ProxyConfig) -> None:
        self.config = config
        self.rules: Rules = {}
        self.on_sync: list[Callable[[frozenset[str]], object]] = []
        self._kernel = kernel
        self._sync_time = Sampler(config.sync, streams, "kube-proxy/sync")
        self._cut_off: dict[str, Rules] = {}
        self._slices: dict[str, dict[str, EndpointSlice]] = {}
        self._changed: set[str] = set()
        self._is_syncing = False
        """Whether a sync is due or under way."""
        self._last_sync: int | None = None
        """When the last sync that a change asked for was done."""
        self._nodes = client.informer(Node)
        self._services = client.informer(Service)
        self._services.follow(self._service, self._service)
        client.informer(EndpointSlice).follow(self._slice, self._slice_gone)

    def zone(self, node: str) -> str:
        """The zone a node says it is in; "" for none."""
        found = self._nodes.get(None, node)
        return found.metadata.labels.get(ZONE_LABEL, "") if found is not None else ""

    def ports(self, node: str, service: str) -> tuple[ServicePort, ...]:
        """The ports of a Service as a node's rules have them; ``service`` is namespace/name."""
        return self._cut_off.get(node, self.rules).get(service, ())

    def reach(self, node: str, port: ServicePort, *, outside: bool = False) -> Reach:
        """What a node's connections to a port of a Service can reach; see :meth:`ServicePort.reach`."""
        return port.reach(node, self.zone(node), outside=outside, ipvs=self.config.mode == "ipvs")

    @property
    def has_cut_off(self) -> bool:
        """Whether any node keeps rules of its own."""
        return bool(self._cut_off)

    def cut_off(self, node: str) -> None:
        """The node hears nothing of the api-server from now on, and its rules stay as they are."""
        self._cut_off.setdefault(node, self.rules)

    def reconnect(self, node: str) -> None:
        """The node catches up."""
        self._tell(frozenset(self._cut_off.get(node, ())) | frozenset(self.rules))
        self._cut_off.pop(node, None)

    # -- what the api-server says ------------------------------------------------------------------------------

    def _service(self, service: Service) -> None:
        self._note(service.key)

    def _slice(self, found: EndpointSlice) -> None:
        service = _service_of(found)
        self._slices.setdefault(service, {})[found.name] = found
        self._note(service)

    def _slice_gone(self, gone: EndpointSlice) -> None:
        service = _service_of(gone)
        left = self._slices.get(service, {})
        left.pop(gone.name, None)
        if not left:
            self._slices.pop(service, None)
        self._note(service)

    def _note(self, service: str) -> None:
        self._changed.add(service)
        if not self._is_syncing:
            self._plan_sync()

    def _plan_sync(self) -> None:
        self._is_syncing = True
        time = next_sync(self.config, self._last_sync, self._kernel.now)
        self._kernel.call_at(time, self._sync, priority=PROXY)

    def _sync(self) -> None:
        """Work out the rules of what has changed; they apply once they are written."""
        changed, self._changed = frozenset(self._changed), set()
        made: dict[str, tuple[ServicePort, ...]] = {}
        for key in sorted(changed):
            service = self._services.get(*key.split("/"))
            made[key] = service_ports(service, self._slices.get(key, {}).values()) if service is not None else ()
        takes = self._sync_time()
        if takes:
            self._kernel.call_later(takes, self._written, changed, made, priority=PROXY)
        else:
            self._written(changed, made)

    def _written(self, changed: frozenset[str], made: Rules) -> None:
        self._tell(changed)
        if self._cut_off:  # these nodes keep what they had
            self.rules = dict(self.rules)
        for key, ports in made.items():
            if ports:
                self.rules[key] = ports
            else:
                self.rules.pop(key, None)
        self._last_sync = self._kernel.now
        self._is_syncing = False
        if self._changed:
            self._plan_sync()

    def _tell(self, services: frozenset[str]) -> None:
        for listener in self.on_sync:
            listener(services)


def _service_of(found: EndpointSlice) -> str:
    return f"{found.namespace}/{found.metadata.labels.get(SERVICE_NAME, '')}"
