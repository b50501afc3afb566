"""Connect the traffic model to a run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.errors import InputError
from ksched.features.traffic.options import TrafficOptions
from ksched.features.traffic.requests import Requests
from ksched.runs.feature import Feature
from ksched.runs.source import Source

if TYPE_CHECKING:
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

    def scenario_warnings(self) -> Sequence[str]:
        return self._requests.warnings()

    def warnings(self, end_ns: int) -> Sequence[str]:
        return self._traffic.members.warnings()

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {"traffic": self._traffic.finish().to_arrow()}


FEATURE = TrafficFeature
