"""List the names that a trace gives to plugins, for warnings about those that it lacks, and what they mean."""

from __future__ import annotations

import numpy as np

from ksched.common.signals import signals_of
from ksched.common.warning_record import OWN_ANNOTATIONS
from ksched.objects.wellknown import DEADLINE, POWER_ANNOTATIONS, SPEED_ANNOTATION
from ksched.tables import NodeTable
from ksched.tables.known_names import KnownNames
from ksched.tables.unknown_names import UnknownNames
from ksched.traces import Trace
from ksched.traces.kubernetes.recorded import is_cluster, origins_of
from ksched.traces.own_columns import own_columns
from ksched.traces.replaying.pod_metadata import metadata_keys
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.schema import ReplayMode

_INPUT_COLUMNS = (
    ("watts", "node", "nodes.idle_watts", POWER_ANNOTATIONS["idle_watts"]),
    ("watts", "node", "nodes.max_watts", POWER_ANNOTATIONS["max_watts"]),
    ("run times by node", "node", "nodes.speed", SPEED_ANNOTATION),
    ("run times by node", "node", "nodes.mips", SPEED_ANNOTATION),
    ("deadlines", "job", "deadline", DEADLINE),
    ("deadlines", "job", "relative_deadline", DEADLINE),
)
"""An input, whose column it is, its field in a trace's manifest, and the annotation that ``column`` also reads."""


def trace_names(trace: Trace, mode: ReplayMode, table: NodeTable) -> KnownNames:
    """Collect the names of all pods of a trace, and of the nodes of a table."""
    known = KnownNames(table)
    for spec in shapes_of(trace).templates():
        known.add_spec(spec)
    known.is_imported = is_cluster(trace)
    known.has_own_annotations = any(record.kind == OWN_ANNOTATIONS for record in trace.manifest.records)
    known.names["pod label"], known.names["pod annotation"] = pod_keys(trace, mode)
    known.kept_columns = {"pod": own_columns(trace.pods).keys(), "node": own_columns(trace.nodes).keys()}
    known.dropped_columns = {"pod": dropped_columns(trace, "jobs"), "node": dropped_columns(trace, "nodes")}
    return known


def inputs_read(trace: Trace, read: UnknownNames) -> list[str]:
    """List the inputs that plugins have read, through an accessor or as a column under the user's header."""
    inputs = set(read.inputs_read)
    for name, subject, field, annotation in _INPUT_COLUMNS:
        headers = read.columns_read.get(subject, ())
        if trace.manifest.source_column(field) in headers or annotation in headers:
            inputs.add(name)
    for name, signal in signals_of(trace.table("signals")).items():
        if signal.is_node_column and signal.column in read.columns_read.get("node", ()):
            inputs.add(f"signal {name}")
    return sorted(inputs)


def signal_keys(trace: Trace) -> set[str]:
    """Collect the node columns whose values select the series of a signal."""
    return {signal.column for signal in signals_of(trace.table("signals")).values() if signal.column}


def dropped_columns(trace: Trace, table: str) -> set[str]:
    """Collect the headers that the import left out of the table of "jobs" or of "nodes"."""
    records = (record for record in trace.manifest.records if record.kind == "ignored-columns")
    return {name for record in records if record.subject == table for name in record.names}


def pod_keys(trace: Trace, mode: ReplayMode) -> tuple[set[str], set[str]]:
    """Collect the keys of the labels and of the annotations that some pod of a trace has."""
    labels, annotations = metadata_keys(trace, mode)
    if is_cluster(trace):
        origins = origins_of(trace)
        _, distinct_rows = np.unique(origins.code, return_index=True)
        for origin in filter(None, map(origins.of, distinct_rows.tolist())):
            labels.update(origin.labels)
            annotations.update(origin.annotations)
    return labels, annotations
