"""Record the table ``round_trips``, and show the round trips to plugins if there are no calls to bring them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from itertools import product
from typing import Any

import pyarrow as pa

from ksched.common.warning_record import CALL_READING, Rank, WarningRecord
from ksched.errors import InputError
from ksched.features.traffic.options import TrafficOptions
from ksched.runs.feature import Feature
from ksched.tables.network import Network, NetworkWithoutCalls, showing_network
from ksched.units import SECOND


class RoundTripsFeature(Feature[None]):
    """Changes nothing in the cluster."""

    @property
    def _traffic(self) -> TrafficOptions:
        options: TrafficOptions = self.setup.options.traffic
        return options

    @property
    def is_enabled(self) -> bool:
        return bool(self._traffic.round_trips)

    def check(self, replay: Mapping[str, Any]) -> None:
        from ksched.features.traffic.topology import Topology

        if self._traffic.calls:  # they need only the round trips of their own pods
            return
        records = self.setup.input_records
        records.extend(self._traffic.input_records)
        text = "round trips: there are no calls, so only `nodes.latency` and your own metrics read them"
        records.append(WarningRecord(CALL_READING, text, rank=Rank.NOTE))
        topology = Topology(self._traffic.distances, self.setup.possible_nodes)
        records.extend(topology.describe_unused(()))
        trace = self.setup.trace()
        try:
            topology.check_round_trips((), trace, range(trace.pods.num_rows), "")
        except InputError as error:  # a policy that reads no round trip is not affected
            text = f"{error.message}, so `nodes.latency` gives the longest one"
            records.append(WarningRecord("missing-round-trip", text, rank=Rank.DECISIVE, hint=error.hint or ""))

    def needs_full_model(self) -> str | None:
        return None

    @cached_property
    def _network(self) -> Network:
        return NetworkWithoutCalls(self._traffic.distances)

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return nullcontext() if self._traffic.calls else showing_network(self._network)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        distances = self._traffic.distances
        sites = sorted(set(map(distances.site_of, self.setup.possible_nodes())))
        times = distances.among(sites)
        for row, site in enumerate(sites):
            if site.node:
                times[row, row] = distances.on_node(site)
        sources, targets = zip(*product([site.name for site in sites], repeat=2), strict=True)
        return {"round_trips": pa.table({"source": sources, "target": targets, "rtt_s": times.ravel() / SECOND})}


FEATURE = RoundTripsFeature
