"""Model requests between workloads as rates that hold until pods or rules change.

Each calling pod sends an equal share. Its node distributes that like single connections: evenly over the backends in
its rules, or to one pod under session affinity. The results are expected values. Pods are counted by node and zone, so
the cost of a change is independent of the cluster's size.

The result table ``traffic`` has the requests by time, caller, called workload and distance of the answering pod.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.proxy.connections import UDP_TIMEOUT, Caller, Connections, is_listening
from ksched.cluster.proxy.service_port import Backends, ServicePort
from ksched.features.traffic.members import Members
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.objects import Node, Pod
from ksched.objects.wellknown import FINISHED, ZONE_LABEL
from ksched.sim.kernel import SECOND
from ksched.traces import Trace

NODE, ZONE, FAR, NOBODY = range(4)
REACHED = ("node", "zone", "far")
"""Values of column ``reached``; null if unanswered."""


class CallResult(NamedTuple):
    """The outcome of a request: the distance of the answering pod (or NOBODY) and the number of connections."""

    reached: int
    tries: int


class TrafficLog:
    """Adds requests up by interval and by how they ended, for each call of ``calls`` (by its place there)."""

    def __init__(self, calls: Sequence[Call], options: TrafficOptions) -> None:
        self._calls = calls
        self._options = options
        self._open: list[tuple[int, dict[CallResult, float]]] = [(-1, {}) for _ in calls]
        """Each call's open interval and its requests so far."""
        self._keys = array("q")
        """Four values per row: time in us, call, distance, tries."""
        self._requests = array("d")

    def add(self, call: int, begin: int, end: int, shares: Mapping[CallResult, float]) -> None:
        """Record the shares of request outcomes from ``begin`` to ``end`` (ns)."""
        length = self._options.interval
        per_ns = self._calls[call].rate / 1e9
        while begin < end:
            interval = begin // length
            until = min(end, (interval + 1) * length)
            known, requests = self._open[call]
            if known != interval:
                self._close(call)
                requests = {}
                self._open[call] = interval, requests
            for answer, share in shares.items():
                requests[answer] = requests.get(answer, 0.0) + share * per_ns * (until - begin)
            begin = until

    def _close(self, call: int) -> None:
        interval, requests = self._open[call]
        for answer, count in sorted(requests.items()):
            self._keys.extend((interval * self._options.interval // 1000, call, *answer))
            self._requests.append(count)

    def to_arrow(self) -> pa.Table:
        """Build the table, once all requests have been added."""
        for call in range(len(self._calls)):
            self._close(call)
        keys = np.array(self._keys, dtype=np.int64).reshape(-1, 4).T
        order = np.lexsort((keys[3], keys[2], keys[1], keys[0]))
        t_us, call, reached, tries = keys[:, order]
        requests = np.array(self._requests)[order]
        latency = self._options.latency
        under_way = np.array([latency.node, latency.zone, latency.far, 0])[reached]
        work = np.array([one.work for one in self._calls], dtype=np.int64)[call]
        size = np.array([one.request + one.answer for one in self._calls], dtype=np.int64)[call]
        is_lost = reached == NOBODY
        waited = (tries - np.where(is_lost, 0, 1)) * self._options.timeout
        return pa.table(
            {
                "t_us": pa.array(t_us),
                "caller": _texts([one.caller for one in self._calls], call),
                "called": _texts([one.called for one in self._calls], call),
                "reached": _texts([*REACHED, None], reached),
                "tries": pa.array(tries),
                "requests": pa.array(requests),
                "latency_us": pa.array((waited + np.where(is_lost, 0, under_way + work)) // 1000),
                "bytes": pa.array(np.where(is_lost, 0.0, requests * size)),
            }
        )


def _texts(values: Sequence[str | None], codes: np.ndarray[Any, np.dtype[np.int64]]) -> pa.Array:
    return pa.array(values, pa.string()).dictionary_encode().take(pa.array(codes))


class Spread(NamedTuple):
    """Counts of the listening backends among ``total``: overall, by node and by zone."""

    total: int
    listening: int
    by_node: Counter[str]
    by_zone: Counter[str]


class Group:
    """The pods of one name, or for calls from outside the cluster the nodes that take them in.

    ``zones`` holds the running pods, by zone, node and uid; ``existing`` the uids of all that have not ended.
    """

    def __init__(self) -> None:
        self.existing: set[str] = set()
        self.zones: dict[str, dict[str, dict[str, Caller]]] = {}
        self.counts: Counter[str] = Counter()
        """Number of running pods by zone."""
        self._places: dict[str, tuple[str, Caller]] = {}
        """Zone of each running pod, by uid."""
        self._nodes: dict[str, str] = {}
        """Node by address."""
        self._spreads: dict[int, tuple[Backends, Spread]] = {}

    def __contains__(self, uid: str) -> bool:
        return uid in self._places

    def add(self, uid: str, caller: Caller, zone: str) -> None:
        """Add a running pod."""
        self.zones.setdefault(zone, {}).setdefault(caller.node, {})[uid] = caller
        self.counts[zone] += 1
        self._places[uid] = zone, caller
        self._nodes[caller.ip] = caller.node
        self._spreads.clear()

    def remove(self, uid: str) -> None:
        """Remove a pod that stopped running."""
        zone, caller = self._places.pop(uid)
        callers = self.zones[zone][caller.node]
        del callers[uid]
        if not callers:
            del self.zones[zone][caller.node]
        self.counts[zone] -= 1
        self._nodes.pop(caller.ip, None)
        self._spreads.clear()

    def on(self, node: str, zone: str) -> dict[str, Caller]:
        """Return the pods running on a node, by uid."""
        return dict(self.zones.get(zone, {}).get(node, {}))

    def spread(self, backends: Backends, zones: dict[str, str]) -> Spread:
        """Count the backends that are listening pods of this group. ``zones``: that of each node."""
        known = self._spreads.get(id(backends))
        if known is None or known[0] is not backends:
            found = (self._nodes.get(one.ip) for one in backends.values())
            by_node = Counter(node for node in found if node is not None)
            by_zone: Counter[str] = Counter()
            for node, count in by_node.items():
                by_zone[zones.get(node, "")] += count
            known = backends, Spread(len(backends), by_node.total(), by_node, by_zone)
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

    def __init__(self, cluster: Cluster, options: TrafficOptions, trace: Trace) -> None:
        self.members = members = Members(trace, options.listed)
        calls = [call for call in options.listed if members.has(call)]
        self.services = members.services(calls, options.service)
        """The Service of each called workload, by its name in the calls."""
        self._kernel = cluster.kernel
        self._proxies = cluster.proxies
        self._machines = cluster.kubelets.by_node
        self._options = options
        self._log = TrafficLog(calls, options)
        self._flows = [_Flow(number, call, self.services[call.called].key) for number, call in enumerate(calls)]
        self._groups = {name: Group() for call in calls for name in (call.caller, call.called)}
        """Groups by name; None holds the nodes that receive external calls."""
        self._of_name: dict[str | None, list[_Flow]] = {name: [] for name in self._groups}
        self._of_service: dict[str, list[_Flow]] = {}
        for flow in self._flows:
            for name in dict.fromkeys((flow.call.caller, flow.call.called)):
                self._of_name[name].append(flow)
            self._of_service.setdefault(flow.service, []).append(flow)
        self._zones: dict[str, str] = {}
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

    def _flows_at(self, node: str) -> list[_Flow]:
        """Find the flows that involve a node, through its pods or external calls."""
        zone = self._zones.get(node, "")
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
                for uid in group.on(node, self._zones.get(node, "")):
                    group.remove(uid)

    def _take_in(self, node: str) -> None:
        """Let a node receive external calls."""
        outside = self._groups.get(None)
        if outside is not None and node in self._zones and node not in outside:
            outside.add(node, Caller(node, "0.0.0.0", outside=True), self._zones[node])

    def _node_changed(self, event: WatchEvent) -> None:
        node: str = event.object.name
        zone = None if event.type == DELETED else event.object.metadata.labels.get(ZONE_LABEL, "")
        before = self._zones.get(node)
        if zone == before:
            return
        self._settle(self._flows_at(node))
        if zone is not None:
            self._zones[node] = zone
        else:
            del self._zones[node]
        for group in self._groups.values() if before is not None else ():
            for uid, caller in group.on(node, before or "").items():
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
            if uid in group:
                group.remove(uid)
            if runs:
                group.add(uid, Caller(node, pod.status.pod_ip or ""), self._zones.get(node, ""))

    # -- how requests end --------------------------------------------------------------------------------------

    def _shares(self, flow: _Flow) -> Shares:
        """Compute a call's current outcome shares; empty if either side has no pods."""
        callers, called = self._groups[flow.call.caller], self._groups[flow.call.called]
        count = callers.counts.total()
        shares: Shares = {}
        if not called.existing:
            return shares
        if not count:  # clients outside the cluster call all the same, where no node takes them in
            return {} if flow.call.caller else {CallResult(NOBODY, self._options.retries + 1): 1.0}
        quiet = round(count / flow.call.rate * SECOND)
        for zone, nodes in callers.zones.items():
            for group in self._alike(flow, nodes, quiet):
                first = next(iter(next(iter(group.values())).values()))
                port = self._port(first.node, flow)
                backends = self._proxies.reach(first.node, port, outside=first.outside).backends if port else {}
                number = callers.counts[zone] if group is nodes else sum(map(len, group.values()))
                if port is None or not backends:
                    _add(shares, [(CallResult(NOBODY, self._options.retries + 1), 1.0)], number / count)
                    continue
                if self._stays(port, quiet):
                    chosen = self._connections.choose(first, port, backends, quiet=quiet)
                    backends = {chosen.address: chosen}
                spread = called.spread(backends, self._zones)
                _add(shares, self._ends(zone, group, number, spread), number / count)
        return shares

    def _alike(self, flow: _Flow, nodes: Nodes, quiet: int) -> Iterable[Nodes]:
        """Group a zone's callers by their set of backends."""
        if not nodes:
            return ()
        port = self._port(next(iter(nodes)), flow)
        if port is not None and self._stays(port, quiet):
            return [{node: {uid: caller}} for node, callers in nodes.items() for uid, caller in callers.items()]
        if self._proxies.has_cut_off or (port is not None and port.differs_by_node(outside=flow.call.caller is None)):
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

    def _ends(self, zone: str, nodes: Nodes, number: int, spread: Spread) -> Iterator[tuple[CallResult, float]]:
        """Compute the outcomes for callers in one zone whose connections have equal probabilities."""
        both = nodes.keys() & spread.by_node.keys()
        local = sum([len(nodes[node]) * spread.by_node[node] for node in both]) / number
        near, far = spread.by_zone[zone] - local, spread.listening - spread.by_zone[zone]
        left = 1.0
        for tries in range(1, self._options.retries + 2):
            for reached, listening in ((NODE, local), (ZONE, near), (FAR, far)):
                if listening:
                    yield CallResult(reached, tries), left * listening / spread.total
            left *= 1 - spread.listening / spread.total
            if not left:
                return
        yield CallResult(NOBODY, self._options.retries + 1), left


def _add(shares: Shares, ends: Iterable[tuple[CallResult, float]], part: float) -> None:
    """Add the outcomes of a ``part`` of the requests."""
    for answer, share in ends:
        shares[answer] = shares.get(answer, 0.0) + part * share
