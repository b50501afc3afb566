"""Join a workload with the user's own cluster: a table of nodes, and signals."""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pyarrow as pa

from ksched.common.nouns import count, first_of
from ksched.common.open_questions import asking_together
from ksched.common.options import Options
from ksched.common.signals import Signal, signals_of
from ksched.common.warning_record import NO_POD_FITS, UNFIT_PODS, Rank, WarningRecord, inference
from ksched.errors import InputError
from ksched.objects import PersistentVolume
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.machinery.selectors import node_selector_matches
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, MEMORY
from ksched.traces.edit.machines import ALL_NODES, resized
from ksched.traces.edit.tables import Change, Tables, keep_nodes
from ksched.traces.kubernetes.recorded import recorded_objects
from ksched.traces.kubernetes.reduction import canonical
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.rows import translated
from ksched.traces.schema import NODES, Manifest
from ksched.traces.signals.coverage import with_signal_table
from ksched.traces.sources import is_known_trace, load_trace
from ksched.traces.table_source import with_cluster_keys
from ksched.traces.trace import Trace, column, with_column
from ksched.traces.validate import conform

if TYPE_CHECKING:
    from ksched.traces.jobs.node_list import ListedNodes


class _Resource(NamedTuple):
    """A resource's name in Kubernetes, and its columns in ``pods``. The first is also that of ``nodes``."""

    key: str
    columns: tuple[str, ...]


_RESOURCES = {
    "cpu": _Resource(CPU, ("cpu_milli", "cpu_limit")),
    "memory": _Resource(MEMORY, ("memory_b", "memory_limit")),
    "disk": _Resource(EPHEMERAL_STORAGE, ("disk_b",)),
    "gpu": _Resource(GPU_MILLI, ("gpu_count", "gpu_milli")),
}
_FROM_JOBS = "ksched.traces.from_jobs"


@with_cluster_keys
class OwnCluster(Options):
    """The nodes and signals with which a workload is replayed, and how their tables are read."""


def is_node_count(wanted: str) -> bool:
    """Return whether the edit ``nodes`` is a number or a share, and so keeps the kinds of the nodes."""
    return wanted.strip().removesuffix("%").replace(".", "", 1).isdigit()


def other_nodes(tables: Tables, manifest: Manifest, wanted: str, cluster: OwnCluster, data: Path | None) -> Change:
    """Resize the cluster to ``50`` or ``50%`` nodes, or take those of a node table or of another trace."""
    if is_node_count(wanted):
        return resized(tables, ALL_NODES, wanted)
    if "speeds" in tables:
        hint = "import the jobs again, with these nodes and --run-times"
        raise InputError("the trace's run times are those of its own nodes", hint=hint)
    reading = None
    notes: list[WarningRecord] = []
    if Path(wanted).is_file():
        nodes, constants, notes, reading = _read_nodes(wanted, tables["pods"], manifest, cluster)
    elif Path(wanted).exists() or is_known_trace(wanted):
        nodes, constants = _nodes_of_trace(wanted, manifest, data)
    else:
        raise InputError("no such node table, and no such trace directory", where=wanted)

    if placed := tables["pods"].num_rows - tables["pods"]["node_id"].null_count:
        text = f"the recorded nodes of {count(placed, 'pod', ',')} are dropped, so each policy places them afresh"
        notes.append(WarningRecord("dropped-placements", text, count=placed))
    result = keep_nodes(tables, tables["nodes"].slice(0, 0)) | {"nodes": nodes}
    unoffered = [] if reading is None else _unoffered(result["pods"], nodes, manifest)
    for name in unoffered:
        result["pods"] = _without_requests(result["pods"], name)
        text = f"{name} requests: left out, no column of the nodes is read as {name}"
        notes.append(inference(text) if name == "disk" else WarningRecord("idle-column", text, name, Rank.DECISIVE))
    timed = {name: one for name, one in signals_of(tables.get("signals")).items() if not one.is_node_column}
    result = with_signal_table(result, constants | timed)

    summary = f"{int(column(nodes, 'count').sum()):,} instead of {int(column(tables['nodes'], 'count').sum()):,}"
    readings = () if reading is None else (reading,)
    return Change(result, summary, notes=tuple(notes), readings=readings, replaces_nodes=True)


def _unoffered(pods: pa.Table, nodes: pa.Table, manifest: Manifest) -> list[str]:
    """List the resources that pods request, and no node of a node table has."""
    names = ["cpu", "memory", "disk"]
    # Elsewhere, a pod with GPUs is meant for nodes that have some.
    if manifest.importer == _FROM_JOBS and nodes["extended"].null_count == len(nodes):
        names.append("gpu")
    amounts = {name: _RESOURCES[name].columns[0] for name in names}
    return [name for name, key in amounts.items() if column(pods, key).any() and not column(nodes, key).any()]


def _without_requests(pods: pa.Table, name: str) -> pa.Table:
    """Remove the requests and limits of one resource, also from the pods' containers."""
    resource = _RESOURCES[name]
    for key in resource.columns:
        empty = pa.repeat(0, len(pods)).cast(pods[key].type) if name == "gpu" else pa.nulls(len(pods), pods[key].type)
        pods = with_column(pods, key, empty)

    def without(text: str) -> str:
        return canonical(
            json.loads(text, object_hook=lambda part: {k: v for k, v in part.items() if k != resource.key})
        )

    containers = translated(pods["containers"].cast(pa.utf8()).combine_chunks(), without, pa.utf8())
    return with_column(pods, "containers", containers.cast(pods["containers"].type))


def _read_nodes(path: str, pods: pa.Table, manifest: Manifest, cluster: OwnCluster) -> ListedNodes:
    """Read a node table, or refuse it with all its open questions."""
    return asking_together(partial(_convert_nodes, path, pods, manifest), cluster.model_dump())


def _convert_nodes(path: str, pods: pa.Table, manifest: Manifest, keys: Mapping[str, Any]) -> ListedNodes:
    """Read a node table in the units of a trace."""
    # These import pandas.
    from ksched.traces.jobs.node_list import listed_nodes, read_nodes, refuse_uncounted_gpus
    from ksched.traces.jobs.node_speeds import other_speeds
    from ksched.traces.table_reader.cells import Clock

    table, taken = read_nodes(path, keys["node_columns"], keys["node_units"], keys["decimal"])
    speeds = other_speeds(table, taken, manifest.reference_mips)
    clock = Clock(keys["time_format"], keys["timezone"])
    listed = listed_nodes(table, taken, clock, manifest.epoch_unix_us or 0, speeds, keys["drop_columns"])
    nodes = conform(listed.table, NODES, path)
    if "gpu" in _unoffered(pods, nodes, manifest):
        refuse_uncounted_gpus(table, taken, listed.notes, waiver="--column nodes.gpu=")
    if manifest.importer == _FROM_JOBS and manifest.cpu_unit == "normalised":
        # The import of the jobs has multiplied their CPU, to keep it in whole millicores.
        nodes = with_column(nodes, "cpu_milli", column(nodes, "cpu_milli") * round(manifest.cpu_scale / 1000))
    return listed._replace(table=nodes)


def _nodes_of_trace(name: str, manifest: Manifest, data: Path | None) -> tuple[pa.Table, dict[str, Signal]]:
    other = load_trace(name, data=data)
    if other.manifest.reference_mips != manifest.reference_mips:
        raise InputError("the speeds of its nodes are on another scale", where=name, hint="give a node table")
    constants = {name: one for name, one in signals_of(other.table("signals")).items() if one.is_node_column}
    return other.nodes, constants


def with_signal_files(tables: Tables, manifest: Manifest, cluster: OwnCluster) -> Change:
    """Add the signals of some files. The jobs of a public trace move to their dates."""
    from ksched.traces.signals.attaching import attach_signals  # imports pandas
    from ksched.traces.table_reader.cells import Clock

    keys = cluster.model_dump()
    trace = Trace(manifest, manifest.name, tables.get)
    clock = Clock(keys["time_format"], keys["timezone"])
    is_public = manifest.licence != Manifest.model_fields["licence"].default
    # The dates of a cluster's snapshot are no times of arrival.
    may_move = keys["move_jobs"] or is_public or manifest.replay_mode != "timestamp"
    attached = attach_signals(trace, keys["signals"], clock, keys["decimal"], manifest.epoch_unix_us or 0, may_move)
    result = with_signal_table(tables, attached.signals)
    readings = tuple(reading.without_own(keys["drop_columns"]) for reading in attached.readings)
    summary = ", ".join(attached.signals)
    return Change(result, summary, notes=attached.notes, readings=readings, later_us=attached.moved_us)


def unfit_pods(trace: Trace) -> list[WarningRecord]:
    """Warn of the pods that fit no node, for each reason: their size, their selectors or a taint."""
    from ksched.traces.check.demand import unfit_shapes

    reasons = unfit_shapes(trace)
    unfit = sum(pods for _, pods in reasons)
    if not unfit:
        return _stranded_volumes(trace)
    text = f"{unfit:,} of {count(trace.pods.num_rows, 'pod', ',')} fit none of the new nodes: "
    text += "; ".join(reason if pods == 1 else f"{reason} (and {pods - 1:,} more)" for reason, pods in reasons)
    kind = NO_POD_FITS if unfit == trace.pods.num_rows else UNFIT_PODS
    return [WarningRecord(kind, text, rank=Rank.DECISIVE, count=unfit), *_stranded_volumes(trace)]


def _stranded_volumes(trace: Trace) -> list[WarningRecord]:
    """Warn of the claimed volumes whose node affinity matches no node, such as those of another zone."""
    volumes = [obj.spec for obj in recorded_objects(trace) if isinstance(obj, PersistentVolume)]
    nodes = (*cluster_nodes(trace), *later_nodes(trace)) if volumes else ()
    claims = []
    for volume in volumes:
        if not (volume.claim_ref and volume.node_affinity and (required := volume.node_affinity.required)):
            continue
        if not any(node_selector_matches(required, node.metadata.labels, node.name) for node in nodes):
            claims.append(f"{volume.claim_ref.namespace}/{volume.claim_ref.name}")
    text = f"the volumes of {first_of(claims, 3)} can be used on none of the new nodes, so their pods never start"
    return [WarningRecord(UNFIT_PODS, text, rank=Rank.DECISIVE)] if claims else []
