"""Show a trace's own columns to plugins, and record the tables ``job_columns`` and ``node_columns``."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.features.columns.trace_columns import TraceColumns
from ksched.runs.feature import Setup
from ksched.runs.recording.recorder import Recorder
from ksched.runs.recording_feature import RecordingFeature
from ksched.runs.source import Source
from ksched.tables.own_columns import node_column, showing_columns
from ksched.tables.unknown_names import UnknownNames
from ksched.traces.own_columns import stored_name


class ColumnsFeature(RecordingFeature):
    """Changes nothing in the cluster, except that served pods carry their cells."""

    def attach(self, cluster: Cluster) -> None:
        super().attach(cluster)
        self._columns = TraceColumns(self.setup)

    def transform(self, source: Source) -> Source:
        if source.replay is None or not self._columns.of_jobs:
            return source
        replay = self._columns.pods.follow(source.replay)
        if self.setup.is_served:
            replay = replay.changed(self._columns.annotated)
        return source._replace(replay=replay)

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing_columns(self._columns)

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        if self._columns.of_nodes:
            self.observe_nodes(cluster)

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        tables = {}
        if self._columns.of_jobs:
            tables["job_columns"] = self._columns.job_table()
        if nodes := self.observed_nodes():
            columns = {"node": pa.array([node.name for node in nodes], pa.string())}
            for header in self._columns.of_nodes:
                values = node_column(nodes, header, self._columns.node_dtype(header))
                columns[stored_name(header)] = pa.array(values, from_pandas=True)
            tables["node_columns"] = pa.table(columns)
        return tables

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        return {"columns_read": {subject: sorted(names) for subject, names in sorted(missing.columns_read.items())}}


FEATURE = ColumnsFeature
