"""Connect traffic to a cluster: the model of rates for a trace, or individual requests for a scenario."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.common.warning_record import WarningRecord, of_kind
from ksched.errors import InputError
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.objects.wellknown import APP_LABEL, RUNNING
from ksched.runs.feature import Feature
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND

if TYPE_CHECKING:
    from ksched.cluster.proxy.connections import Connection
    from ksched.runs.builder import AssembledCluster


class TrafficFeature(Feature[TrafficOptions]):
    """Puts a Service in front of each called workload, and records the outcome of the requests."""

    key, options_type, default = "traffic", TrafficOptions, TrafficOptions()
    description = "requests between workloads"

    @property
    def is_enabled(self) -> bool:
        return bool(self.options.calls)

    def check(self, replay: Mapping[str, Any]) -> None:
        self.require_timed_replay(replay)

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
        self._traffic = Traffic(cluster, self.options, self.setup.trace())

    def transform(self, source: Source) -> Source:
        if source.replay is None:
            return source
        objects = (*source.objects, *self._traffic.services.values())
        return source._replace(objects=objects, replay=self._traffic.members.marked(source.replay))

    def start(self, cluster: Cluster) -> None:
        if self.setup.on_request is not None:  # a scenario sends individual requests instead of modelling rates
            self._requests = Requests(cast("AssembledCluster", cluster), self.options, self.setup.on_request)

    def scenario_warnings(self) -> Sequence[WarningRecord]:
        return of_kind("unsent-calls", self._requests.warnings())

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        return of_kind("unknown-callers", self._traffic.members.warnings())

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {"traffic": self._traffic.finish().to_arrow()}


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
