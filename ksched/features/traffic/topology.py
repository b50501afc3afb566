"""Locate the ends of calls that are outside the cluster, and check that all needed round trips are known."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import product

import numpy as np

from ksched.common.nouns import did_you_mean, first_of
from ksched.common.warning_record import CALL_READING, Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.traffic.options import Call
from ksched.objects import Node
from ksched.tables.network import Distances, Site
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import recorded_nodes


class Topology:
    """The sites of a cluster. ``nodes`` returns examples of all the nodes that it may have."""

    def __init__(self, distances: Distances, nodes: Callable[[], Sequence[Node]]) -> None:
        self.distances = distances
        self._nodes = nodes

    @cached_property
    def _sites(self) -> list[Site]:
        return sorted(set(map(self.distances.site_of, self._nodes())))

    @cached_property
    def _by_name(self) -> dict[str, Site]:
        """The cluster's regions, zones and measured nodes. Of equal names, the most specific holds."""
        sites = {site.region: Site(site.region, "") for site in self._sites}
        sites |= {site.zone: site.area for site in self._sites}
        sites |= {site.node: site for site in self._sites}
        sites.pop("", None)
        return sites

    def external_site(self, call: Call) -> Site | None:
        """Return the site of an external callee, or of clients that have no node to enter at; otherwise None."""
        if call.called_zone is not None:
            return self._by_name.get(call.called_zone, Site("", call.called_zone))
        if call.zone is not None and call.zone not in self._by_name:
            return Site("", call.zone)
        return None

    def is_entry(self, call: Call, site: Site) -> bool:
        """Return whether the outside clients of a call enter at the nodes of a site."""
        if call.zone is not None:
            return call.zone in site
        return not self.distances.pairs or not self.distances.names.isdisjoint(site)

    def check_clients(self, calls: Iterable[Call], where: str) -> None:
        """Raise InputError for clients at an unknown site."""
        known = self.distances.names.union(self._by_name)
        for call in calls:
            if call.zone is not None and call.zone not in known:
                problem = f"clients enter in {call.zone!r}, which has no node and no round trip"
                hint = did_you_mean(call.zone, sorted(known)) or f"add its round trips; {self._describe_nodes()}"
                raise InputError(problem, where=where, hint=hint)

    def check_round_trips(self, calls: Collection[Call], trace: Trace, pod_rows: Sequence[int], where: str) -> None:
        """Raise InputError if a request could need a round trip that is missing. ``pod_rows`` call or are called."""
        if self.distances.names.isdisjoint(self._by_name):
            problem = "no round trip names a node, or a node's zone or region"
            raise InputError(problem, where=where, hint=self._describe_nodes())
        hosts = self._host_sites(trace, pod_rows)
        ends = set(hosts)
        for call in calls:
            if site := self.external_site(call):
                ends.add(site)
            elif call.caller is None:
                ends.update(site for site in self._sites if self.is_entry(call, site))
        for pair in product(sorted(ends), sorted(hosts)):
            if self.distances.find(*pair) is None:
                first, second = (site.name or f"node {hosts[site]}, which has no zone" for site in sorted(pair)[::-1])
                hint = "add that pair of nodes, of their zones or of their regions"
                raise InputError(f"there is no round trip between {first} and {second}", where=where, hint=hint)

    def describe_unused(self, calls: Iterable[Call]) -> Iterator[WarningRecord]:
        """List the names in round trips that match nothing. A misspelt node would get the times of its zone."""
        called = {call.zone or call.called_zone for call in calls}
        unused = sorted(name for name in self.distances.names if name not in called and name not in self._by_name)
        if unused:
            text = f"round trips: no node and no call is at {first_of(unused, 5)}"
            yield WarningRecord(CALL_READING, text, rank=Rank.NOTE)

    def _host_sites(self, trace: Trace, pod_rows: Sequence[int]) -> dict[Site, str]:
        """Return the sites at which some pods can run or did run, each with one of its nodes."""
        from ksched.traces.check.empty_nodes import EmptyCluster

        nodes = self._nodes()
        empty = EmptyCluster(trace, nodes)
        shapes = sorted(set(empty.shapes.code[list(pod_rows)].tolist()))
        takes_pods = np.asarray(empty.takes[shapes].any(axis=0))[empty.kind]
        node_names = recorded_nodes(trace)
        recorded = {node_names[row] for row in pod_rows}
        hosts: dict[Site, str] = {}
        for node, is_host in zip(nodes, takes_pods, strict=True):
            if is_host or node.name in recorded:
                hosts.setdefault(self.distances.site_of(node), node.name)
        return hosts

    def _describe_nodes(self) -> str:
        zones = sorted({name for site in self._sites for name in site.area if name})
        names = first_of([node.name for node in self._nodes()], 3)
        return f"the nodes are {names}, and have {first_of(zones, 10) or 'no zones'}"
