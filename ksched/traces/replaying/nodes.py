"""Build a trace's initial Nodes, and their later changes from ``t_add``, ``t_remove`` and ``node_events``."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

import numpy as np
import numpy.typing as npt

from ksched.errors import InputError
from ksched.objects import KubeObject, Node
from ksched.objects.apis.devices import ResourceSlice
from ksched.objects.core.storage import CSINode
from ksched.objects.gpu import GPU_MILLI, MILLI_PER_GPU, WHOLE_GPU_RESOURCES
from ksched.objects.node_labels import NODE_LABELS, with_well_known_labels
from ksched.objects.wellknown import HOSTNAME_LABEL, POWER_ANNOTATIONS, PRICE_ANNOTATION, SPEED_ANNOTATION
from ksched.traces.own_columns import columns_annotation
from ksched.traces.replaying.pod_metadata import label_text
from ksched.traces.schema import Departure, NodeEventKind
from ksched.traces.times import first_submission
from ksched.traces.trace import Array, Trace, column, per_trace, valid
from ksched.traces.validate import EXTENSION_PREFIX

DEFAULT_MAX_PODS = 110
VM_SLOTS = 10_000
"""The pod slots of a host of virtual machines, which only its resources limit."""
NOT_READY_TAINT = "node.kubernetes.io/not-ready"
CORDON_TAINT = "node.kubernetes.io/unschedulable"
EVICTION_US = 300 * 1_000_000
"""The time for which pods tolerate an unready node (DefaultTolerationSeconds)."""
INDIVIDUAL = ["node_id", "name", "t_add", "t_remove", "count"]
"""Columns of ``nodes`` that do not affect a node's kind."""
_RECORDINGS = ("ksched.traces.formats.kubectl", "ksched.traces.formats.audit_log")
"""The importers that read real Node objects, for traces without the column ``details``."""
_AMOUNTS = ("cpu_milli", "memory_b", "gpu_count")

Row = Mapping[str, Any]


Action = Literal["join", "change", "leave", "evict"]
_DEPARTURES = {departure.value: departure for departure in Departure}
_TAINTING = (NodeEventKind.TAINT, NodeEventKind.UNTAINT)
_READY_AGAIN = (NodeEventKind.READY, NodeEventKind.ADD, NodeEventKind.REMOVE)


class NodeChange(NamedTuple):
    """A change of one node at ``time_ns``. ``objects`` are the Node and its published objects, in their latest state.

    ``leave`` removes the node with its pods. ``evict`` removes only the pods. ``departure`` says how.
    """

    time_ns: int
    action: Action
    objects: tuple[KubeObject, ...]
    departure: Departure = Departure.CRASH


class Lifetime(NamedTuple):
    """A stay of the nodes of a ``row`` in the cluster, in us from the first submission."""

    row: int
    begin_us: int
    end_us: int | None = None
    departure: Departure | None = None


class _Step(NamedTuple):
    t_us: int
    action: Action
    hardware: Row
    departure: Departure = Departure.CRASH


def cluster_nodes(trace: Trace, *, max_pods: int = DEFAULT_MAX_PODS, ranks: Array | None = None) -> list[Node]:
    """Build the initial nodes in table order; a row with ``count`` above 1 becomes NAME-0, NAME-1 ...

    ``max_pods`` is the default number of pod slots. GPUs become ``alibabacloud.com/gpu-milli`` and a model label.
    ``ranks``, in name order, become name prefixes (``0042-NAME``). Nodes of one kind share all but their metadata.
    """
    kinds: dict[str, Node] = {}
    names: list[str] = []
    nodes: list[Node] = []
    changing, recorded = _at_start(trace), _has_recorded_nodes(trace)
    named_gpus = names_gpus(trace)
    rows = trace.nodes.select(["name", "count"]).to_pylist()
    for number, hardware in enumerate(trace.nodes.drop_columns(INDIVIDUAL).to_pylist()):
        machine = changing.get(number)
        if machine is not None:
            if not machine.there:
                continue
            hardware = machine.hardware
        own, count = node_names(rows[number]), rows[number]["count"]
        cells = columns_annotation(hardware)
        if cells:  # they may differ for each node of a kind
            hardware = {name: value for name, value in hardware.items() if not name.startswith(EXTENSION_PREFIX)}
        kind = kinds.get(key := repr(hardware))
        if kind is None:
            kind = kinds[key] = Node.model_validate(_node(hardware, max_pods, recorded, named_gpus))
        if cells:
            kind = kind.replaced(metadata=kind.metadata.replaced(annotations={**kind.metadata.annotations, **cells}))
        names += own
        nodes += [kind] * count
    if ranks is not None:
        rank_of = dict(zip(sorted(names), ranks.tolist(), strict=True))
        names = [f"{rank_of[name]:04d}-{name}" for name in names]
    return [_named(node, name) for node, name in zip(nodes, names, strict=True)]


def there_at_start(trace: Trace) -> Array:
    """Mark the rows of ``nodes`` that exist at the first submission."""
    there = np.ones(trace.nodes.num_rows, dtype=np.bool_)
    for number, machine in _at_start(trace).items():
        there[number] = machine.there
    return there


def node_changes(trace: Trace, *, max_pods: int = DEFAULT_MAX_PODS) -> list[NodeChange]:
    """List the node changes after the first submission, in time order."""
    return list(_node_changes(trace, max_pods))


@per_trace
def _node_changes(trace: Trace, max_pods: int) -> list[NodeChange]:
    origin, recorded = first_submission(trace), _has_recorded_nodes(trace)
    changes, named_gpus = [], names_gpus(trace)
    identities = trace.nodes.select(["name", "count"])
    for number, events in _histories(trace).items():
        names = node_names(identities.slice(number, 1).to_pylist()[0])
        for t_us, action, machine, departure in _life(_Machine(trace, number, events), events, origin):
            node = Node.model_validate(_node(machine, max_pods, recorded, named_gpus))
            for name in names:
                beside = _published(machine["details"], name) if action in ("join", "leave") else ()
                changes.append(NodeChange((t_us - origin) * 1000, action, (_named(node, name), *beside), departure))
    return sorted(changes, key=lambda change: change.time_ns)


def node_lifetimes(trace: Trace) -> list[Lifetime]:
    """List the stays of all nodes from the first submission on, by row."""
    origin = first_submission(trace)
    histories = _histories(trace)
    lives = []
    for row, is_there in enumerate(there_at_start(trace)):
        if is_there:
            lives.append(Lifetime(row, 0))
        if events := histories.get(row):
            for step in _life(_Machine(trace, row, events), events, origin):
                if step.action == "join":
                    lives.append(Lifetime(row, step.t_us - origin))
                elif step.action == "leave":
                    lives[-1] = lives[-1]._replace(end_us=step.t_us - origin, departure=step.departure)
    return lives


def later_nodes(trace: Trace) -> list[Node]:
    """List every node state that appears after the first submission."""
    changes = [change for change in node_changes(trace) if change.action in ("join", "change")]
    return [node for change in changes for node in change.objects if isinstance(node, Node)]


def published_objects(trace: Trace) -> list[KubeObject]:
    """Build what the drivers of the initial nodes publish: CSINodes with volume limits, and ResourceSlices."""
    rows = trace.nodes.select(["name", "count", "details"]).filter(
        there_at_start(trace) & valid(trace.nodes, "details")
    )
    return [found for row in rows.to_pylist() for name in node_names(row) for found in _published(row["details"], name)]


def node_objects(trace: Trace, row: Row, name: str, *, max_pods: int) -> tuple[KubeObject, ...]:
    """Build a further Node of a trace from a row of ``nodes``, and the objects that its drivers publish."""
    return node_of_row(trace, row, name, max_pods=max_pods), *_published(row["details"], name)


def node_of_row(trace: Trace, row: Row, name: str, *, max_pods: int = DEFAULT_MAX_PODS) -> Node:
    """Build a Node from a row of ``nodes``."""
    return _named(Node.model_validate(_node(row, max_pods, _has_recorded_nodes(trace), names_gpus(trace))), name)


def device_pool(node: str, number: int) -> str:
    """Name one of a node's pools of devices."""
    return f"{node}/{number}"


def _published(text: str | None, name: str) -> Iterator[KubeObject]:
    details = json.loads(text or "{}")
    if drivers := [{**driver, "nodeID": name} for driver in details.get("csiDrivers", ())]:
        yield CSINode.model_validate({"metadata": {"name": name}, "spec": {"drivers": drivers}})
    slices = details.get("resourceSlices", ())
    for number, stored in enumerate(slices):
        count = sum(other["pool"] == stored["pool"] for other in slices)
        pool = {"name": device_pool(name, stored["pool"]), "generation": 1, "resourceSliceCount": count}
        spec = {**stored, "nodeName": name, "pool": pool}
        yield ResourceSlice.model_validate({"metadata": {"name": f"{name}.{number}"}, "spec": spec})


@per_trace
def names_gpus(trace: Trace) -> bool:
    """Return whether GPUs keep their recorded resource name. All nodes and GPU pods must be from a cluster."""
    if trace.nodes["details"].null_count:
        return False
    return bool(valid(trace.pods, "containers")[column(trace.pods, "gpu_count") > 0].all())


def whole_millicores(millicores: npt.ArrayLike) -> Array:
    """Round CPU down to the whole millicores of Kubernetes, so that 24 shares of 1/24 fit, but not down to nothing."""
    amounts = np.asarray(millicores, dtype=np.float64)
    # 1.001 cores are 1000.9999999999999 millicores.
    return np.asarray(np.maximum(np.floor(amounts + 1e-6), amounts > 0), dtype=np.int64)


def valid_label(text: str) -> str:
    """Convert text to a label value: ``Tesla T4`` becomes ``Tesla-T4``."""
    return label_text("-".join(text.split()))


def partition_label(partition: str) -> str:
    """Return the label key of a partition's nodes, for clusters whose partitions overlap."""
    return f"partition.ksched.dev/{valid_label(partition)}"


def node_names(row: Row) -> list[str]:
    """List the names of the nodes that a row stands for."""
    return [row["name"]] if row["count"] == 1 else [f"{row['name']}-{i}" for i in range(row["count"])]


def _named(node: Node, name: str) -> Node:
    meta = node.metadata
    hostname = meta.labels[HOSTNAME_LABEL] or label_text(name)
    return node.replaced(metadata=meta.replaced(name=name, labels=meta.labels | {HOSTNAME_LABEL: hostname}))


def _has_recorded_nodes(trace: Trace) -> bool:
    manifest = trace.manifest
    replaced = manifest.has_proposed_nodes or manifest.applied.has_other_nodes
    return (manifest.importer in _RECORDINGS and not replaced) or not trace.nodes["details"].null_count


def _node(row: Row, max_pods: int, recorded: bool, named_gpus: bool) -> dict[str, Any]:
    """Build the manifest of an unnamed node. A ``recorded`` node has only the labels that it had."""
    labels, details = dict(row["labels"] or ()), json.loads(row["details"] or "{}")
    labels[HOSTNAME_LABEL] = details.get("hostname", "")
    labels.update({label: str(row[field]) for field, label in NODE_LABELS.items() if row[field] is not None})
    if not recorded:
        labels = with_well_known_labels(labels, "")
    amounts = {"cpu": f"{whole_millicores(row['cpu_milli'])}m"}
    if row["memory_b"] is not None:
        amounts["memory"] = str(row["memory_b"])
    if row["disk_b"] is not None:
        amounts["ephemeral-storage"] = str(row["disk_b"])
    amounts["pods"] = str(row["max_pods"] if row["max_pods"] is not None else max_pods)
    if row["gpu_count"]:
        resource = details.get("gpuResource", WHOLE_GPU_RESOURCES[0]) if named_gpus else GPU_MILLI
        amounts[resource] = str(row["gpu_count"] * (MILLI_PER_GPU if resource == GPU_MILLI else 1))
    for entry in row["extended"] or ():
        amounts[entry["name"]] = str(math.floor(entry["qty"]))
    capacity, reserved = dict(amounts), details.get("reserved", {})
    if "cpu" in reserved:
        capacity["cpu"] = f"{whole_millicores(row['cpu_milli']) + reserved['cpu']}m"
    if "memory" in reserved and "memory" in amounts:
        capacity["memory"] = str(row["memory_b"] + reserved["memory"])
    node: dict[str, Any] = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "", "labels": labels},
        "status": {"capacity": capacity, "allocatable": amounts},
    }
    node["status"] |= {name: details[name] for name in ("images", "declaredFeatures") if name in details}
    if "annotations" in details:
        node["metadata"]["annotations"] = details["annotations"]
    if row.get("price") is not None:
        node["metadata"].setdefault("annotations", {})[PRICE_ANNOTATION] = str(row["price"])
    if row.get("speed") is not None:
        node["metadata"].setdefault("annotations", {})[SPEED_ANNOTATION] = str(row["speed"])
    for name, annotation in POWER_ANNOTATIONS.items():
        if row.get(name) is not None:
            node["metadata"].setdefault("annotations", {})[annotation] = str(row[name])
    if cells := columns_annotation(row):
        node["metadata"].setdefault("annotations", {}).update(cells)
    if "kubeletVersion" in details:
        node["status"]["nodeInfo"] = {"kubeletVersion": details["kubeletVersion"]}
    spec: dict[str, Any] = {}
    if row["taints"]:
        spec["taints"] = [{k: v for k, v in taint.items() if v} for taint in row["taints"]]
    # The node controller removes this taint from a node that is not cordoned.
    if row.get("unschedulable") or (row["details"] and any(one["key"] == CORDON_TAINT for one in row["taints"] or ())):
        spec["unschedulable"] = True
    return {**node, "spec": spec} if spec else node


# ---------------------------------------------------------------------------------------------------- histories


@per_trace
def _histories(trace: Trace) -> dict[int, list[Row]]:
    """Group the events by row of ``nodes``, in time order."""
    nodes, table = trace.nodes, trace.table("node_events")
    if trace.manifest.time_quality == "none":
        return {}
    found: dict[int, list[Row]] = {}
    if table is not None:
        row_of = {node: row for row, node in enumerate(nodes.column("node_id").to_pylist())}
        for number, event in enumerate(table.to_pylist()):
            if event["node_id"] not in row_of:
                text = f"column node_id, row {number + 1}: {event['node_id']} is not in table nodes"
                raise InputError(text, where=f"{trace.where}: node_events")
            found.setdefault(row_of[event["node_id"]], []).append(event)
    joins, leaves = column(nodes, "t_add"), column(nodes, "t_remove")
    leaves_ever = valid(nodes, "t_remove")
    for row in np.flatnonzero((joins > 0) | leaves_ever).tolist():
        t_add, t_remove = int(joins[row]), int(leaves[row]) if leaves_ever[row] else None
        events = [e for e in found.get(row, ()) if t_add <= e["t"] and (t_remove is None or e["t"] < t_remove)]
        if t_add:
            events.insert(0, {"t": t_add, "kind": NodeEventKind.ADD})
        if t_remove is not None:
            details = json.loads(nodes["details"][row].as_py() or "{}")
            events.append({"t": t_remove, "kind": NodeEventKind.REMOVE, "value": details.get("departure")})
        found[row] = events
    return dict(sorted(found.items()))


@per_trace
def _first_hardware(trace: Trace) -> dict[int, dict[str, Any]]:
    """Return the row of each node that has events, without what sets it apart from others of its kind."""
    rows = list(_histories(trace))
    return dict(zip(rows, trace.nodes.drop_columns(INDIVIDUAL).take(rows).to_pylist(), strict=True))


class _Machine:
    """The state of one node after some of its events."""

    def __init__(self, trace: Trace, row: int, events: Sequence[Row]) -> None:
        hardware = _first_hardware(trace)[row]
        self.hardware: dict[str, Any] = hardware
        # A node that joins before anything else happens to it was not there until then.
        self.there = not events or events[0]["kind"] != NodeEventKind.ADD
        self.ready = True
        self._taints = hardware["taints"] or []

    def apply(self, event: Row) -> None:
        """Apply the next event."""
        kind = NodeEventKind(event["kind"])
        changes: dict[str, Any] = {}
        if kind in (NodeEventKind.ADD, NodeEventKind.REMOVE):
            self.there = kind == NodeEventKind.ADD
        if kind in (NodeEventKind.ADD, NodeEventKind.UPDATE):
            changes = {name: event[name] for name in _AMOUNTS if event.get(name) is not None}
        elif kind in (NodeEventKind.CORDON, NodeEventKind.UNCORDON):
            changes = {"unschedulable": kind == NodeEventKind.CORDON}
        elif kind in (NodeEventKind.ATTR_SET, NodeEventKind.ATTR_DEL):
            labels = {key: value for key, value in self.hardware["labels"] or () if key != event["key"]}
            if kind == NodeEventKind.ATTR_SET:
                labels[event["key"]] = event["value"] or ""
            changes = {"labels": list(labels.items())}
        elif kind in _TAINTING:
            key, _, effect = event["key"].rpartition(":")
            self._taints = [taint for taint in self._taints if (taint["key"], taint["effect"]) != (key, effect)]
            if kind == NodeEventKind.TAINT:
                self._taints.append({"key": key, "value": event["value"], "effect": effect})
        if kind in (NodeEventKind.ADD, NodeEventKind.NOT_READY, NodeEventKind.READY, *_TAINTING):
            self.ready = self.ready if kind in _TAINTING else kind != NodeEventKind.NOT_READY
            effects = () if self.ready else ("NoSchedule", "NoExecute")
            taints = [{"key": NOT_READY_TAINT, "effect": effect} for effect in effects]
            changes["taints"] = [*self._taints, *taints]
        self.hardware = self.hardware | changes


@per_trace
def _at_start(trace: Trace) -> dict[int, _Machine]:
    """Return the initial state of each node that has events, by row."""
    origin = first_submission(trace)
    found = {}
    for row, events in _histories(trace).items():
        machine = found[row] = _Machine(trace, row, events)
        for event in events:
            if event["t"] <= origin:
                machine.apply(event)
    return found


def _life(machine: _Machine, events: Sequence[Row], origin: int) -> Iterator[_Step]:
    """Yield the changes of a node after ``origin``."""
    for event in events:
        there, hardware = machine.there, machine.hardware
        machine.apply(event)
        if event["t"] <= origin:
            continue
        if machine.there and not there:
            yield _Step(event["t"], "join", machine.hardware)
        elif there and not machine.there:
            yield _Step(event["t"], "leave", hardware, _DEPARTURES.get(event["value"], Departure.CRASH))
        elif there and event["kind"] == NodeEventKind.CRASH:
            yield _Step(event["t"], "evict", hardware)
        elif there and event["kind"] == NodeEventKind.DRAIN:
            yield _Step(event["t"], "evict", hardware, _DEPARTURES.get(event["value"], Departure.DRAIN))
        elif there and machine.hardware != hardware:
            yield _Step(event["t"], "change", machine.hardware)
    for number, event in enumerate(events):
        if event["kind"] == NodeEventKind.NOT_READY:
            due = event["t"] + EVICTION_US
            better = next((later["t"] for later in events[number + 1 :] if later["kind"] in _READY_AGAIN), None)
            if due > origin and (better is None or better > due):
                yield _Step(due, "evict", machine.hardware)
