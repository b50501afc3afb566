"""Compute the traffic of a finished run from where its pods ran.

For each call, the replicas of both sides are matrices: a row for each stretch of time in which neither changes, and a
column for each node that either has used. All results are sums over these.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.cluster.controllers.services.topology_hints import hint_counts, zone_shares
from ksched.features.traffic.log import FAR, NODE, ZONE, CallResult, TrafficLog, texts
from ksched.features.traffic.members import Members
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.features.traffic.routing import Routing
from ksched.features.traffic.speeds import Speeds
from ksched.features.traffic.stays import Stays, as_synced
from ksched.features.traffic.topology import Topology
from ksched.objects import Node
from ksched.tables.arrays import BoolArray, FloatArray, Int64Array
from ksched.tables.network import Site

_MAX_CELLS = 1 << 20
"""Of one matrix. A longer run is computed in parts."""
_SUMS = ("traffic", "placed", "colocated", "on_node", "in_zone", "peak_load")


def _share(part: FloatArray | BoolArray, whole: FloatArray) -> FloatArray:
    """Divide counts; a part of nothing is zero."""
    return np.asarray(part / np.maximum(whole, 1))


class _Chances(NamedTuple):
    """For a caller on each node, the chance of each single replica: on that ``node``, in its ``zone``, or ``far``."""

    node: FloatArray
    zone: FloatArray
    far: FloatArray


def _chances(routing: Routing, on_node: FloatArray, in_zone: FloatArray, lacks_zone: BoolArray) -> _Chances:
    """Apply the rules of :class:`~ksched.cluster.proxy.service_port.ServicePort` to counts of ready replicas."""
    by_node = (on_node > 0) & (routing in (Routing.SAME_NODE, Routing.ONLY_NODE))
    by_zone = ~by_node & (in_zone > 0) & (routing in (Routing.SAME_NODE, Routing.SAME_ZONE))
    # One endpoint without a hint makes kube-proxy ignore all hints.
    by_zone &= ~on_node[:, lacks_zone].any(axis=1, keepdims=True)
    anywhere = ~(by_node | by_zone) & (routing is not Routing.ONLY_NODE)
    far = _share(anywhere, on_node.sum(axis=1, keepdims=True))
    zone = far + _share(by_zone, in_zone)
    return _Chances(zone + _share(by_node, on_node), zone, far)


def _hinted_chances(zones: Sequence[str], endpoints: FloatArray, shares: Mapping[str, float]) -> FloatArray:
    """Return the chance of each single replica under topology-aware hints, float64[caller's zone, replica's zone]."""
    by_name: Counter[str] = Counter()
    for zone, replicas in zip(zones, endpoints.tolist(), strict=True):
        by_name[zone] += round(replicas)
    hints = hint_counts(shares, by_name)
    used = np.array([[hints[caller, zone] / max(by_name[zone], 1) for zone in zones] for caller in zones])
    used = used.reshape(len(zones), len(zones))
    used[~used.any(axis=1)] = 1  # without a hint for its zone, kube-proxy uses all endpoints
    return _share(used, (used @ endpoints)[:, None])


class _Sides(NamedTuple):
    """The pods of a call. Requests go to the ``endpoints``, of which the ``called`` ones answer."""

    callers: Stays
    called: Stays
    endpoints: Stays


class _Slowed(NamedTuple):
    """The parts of the callees' ``stays`` in which their ``speed`` changes the outcome of a call."""

    stays: Stays
    speed: FloatArray


class _Replicas(NamedTuple):
    """Groups of ``size`` answering replicas that share a ``stretch``, a ``node``, and a position among the speeds."""

    stretch: Int64Array
    node: Int64Array
    speed: Int64Array
    size: FloatArray

    def take(self, rows: BoolArray) -> _Replicas:
        """Select some of them."""
        return _Replicas(self.stretch[rows], self.node[rows], self.speed[rows], self.size[rows])


class _Route(NamedTuple):
    """The way from the ``callers`` (nodes) of one site to the replicas of a ``target`` site.

    Attributes:
        to_any: For each of these callers, the chance of each single replica, float64[stretches, callers].
        to_own: What adds to that for a replica on the caller's own node, float64[stretches, all nodes].
    """

    result: CallResult
    callers: BoolArray
    target: int
    to_any: FloatArray
    to_own: FloatArray


class _Outcomes(NamedTuple):
    """The ``share`` of the requests with a ``result`` in some stretches, by the ``speed`` of the replica."""

    result: CallResult
    stretch: Int64Array
    speed: FloatArray
    share: FloatArray


class _Stretches:
    """Some successive stretches of one call, between ``edges`` (us).

    Attributes:
        callers: The replicas by stretch and node, as ``called`` and ``endpoints`` are.
        sent: The share of the requests that comes from each node.
        of_site: Marks the nodes (rows) of each site.
    """

    def __init__(
        self,
        sides: _Sides,
        edges: Int64Array,
        nodes: Int64Array,
        sites: Sequence[Site],
        routing: Routing,
        shares_at: Callable[[int], Mapping[str, float]],
    ) -> None:
        self.edges = edges
        self.nodes = nodes
        self.callers, self.called, self.endpoints = (side.running(edges[:-1], nodes) for side in sides)
        self.wanted_callers = sides.callers.existing(edges[:-1])
        self.wanted_called = sides.called.existing(edges[:-1])
        if routing is Routing.HEALTH_CHECKED:
            self.callers = self.callers * (self.endpoints > 0)
            self.wanted_callers = np.maximum(self.callers.sum(axis=1), 1)
            routing = Routing.ONLY_NODE
        self.sites = sorted({sites[node] for node in nodes.tolist()})
        self.site = np.array([self.sites.index(sites[node]) for node in nodes.tolist()], np.int64)
        self.of_site = (self.site[:, None] == np.arange(len(self.sites))).astype(np.float64)
        zones = sorted({site.area for site in self.sites})
        self._zone_of_site = np.array([zones.index(site.area) for site in self.sites], np.int64)
        self._zone = self._zone_of_site[self.site]
        self._of_zone = (self._zone[:, None] == np.arange(len(zones))).astype(np.float64)
        self.in_zone = self._zone_sums(self.called)
        lacks_zone = np.array([not site.zone for site in self.sites], np.bool_)[self.site]
        self.chances = _chances(routing, self.endpoints, self._zone_sums(self.endpoints), lacks_zone)
        self._reach = 1 - np.eye(len(zones))[None]
        """By stretch, a factor on ``chances.far`` from each zone to each other."""
        if routing is Routing.HINTED:
            self._follow_hints([zone.zone for zone in zones], shares_at)
        self.sent = _share(self.callers, self.callers.sum(axis=1, keepdims=True))

    def _follow_hints(self, zones: Sequence[str], shares_at: Callable[[int], Mapping[str, float]]) -> None:
        stretches = zip(self.endpoints @ self._of_zone, self.edges[:-1].tolist(), strict=True)
        chances = np.array([_hinted_chances(zones, endpoints, shares_at(time)) for endpoints, time in stretches])
        at_home = chances[:, self._zone, self._zone]
        self.chances = _Chances(at_home, at_home, np.ones_like(at_home))
        self._reach = self._reach * chances

    def _far_sums(self, values: FloatArray, reach: FloatArray) -> FloatArray:
        """Give each node the sum over the other zones, weighted by ``reach`` from its own."""
        return np.asarray((reach @ (values @ self._of_zone)[:, :, None])[:, self._zone, 0])

    def _chance_of(self, replicas: FloatArray) -> FloatArray:
        """Return the chance that a request from each node goes to one of some replicas."""
        node, zone, far = self.chances
        near = node * replicas + zone * (self._zone_sums(replicas) - replicas)
        return np.asarray(near + far * self._far_sums(replicas, self._reach))

    def _zone_sums(self, values: FloatArray) -> FloatArray:
        """Give each node the sum over its zone."""
        return np.asarray((values @ self._of_zone)[:, self._zone])

    def locality(self) -> dict[str, FloatArray]:
        """Return shares of the traffic. That of a replica which waits for a node is never local."""
        callers = _share(self.callers, self.wanted_callers[:, None])
        called = _share(self.called, self.wanted_called[:, None])
        placed = called.sum(axis=1)
        on_node = self.chances.node * self.called
        in_zone = on_node + self.chances.zone * (self.in_zone - self.called)
        return {
            "traffic": ((self.wanted_callers > 0) & (self.wanted_called > 0)).astype(np.float64),
            "placed": callers.sum(axis=1) * placed,
            "colocated": np.minimum(callers, called).sum(axis=1),
            "on_node": (callers * on_node).sum(axis=1) * placed,
            "in_zone": (callers * in_zone).sum(axis=1) * placed,
        }

    def received(self) -> FloatArray:
        """Return the share of the requests that goes to each node."""
        node, zone, far = (self.sent * chance for chance in self.chances)
        from_afar = self._far_sums(far, self._reach.transpose(0, 2, 1))
        return np.asarray(self.called * (node - zone + self._zone_sums(zone) + from_afar))

    def outcomes(self, log: TrafficLog, number: int, slowed: _Slowed, *, outside: bool) -> Iterator[_Outcomes]:
        """Yield the share of each outcome. A request whose answer is late is tried again."""
        speeds, replicas = self._replicas(slowed)
        by_site = [replicas.take(self.site[replicas.node] == site) for site in range(len(self.sites))]
        failing = self._unanswered()
        answering: list[tuple[_Route, _Replicas]] = []
        for route in self._routes():
            own = by_site[route.target]
            results = [route.result._replace(speed=speed) for speed in speeds.tolist()]
            is_in_time = np.array([log.is_in_time(number, result) for result in results])[own.speed]
            if not is_in_time.all():
                late = own.take(~is_in_time)
                failing[:, route.callers] += route.to_any * np.bincount(late.stretch, late.size, len(failing))[:, None]
                np.add.at(failing, (late.stretch, late.node), late.size * route.to_own[late.stretch, late.node])
                own = own.take(is_in_time)
            answering.append((route, own))

        left = self.sent * (self.wanted_called > 0)[:, None]
        for tries in range(1, log.lost.tries + 1):
            for route, own in answering:
                shares = (left[:, route.callers] * route.to_any).sum(axis=1)[own.stretch]
                if route.result.target == route.result.source:
                    shares += (left * route.to_own)[own.stretch, own.node]
                result = route.result._replace(tries=tries)
                yield _summed(result, own, speeds, shares * own.size)
            left = left * failing
        # Clients outside call all the same where no node takes them in.
        is_unheard = ~self.callers.any(axis=1) & (self.wanted_called > 0) & outside
        lost = left.sum(axis=1) + is_unheard
        yield _Outcomes(log.lost, np.arange(len(lost)), np.ones(len(lost)), lost)

    def _replicas(self, slowed: _Slowed) -> tuple[FloatArray, _Replicas]:
        """Return the distinct speeds, and the replicas that answer. Each slowed one is a group of its own."""
        starts = self.edges[:-1]
        firsts = starts.searchsorted(slowed.stays.begin)
        stay, stretch = _ranges(firsts, starts.searchsorted(slowed.stays.end))
        node = self.nodes.searchsorted(slowed.stays.node)[stay]
        speeds = np.unique(np.append(slowed.speed[stay], 1.0))
        others = self.called.copy()
        np.subtract.at(others, (stretch, node), 1)
        usual = others.nonzero()
        return speeds, _Replicas(
            np.append(stretch, usual[0]),
            np.append(node, usual[1]),
            np.append(speeds.searchsorted(slowed.speed[stay]), np.full(len(usual[0]), speeds.searchsorted(1.0))),
            np.append(np.ones(len(stay)), others[usual]),
        )

    def _unanswered(self) -> FloatArray:
        """Return the chance that a request from each node finds no endpoint, or one whose pod is gone."""
        has_endpoint = self._chance_of(self.endpoints) > 0
        return np.where(has_endpoint, self._chance_of(self.endpoints - self.called), 1.0)

    def _routes(self) -> Iterator[_Route]:
        has_replicas = self.called.any(axis=0) @ self.of_site > 0
        nothing = np.zeros_like(self.callers)
        to_other_nodes = -self.chances.zone
        for number, source in enumerate(self.sites):
            own = (self.site == number) & self.callers.any(axis=0)
            if not own.any():
                continue
            zone = self.chances.zone[:, own]
            reach = self._reach[:, self._zone_of_site[number], self._zone_of_site]
            for site in np.flatnonzero(has_replicas).tolist():
                target = self.sites[site]
                if target == source:
                    yield _Route(CallResult(NODE, 1, source, source), own, site, nothing[:, own], self.chances.node)
                    yield _Route(CallResult(ZONE, 1, source, source), own, site, zone, to_other_nodes)
                elif target.area == source.area:
                    yield _Route(CallResult(ZONE, 1, source, target), own, site, zone, nothing)
                else:
                    far = self.chances.far[:, own] * reach[:, [site]]
                    yield _Route(CallResult(FAR, 1, source, target), own, site, far, nothing)


def _ranges(firsts: Int64Array, stops: Int64Array) -> tuple[Int64Array, Int64Array]:
    """List the numbers of several ranges. Return the range of each, and the numbers."""
    lengths = np.maximum(stops - firsts, 0)
    owners = np.arange(len(firsts)).repeat(lengths)
    return owners, np.arange(len(owners)) + (firsts - lengths.cumsum() + lengths)[owners]


def _summed(result: CallResult, replicas: _Replicas, speeds: FloatArray, shares: FloatArray) -> _Outcomes:
    """Add up the shares of the replicas that have the same stretch and speed."""
    if len(speeds) == 1:  # that needs no sorting
        sums = np.bincount(replicas.stretch, shares).astype(np.float64)
        return _Outcomes(result, np.arange(len(sums)), speeds.repeat(len(sums)), sums)
    cells, rows = np.unique(replicas.stretch * len(speeds) + replicas.speed, return_inverse=True)
    sums = np.bincount(rows, shares).astype(np.float64)
    return _Outcomes(result, cells // len(speeds), speeds[cells % len(speeds)], sums)


def held_placement(pods: pa.Table) -> pa.Table:
    """Let the final placement of a replay without times hold from time 0 on. A pod that lost its node waits."""
    has_left = np.asarray(pods["t_end_us"].is_valid()) | (np.array(pods["outcome"].to_pylist()) == "preempted")
    nodes = [None if is_gone else node for node, is_gone in zip(pods["node"].to_pylist(), has_left, strict=True)]
    return lasting_pods(pods["job"].to_pylist(), pods["index"].to_pylist(), nodes)


def lasting_pods(jobs: Sequence[str], indexes: Sequence[int], nodes: Sequence[str | None]) -> pa.Table:
    """Build a table of pods that are on their nodes, or pending, from time 0 on."""
    zeros = np.zeros(len(jobs), np.int64)
    times = {"t_create_us": zeros, "t_running_us": zeros, "t_end_us": pa.nulls(len(jobs), pa.int64())}
    replicas = {"job": pa.array(jobs, pa.utf8()), "index": pa.array(indexes, pa.int64())}
    return pa.table({**replicas, "node": pa.array(nodes, pa.utf8()), **times})


def _rows_by_name(members: Members, pods: pa.Table) -> dict[str, Int64Array]:
    """Find the pods that each name in the calls means."""
    by_job: defaultdict[str, list[int]] = defaultdict(list)
    for row, job in enumerate(pods["job"].to_pylist()):
        by_job[job].append(row)
    by_name = {}
    for name, jobs in members.jobs.items():
        selected = []
        for namespace, job in jobs:
            rows = by_job[job]
            if job.startswith("daemonset/"):  # only these jobs have the same name in several namespaces
                rows = [row for row in rows if pods["pod"][row].as_py().startswith(f"{namespace}/")]
            elif name in members.replicas:
                rows = [row for row in rows if (job, pods["index"][row].as_py()) in members.replicas[name]]
            selected.extend(rows)
        by_name[name] = np.array(selected, np.int64)
    return by_name


class PlacedTraffic:
    """The calls of a finished run, given its table ``pods``, their ``speeds``, and the ``objects`` and stays of its
    ``nodes``."""

    def __init__(
        self,
        members: Members,
        options: TrafficOptions,
        topology: Topology,
        pods: pa.Table,
        speeds: Speeds,
        objects: Sequence[Node],
        nodes: Stays,
        end_us: int,
    ) -> None:
        self._calls = members.calls
        self._options = options
        self._weights = members.traffic
        self._topology = topology
        self._members = members
        self._objects = objects
        self._shares: dict[int, dict[str, float]] = {}
        self._node_changes = np.union1d(nodes.begin, nodes.end)
        self._sites = list(map(topology.distances.site_of, objects))
        # An external end is like one replica on a node of its own.
        self._external: dict[Site, Stays] = {}
        for site in dict.fromkeys(filter(None, map(topology.external_site, self._calls))):
            self._external[site] = Stays(*np.array([[len(self._sites)], [0], [0], [end_us]], np.int64))
            self._sites.append(site)
        self._nodes = nodes
        self._end_us = end_us
        self._bins = np.arange(-(-1000 * end_us // options.interval) + 1) * options.interval // 1000
        times = (pods[name].fill_null(end_us).to_numpy() for name in ("t_create_us", "t_running_us", "t_end_us"))
        created, begin, end = times
        numbers = {node.name: number for number, node in enumerate(objects)}
        node = np.array([numbers.get(name, -1) for name in pods["node"].to_pylist()], np.int64)
        stays = Stays(np.where(begin < end, node, -1), created, np.minimum(begin, end), end)
        own_rows = self._rows = _rows_by_name(members, pods)
        self._speeds = speeds
        self._stays = {name: stays.take(own) for name, own in own_rows.items()}
        called = {call.called: own_rows[call.called] for call in self._calls if call.called_zone is None}
        if called and options.waits_for_syncs:
            stays = as_synced(stays, np.unique(np.concatenate(list(called.values()))))
        self._endpoints = {name: stays.take(own) for name, own in called.items()}

    def requests(self) -> TrafficLog:
        """Log the outcomes of all requests."""
        log = TrafficLog(self._calls, self._options)
        for number, call in enumerate(self._calls):
            slowed = self._slowed(call)
            for part in self._stretches(call, self._endpoints, slowed.stays):
                for outcomes in part.outcomes(log, number, slowed, outside=call.caller is None):
                    for speed, intervals, seconds in self._by_speed(part.edges, outcomes):
                        log.add_all(number, outcomes.result._replace(speed=speed), intervals, call.rate * seconds)
        return log

    def _slowed(self, call: Call) -> _Slowed:
        """Find when the callees of a call answer at another speed than 1. Without work, only a stall matters."""
        speeds = self._speeds
        answering = self._answering(call, self._endpoints)
        rows = np.zeros(0, np.int64) if call.called_zone else self._rows[call.called]
        periods = np.flatnonzero(np.isin(speeds.row, rows) & ((speeds.speed == 0) | (call.work > 0)))
        order = rows.argsort()
        stays = answering.take(order[rows.searchsorted(speeds.row[periods], sorter=order)])
        stays = stays._replace(
            begin=np.maximum(stays.begin, speeds.begin[periods]), end=np.minimum(stays.end, speeds.end[periods])
        )
        lasts = (stays.begin < stays.end) & (stays.node >= 0)
        return _Slowed(stays.take(lasts), speeds.speed[periods][lasts])

    def _by_speed(self, edges: Int64Array, outcomes: _Outcomes) -> Iterator[tuple[float, Int64Array, FloatArray]]:
        """Integrate the shares over the intervals. Yield each speed with its intervals, and their seconds."""
        bins = self._bins
        occurs = np.flatnonzero(outcomes.share > 0)
        begins = edges[outcomes.stretch[occurs]]
        ends = edges[outcomes.stretch[occurs] + 1]
        piece, intervals = _ranges(bins.searchsorted(begins, "right") - 1, bins.searchsorted(ends))
        lengths_us = np.minimum(ends[piece], bins[intervals + 1]) - np.maximum(begins[piece], bins[intervals])
        speeds, codes = np.unique(outcomes.speed[occurs], return_inverse=True)
        cells, rows = np.unique(codes[piece] * len(bins) + intervals, return_inverse=True)
        seconds = np.bincount(rows, outcomes.share[occurs][piece] * (lengths_us / 1e6)).astype(np.float64)
        bounds = cells.searchsorted(np.arange(len(speeds) + 1) * len(bins)).tolist()
        for speed, first, stop in zip(speeds.tolist(), bounds, bounds[1:], strict=False):
            yield speed, cells[first:stop] % len(bins), seconds[first:stop]

    def locality(self) -> pa.Table:
        """Build the table ``locality``, which depends only on the placement."""
        by_called: defaultdict[str, list[int]] = defaultdict(list)
        for number, call in enumerate(self._calls):
            by_called[call.called].append(number)
        sums = np.zeros((len(by_called), len(_SUMS), len(self._bins) - 1))
        for own, numbers in zip(sums, by_called.values(), strict=True):
            own[:] = self._of_service(numbers)
        interval, service = np.nonzero(sums[:, 0].T)
        columns = {"t_us": self._bins[interval], "called": texts(list(by_called), service)}
        for name, values in zip(_SUMS, sums[service, :, interval].T, strict=True):
            columns[name] = pa.array(values, mask=np.isnan(values))
        return pa.table(columns)

    def _of_service(self, numbers: Sequence[int]) -> list[FloatArray]:
        """Sum the calls to one service by interval."""
        sums = {name: np.zeros(len(self._bins) - 1) for name in _SUMS}
        called = self._callees(self._calls[numbers[0]], self._stays)
        nodes = np.unique(called.node[called.node >= 0])
        received = np.zeros((len(self._bins) - 1, len(nodes)))
        for number in numbers:
            call = self._calls[number]
            for part in self._stretches(call, self._stays):
                for name, shares in part.locality().items():
                    sums[name] += self._weights[number] * self._seconds(part.edges, shares)
                if self._routing(call) is not Routing.RANDOM:
                    received += call.rate * self._seconds(
                        part.edges, part.received()[:, part.nodes.searchsorted(nodes)]
                    )
        sums["peak_load"] = self._peak_load(called, nodes, received)
        return list(sums.values())

    def _peak_load(self, called: Stays, nodes: Int64Array, received: FloatArray) -> FloatArray:
        """Return the requests of the busiest replica as a multiple of the mean; NaN under random routing."""
        peaks = np.full(len(received), np.nan)
        is_called = received.any(axis=1)
        if not is_called.any():
            return peaks
        edges = np.unique(np.concatenate([called.begin, called.end]))
        running = sum(self._seconds(part, called.running(part[:-1], nodes)) for part in _parts(edges, len(nodes)))
        replica_s = np.asarray(running)[is_called]
        received = received[is_called]
        busiest = (received / np.where(replica_s > 0, replica_s, np.inf)).max(axis=1)
        peaks[is_called] = busiest * replica_s.sum(axis=1) / received.sum(axis=1)
        return peaks

    def _routing(self, call: Call) -> Routing:
        if self._topology.external_site(call):  # no node's kube-proxy chooses the replica
            return Routing.RANDOM
        return self._members.routing(call, self._options.service)

    def _shares_at(self, time_us: int) -> dict[str, float]:
        """Return each zone's share of the CPU at a time."""
        changes = int(self._node_changes.searchsorted(time_us, "right"))
        if changes not in self._shares:
            present = self._nodes.node[(self._nodes.begin <= time_us) & (time_us < self._nodes.end)]
            self._shares[changes] = zone_shares(self._objects[node] for node in present.tolist())
        return self._shares[changes]

    def _callers(self, call: Call) -> Stays:
        if call.caller is not None:
            return self._stays[call.caller]
        if site := self._topology.external_site(call):
            return self._external[site]
        is_entry = np.array([self._topology.is_entry(call, site) for site in self._sites], np.bool_)
        return self._nodes.take(is_entry[self._nodes.node])

    def _callees(self, call: Call, by_name: Mapping[str, Stays]) -> Stays:
        if call.called_zone and (site := self._topology.external_site(call)):
            return self._external[site]
        return by_name[call.called]

    def _answering(self, call: Call, endpoints_by_name: Mapping[str, Stays]) -> Stays:
        called = self._callees(call, self._stays)
        return called._replace(begin=np.minimum(self._callees(call, endpoints_by_name).begin, called.end))

    def _stretches(self, call: Call, endpoints_by_name: Mapping[str, Stays], *more: Stays) -> Iterator[_Stretches]:
        """Divide the time of a call at each change of its pods, and of some ``more`` stays."""
        endpoints = self._callees(call, endpoints_by_name)
        sides = _Sides(self._callers(call), self._answering(call, endpoints_by_name), endpoints)
        first_us = call.begin // 1000
        last_us = self._end_us if call.end is None else min(call.end // 1000, self._end_us)
        times = np.concatenate([[first_us, last_us], *(values for side in (*sides, *more) for values in side[1:])])
        routing = self._routing(call)
        if routing is Routing.HINTED:
            times = np.concatenate([times, self._node_changes])
        edges = np.unique(times[(times >= first_us) & (times <= last_us)])
        nodes = np.unique(np.concatenate([side.node[side.node >= 0] for side in sides]))
        for part in _parts(edges, len(nodes)):
            yield _Stretches(sides, part, nodes, self._sites, routing, self._shares_at)

    def _seconds(self, edges: Int64Array, values: FloatArray) -> FloatArray:
        """Integrate values, which hold between ``edges``, over each interval."""
        bins = self._bins
        cuts = np.union1d(edges, bins[(bins > edges[0]) & (bins < edges[-1])])
        pieces = (values[edges.searchsorted(cuts[:-1], "right") - 1].T * (np.diff(cuts) / 1e6)).T
        intervals, firsts = np.unique(bins.searchsorted(cuts[:-1], "right") - 1, return_index=True)
        sums = np.zeros((len(bins) - 1, *values.shape[1:]))
        sums[intervals] = np.add.reduceat(pieces, firsts)
        return sums


def _parts(edges: Int64Array, width: int) -> Iterator[Int64Array]:
    length = max(_MAX_CELLS // max(width, 1), 1)
    for first in range(0, len(edges) - 1, length):
        yield edges[first : first + length + 1]
