"""Connect traffic to a cluster: the model of rates for a trace, or individual requests for a scenario."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import cached_property
from typing import TYPE_CHECKING, Any, cast

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.errors import InputError
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.objects import Node
from ksched.objects.wellknown import APP_LABEL, RUNNING
from ksched.runs.feature import Feature, Setup
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND
from ksched.tables.network import Network, Site, showing_network
from ksched.tables.unknown_names import UnknownNames

if TYPE_CHECKING:
    from ksched.cluster.proxy.connections import Connection
    from ksched.features.traffic.members import Members
    from ksched.runs.builder import AssembledCluster


class TrafficFeature(Feature[TrafficOptions]):
    """Puts a Service in front of each called workload, and records the outcome of the requests."""

    key, options_type, default = "traffic", TrafficOptions, TrafficOptions()
    description = "requests between workloads"

    @property
    def is_enabled(self) -> bool:
        return bool(self.options.calls)

    @property
    def _is_snapshot(self) -> bool:
        return self.setup.replay is not None and self.setup.replay["mode"] == "snapshot"

    @cached_property
    def _members(self) -> Members:
        from ksched.features.traffic.members import Members

        return Members(self.setup.trace(), self.options.listed)

    def check(self, replay: Mapping[str, Any]) -> None:
        if not self._is_snapshot or self._why_proxies():
            self.require_timed_replay(replay)
        members = self._members  # this refuses calls that match nothing
        if self._why_proxies():
            members.services(self.options.service)
        self._check_sites(sorted({Site.of(node.metadata.labels) for node in self.setup.possible_nodes()}))

    def _check_sites(self, sites: Sequence[Site]) -> None:
        known = ", ".join(sorted({name for site in sites for name in site if name})) or "no zones"
        for call in self.options.listed:
            if call.zone is not None and not any(call.zone in site for site in sites):
                problem = f"clients enter in {call.zone!r}, which has no node"
                raise InputError(problem, where=self.setup.where((self.key, "calls")), hint=f"the nodes have {known}")
        where = self.setup.where((self.key, "round_trips"))
        pairs = self.options.distances.pairs
        if pairs and {name for pair in pairs for name in pair}.isdisjoint(name for site in sites for name in site):
            raise InputError("no round trip names a node's zone or region", where=where, hint=f"the nodes have {known}")
        try:
            self.options.distances.among(sites)
        except KeyError as error:
            first, second = (str(site) or "a node without a zone" for site in error.args[0])
            hint = "add that pair of zones, or of their regions"
            raise InputError(f"there is no round trip between {first} and {second}", where=where, hint=hint) from None

    def _why_proxies(self) -> str | None:
        """Say why requests have to follow each kube-proxy's own rules; None if the pods' stays decide them."""
        from ksched.runs.direct.cluster import COMPONENTS, changed_options

        if self.setup.options.proxy.enabled:
            return "cluster.proxy.enabled is set"
        if self.setup.options.has_faults:
            return "failures leave stale endpoints"
        if self.options.service.get("sessionAffinity") == "ClientIP" or any(
            call.protocol == "UDP" for call in self.options.listed
        ):
            return "a caller stays with one pod"
        return next(changed_options(self.setup, COMPONENTS), None)

    def needs_full_model(self) -> str | None:
        return self._why_proxies()

    def needs_proxies(self) -> bool:
        is_scenario = self.setup.on_request is not None or self.setup.replay is None
        return is_scenario or self._why_proxies() is not None

    def attach(self, cluster: Cluster) -> None:
        from ksched.features.traffic.flows import Traffic

        if self.setup.on_request is not None:
            return
        if self.setup.replay is None:
            raise InputError(
                "traffic is modelled between the workloads of a trace, and this cluster replays none",
                where=self.setup.where((self.key,)),
                hint="send requests with cluster.connect, or use ksched play",
            )
        kernel = self._kernel = cluster.kernel
        members = self._members
        self._flows = Traffic(cluster, self.options, members) if self._why_proxies() else None
        wanted = members.wanted_replicas()
        self._network = Network(
            lambda pod: members.links((pod.namespace, pod.job), kernel.now),
            wanted.in_all if self._is_snapshot else lambda jobs: wanted.at(kernel.now, jobs),
            self.options.distances,
        )
        self._sites: dict[str, Site] = {}
        self._lives: dict[str, list[int]] = {}
        """When each node joined, left, joined again and so on (us)."""
        cluster.api.observe(Node, self._node_changed)

    def _node_changed(self, event: WatchEvent) -> None:
        self._sites[event.object.name] = Site.of(event.object.metadata.labels)
        times = self._lives.setdefault(event.object.name, [])
        is_present = len(times) % 2 == 1
        if is_present == (event.type == DELETED):
            times.append(self._kernel.now // 1000)

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing_network(self._network)

    def transform(self, source: Source) -> Source:
        if source.replay is None:
            return source
        # kube-scheduler spreads the pods of a Service, so these exist on both paths.
        services = self._members.services(self.options.service, skips_others=self._flows is None)
        return source._replace(
            objects=(*source.objects, *services.values()), replay=self._members.marked(source.replay)
        )

    def start(self, cluster: Cluster) -> None:
        if self.setup.on_request is not None:  # a scenario sends individual requests instead of modelling rates
            self._requests = Requests(cast("AssembledCluster", cluster), self.options, self.setup.on_request)

    def scenario_warnings(self) -> Sequence[WarningRecord]:
        return of_kind("unsent-calls", self._requests.warnings())

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        return of_kind("unknown-callers", self._members.warnings(), Rank.DECISIVE)

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, bool]:
        return {"lacked_calls": ("traffic", "calls") in missing}

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {} if self._flows is None else self._flows.finish().tables()

    def tables_of_pods(self, pods: pa.Table, end_ns: int) -> dict[str, pa.Table]:
        from ksched.features.traffic.matrices import PlacedTraffic, held_placement
        from ksched.features.traffic.stays import Stays

        end_us = end_ns // 1000
        options = self.options
        if self._is_snapshot:
            options = options.model_copy(update={"endpoints": "current"})
            end_us = self.options.interval // 1000
            pods = held_placement(pods)
        stays = []
        for node, times in enumerate(self._lives.values()):
            stays += [(node, begin, begin, end) for begin, end in zip(times[::2], [*times, end_us][1::2], strict=False)]
        nodes = Stays(*np.array(stays, np.int64).reshape(-1, 4).T)
        placed = PlacedTraffic(self._members, options, pods, self._sites, nodes, end_us)
        tables = {"locality": placed.locality()}
        if self._flows is None:
            tables |= placed.requests().tables()
        return tables


FEATURE = TrafficFeature


def call_name(call: Call) -> str:
    """Return the label of a call's requests."""
    return f"{call.caller or 'clients'} \N{RIGHTWARDS ARROW} {call.called}"


class Requests:
    """Sends requests while time passes. The pods of a caller take turns, and so do the nodes for clients outside."""

    def __init__(
        self, cluster: AssembledCluster, options: TrafficOptions, record: Callable[[int, str, str | None], object]
    ) -> None:
        self._cluster = cluster
        self._options = options
        self._record = record
        self._sent: set[str] = set()
        for call in options.listed:
            cluster.kernel.call_at(call.begin, self._next, call, 0)

    def warnings(self) -> list[str]:
        """Report calls that never found a caller."""
        return [
            f"traffic: no request to {call.called}, because no pod of {call.caller} is running"
            for call in self._options.listed
            if call_name(call) not in self._sent
        ]

    def _next(self, call: Call, number: int) -> None:
        kernel = self._cluster.kernel
        if call.end is None or kernel.now <= call.end:
            self._send(call, number, self._options.retries)
            kernel.call_at(call.begin + round((number + 1) * SECOND / call.rate), self._next, call, number + 1)

    def _send(self, call: Call, number: int, retries: int) -> None:
        connection = self._connect(call, number)
        if connection is None:
            return
        connection.close()
        kernel = self._cluster.kernel
        if not connection and retries:
            kernel.call_later(self._options.timeout, self._send, call, number, retries - 1)
            return
        self._sent.add(call_name(call))
        self._record(kernel.now, call_name(call), connection.pod if connection else None)

    def _connect(self, call: Call, number: int) -> Connection | None:
        """Connect from the next caller in turn; return None if no caller runs."""
        cluster = self._cluster
        if call.caller is None:
            nodes = sorted(cluster.kubelets.by_node)
            return cluster.connect(call.called, node=nodes[number % len(nodes)], outside=True) if nodes else None
        callers = [
            key
            for key, pod in cluster.pods().items()
            if pod.status.phase == RUNNING
            and pod.spec.node_name in cluster.kubelets.by_node
            and call.caller in (pod.name, pod.metadata.labels.get(APP_LABEL))
        ]
        return cluster.connect(call.called, pod=callers[number % len(callers)]) if callers else None
