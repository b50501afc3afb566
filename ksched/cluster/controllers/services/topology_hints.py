"""Hints of Services with ``topology-mode: Auto``: each zone gets endpoints in proportion to its processors.

Rules: k8s.io/endpointslice/topologycache. Ties between zones are broken by name.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import ceil
from typing import NamedTuple

from ksched.cluster.controllers.common.context import Context
from ksched.cluster.controllers.nodes.taints import ready_status
from ksched.cluster.controllers.services.service_pods import Key
from ksched.objects import CPU
from ksched.objects.core.networking import Endpoint, EndpointHints, EndpointSlice, ForZone
from ksched.objects.core.node import Node
from ksched.objects.wellknown import ZONE_LABEL

MAX_OVERLOAD = 0.2
"""Maximum relative overload of an endpoint."""
_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


class Allocation(NamedTuple):
    """A zone's desired and maximum endpoint counts."""

    desired: float
    most: int


class TopologyHints:
    """Divides the endpoints of services among the zones of the cluster."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._nodes = context.informer(Node)
        self._shares: dict[str, float] | None = None
        self._given: dict[tuple[Key, str], Mapping[str, int] | int] = {}
        """By service and address family, how many endpoints each zone got; or of how many none got any."""

    def node_changed(self) -> list[Key]:
        """Return the services whose hints must be recomputed after a node change."""
        self._shares = None
        if not self._given:
            return []
        shares = self.shares()
        return [key for (key, _), given in self._given.items() if _is_outdated(given, shares)]

    def forget(self, key: Key) -> None:
        """Drop a service's allocations."""
        for known in [known for known in self._given if known[0] == key]:
            del self._given[known]

    def shares(self) -> dict[str, float]:
        """Return each zone's share of CPU; {} if it is unknown for a node or there is only one zone."""
        if self._shares is None:
            self._shares = zone_shares(filter(self._is_ready, self._nodes.list()))
        return self._shares

    def _is_ready(self, node: Node) -> bool:
        ready = ready_status(node)
        return ready == "True" or (ready is None and not self._context.is_full_control_plane)

    def divide(
        self, key: Key, family: str, changing: Sequence[EndpointSlice], unchanged: Sequence[EndpointSlice]
    ) -> list[EndpointSlice]:
        """Return the slices to write, with hints: those that change anyway, and others whose hints are wrong."""
        total = sum(1 for one in (*changing, *unchanged) for _ in _ready(one))
        allocations = allocate(self.shares(), total)
        if allocations is None or any(not end.zone for one in changing for end in _ready(one)):
            self._given[key, family] = total
            return [*map(_without_hints, changing), *(_without_hints(one) for one in unchanged if _has_hints(one))]
        held: Counter[str] = Counter()
        redone = list(changing)
        for one in unchanged:
            hinted = _hints_of(one, held, allocations)
            if hinted is None:
                redone.append(one)
            else:
                held += hinted
        at_home = held + Counter(end.zone or "" for one in redone for end in _ready(one))
        moves = _moves(allocations, at_home)
        built = [one.replaced(endpoints=tuple(_hinted(one, moves))) for one in redone]
        self._given[key, family] = held + Counter(
            end.hints.for_zones[0].name or "" for one in built for end in one.endpoints if end.hints is not None
        )
        return built


def allocate(shares: Mapping[str, float], endpoints: int) -> dict[str, Allocation] | None:
    """Allocate endpoints to zones; return None if one would be overloaded."""
    if not shares or len(shares) > endpoints:
        return None
    least = {zone: ceil(share * endpoints / (1 + MAX_OVERLOAD)) for zone, share in shares.items()}
    spare = endpoints - sum(least.values())
    if spare < 0:
        return None
    return {zone: Allocation(max(shares[zone] * endpoints, count), count + spare) for zone, count in least.items()}


def hint_counts(shares: Mapping[str, float], endpoints: Counter[str]) -> Counter[tuple[str, str]]:
    """Count new endpoints by the zone of their hint and their own zone. The result is empty if they get no hints."""
    allocations = allocate(shares, endpoints.total())
    if allocations is None or endpoints[""]:
        return Counter()
    counts = Counter({(zone, zone): count for zone, count in endpoints.items()})
    for giver, takers in _moves(allocations, endpoints).items():
        counts[giver, giver] -= len(takers)
        counts.update((taker, giver) for taker in takers)
    return +counts


def zone_shares(nodes: Iterable[Node]) -> dict[str, float]:
    """Return each zone's share of the CPU of some ready nodes, without those of the control plane."""
    processors: Counter[str] = Counter()
    for node in nodes:
        if any(label in node.metadata.labels for label in _CONTROL_PLANE):
            continue
        zone, cpu = node.metadata.labels.get(ZONE_LABEL), node.status.allocatable.get(CPU)
        if not zone or not cpu:
            return {}
        processors[zone] += cpu.milli_value()
    total = processors.total()
    return {zone: processors[zone] / total for zone in sorted(processors)} if len(processors) > 1 else {}


def _is_outdated(given: Mapping[str, int] | int, shares: Mapping[str, float]) -> bool:
    if isinstance(given, int):
        return allocate(shares, given) is not None
    total = sum(given.values())
    return not shares or any(given[zone] < ceil(total * share / (1 + MAX_OVERLOAD)) for zone, share in shares.items())


def _moves(allocations: Mapping[str, Allocation], have: Mapping[str, int]) -> dict[str, list[str]]:
    """Map each zone with surplus endpoints to the zones that receive them."""
    over = {zone: have[zone] - want.desired for zone, want in allocations.items() if have[zone] > want.desired}
    short = {zone: want.desired - have[zone] for zone, want in allocations.items() if have[zone] < want.desired}
    moves: dict[str, list[str]] = {}
    while over and short:
        giver, taker = max(over, key=over.__getitem__), max(short, key=short.__getitem__)
        if min(over[giver], short[taker]) < 0.5 or max(over[giver], short[taker]) < 1:
            break
        moves.setdefault(giver, []).append(taker)
        over[giver] -= 1
        short[taker] -= 1
    return moves


def _hinted(one: EndpointSlice, moves: dict[str, list[str]]) -> Iterator[Endpoint]:
    """Hint each endpoint for its own zone or for one consumed from ``moves``."""
    for end in one.endpoints:
        if not _is_ready(end):
            yield _unhinted(end)
            continue
        zone = end.zone or ""
        takers = moves.get(zone)
        yield end.replaced(hints=EndpointHints(for_zones=(ForZone(name=takers.pop(0) if takers else zone),)))


def _hints_of(
    one: EndpointSlice, held: Mapping[str, int], allocations: Mapping[str, Allocation]
) -> Counter[str] | None:
    """Count a slice's endpoints per zone; return None if it must be rewritten."""
    found: Counter[str] = Counter()
    for end in _ready(one):
        zones = [zone.name or "" for zone in end.hints.for_zones] if end.hints is not None else []
        if not zones or any(zone not in allocations for zone in zones):
            return None
        found.update(zones)
    return None if any(count + held[zone] > allocations[zone].most for zone, count in found.items()) else found


def _is_ready(end: Endpoint) -> bool:
    return end.conditions is not None and bool(end.conditions.ready)


def _ready(one: EndpointSlice) -> Iterator[Endpoint]:
    return filter(_is_ready, one.endpoints)


def _has_hints(one: EndpointSlice) -> bool:
    return any(end.hints is not None for end in one.endpoints)


def _without_hints(one: EndpointSlice) -> EndpointSlice:
    return one.replaced(endpoints=tuple(map(_unhinted, one.endpoints))) if _has_hints(one) else one


def _unhinted(end: Endpoint) -> Endpoint:
    """Return the endpoint with no field ``hints``, rather than an empty one."""
    return Endpoint(**{name: getattr(end, name) for name in end.model_fields_set if name != "hints"})
