"""What plugins see of the network: the calls between services, and the round trips between nodes.

Like past usage, a run shows its network for as long as it executes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product, starmap
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.errors import InputError
from ksched.objects.wellknown import REGION_LABEL, ZONE_LABEL
from ksched.tables.arrays import FloatArray, Int64Array, IntArray, StrArray, readonly
from ksched.tables.shown import Shown
from ksched.tables.unknown_names import note
from ksched.units import MICROSECOND, MILLISECOND, SECOND

if TYPE_CHECKING:
    from ksched.objects import Node
    from ksched.tables.node_table import NodeTable
    from ksched.tables.pod_view import PodView

JobKey = tuple[str, str]
"""The namespace and the name of a job."""
Dependency = tuple[Sequence[JobKey], Sequence[JobKey]]
"""The jobs of a caller, and those of its callee."""


class Site(NamedTuple):
    """Where a node is; "" if it lacks the label. ``node`` is its name if it has round trips of its own."""

    region: str
    zone: str
    node: str = ""

    @property
    def area(self) -> Site:
        """The whole zone. Routing and cross-zone traffic depend only on this."""
        return Site(self.region, self.zone)

    @property
    def name(self) -> str:
        """The most specific of its names."""
        return self.node or self.zone or self.region


@dataclass(frozen=True)
class Distances:
    """Round trips (ns): within a ``node``, within a ``zone``, and between ``pairs`` of nodes, zones or regions.

    Without ``pairs``, all other sites are equally ``far``.
    """

    node: int = 50 * MICROSECOND
    zone: int = 250 * MICROSECOND
    far: int = MILLISECOND
    pairs: Mapping[tuple[str, str], int] = field(default_factory=dict)

    @cached_property
    def names(self) -> frozenset[str]:
        """The names in the pairs."""
        return frozenset(name for pair in self.pairs for name in pair)

    def site_of(self, node: Node) -> Site:
        """Locate a node. If it is named like its zone or region, the pairs mean that."""
        labels = node.metadata.labels
        area = Site(labels.get(REGION_LABEL, ""), labels.get(ZONE_LABEL, ""))
        if node.name in self.names and node.name not in area:
            return area._replace(node=node.name)
        return area

    def on_node(self, site: Site) -> int:
        """Return the round trip between two pods of one node."""
        # The diagonal of a square is often just zero.
        return self.pairs.get((site.node, site.node)) or self.node

    def find(self, caller: Site, called: Site) -> int | None:
        """Return the round trip between two different nodes, from the most specific pair; None if there is none."""
        if caller == called:
            return self.pairs.get((caller.name, caller.name)) or self.zone
        is_same_zone = caller.area == called.area
        candidates = [(caller.node, name) for name in reversed(called)]
        candidates += [(caller.zone, called.node), (caller.region, called.node)]
        if not is_same_zone:
            candidates += product((caller.zone, caller.region), (called.zone, called.region))
        for first, second in candidates:
            given = self.pairs.get((first, second), self.pairs.get((second, first)))
            if given or (given is not None and first != second):
                return given
        if is_same_zone and caller.area.name:
            return self.find(caller.area, called.area)
        is_region_listed = caller.region == called.region and caller.region in self.names
        if self.pairs and not is_region_listed:
            return None
        return self.far

    def between(self, caller: Site, called: Site) -> int:
        """Return the round trip that a request takes between two different nodes. Raise InputError if it is unknown."""
        time = self.find(caller, called)
        if time is None:
            first, second = (site.name or "a node without a zone" for site in (caller, called))
            hint = "give each node that runs a caller or a callee a zone, and add the round trips of that zone"
            raise InputError(f"traffic: there is no round trip between {first} and {second}", hint=hint)
        return time

    def among(self, sites: Sequence[Site], targets: Sequence[Site] | None = None) -> Int64Array:
        """Return the round trips from some sites to ``targets``, by default to each other.

        Plugins also see the nodes that take no pods, whose round trips may be missing. These get the longest one.
        """
        targets = sites if targets is None else targets
        longest = max(self.pairs.values(), default=self.far)
        times = starmap(self.find, product(sites, targets))
        values = [longest if time is None else time for time in times]
        return np.array(values, np.int64).reshape(len(sites), len(targets))


class Link(NamedTuple):
    """The calls between a service and one peer.

    The peer is a service, the outside clients that enter at the nodes of ``zone``, or at an ``external`` site.
    """

    name: str
    jobs: Sequence[JobKey]
    traffic: float
    outgoing: float
    incoming: float
    zone: str = ""
    external: Site | None = None


class Network:
    """The calls and distances of a run.

    Args:
        links: Returns the jobs of a pod's service, and its present links.
        wanted: Returns the replicas that some jobs want now.
        distances: The round trips.
        call_graph: Which services call which, at any time of the run.
    """

    def __init__(
        self,
        links: Callable[[PodView], tuple[Sequence[JobKey], Sequence[Link]]],
        wanted: Callable[[Sequence[JobKey]], int],
        distances: Distances,
        call_graph: Sequence[Dependency] = (),
    ) -> None:
        self._call_graph = call_graph
        self._links = links
        self.wanted = wanted
        self.distances = distances
        self._among: dict[tuple[Site, ...], Int64Array] = {}

    def call_graph(self) -> Sequence[Dependency]:
        """Return which services call which, at any time of the run."""
        return self._call_graph

    def links(self, table: NodeTable, pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
        """Return the jobs of a pod's service, and its present links."""
        return self._links(pod)

    def sites(self, table: NodeTable) -> tuple[tuple[Site, ...], IntArray, Int64Array]:
        """Return a table's sites, that of each row, and the round trips (ns) between them."""
        codes = np.zeros(table.n, np.int64)
        for key in (REGION_LABEL, ZONE_LABEL):
            if key in table.labels:  # reading a label that no node has would warn the plugin's author
                domains = table.domains(key)
                codes = codes * domains.size + domains.ids
        for name in self.distances.names:
            if name in table.index:
                row = table.index[name]
                codes[row] = -1 - row
        _, examples, numbers = np.unique(codes, return_index=True, return_inverse=True)
        sites = tuple(self.distances.site_of(table.nodes[row]) for row in examples.tolist())
        if sites not in self._among:
            self._among[sites] = self.distances.among(sites)
        return sites, numbers, self._among[sites]

    def latency(self, table: NodeTable, callers: IntArray, called: IntArray) -> FloatArray:
        """Return the seconds of a round trip between some rows."""
        sites, numbers, of_sites = self.sites(table)
        between = of_sites[np.ix_(numbers[callers], numbers[called])]
        on_node = np.array([self.distances.on_node(site) for site in sites], np.int64)
        return np.where(callers[:, None] == called, on_node[numbers[called]], between) / SECOND


class Peers:
    """The services that a pod calls or is called by: k peers, seen from the n nodes of a view.

    Clients with a zone, and callees outside the cluster, are peers without replicas.

    Examples:
        >>> nodes = ksched.tables.NodeView(ksched.testing.make_table([ksched.testing.make_node("a")]))
        >>> peers = nodes.peers(ksched.tables.PodView(ksched.testing.make_pod()))
        >>> (peers.traffic @ peers.replicas).tolist()
        [0.0]
    """

    def __init__(self, network: Network, table: NodeTable, rows: IntArray, pod: PodView) -> None:
        self._network = network
        self._table = table
        self._rows = rows
        self._jobs, self._links = network.links(table, pod)

    def __len__(self) -> int:
        return len(self._links)

    @property
    def names(self) -> StrArray:
        """The peers, as the calls name them, U[k]."""
        return np.array([link.name for link in self._links], np.str_)

    @property
    def traffic(self) -> FloatArray:
        """Both directions together, float64[k]: bytes or requests per second, by ``traffic.unit``."""
        return np.array([link.traffic for link in self._links], np.float64)

    @property
    def outgoing(self) -> FloatArray:
        """The requests per second from the pod's service to each peer, float64[k]."""
        return np.array([link.outgoing for link in self._links], np.float64)

    @property
    def incoming(self) -> FloatArray:
        """The requests per second from each peer to the pod's service, float64[k]."""
        return np.array([link.incoming for link in self._links], np.float64)

    @cached_property
    def _placed(self) -> Int64Array:
        """The replicas on all nodes. Row 0 is the pod's own service."""
        return self._table._replica_counts().of_groups([self._jobs, *(link.jobs for link in self._links)])

    @property
    def replicas(self) -> Int64Array:
        """Each peer's replicas on each node, int64[k, n]. ``cycle.cluster.peers(pod)`` includes the full nodes."""
        return self._placed[1:, self._rows]

    @cached_property
    def wanted(self) -> Int64Array:
        """The replicas that each peer wants, placed or not, and at least 1, int64[k]."""
        wanted = np.array([self._network.wanted(link.jobs) for link in self._links], np.int64)
        return readonly(np.maximum(wanted, self._placed[1:].sum(axis=1)).clip(min=1))

    @property
    def shares(self) -> FloatArray:
        """``replicas`` divided by ``wanted``, float64[k, n]."""
        return np.asarray(self.replicas / self.wanted[:, None])

    @property
    def own_replicas(self) -> Int64Array:
        """The replicas of the pod's own service on each node, int64[n]."""
        return np.asarray(self._placed[0, self._rows])

    @property
    def own_wanted(self) -> int:
        """The replicas that it wants, including this pod."""
        return max(self._network.wanted(self._jobs), int(self._placed[0].sum()) + 1)

    @property
    def latency(self) -> FloatArray:
        """The mean round trip in seconds from each node to a peer's replicas anywhere, float64[k, n]; 0 without any."""
        sites, numbers, between = self._network.sites(self._table)
        counts = self._placed[1:].copy()
        for row, link in enumerate(self._links):
            if link.zone:
                counts[row] = np.array([link.zone in site for site in sites])[numbers]
        # Sums of integers do not depend on the order of the nodes, so equal nodes tie.
        by_site = counts @ (numbers[:, None] == np.arange(len(sites)))
        own = numbers[self._rows]
        distances = self._network.distances
        on_node = np.array([distances.on_node(site) for site in sites], np.int64)
        saved_on_node = between[own, own] - on_node[own]
        total = (by_site @ between.T)[:, own] - counts[:, self._rows] * saved_on_node
        for row, link in enumerate(self._links):
            if link.external is not None:
                total[row] = distances.among(sites, [link.external])[own, 0]
        return np.asarray(total / (SECOND * counts.sum(axis=1, keepdims=True).clip(min=1)))


class NetworkWithoutCalls(Network):
    """Notes each read of an input that it lacks, since such a policy gets no verdict."""

    def __init__(self, distances: Distances) -> None:
        super().__init__(_no_links, lambda jobs: 0, distances)

    def call_graph(self) -> Sequence[Dependency]:
        note("traffic", "calls")
        return ()

    def latency(self, table: NodeTable, callers: IntArray, called: IntArray) -> FloatArray:
        if not self.distances.pairs:
            note("traffic", "round trips")
        return super().latency(table, callers, called)


def _no_links(pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
    note("traffic", "calls")
    return [(pod.namespace, pod.job)], ()


_shown: Shown[Network] = Shown(NetworkWithoutCalls(Distances()))
showing_network = _shown.showing


def shown_network() -> Network:
    """Return the network that is being shown."""
    return _shown.value
