"""Give a table's DaemonSets the form that a history's have: a row for each template, and a series for each node."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import count

import numpy as np
import pyarrow as pa

from ksched.common.nouns import first_of
from ksched.common.warning_record import WarningRecord
from ksched.objects.resources import container_requests
from ksched.traces.build import US_PER_S
from ksched.traces.kubernetes.daemon_sets import DaemonTemplate, daemon_templates
from ksched.traces.kubernetes.daemon_versions import DaemonPod
from ksched.traces.kubernetes.measurements import NODE_MEMORY, WHOLE_POD, Measured, Windows, on_nodes, usage_table
from ksched.traces.kubernetes.reduction import Json, canonical
from ksched.traces.replaying.nodes import DEFAULT_MAX_PODS, node_names, node_of_row
from ksched.traces.replaying.service_identity import ServiceId, table_identities, valid_namespace
from ksched.traces.replaying.specs import object_name, shapes_of
from ksched.traces.schema import TEMPLATES, WorkloadKind
from ksched.traces.trace import FROM_TABLE, Array, Trace, column, with_column, workload_rows
from ksched.traces.usage_windows import concatenated, filter_windows, name_codes, pod_rows

_MAX_NAMED = 3
_OF_COLUMNS = ("containers", "initContainers", "restartPolicy", "priority", "priorityClassName")
"""The fields of a spec that do not come from the table ``templates``."""
_AMOUNTS = ("cpu_mean", "mem_mean", "mem_max", "cpu_max")


def with_daemon_sets(trace: Trace, *, has_node_column: bool) -> tuple[Trace, list[WarningRecord]]:
    """Convert the services of kind DaemonSet whose nodes are known, and warn of the others."""
    services = {row: service for row, service in table_identities(trace).items() if service.kind == "DaemonSet"}
    if not services:
        return trace, []
    # A row that stands for several nodes does not tell which of them had the pod.
    single_nodes = column(trace.nodes, "node_id")[column(trace.nodes, "count") == 1]
    is_placed = np.isin(column(trace.pods, "node_id", -1), single_nodes) & (not trace.manifest.has_proposed_nodes)
    with_nodes = set(workload_rows(trace)[is_placed].tolist())
    warnings = []
    if movable := [service for row, service in services.items() if row not in with_nodes]:
        warnings.append(_movable_warning(movable, has_node_column))
    if placed := {row: service for row, service in services.items() if row in with_nodes}:
        trace = Trace.from_tables(trace.manifest, _Converter(trace, placed).tables(), trace.where)
    return trace, warnings


def _movable_warning(services: Sequence[ServiceId], has_node_column: bool) -> WarningRecord:
    names = first_of([f"{service.namespace}/{service.name}" for service in services], _MAX_NAMED)
    remedy = "list each of their nodes by name in --nodes FILE"
    if not has_node_column:
        remedy = f"give --column node=COLUMN, and {remedy}"
    problem = f"DaemonSets without known nodes are replayed as services, which move and keep nodes in use: {names}"
    return WarningRecord("movable-daemon-sets", f"{problem}; {remedy}")


class _Converter:
    """Replaces the pods of some ``services``, which are keyed by their rows in ``workloads``."""

    def __init__(self, trace: Trace, services: Mapping[int, ServiceId]) -> None:
        self._trace = trace
        self._services = services
        self._owners = workload_rows(trace)
        self._is_daemon = np.isin(self._owners, list(services))
        self._measured = _series_by_pod(trace, self._is_daemon)
        rows = {node_names(row)[0]: row for row in trace.nodes.to_pylist() if row["count"]}
        self._nodes = [node_of_row(trace, row, name, max_pods=DEFAULT_MAX_PODS) for name, row in rows.items()]
        self._node_rows = rows
        self._node_names = {row["node_id"]: name for name, row in rows.items() if row["count"] == 1}
        self._workload_ids = count(int(column(trace.workloads, "workload_id").max()) + 1)
        self._pod_ids = count(int(column(trace.pods, "pod_id").max()) + 1)
        templates = trace.table("templates")
        self._templates: list[Json] = [] if templates is None else templates.to_pylist()
        self._spec_refs = count(max((row["spec_ref"] for row in self._templates), default=-1) + 1)
        self._workloads: list[Json] = []
        self._pods: list[Json] = []
        self._usage: dict[int, list[Windows]] = {}
        self._labels: defaultdict[int, dict[str, str]] = defaultdict(dict)

    def tables(self) -> dict[str, pa.Table]:
        """Return all tables of the new trace."""
        trace = self._trace
        for position, service in self._services.items():
            self._add_daemon_set(position, service)
        tables = trace.tables()
        is_converted = np.isin(np.arange(trace.workloads.num_rows), list(self._services))
        tables["workloads"] = _replace_rows(trace.workloads, is_converted, self._workloads)
        tables["pods"] = _replace_rows(trace.pods, self._is_daemon, self._pods)
        tables["templates"] = pa.Table.from_pylist(self._templates, TEMPLATES.arrow())
        labels = []
        for node in trace.nodes.select(["node_id", "labels"]).to_pylist():
            added = self._labels[node["node_id"]].items()
            labels.append([*(node["labels"] or ()), *added] or None)
        tables["nodes"] = with_column(trace.nodes, "labels", labels)
        if self._usage:
            others = filter_windows(tables["usage"], ~self._is_daemon[pod_rows(tables["usage"], trace.pods)])
            tables["usage"] = concatenated([others, usage_table(self._usage, 0)])
        return tables

    def _add_daemon_set(self, position: int, service: ServiceId) -> None:
        (workload,) = self._trace.workloads.slice(position, 1).to_pylist()
        rows = np.flatnonzero(self._owners == position)
        pods = self._trace.pods.take(rows).to_pylist()
        placed = list(self._placed(rows, pods))
        ends = [pod["t_end"] for pod in pods]
        last_end = None if None in ends else max(ends)
        name = object_name(service.name, workload["workload_id"])
        templates = daemon_templates(f"{service.namespace}/{name}", placed, self._nodes, owner=None, is_static=False)
        for number, template in enumerate(templates):
            owner = {"kind": "DaemonSet", "name": name}
            metadata = {"namespace": valid_namespace(service.namespace), "owner": owner, FROM_TABLE: True}
            own = workload | {"t_submit": round(max(template.begin * US_PER_S, pods[0]["t_submit"])), "t_end": last_end}
            if number:
                owner["name"] = f"{name}-{number + 1}"
                metadata["variantOf"] = name
                own |= {"workload_id": next(self._workload_ids), "name": f"{workload['name']} ({number + 1})"}
            if template.end < math.inf:
                metadata["replaced"] = True
                own["t_end"] = round(template.end * US_PER_S)
            members = [(placed[pod].node or "", Measured("", self._measured[rows[pod]])) for pod in template.pods]
            usage = [windows for measured in on_nodes(members) for windows in measured.usage]
            self._add_template(template, own, pods[template.example] | {"metadata": canonical(metadata)}, usage)

    def _placed(self, rows: Array, pods: Sequence[Json]) -> Iterator[DaemonPod]:
        shapes = shapes_of(self._trace)
        codes = shapes.code[rows].tolist()
        specs = {code: shapes.spec(code).to_dict() for code in set(codes)}
        for code, pod in zip(codes, pods, strict=True):
            # The usage on an unlisted node is not replayed, but a policy has to see its peaks.
            node = self._node_names.get(pod["node_id"], f"unlisted/{pod['pod_id']}")
            end = None if pod["t_end"] is None else pod["t_end"] / US_PER_S
            yield DaemonPod(node, specs[code], pod["t_submit"] / US_PER_S, end)

    def _add_template(self, template: DaemonTemplate, workload: Json, example: Json, usage: list[Windows]) -> None:
        for node, labels in template.node_labels.items():
            self._labels[self._node_rows[node]["node_id"]] |= labels
        spec_ref = next(self._spec_refs)
        spec = {field: value for field, value in template.spec.items() if field not in _OF_COLUMNS}
        self._templates.append({"spec_ref": spec_ref, "spec": canonical(spec)})

        nodes = sorted({windows.node for windows in usage if windows.node in self._node_rows})
        facts = json.loads(workload["source_meta"])
        facts[NODE_MEMORY] = {node: self._node_rows[node]["memory_b"] or 0 for node in nodes}
        as_daemon = {"kind": WorkloadKind.DAEMON.value, "n_pods": 1, "gang_min": 1, "source_meta": json.dumps(facts)}
        self._workloads.append(workload | as_daemon)

        pod = example | {key: workload[key] for key in ("workload_id", "t_submit", "t_end")}
        pod |= dict.fromkeys(("node_id", "constraint_set", "t_start", "run_us"))
        pod |= {"pod_id": next(self._pod_ids), "index": 0, "attempt": 0, "spec_ref": spec_ref}
        if pod["t_end"] is not None:
            pod["run_us"] = pod["t_end"] - pod["t_submit"]
        self._pods.append(pod)
        if usage:
            self._usage[pod["pod_id"]] = usage


def _series_by_pod(trace: Trace, is_wanted: Array) -> defaultdict[int, list[Windows]]:
    """Split the usage of some rows of ``pods`` into the series of their containers."""
    series: defaultdict[int, list[Windows]] = defaultdict(list)
    usage = trace.table("usage")
    if usage is None:
        return series
    rows = pod_rows(usage, trace.pods)
    names, codes = name_codes(usage, "container")
    frame = usage.select(["t0", "t1", *_AMOUNTS]).to_pandas().assign(row=rows, container=codes)[is_wanted[rows]]
    shapes = shapes_of(trace)
    for (row, code), windows in frame.groupby(["row", "container"]):
        containers = list(container_requests(shapes.spec(shapes.code.item(row))))
        container = names[code]
        if container == WHOLE_POD and len(containers) == 1:
            container = containers[0]
        begins, ends = (windows[name].to_numpy() / US_PER_S for name in ("t0", "t1"))
        amounts = {name: windows[name].to_numpy(np.float32) for name in _AMOUNTS}
        series[row].append(Windows(container, begins, ends, **amounts))
    return series


def _replace_rows(table: pa.Table, is_removed: Array, added: list[Json]) -> pa.Table:
    return pa.concat_tables([pa.Table.from_pylist(added, table.schema), table.filter(pa.array(~is_removed))])
