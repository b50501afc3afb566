"""What plugins see of the network: the calls between services, and the round trips between nodes.

Like past usage, a run shows its network for as long as it executes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from ksched.objects.wellknown import REGION_LABEL, ZONE_LABEL
from ksched.tables.arrays import FloatArray, Int64Array, IntArray, StrArray, readonly
from ksched.tables.unknown_names import note
from ksched.units import MICROSECOND, MILLISECOND, SECOND

if TYPE_CHECKING:
    from ksched.tables.node_table import NodeTable
    from ksched.tables.pod_view import PodView

JobKey = tuple[str, str]
"""The namespace and the name of a job."""


class Site(NamedTuple):
    """Where a node is; "" if it lacks the label."""

    region: str
    zone: str

    @classmethod
    def of(cls, labels: Mapping[str, str]) -> Site:
        """Read a node's labels."""
        return cls(labels.get(REGION_LABEL, ""), labels.get(ZONE_LABEL, ""))

    def __str__(self) -> str:
        return self.zone or self.region


class Distances(NamedTuple):
    """Round trips (ns): within a ``node``, within a ``zone``, and between ``pairs`` of zones or regions.

    Without ``pairs``, all other sites are equally ``far``.
    """

    node: int = 50 * MICROSECOND
    zone: int = 250 * MICROSECOND
    far: int = MILLISECOND
    pairs: Mapping[tuple[str, str], int] = {}

    def between(self, caller: Site, called: Site) -> int:
        """Return the round trip between two different nodes. Raise KeyError if the pairs lack it."""
        if caller == called:
            # The diagonal of a square is often just zero.
            return self.pairs.get((str(caller), str(caller))) or self.zone
        for first in (caller.zone, caller.region):
            for second in (called.zone, called.region):
                given = self.pairs.get((first, second), self.pairs.get((second, first)))
                if given or (given is not None and first != second):
                    return given
        is_region_listed = caller.region == called.region and any(caller.region in pair for pair in self.pairs)
        if self.pairs and not is_region_listed:
            raise KeyError((caller, called))
        return self.far

    def among(self, sites: Sequence[Site]) -> Int64Array:
        """Return :meth:`between` for all pairs of some sites."""
        values = [self.between(caller, called) for caller in sites for called in sites]
        return np.array(values, np.int64).reshape(len(sites), len(sites))


class Link(NamedTuple):
    """The calls between a service and one peer, which is a service or the outside clients that enter at ``zone``."""

    name: str
    jobs: Sequence[JobKey]
    traffic: float
    outgoing: float
    incoming: float
    zone: str = ""


class Network:
    """The calls and distances of a run.

    Args:
        links: Returns the jobs of a pod's service, and its present links.
        wanted: Returns the replicas that some jobs want now.
        distances: The round trips.
    """

    def __init__(
        self,
        links: Callable[[PodView], tuple[Sequence[JobKey], Sequence[Link]]],
        wanted: Callable[[Sequence[JobKey]], int],
        distances: Distances,
    ) -> None:
        self._links = links
        self.wanted = wanted
        self.distances = distances
        self._among: dict[tuple[Site, ...], Int64Array] = {}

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
        _, examples, numbers = np.unique(codes, return_index=True, return_inverse=True)
        sites = tuple(Site.of(table.nodes[row].metadata.labels) for row in examples.tolist())
        if sites not in self._among:
            self._among[sites] = self.distances.among(sites)
        return sites, numbers, self._among[sites]

    def latency(self, table: NodeTable, callers: IntArray, called: IntArray) -> FloatArray:
        """Return the seconds of a round trip between some rows."""
        _, numbers, of_sites = self.sites(table)
        between = of_sites[np.ix_(numbers[callers], numbers[called])]
        return np.where(callers[:, None] == called, self.distances.node, between) / SECOND


class Peers:
    """The services that a pod calls or is called by: k peers, seen from the n nodes of a view.

    Outside clients with a zone are a peer without replicas.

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
        """Both directions together, float64[k]: bytes per second if all calls have a size, otherwise requests."""
        return np.array([link.traffic for link in self._links], np.float64)

    @property
    def outgoing(self) -> FloatArray:
        """The requests per second from the pod's service to each peer, float64[k]."""
        return np.array([link.outgoing for link in self._links], np.float64)

    @property
    def incoming(self) -> FloatArray:
        """Those from each peer, float64[k]."""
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
        saved_on_node = between[own, own] - self._network.distances.node
        total = (by_site @ between.T)[:, own] - counts[:, self._rows] * saved_on_node
        return np.asarray(total / (SECOND * counts.sum(axis=1, keepdims=True).clip(min=1)))


def _no_links(pod: PodView) -> tuple[Sequence[JobKey], Sequence[Link]]:
    return [(pod.namespace, pod.job)], ()


_NONE = Network(_no_links, lambda jobs: 0, Distances())
_shown = _NONE


def shown_network() -> Network:
    """Return the network that is being shown. Reading none is noted, since such a policy gets no verdict."""
    if _shown is _NONE:
        note("traffic", "calls")
    return _shown


@contextmanager
def showing_network(network: Network | None) -> Iterator[None]:
    """Let the views read a network."""
    global _shown
    outer = _shown
    _shown = network or _NONE
    try:
        yield
    finally:
        _shown = outer
