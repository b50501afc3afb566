"""Show a trace's own columns to plugins, and record the tables ``job_columns`` and ``node_columns``."""

from __future__ import annotations

import math
from collections.abc import Collection
from contextlib import AbstractContextManager
from functools import cached_property
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.common.import_options import undeclared_time
from ksched.common.power.options import WATTS_COLUMN
from ksched.errors import PluginError
from ksched.objects import Pod
from ksched.runs.feature import RecordingFeature, Setup
from ksched.runs.input_names import dropped_columns, pod_keys
from ksched.runs.pod_rows import PodRowIndex
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray
from ksched.tables.known_names import DROPPED_COLUMN
from ksched.tables.own_columns import (
    Cell,
    OwnColumns,
    Subject,
    node_column,
    node_column_names,
    refuse_column,
    showing_columns,
)
from ksched.tables.unknown_names import UnknownNames, note
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.own_columns import (
    columns_annotation,
    columns_of,
    job_columns,
    origin_s,
    own_columns,
    replayed_columns,
    stored_name,
    undeclared_times,
)
from ksched.traces.replaying.pod_templates import with_annotations
from ksched.traces.replaying.replay import Arrival

_ESTIMATE = "pod.estimated_run_s, nodes.run_time(pod) or jobs.estimate_s, which follow the experiment's estimates"
_ACCESSORS = {
    **dict.fromkeys(("run", "end", "length"), _ESTIMATE),
    **dict.fromkeys(("cpu_used", "cpu_peak", "memory_used", "memory_peak"), "pod.usage_history"),
}
"""What a policy reads in place of an outcome, by the column's meaning."""


class TraceColumns(OwnColumns):
    """The own columns of a trace. ``of_jobs`` has a cell for each row of ``pods``."""

    def __init__(self, setup: Setup) -> None:
        super().__init__()
        self._setup = setup
        self._trace = setup.trace()
        self.of_jobs = replayed_columns(self._trace)
        self.of_nodes = own_columns(self._trace.nodes)
        self._arrays: dict[str, AnyArray] = {}
        self.pods = PodRowIndex()
        self.origin_s = origin_s(self._trace)
        self.has_watts = WATTS_COLUMN in self.of_jobs
        self.refusals = {header: undeclared_time(header) for header in undeclared_times(self._trace)}
        self.outcomes = {header: self._hidden(header) for header in columns_of(self._trace.pods, "outcome")}

    def _hidden(self, header: str) -> PluginError:
        """Make the error for a policy that reads an outcome."""
        text = f'a plugin reads the column "{header}"'
        meaning = self._meanings.get(header.casefold())
        hint = f"read {_ACCESSORS[meaning]}" if meaning in _ACCESSORS else "no policy could know it when it decides"
        if meaning is None:
            return PluginError(f"{text}, which shows how a job ran", hint=hint)
        hint += f"; to keep it as a column of your own, give --column {meaning}="
        return PluginError(f"{text}, which ksched itself reads as {meaning}", hint=hint)

    def annotated(self, arrival: Arrival) -> Arrival:
        """Write the cells into the pods, for clients of the api-server. A template gets those of its first pod."""
        objects = []
        shown = self.of_jobs.keys() - self.outcomes.keys() - self.refusals.keys()
        for obj, row in zip(arrival.objects, arrival.pod_rows, strict=type(arrival.objects[0]) is Pod):
            cells = {stored_name(header): self.of_jobs[header][row].as_py() for header in sorted(shown)}
            objects.append(with_annotations(obj, columns_annotation(cells)))
        return arrival.with_objects(tuple(objects))

    def of_pod(self, pod: PodView, name: str) -> Cell:
        if name not in self.of_jobs:
            return super().of_pod(pod, name)
        values = self._arrays.get(name)
        if values is None:
            self._note_if_empty("job", name, self.of_jobs[name])
            values = self._arrays[name] = self.of_jobs[name].to_numpy()
        row = self.pods.row_of(pod)
        cell: Cell | None = None if row is None else values.item(row)
        if cell is None:  # a DaemonSet's pod has no row
            return "" if values.dtype == object else math.nan
        return cell

    def job_dtype(self, name: str) -> npt.DTypeLike:
        if name not in self.of_jobs:
            self.check_absent("job", name, ())
        return _dtype(self.of_jobs.get(name))

    def node_dtype(self, name: str) -> npt.DTypeLike:
        if name in self.of_nodes:
            self._note_if_empty("node", name, self.of_nodes[name])
        return _dtype(self.of_nodes.get(name))

    def _note_if_empty(self, subject: Subject, name: str, cells: pa.ChunkedArray) -> None:
        if cells.null_count == len(cells):
            note("empty column", f"{subject} {name}")

    def check_absent(self, subject: Subject, name: str, present: Collection[str]) -> None:
        known = self._job_names if subject == "job" else self._node_names
        if name in known:
            return
        remedy = ""
        if name in dropped_columns(self._trace, f"{subject}s"):
            remedy = DROPPED_COLUMN
        elif subject == "job" and name in self._node_names:
            remedy = "the nodes have it: write nodes.column"
        elif subject == "node" and name in self._job_names:
            remedy = "the jobs have it: write pod.column"
        elif is_cluster(self._trace):
            command = f"ksched traces import FILE --keep-annotation {name} -o TRACE"
            remedy = f"if it is an annotation, keep it with `{command}`, and give TRACE in place of FILE"
        refuse_column(subject, name, known, remedy)

    @cached_property
    def _job_names(self) -> set[str]:
        assert self._setup.replay is not None
        labels, annotations = pod_keys(self._trace, self._setup.replay["mode"])
        return {*self.of_jobs, *(key for key in labels | annotations if not key.startswith("ksched.dev/"))}

    @cached_property
    def _node_names(self) -> set[str]:
        return node_column_names(self._setup.possible_nodes())

    @cached_property
    def _meanings(self) -> dict[str, str]:
        """The meaning of each column of the job table that ksched reads, by its header in lower case."""
        manifest = self._trace.manifest
        return {manifest.source_column(field).casefold(): field for field in manifest.columns if "." not in field}

    def job_table(self) -> pa.Table:
        """Build the table ``job_columns``, with a row for each replica."""
        keys: dict[str, Any] = {"workload": pa.array(self.pods.workloads, pa.string())}
        keys["replica"] = pa.array(self.pods.indexes, pa.int64())
        arrived = pa.table({**keys, "row": pa.array(self.pods.rows, pa.int64())})
        if len(arrived["row"].unique()) < len(arrived):  # a feature may have gone through the arrivals before
            arrived = arrived.group_by(list(keys), use_threads=False).aggregate([("row", "min")])
            arrived = arrived.rename_columns({"row_min": "row"})
        table = arrived.select(list(keys))
        for header, cells in self.of_jobs.items():
            table = table.append_column(stored_name(header), cells.take(arrived["row"]))
        return table


def _dtype(cells: pa.ChunkedArray | None) -> npt.DTypeLike:
    if cells is None:
        return object
    return np.float64 if pa.types.is_floating(cells.type) else np.str_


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
        trace = setup.trace()
        return {
            "columns_read": {subject: sorted(names) for subject, names in sorted(missing.columns_read.items())},
            "outcomes_read": sorted(missing.read_through_model[1].intersection(columns_of(trace.pods, "outcome"))),
            "recognized_columns": sorted(job_columns(trace.pods).keys() - own_columns(trace.pods).keys()),
            "undeclared_times": undeclared_times(trace),
            "origin_s": origin_s(trace),
        }


FEATURE = ColumnsFeature
