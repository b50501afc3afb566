"""Connect traffic to a cluster: the model of rates for a trace, or individual requests for a scenario."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import cached_property
from typing import TYPE_CHECKING, Any, cast

import numpy as np
import pyarrow as pa

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.common.nouns import count
from ksched.common.warning_record import CALL_READING, Rank, WarningRecord, of_kind
from ksched.errors import InputError
from ksched.features.traffic import weights
from ksched.features.traffic.options import Call, TrafficOptions, Unit
from ksched.objects import Node
from ksched.objects.wellknown import APP_LABEL, RUNNING
from ksched.runs.feature import Feature, Setup
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND
from ksched.tables.network import JobKey, Network, showing_network
from ksched.tables.unknown_names import UnknownNames

if TYPE_CHECKING:
    from ksched.cluster.proxy.connections import Connection
    from ksched.features.traffic.members import Members
    from ksched.features.traffic.topology import Topology
    from ksched.runs.builder import AssembledCluster
    from ksched.runs.recording.recorder import Recorder

_STICKY = "a caller stays with one pod"


class TrafficFeature(Feature[TrafficOptions]):
    """Puts a Service in front of each called workload, and records the outcome of the requests."""

    key, options_type, default = "traffic", TrafficOptions, TrafficOptions()
    description = "requests between workloads"

    @property
    def is_enabled(self) -> bool:
        return bool(self.options.calls)

    @cached_property
    def _is_placement(self) -> bool:
        """Whether the replay only places pods, so that its outcome carries the calls of one interval."""
        replay = self.setup.replay
        if replay is None:
            return False
        if replay["mode"] != "timestamp":
            return bool(replay["mode"] == "snapshot")
        if replay.get("horizon") is not None or self._why_proxies_by_options():
            return False
        from ksched.traces.analysis.traits import is_packing

        return is_packing(self.setup.trace())

    @cached_property
    def _members(self) -> Members:
        from ksched.features.traffic.members import Members

        calls: Sequence[Call] = self.options.listed
        if self._is_placement:
            calls = weights.average_periods(calls)
        return Members(self.setup.trace(), calls, self.options.unit, is_timed=self.setup.is_timed)

    @cached_property
    def _topology(self) -> Topology:
        from ksched.features.traffic.topology import Topology

        return Topology(self.options.distances, self.setup.possible_nodes)

    @property
    def _unit(self) -> Unit:
        return self.options.unit or weights.choose_unit(self._members.calls)

    def check(self, replay: Mapping[str, Any]) -> None:
        if not self._is_placement or self._why_proxies():
            self.require_timed_replay(replay)
        members = self._members  # this refuses calls that match nothing
        if self._why_proxies():
            members.services(self.options.service)
        if self.options.unit == "bytes" and not weights.has_bytes(members.calls):
            hint = "give the calls sizes, or leave this key out"
            raise InputError("no call has any bytes", where=self.setup.where((self.key, "unit")), hint=hint)
        self._topology.check_clients(members.calls, self.setup.where((self.key, "calls")))
        if self.options.round_trips:
            where = self.setup.where((self.key, "round_trips"))
            self._topology.check_round_trips(members.calls, self.setup.trace(), list(members.pod_jobs()), where)
        self.setup.input_records.extend(self._describe_calls())

    def _describe_calls(self) -> Iterator[WarningRecord]:
        """Say how the calls were read, and what becomes of them on this trace."""
        members = self._members
        yield from self.options.input_records
        notes = []
        if self.options.input_records:
            notes.append(f"calls: traffic means {self._unit}; {members.dropped_share()} are dropped")
        if self._is_placement and weights.has_periods(self.options.listed):
            notes.append(
                "calls: this replay has no times, so each call is weighted by the time from its begin to its end"
            )
        if any(call.protocol == "UDP" for call in members.calls) and not self._why_proxies():
            notes.append("calls: UDP requests are spread over the replicas like those of TCP")
        yield from of_kind(CALL_READING, notes, Rank.NOTE)
        yield from members.describe_external()
        yield from members.describe_services()
        yield from self._topology.describe_unused(members.calls)
        if self.options.unit is None:
            yield from weights.check_sizes(members.calls)

    def stored_options(self, resolved: Any, written: Any) -> Any:
        return resolved | {"unit": self._unit}

    @cached_property
    def _follows_udp_sockets(self) -> bool:
        """Whether UDP calls can keep to one pod. Otherwise they get the expected value of that choice."""
        if self._is_placement or not self.setup.is_timed or all(call.protocol != "UDP" for call in self.options.listed):
            return False
        calls = [call for call in self._members.calls if call.called_zone is None]
        services = self._members.services(self.options.service, skips_others=True)
        return any(call.protocol == "UDP" for call in calls) and all(call.called in services for call in calls)

    def _why_proxies(self) -> str | None:
        """Say why requests have to follow each kube-proxy's own rules; None if the pods' stays decide them."""
        reason = self._why_proxies_by_options()
        if reason is None and self._follows_udp_sockets:
            return _STICKY
        return reason

    def _why_proxies_by_options(self) -> str | None:
        from ksched.runs.direct.cluster import changed_options

        if self.setup.options.proxy.enabled:
            return "cluster.proxy.enabled is set"
        if self.setup.options.has_faults:
            return "failures leave stale endpoints"
        if self.options.service.get("sessionAffinity") == "ClientIP":
            return _STICKY
        return next(changed_options(self.setup), None)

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
        self._flows = Traffic(cluster, self.options, members, self._topology) if self._why_proxies() else None
        wanted = members.wanted_replicas()

        def count_wanted(jobs: Sequence[JobKey]) -> int:
            return wanted.in_all(jobs) if self._is_placement else wanted.at(kernel.now, jobs)

        self._network = Network(
            lambda pod: members.links((pod.namespace, pod.job), kernel.now, self._topology, count_wanted),
            count_wanted,
            self._topology.distances,
            members.call_graph(),
        )
        self._nodes: dict[str, Node] = {}
        self._lives: dict[str, list[int]] = {}
        """When each node joined, left, joined again and so on (us)."""
        cluster.api.observe(Node, self._node_changed)

    def _node_changed(self, event: WatchEvent) -> None:
        self._nodes[event.object.name] = event.object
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

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        from ksched.features.traffic.speeds import PlacedSpeeds, SpeedLog

        work = cluster.processes.work
        self._placed_speeds = PlacedSpeeds(work, knows_node_speeds=self.setup.is_timed)
        self._speed_log = None
        if work is None:
            return
        if self._flows is not None:
            work.on_speed.append(self._flows.set_speed)
        elif self._is_placement:
            recorder.pods.on_add.append(self._placed_speeds.add)
        else:
            called = {job for call in self._members.calls for _, job in self._members.jobs.get(call.called, ())}
            self._speed_log = SpeedLog(cluster.kernel, work, called)

    def observed_until(self, horizon: int | None) -> int:
        """Let the calls go on until the horizon. When the last neighbour of a service ends depends on the policy."""
        return horizon or 0

    def scenario_warnings(self) -> Sequence[WarningRecord]:
        return of_kind("unsent-calls", self._requests.warnings())

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        records = of_kind("unknown-callers", self._members.warnings(), Rank.DECISIVE)
        late = sum(call.begin >= end_ns for call in self._members.calls)
        if late and not self._is_placement:
            text = f"traffic: the replay ends before {count(late, 'call', ',')} can begin"
            hint = "`begin` is in seconds into the run" if end_ns else "replay a trace without times in mode snapshot"
            records.append(WarningRecord("unsent-calls", text, hint=hint))
        return records

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        facts: dict[str, Any] = {}
        for feature in cast("AssembledCluster", cluster).features:
            if isinstance(feature, cls):
                members = feature._members
                facts["routing"] = sorted(
                    {members.routing(call, feature.options.service).value for call in members.calls}
                )
        return facts

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {} if self._flows is None else self._flows.finish().tables()

    def tables_of_pods(self, pods: pa.Table, end_ns: int) -> dict[str, pa.Table]:
        from ksched.features.traffic.matrices import PlacedTraffic, held_placement
        from ksched.features.traffic.speeds import Speeds
        from ksched.features.traffic.stays import Stays

        end_us = end_ns // 1000
        options = self.options
        recorded = self._recorded_placement(pods)
        if self._is_placement:
            options = options.model_copy(update={"endpoints": "current"})
            end_us = self.options.interval // 1000
            pods = held_placement(pods)
        stays = []
        for node, times in enumerate(self._lives.values()):
            stays += [(node, begin, begin, end) for begin, end in zip(times[::2], [*times, end_us][1::2], strict=False)]
        nodes = Stays(*np.array(stays, np.int64).reshape(-1, 4).T)

        def traffic_of(pods: pa.Table) -> PlacedTraffic:
            if self._is_placement:
                speeds = self._placed_speeds.speeds(pods, self._nodes)
            else:
                speeds = Speeds.of() if self._speed_log is None else self._speed_log.speeds(pods)
            objects = list(self._nodes.values())
            return PlacedTraffic(self._members, options, self._topology, pods, speeds, objects, nodes, end_us)

        placed = traffic_of(pods)
        tables = {"locality": placed.locality()}
        if self._flows is None:
            tables |= placed.requests().tables()
        if recorded is not None:
            placed = traffic_of(recorded)
            tables["recorded_locality"] = placed.locality()
            tables["recorded_traffic"] = placed.requests().tables()["traffic"]
        return tables

    def _recorded_placement(self, pods: pa.Table) -> pa.Table | None:
        """Return the pods on the nodes that a snapshot recorded; None for other traces."""
        from ksched.features.traffic.matrices import held_placement, lasting_pods
        from ksched.traces.kubernetes.recorded import recorded_nodes
        from ksched.traces.times import daemon_rows

        if not self._is_placement:
            return None
        trace = self.setup.trace()
        if trace.manifest.replay_mode != "snapshot":  # its pods did not all run at one moment
            return None
        is_daemon = daemon_rows(trace)
        jobs = {row: job for row, job in enumerate(self._members.job_names()) if not is_daemon[row]}
        node_names = recorded_nodes(trace)
        nodes = [node_names[row] for row in jobs]
        if not any(node_names[row] for row in self._members.pod_jobs() if row in jobs):
            return None
        recorded = lasting_pods(list(jobs.values()), trace.pods["index"].take(list(jobs)).to_pylist(), nodes)
        # A trace has only the template of a DaemonSet, whose pods are on the same nodes under every policy.
        return pa.concat_tables([recorded, held_placement(pods.filter(pods["is_daemon"]))])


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
