"""Follow requests through the rules of each node's kube-proxy, as rates that hold until pods or rules change.

Each calling pod sends an equal share. Its node distributes that like single connections: evenly over the backends in
its rules, or to one pod under session affinity. The results are expected values. Pods are counted by node and zone, so
the cost of a change is independent of the cluster's size.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.proxy.connections import UDP_TIMEOUT, Caller, Connections, is_listening
from ksched.cluster.proxy.service_port import Backend, Backends, ServicePort
from ksched.features.traffic.log import FAR, NODE, NOWHERE, ZONE, CallResult, TrafficLog
from ksched.features.traffic.members import Members
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.features.traffic.routing import Routing
from ksched.features.traffic.topology import Topology
from ksched.objects import Node, Pod
from ksched.objects.wellknown import FINISHED
from ksched.sim.kernel import SECOND
from ksched.tables import PodView
from ksched.tables.network import Site


class Spread(NamedTuple):
    """Counts of the listening backends among ``total``: overall, and for each speed by node and by zone."""

    total: int
    listening: int
    by_speed: dict[float, tuple[Counter[str], Counter[Site]]]


class Group:
    """The pods of one name, or for calls from outside the cluster the nodes that take them in.

    ``zones`` holds the running pods, by zone, node and uid; ``existing`` the uids of all that have not ended.
    """

    def __init__(self) -> None:
        self.existing: set[str] = set()
        self.zones: dict[Site, dict[str, dict[str, Caller]]] = {}
        self.counts: Counter[Site] = Counter()
        """Number of running pods by zone."""
        self._places: dict[str, tuple[Site, Caller]] = {}
        """Zone of each running pod, by uid."""
        self._uids: dict[str, str] = {}
        """By address."""
        self.speeds: dict[str, float] = {}
        """By uid, for the pods that a run-time model has given one."""
        self._spreads: dict[int, tuple[Backends, Spread]] = {}

    def __contains__(self, uid: str) -> bool:
        return uid in self._places

    def add(self, uid: str, caller: Caller, zone: Site) -> None:
        """Add a running pod."""
        self.zones.setdefault(zone, {}).setdefault(caller.node, {})[uid] = caller
        self.counts[zone] += 1
        self._places[uid] = zone, caller
        self._uids[caller.ip] = uid
        self._spreads.clear()

    def remove(self, uid: str) -> None:
        """Remove a pod that stopped running."""
        zone, caller = self._places.pop(uid)
        callers = self.zones[zone][caller.node]
        del callers[uid]
        if not callers:
            del self.zones[zone][caller.node]
        self.counts[zone] -= 1
        self._uids.pop(caller.ip, None)
        self._spreads.clear()

    def set_speed(self, uid: str, speed: float) -> None:
        """Note the speed of a pod, which need not be reported as running yet."""
        self.speeds[uid] = speed
        self._spreads.clear()

    def on(self, node: str, zone: Site) -> dict[str, Caller]:
        """Return the pods running on a node, by uid."""
        return dict(self.zones.get(zone, {}).get(node, {}))

    def spread(self, backends: Backends, zones: dict[str, Site]) -> Spread:
        """Count the backends that are listening pods of this group. ``zones``: that of each node."""
        known = self._spreads.get(id(backends))
        if known is None or known[0] is not backends:
            uids = [self._uids[one.ip] for one in backends.values() if one.ip in self._uids]
            by_speed: dict[float, tuple[Counter[str], Counter[Site]]] = defaultdict(lambda: (Counter(), Counter()))
            for uid in uids:
                node = self._places[uid][1].node
                by_node, by_zone = by_speed[self.speeds.get(uid, 1.0)]
                by_node[node] += 1
                by_zone[zones.get(node, NOWHERE)] += 1
            known = backends, Spread(len(backends), len(uids), by_speed)
            if len(backends) > 1:
                self._spreads[id(backends)] = known
        return known[1]


Shares = dict[CallResult, float]
Nodes = Mapping[str, Mapping[str, Caller]]
"""Callers by node and uid."""


class _Flow:
    """The requests of one call."""

    def __init__(self, number: int, call: Call, service: str) -> None:
        self.number = number
        self.call = call
        self.service = service
        self.since = call.begin
        """The time up to which requests are logged."""
        self.shares: Shares | None = None
        """Shares of the outcomes since then; None until computed."""


class Traffic:
    """All calls of a run, evaluated lazily up to each change."""

    def __init__(self, cluster: Cluster, options: TrafficOptions, members: Members, topology: Topology) -> None:
        self._topology = topology
        self.members = members
        calls = members.calls
        self.services = members.services(options.service)
        """The Service of each called workload, by its name in the calls."""
        self._kernel = cluster.kernel
        self._proxies = cluster.proxies
        self._machines = cluster.kubelets.by_node
        self._options = options
        self._log = TrafficLog(calls, options)
        self._flows: list[_Flow] = []
        for number, call in enumerate(calls):
            service = "" if call.called_zone else self.services[call.called].key
            self._flows.append(_Flow(number, call, service))
        self._groups = {name: Group() for call in calls for name in (call.caller, call.called)}
        """Groups by name; None holds the nodes that receive external calls."""
        self._of_name: dict[str | None, list[_Flow]] = {name: [] for name in self._groups}
        self._of_service: dict[str, list[_Flow]] = {}
        for flow in self._flows:
            for name in dict.fromkeys((flow.call.caller, flow.call.called)):
                self._of_name[name].append(flow)
            self._of_service.setdefault(flow.service, []).append(flow)
        self._zones: dict[str, Site] = {}
        """The zone of each node."""
        self._down: set[str] = set()
        """Nodes whose machine has failed."""
        self._connections = Connections(cluster.kernel, cluster.streams, cluster.proxies, lambda _: True, "traffic")
        cluster.api.observe(Pod, self._pod_changed)
        cluster.api.observe(Node, self._node_changed)
        cluster.proxies.on_sync.append(self._rules_change)
        cluster.kubelets.on_machine.append(self._machine_changed)

    def finish(self) -> TrafficLog:
        """Log all requests up to now and return the log."""
        self._settle(self._flows)
        return self._log

    # -- changes -----------------------------------------------------------------------------------------------

    def _settle(self, flows: Sequence[_Flow]) -> None:
        """Log these flows up to now. Call this before they change."""
        now = self._kernel.now
        for flow in flows:
            until = now if flow.call.end is None else min(now, flow.call.end)
            if until > flow.since:
                if flow.shares is None:
                    flow.shares = self._shares(flow)
                self._log.add(flow.number, flow.since, until, flow.shares)
                flow.since = until
            flow.shares = None

    def _rules_change(self, services: frozenset[str]) -> None:
        for service in sorted(services & self._of_service.keys()):
            self._settle(self._of_service[service])

    def set_speed(self, pod: PodView, node: str, speed: float) -> None:
        """Note the present speed of a pod."""
        for name in self.members.of(pod.pod):
            group = self._groups.get(name)
            if group is not None and group.speeds.get(pod.uid, 1.0) != speed:
                self._settle(self._of_name[name])
                group.set_speed(pod.uid, speed)

    def _flows_at(self, node: str) -> list[_Flow]:
        """Find the flows that involve a node, through its pods or external calls."""
        zone = self._zones.get(node, NOWHERE)
        names = [name for name, group in self._groups.items() if name is None or group.on(node, zone)]
        return list(dict.fromkeys(flow for name in names for flow in self._of_name[name]))

    def _machine_changed(self, node: str) -> None:
        self._settle(self._flows_at(node))
        if node in self._machines:
            self._down.discard(node)  # its pods report their own recovery
            self._take_in(node)
        else:
            self._down.add(node)
            for group in self._groups.values():
                for uid in group.on(node, self._zones.get(node, NOWHERE)):
                    group.remove(uid)

    def _take_in(self, node: str) -> None:
        """Let a node receive external calls."""
        outside = self._groups.get(None)
        if outside is not None and node in self._zones and node not in outside:
            outside.add(node, Caller(node, "0.0.0.0", outside=True), self._zones[node])

    def _node_changed(self, event: WatchEvent) -> None:
        node: str = event.object.name
        zone = None if event.type == DELETED else self._topology.distances.site_of(event.object)
        before = self._zones.get(node)
        if zone == before:
            return
        self._settle(self._flows_at(node))
        if zone is not None:
            self._zones[node] = zone
        else:
            del self._zones[node]
        for group in self._groups.values() if before is not None else ():
            for uid, caller in group.on(node, before or NOWHERE).items():
                group.remove(uid)
                if zone is not None:
                    group.add(uid, caller, zone)
        if node not in self._down:
            self._take_in(node)

    def _pod_changed(self, event: WatchEvent) -> None:
        pod: Pod = event.object
        node = pod.spec.node_name or ""
        for name in self.members.of(pod):
            group, uid = self._groups.get(name), pod.metadata.uid or ""
            if group is None:
                continue
            exists = event.type != DELETED and pod.status.phase not in FINISHED
            runs = exists and is_listening(pod) and node not in self._down
            if exists == (uid in group.existing) and runs == (uid in group):
                continue
            self._settle(self._of_name[name])
            (group.existing.add if exists else group.existing.discard)(uid)
            if not exists:
                group.speeds.pop(uid, None)
            if uid in group:
                group.remove(uid)
            if runs:
                group.add(uid, Caller(node, pod.status.pod_ip or ""), self._zones.get(node, NOWHERE))

    # -- how requests end --------------------------------------------------------------------------------------

    def _shares(self, flow: _Flow) -> Shares:
        """Compute a call's current outcome shares; empty if either side has no pods."""
        if site := self._topology.external_site(flow.call):
            return self._to_external(flow, site) if flow.call.called_zone else self._from_external(flow, site)
        callers, called = self._groups[flow.call.caller], self._groups[flow.call.called]
        zones = callers.zones
        if flow.call.caller is None:
            zones = {zone: nodes for zone, nodes in zones.items() if self._topology.is_entry(flow.call, zone)}
            if self.members.routing(flow.call, self._options.service) is Routing.HEALTH_CHECKED:
                callers = self._healthy_nodes(flow, zones)
                zones = callers.zones
        count = sum(callers.counts[zone] for zone in zones)
        shares: Shares = {}
        if not called.existing:
            return shares
        if not count:  # clients outside the cluster call all the same, where no node takes them in
            return {} if flow.call.caller else {self._log.lost: 1.0}
        quiet = round(count / flow.call.rate * SECOND)
        for zone, nodes in zones.items():
            for group in self._alike(flow, nodes, quiet):
                first = next(iter(next(iter(group.values())).values()))
                port = self._port(first.node, flow)
                backends = self._proxies.reach(first.node, port, outside=first.outside).backends if port else {}
                number = callers.counts[zone] if group is nodes else sum(map(len, group.values()))
                if port is None or not backends:
                    _add(shares, [(self._log.lost, 1.0)], number / count)
                    continue
                if self._stays(port, quiet):
                    chosen = self._connections.choose(first, port, backends, quiet=quiet)
                    backends = {chosen.address: chosen}
                spread = called.spread(backends, self._zones)
                _add(shares, self._ends(flow, zone, group, number, spread), number / count)
        return shares

    def _healthy_nodes(self, flow: _Flow, zones: Mapping[Site, Nodes]) -> Group:
        """Select the nodes that pass a load balancer's health check: their rules have a local backend."""
        healthy = Group()
        for zone, nodes in zones.items():
            for node, callers in nodes.items():
                port = self._port(node, flow)
                if port is not None and self._proxies.reach(node, port, outside=True).backends:
                    healthy.add(node, callers[node], zone)
        return healthy

    def _to_external(self, flow: _Flow, site: Site) -> Shares:
        """Compute the shares of a call to a callee outside the cluster, which never fails."""
        counts = self._groups[flow.call.caller].counts
        callee = Spread(1, 1, {1.0: (Counter(), Counter([site]))})
        shares: Shares = {}
        for zone, number in counts.items():
            if number:
                _add(shares, self._ends(flow, zone, {}, number, callee), number / counts.total())
        return shares

    def _from_external(self, flow: _Flow, site: Site) -> Shares:
        """Compute the shares of clients at a site without nodes. They reach any backend that some node lists."""
        called = self._groups[flow.call.called]
        if not called.existing:
            return {}
        backends: dict[str, Backend] = {}
        for node in self._zones:
            if node not in self._down and (port := self._port(node, flow)):
                backends.update(self._proxies.reach(node, port, outside=True).backends.items())
        if not backends:
            return {self._log.lost: 1.0}
        return dict(self._ends(flow, site, {}, 1, called.spread(backends, self._zones)))

    def _alike(self, flow: _Flow, nodes: Nodes, quiet: int) -> Iterable[Nodes]:
        """Group a zone's callers by their set of backends."""
        if not nodes:
            return ()
        port = self._port(next(iter(nodes)), flow)
        if port is not None and self._stays(port, quiet):
            return [{node: {uid: caller}} for node, callers in nodes.items() for uid, caller in callers.items()]
        # If only a pod of its own node answers in time, each node has another chance of a retry.
        zone = self._zones.get(next(iter(nodes)), NOWHERE)
        slowest = min([1.0, *self._groups[flow.call.called].speeds.values()])
        needs_own_node = not self._log.is_in_time(flow.number, CallResult(ZONE, 1, zone, zone, slowest))
        if (
            needs_own_node
            or self._proxies.has_cut_off
            or (port is not None and port.differs_by_node(outside=flow.call.caller is None))
        ):
            return [{node: callers} for node, callers in nodes.items()]
        return [nodes]

    def _port(self, node: str, flow: _Flow) -> ServicePort | None:
        ports = self._proxies.ports(node, flow.service)
        return next((port for port in ports if port.protocol == flow.call.protocol), None)

    def _stays(self, port: ServicePort, quiet: int) -> bool:
        """Test whether session affinity keeps a client with this call rate on one pod."""
        proxy = self._proxies.config
        return (
            (port.protocol == "UDP" and quiet < UDP_TIMEOUT)
            or (port.affinity_ns is not None and quiet < port.affinity_ns)
            or (proxy.mode == "ipvs" and proxy.scheduler == "sh")
        )

    def _ends(
        self, flow: _Flow, zone: Site, nodes: Nodes, number: int, spread: Spread
    ) -> Iterator[tuple[CallResult, float]]:
        """Compute the outcomes for callers in one zone whose connections have equal probabilities."""
        counts: Shares = {}
        for speed, (by_node, by_zone) in spread.by_speed.items():
            both = nodes.keys() & by_node.keys()
            local = sum([len(nodes[node]) * by_node[node] for node in both]) / number
            counts[CallResult(NODE, 1, zone, zone, speed)] = local
            counts[CallResult(ZONE, 1, zone, zone, speed)] = by_zone[zone] - local
            for other, replicas in by_zone.items():
                if other != zone:
                    counts[CallResult(ZONE if other.area == zone.area else FAR, 1, zone, other, speed)] = replicas
        failing: float = spread.total - spread.listening
        answering = {}
        for result, count in counts.items():
            if not self._log.is_in_time(flow.number, result):
                failing += count
            elif count:
                answering[result] = count
        left = 1.0
        for tries in range(1, self._options.retries + 2):
            for result, count in answering.items():
                yield result._replace(tries=tries), left * count / spread.total
            left *= failing / spread.total
            if not left:
                return
        yield self._log.lost, left


def _add(shares: Shares, ends: Iterable[tuple[CallResult, float]], part: float) -> None:
    """Add the outcomes of a ``part`` of the requests."""
    for answer, share in ends:
        shares[answer] = shares.get(answer, 0.0) + part * share
