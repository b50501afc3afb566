"""Record the tables ``node_power`` and ``signals``, and fail a run that outlasts a signal."""

from __future__ import annotations

from typing import Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.common.signals import CARBON, PRICE, signals_of
from ksched.objects import Node
from ksched.objects.node_power import annotated_pue, annotated_watts
from ksched.runs.feature import RecordingFeature, Setup
from ksched.runs.recording.recorder import Recorder
from ksched.tables.unknown_names import UnknownNames
from ksched.traces.analysis.traits import has_power_data, is_packing
from ksched.traces.signals.coverage import replayed_signals, require_series, require_span, series_key
from ksched.traces.times import first_submission, start_unix_us


class EnergyFeature(RecordingFeature):
    """Changes nothing in the cluster."""

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        if has_power_data(self.setup.trace()):
            self.observe_nodes(cluster)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        trace = self.setup.trace()
        tables = {}
        if nodes := self.observed_nodes():
            tables["node_power"] = self._node_table(nodes)
        if trace.table("signals") is not None:
            duration_us = end_ns // 1000 if self.setup.is_timed else 0
            require_span(trace, first_submission(trace) + duration_us, is_over=True)
            tables["signals"] = replayed_signals(trace, duration_us)
        return tables

    def _node_table(self, nodes: list[Node]) -> pa.Table:
        signals = signals_of(self.setup.trace().table("signals"))
        require_series(signals, nodes)  # an autoscaler may have added a node in another zone
        watts = [annotated_watts(node) for node in nodes]
        columns = {
            "node": pa.array([node.name for node in nodes], pa.string()),
            "idle_watts": pa.array([idle for idle, _ in watts], pa.float64(), from_pandas=True),
            "max_watts": pa.array([full for _, full in watts], pa.float64(), from_pandas=True),
            "pue": pa.array([annotated_pue(node) for node in nodes], pa.float64()),
        }
        for name in (CARBON, PRICE):
            column = signals[name].column if name in signals else ""
            columns[f"{name}_key"] = pa.array([series_key(node, column) for node in nodes], pa.string())
        return pa.table(columns)

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        if not setup.is_timed:
            return {}
        assert setup.replay is not None
        trace = setup.trace()
        facts: dict[str, Any] = {"is_packing": setup.replay.get("horizon") is None and is_packing(trace)}
        if (start_us := start_unix_us(trace)) is not None:
            facts["start"] = {"unix_us": start_us, "tz": trace.manifest.tz or "UTC"}
        return facts


FEATURE = EnergyFeature
