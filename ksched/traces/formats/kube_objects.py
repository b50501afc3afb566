"""Convert Kubernetes pods and nodes to trace rows, keeping their placement constraints."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

import pandas as pd
import pyarrow as pa

from ksched.errors import InputError
from ksched.objects import Node, Pod
from ksched.objects.core.pod import PodSpec
from ksched.objects.gpu import GPU_RESOURCES, gpu_request, node_devices
from ksched.objects.ignored import ignored_fields
from ksched.objects.kueue_labels import (
    MANAGED,
    POD_GROUP_NAME,
    PRIORITY_CLASS,
    QUEUE_NAME,
    SOURCE_NAMESPACE,
    Owners,
    owners_of,
)
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, MEMORY, amount, pod_requests
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.traces.build import table_of
from ksched.traces.jobs import from_jobs
from ksched.traces.jobs.placement import required_affinity, valid_node_name
from ksched.traces.schema import EXTENDED, NODE_EVENTS, POD_FIELD_WARNING, TEMPLATES, NodeEventKind
from ksched.traces.trace import Trace, with_column

PODS = "pods"
UNSCHEDULABLE = {"key": "node.kubernetes.io/unschedulable", "value": None, "effect": "NoSchedule"}
KEPT = ("nodeSelector", "tolerations")
"""The fields of a pod spec that a template keeps, besides node affinity."""
LEFT_OUT = "pod affinity and spread constraints are left out: the labels of pods are not imported"


def seconds(time: str | None) -> float:
    """Convert an RFC 3339 time to Unix seconds; NaN for None."""
    return datetime.fromisoformat(time).timestamp() if time else float("nan")


def workload_of(pod: Pod) -> str:
    """Return ``namespace/name`` of the pod's controller, or of the pod itself."""
    owner = pod.metadata.controller
    return f"{pod.namespace or 'default'}/{owner.name}" if owner and owner.name and owner.kind != "Node" else pod.key


def queue_columns(pod: Pod, owners: Owners) -> dict[str, str]:
    """Return the columns ``queue`` and ``labels`` of a pod that Kueue manages, through its own label or an owner's."""
    chain = [*owners_of(pod, owners)[0], pod]
    source = next((obj for obj in chain if obj.metadata.labels.get(QUEUE_NAME)), None)
    if source is None:
        return {}
    labels = {key: value for key, value in source.metadata.labels.items() if key in (QUEUE_NAME, PRIORITY_CLASS)}
    if group := pod.metadata.labels.get(POD_GROUP_NAME):
        labels[POD_GROUP_NAME] = group
    elif source.KIND in ("Deployment", "ReplicaSet") or MANAGED in pod.metadata.labels:
        labels[MANAGED] = "true"
    labels[SOURCE_NAMESPACE] = pod.namespace or "default"
    return {"queue": labels[QUEUE_NAME], "labels": ",".join(f"{key}={value}" for key, value in labels.items())}


def pinned(spec: PodSpec) -> PodSpec:
    """Restrict a pod that bypassed the scheduler, such as a static pod, to its node regardless of taints."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [spec.node_name]}]}
    placement = {"affinity": required_affinity(term), "nodeSelector": {}, "tolerations": [{"operator": "Exists"}]}
    return PodSpec.model_validate(spec.to_dict() | placement)


def node_differences(old: Node, new: Node) -> Iterator[dict[str, Any]]:
    """Yield the ``node_events`` that turn one state of a node into the next. A cordon is a taint."""
    before, after = _node(old), _node(new)
    if any(before[name] != after[name] for name in ("cpu", "memory", "gpu")):
        sizes = {"cpu_milli": after["cpu"], "memory_b": after["memory"], "gpu_count": after["gpu"]}
        yield {"kind": NodeEventKind.UPDATE, **sizes}
    extras = _node_extras(old), _node_extras(new)
    labels = [dict(extra["labels"] or ()) for extra in extras]
    taints = [{f"{t['key']}:{t['effect']}": t["value"] or "" for t in extra["taints"] or ()} for extra in extras]
    for (before, after), added, removed in (
        (labels, NodeEventKind.ATTR_SET, NodeEventKind.ATTR_DEL),
        (taints, NodeEventKind.TAINT, NodeEventKind.UNTAINT),
    ):
        yield from ({"kind": added, "key": k, "value": v} for k, v in after.items() if before.get(k) != v)
        yield from ({"kind": removed, "key": key} for key in before if key not in after)


def _event_table(events: Sequence[Mapping[str, Any]], trace: Trace) -> pa.Table:
    """Convert events with a ``node`` name and a Unix ``time`` to the table ``node_events``."""
    number = {name: row for row, name in enumerate(trace.nodes["name"].to_pylist())}
    zero = trace.manifest.epoch_unix_us or 0
    rows = [
        {**event, "t": max(round(event["time"] * 1e6) - zero, 0), "node_id": number[event["node"]], "synthetic": False}
        for event in events
        if event["node"] in number
    ]
    return table_of(NODE_EVENTS, {field.name: [row.get(field.name) for row in rows] for field in NODE_EVENTS.columns})


class PodTable:
    """Collects pods and builds their trace. Without nodes, selectors are dropped unless ``keep_selectors``."""

    def __init__(self, *, keep_selectors: bool = False) -> None:
        self._keep_selectors = keep_selectors
        self.rows: list[dict[str, Any]] = []
        self.changes: Counter[str] = Counter()
        self._warnings: dict[str, None] = {}
        self._templates: dict[str, int] = {}
        self._extended: list[list[dict[str, Any]] | None] = []
        self._refs: list[int | None] = []
        self._known: dict[int, tuple[PodSpec, dict[str, Any], list[dict[str, Any]] | None, int | None]] = {}

    def add(self, spec: PodSpec, **row: Any) -> dict[str, Any]:
        """Add a pod and return its row. ``row`` has further job columns, such as job and submit."""
        if id(spec) not in self._known:  # the spec is kept, so that no other gets its id
            self._known[id(spec)] = (spec, *self._read(spec))
        _, requests, extended, ref = self._known[id(spec)]
        self.rows.append({**requests, **row})
        self._extended.append(extended)
        self._refs.append(ref)
        return self.rows[-1]

    def _read(self, spec: PodSpec) -> tuple[dict[str, Any], list[dict[str, Any]] | None, int | None]:
        self._warnings |= dict.fromkeys(_lost_fields(spec))
        asked = pod_requests(spec)
        gpu = gpu_request(spec)
        row: dict[str, Any] = {
            "cpu": asked.get(CPU),
            "memory": asked.get(MEMORY),
            "disk": asked.get(EPHEMERAL_STORAGE),
            "gpu": (gpu.count * gpu.milli / 1000) if gpu else 0,
            "priority": spec.priority,
        }
        return row, _others(asked), self._template(spec.to_dict())

    def _template(self, spec: Mapping[str, Any]) -> int | None:
        affinity = spec.get("affinity") or {}
        if spec.get("topologySpreadConstraints") or set(affinity) - {"nodeAffinity"}:
            self.changes[LEFT_OUT] += 1
        kept = {name: spec[name] for name in KEPT if spec.get(name)}
        if affinity.get("nodeAffinity"):
            kept["affinity"] = {"nodeAffinity": affinity["nodeAffinity"]}
        return self._templates.setdefault(json.dumps(kept, sort_keys=True), len(self._templates)) if kept else None

    def trace(
        self,
        nodes: Iterable[tuple[Node, Mapping[str, Any]]],
        *,
        name: str,
        manifest: Mapping[str, Any],
        node_events: Sequence[Mapping[str, Any]] = (),
    ) -> Trace:
        """Build the trace from (node, further columns) pairs. Without nodes, identical ones are proposed."""
        if not self.rows:
            raise InputError("holds no pods to replay", where=name)
        jobs = pd.DataFrame(self.rows).dropna(axis="columns", how="all")
        if "labels" in jobs and "tenant" in jobs:  # the other pods need no quota, although they have a tenant
            jobs["labels"] = jobs["labels"].fillna(f"{SOURCE_NAMESPACE}=" + jobs["tenant"].fillna("default"))
        jobs["task"] = jobs.groupby("job").cumcount()
        machines = list(nodes)
        if self._templates and not (machines or self._keep_selectors):
            self._templates.clear()
            self.changes["node selectors and affinity: left out, the nodes are proposed"] = 1
        changes = {**manifest.get("changes", {}), **self.changes}
        trace = from_jobs(
            jobs,
            pd.DataFrame([{**_node(node), **more} for node, more in machines]).dropna(axis="columns", how="all")
            if machines
            else None,
            name=name,
            units={"cpu": "milli", "memory": "bytes", "disk": "bytes"},
            node_units={"cpu": "milli", "memory": "bytes", "disk": "bytes"} if machines else None,
            manifest={"columns": {}, **manifest, "changes": changes},
        )
        tables = trace.tables()
        row = tables["pods"].column("pod_id").to_numpy()
        if any(self._extended):
            tables["pods"] = with_column(tables["pods"], "extended", pa.array(self._extended, EXTENDED).take(row))
        if self._templates:
            tables["pods"] = with_column(tables["pods"], "spec_ref", pa.array(self._refs, pa.int32()).take(row))
            specs = {"spec_ref": range(len(self._templates)), "spec": list(self._templates)}
            tables["templates"] = table_of(TEMPLATES, specs)
        if machines:
            by_name = {valid_node_name(node.name): node for node, _ in machines}
            extras = [_node_extras(by_name[node]) for node in tables["nodes"]["name"].to_pylist()]
            for key in ("extended", "labels", "taints"):
                tables["nodes"] = with_column(tables["nodes"], key, [extra[key] for extra in extras])
        if node_events:
            tables["node_events"] = _event_table(node_events, trace)
        notes = (*trace.manifest.notes, *(POD_FIELD_WARNING + text for text in self._warnings))
        return Trace.from_tables(trace.manifest.model_copy(update={"notes": notes}), tables, trace.where)


def _lost_fields(spec: PodSpec) -> Iterator[str]:
    """Yield a warning for each field that a real kubelet acts on and a replay does not."""
    if spec.active_deadline_seconds is not None:
        yield "activeDeadlineSeconds is not imported and stops no pod"
    if spec.resources is not None and spec.resources.limits:
        yield "pod-level limits are not imported"
    yield from ignored_fields(spec.replaced(resources=None) if spec.resources else spec)


def _others(amounts: Mapping[str, int]) -> list[dict[str, Any]] | None:
    """List the resources that have no column of their own."""
    own = (CPU, MEMORY, EPHEMERAL_STORAGE, PODS, *GPU_RESOURCES)
    return [{"name": name, "qty": float(value)} for name, value in amounts.items() if name not in own and value] or None


def _allocatable(node: Node) -> dict[str, int]:
    status = node.status
    return {name: amount(name, value) for name, value in (status.allocatable or status.capacity).items()}


def _node(node: Node) -> dict[str, Any]:
    have, devices = _allocatable(node), node_devices(node)
    return {
        "name": node.name,
        "cpu": have.get(CPU, 0),
        "memory": have.get(MEMORY),
        "disk": have.get(EPHEMERAL_STORAGE),
        "max_pods": have.get(PODS),
        "gpu": devices.count,
        "gpu_model": devices.model or None,
    }


def _node_extras(node: Node) -> dict[str, Any]:
    taints = [{key: taint.to_dict().get(key) for key in ("key", "value", "effect")} for taint in node.spec.taints]
    if node.spec.unschedulable and UNSCHEDULABLE["key"] not in [taint["key"] for taint in taints]:
        taints.append(UNSCHEDULABLE)
    labels = [(key, value) for key, value in sorted(node.metadata.labels.items()) if key != HOSTNAME_LABEL]
    return {"extended": _others(_allocatable(node)), "labels": labels or None, "taints": taints or None}
