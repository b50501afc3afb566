"""Collect the nodes, pods and other objects of a Kubernetes cluster, and build a trace that keeps their constraints."""

from __future__ import annotations

import json
import math
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property
from itertools import accumulate
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.objects import Node, Pod, PodDisruptionBudget
from ksched.objects.kueue_labels import QUEUE_NAME, SOURCE_NAMESPACE, owner_key
from ksched.objects.machinery.selectors import matcher_of
from ksched.objects.manifests import parse
from ksched.objects.wellknown import DEFAULT_NAMESPACE, DEFAULT_SCHEDULER
from ksched.traces.build import table_of
from ksched.traces.jobs.from_jobs import from_jobs
from ksched.traces.jobs.job_rows import NO_START
from ksched.traces.jobs.placement import valid_node_name
from ksched.traces.kubernetes.allowed_fields import allowed
from ksched.traces.kubernetes.budget_history import BudgetHistory
from ksched.traces.kubernetes.daemon_sets import DaemonTemplate, daemon_templates, only_on, target_node, unpinned
from ksched.traces.kubernetes.daemon_versions import DaemonPod
from ksched.traces.kubernetes.inventory import EXPORT, SERVICE_OWNERS, Inventory
from ksched.traces.kubernetes.measurements import (
    AUTOSCALED,
    CRON_JOB,
    DEPLOYMENT_SPEC,
    NODE_MEMORY,
    Autoscaled,
    Measured,
    Windows,
    incidents,
    on_nodes,
    usage_table,
)
from ksched.traces.kubernetes.node_rows import node_details, node_extras, node_sizes
from ksched.traces.kubernetes.pod_specs import SpecColumns, kubelet_warnings, queue_columns, spec_columns
from ksched.traces.kubernetes.queue_configuration import QueueUse
from ksched.traces.kubernetes.recorded import KUBERNETES_KIND, NEVER_ADMITTED
from ksched.traces.kubernetes.reduction import (
    CLAIM,
    SCHEDULER,
    Json,
    at,
    canonical,
    dropped_fields,
    has_restricting_volumes,
    namespace_of,
    reduced_metadata,
    reduced_spec,
)
from ksched.traces.rows import TableRows
from ksched.traces.schema import (
    CONTROLLERS,
    EXTENDED,
    NODE_EVENTS,
    OBJECTS,
    TEMPLATES,
    UNKNOWN_RUN,
    WorkloadKind,
)
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.trace import Trace, column, valid, with_column

_UNITS = {"cpu": "milli", "memory": "bytes", "disk": "bytes"}
NODE_BOUND = ("DaemonSet", "Node")
PART_OF_CLUSTER = ("missing-nodes", "missing-pods", "one-namespace", "some-namespaces")
"""The kinds of warnings that say that nodes or pods of the cluster are missing."""
UNREAD_BUDGETS = "unread-budgets"
_RANKS = {
    # With a part of the pods or nodes, every saving is that of another cluster.
    **dict.fromkeys((*PART_OF_CLUSTER, "repeated-nodes"), Rank.DECISIVE),
    **dict.fromkeys(("kubelet-field", "unmodelled-kind"), Rank.MINOR),
}
_MAX_NAMES = 10
_CORRECT = "correct this object, or remove it from the input"


def seconds(time: str | None) -> float:
    """Convert an RFC 3339 time to Unix seconds; NaN for None. A time without a zone counts as UTC."""
    if not time:
        return float("nan")
    try:
        moment = datetime.fromisoformat(time)
    except (TypeError, ValueError):
        hint = "write an RFC 3339 time such as 2026-01-31T08:00:00Z"
        raise InputError(f"{time!r:.60} is not a valid timestamp", hint=hint) from None
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    return moment.timestamp()


@dataclass(slots=True)
class RecordedJob:
    """What a history knows of a job beyond its pods.

    Attributes:
        kind: The kind of object that its user created.
        labels: Its labels for Kueue, as in a job table.
        is_finite: Whether it runs for a time, even if its pods would restart for ever, as those of Ray do.
    """

    kind: str
    queue: str | None = None
    labels: str | None = None
    gang_min: int = 1
    is_finite: bool = False


_UNKNOWN_JOB = RecordedJob("")


@dataclass(slots=True)
class RecordedPod:
    """One pod. A reader sets the fields from ``submit`` on, in Unix seconds; equal pods share the other fields.

    ``state`` is pending, running, finished, failed, killed, evicted or node_fail. A pod that was deleted before it got
    a node has an ``end`` and no ``start``. ``job`` replaces the name of its workload. ``disruption`` is the reason of
    its condition DisruptionTarget.
    """

    name: str
    metadata: str
    spec: Json
    restarts: bool
    submit: float
    start: float | None = None
    end: float | None = None
    node: str | None = None
    state: str | None = None
    job: str | None = None
    disruption: str | None = None
    submitted: RecordedJob | None = None
    replica: int | None = None
    """A number that the attempts of one replica share."""
    attempt: int = 0
    run: float | None = None
    """Its run time, if that is not from its start to its end; NaN if it is unknown."""
    is_older: bool = False
    """Whether it was submitted before the history began."""
    measured: tuple[Measured, ...] = ()
    """Of each pod that this row stands for."""


class ClusterRecord:
    """What a reader has seen of a cluster. Without nodes, selectors are dropped unless ``keep_selectors``."""

    def __init__(self, *, keep_selectors: bool = False) -> None:
        self.pods: list[RecordedPod] = []
        self.objects = Inventory()
        self.budgets = BudgetHistory()
        self.changes: Counter[str] = Counter()
        self.warnings: dict[str, WarningRecord] = {}
        """By their texts, since many pods can give the same one."""
        self.node_details: defaultdict[str, Json] = defaultdict(dict)
        """By node, further keys of the column ``details``."""
        self.files: Mapping[tuple[str, str, str], str] = {}
        """By kind, namespace and name, the files of nodes and pods. Nodes are in the default namespace."""
        self.device_objects: list[Json] = []
        self.controllers: list[Json] = []
        self.never_admitted: set[str] = set()
        """The names of the jobs that a warning reports as never admitted."""
        self.autoscaled = Autoscaled()
        self.deployment_specs: dict[tuple[str, str], Json] = {}
        """By the namespace and name of a Deployment, what its series show of its spec."""
        self.cron_jobs: dict[tuple[str, str], str] = {}
        """By the namespace and name of a Job, the name of its CronJob."""
        self._keep_selectors = keep_selectors
        self._specs: dict[str, Json] = {}

    def add_pod(
        self,
        manifest: Mapping[str, Any],
        submit: float,
        *,
        pinned: bool = False,
        state: Json | None = None,
        claims: Sequence[Json] = (),
    ) -> RecordedPod:
        """Add a pod, given as JSON data. It is ``pinned`` to its node if it was created with one.

        ``state`` has further keys of the column ``metadata``, and ``claims`` are its ``resourceClaims`` in the trace.

        Raises:
            InputError: Its spec is malformed.
        """
        given = manifest.get("spec") or {}
        manifest = allowed({"kind": "Pod", "metadata": manifest.get("metadata"), "spec": given})
        metadata = reduced_metadata(manifest) | (state or {})
        spec = reduced_spec(manifest["spec"])
        if claims:
            spec["resourceClaims"] = list(claims)
        scheduler = manifest["spec"].get("schedulerName") or DEFAULT_SCHEDULER
        if scheduler != DEFAULT_SCHEDULER and at(metadata, "owner.kind") not in NODE_BOUND:
            metadata[SCHEDULER] = scheduler
        node = given.get("nodeName")
        if at(metadata, "owner.kind") in NODE_BOUND:
            spec, node = unpinned(spec), target_node(given)
        elif pinned and node:
            spec = only_on(spec, {"key": "metadata.name", "operator": "In", "values": [node]}, "matchFields")
        if (text := canonical(spec)) not in self._specs:
            parsed = parse({"apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": given}, lenient=True)
            assert isinstance(parsed, Pod)
            self._specs[text] = spec
            self._warn_of_fields("kubelet-field", kubelet_warnings(parsed.spec))
        name, restarts = at(manifest, "metadata.name") or "pod", given.get("restartPolicy") == "Always"
        pod = RecordedPod(name, sys.intern(canonical(metadata)), self._specs[text], restarts, submit, node=node)
        self.pods.append(pod)
        for warning, constraint in dropped_fields(manifest):
            self._warn_of_fields("dropped-pod-field", [warning])
            if constraint and at(metadata, "owner.kind") not in NODE_BOUND:
                self.note_unmodelled(node, f"{constraint} of pod {metadata['namespace']}/{name} (not modelled)")
        return pod

    def shared_spec(self, spec: Json) -> Json:
        """Return the one object for reduced specs that equal this one."""
        return self._specs.setdefault(canonical(spec), spec)

    def place(self, kind: str, namespace: str, name: str) -> str:
        """Name a node or pod for an error, with its file if that is known."""
        title = f"{kind} {namespace}/{name}" if namespace else f"{kind} {name}".rstrip()
        file = self.files.get((kind, namespace or DEFAULT_NAMESPACE, name))
        return f"{file}: {title}" if file else title

    @contextmanager
    def reading_pod(self, namespace: str, name: str) -> Iterator[None]:
        """Report an invalid value with the place of its pod."""
        try:
            yield
        except (InputError, ValueError) as error:
            message = error.message if isinstance(error, InputError) else str(error)
            raise InputError(message, where=self.place("Pod", namespace, name), hint=_CORRECT) from None

    def note_unmodelled(self, node: str | None, constraint: str) -> None:
        """Note a dropped constraint of a pod on a node. The first in the alphabet is kept, whatever the order."""
        if node:
            details = self.node_details[node]
            details["unmodelled"] = min(constraint, details.get("unmodelled", constraint))

    def warn(
        self, kind: str, text: str, *, count: int | None = None, names: Sequence[str] = (), hint: str = ""
    ) -> None:
        """Note something about the cluster that every run of the trace repeats."""
        if text not in self.warnings:
            first = tuple(names[:_MAX_NAMES])
            rank = _RANKS.get(kind, Rank.NORMAL)
            self.warnings[text] = WarningRecord(kind, text, "", rank, "cluster", hint=hint, count=count, names=first)

    def _warn_of_fields(self, kind: str, texts: Iterable[str]) -> None:
        for text in texts:
            if text not in self.warnings:
                self.warnings[text] = WarningRecord(kind, text, rank=_RANKS.get(kind, Rank.NORMAL), about="pods")

    def trace(
        self,
        nodes: Sequence[tuple[Node, Mapping[str, Any]]],
        *,
        name: str,
        manifest: Mapping[str, Any],
        node_events: Sequence[Mapping[str, Any]] = (),
        end: float | None = None,
    ) -> Trace:
        """Build the trace.

        Args:
            nodes: The first state of each node, with the times ``join`` and ``leave`` if it has them. Without nodes,
                identical ones are proposed.
            name: The trace's name.
            manifest: Fields of its manifest.
            node_events: Rows of that table, with a ``node`` name and a Unix ``time``.
            end: The Unix time until which the cluster was observed, if that is after its last change.
        """
        if not self.pods:
            raise InputError("holds no pods to replay", where=name)
        if not (nodes or self._keep_selectors):
            text = "there are no Nodes, so they are proposed and selectors are left out"
            self.warn("missing-kind", text, names=["Nodes"], hint=EXPORT)
        builder = _Builder(self, nodes, drops_selectors=not (nodes or self._keep_selectors))
        return builder.trace(name, manifest, node_events, end)


@dataclass(frozen=True)
class _ObjectRows(TableRows):
    """Rows that stand for objects. Errors name the object, and none of the columns and options of a job table."""

    place_of: Callable[[int], str] = str

    @classmethod
    def of(cls, frame: pd.DataFrame, name: str, place_of: Callable[[int], str]) -> _ObjectRows:
        rows = rows_of(frame, (), called=name)
        return cls(rows.where, rows.columns, rows.names, place_of=place_of)

    def place(self, row: int) -> str:
        return self.place_of(row)

    def fault(self, row: int, name: str, text: str, hint: str | None = None) -> InputError:
        field = {"submit": "creation time", "start": "start time", "max_pods": "pods"}.get(name, name)
        return InputError(f"{field}: {text}", where=self.place(row), hint=_CORRECT)


class _Builder:
    """Converts a record to tables, once all its objects are known."""

    def __init__(
        self, record: ClusterRecord, nodes: Sequence[tuple[Node, Mapping[str, Any]]], *, drops_selectors: bool
    ) -> None:
        self._record, self._objects, self._nodes = record, record.objects, nodes
        self._drops_selectors = drops_selectors
        self._metadata = {text: json.loads(text) for text in dict.fromkeys(pod.metadata for pod in record.pods)}
        self._node_labels: defaultdict[str, dict[str, str]] = defaultdict(dict)
        self._classes = self._objects.priority_classes()
        self._claims: list[tuple[str, str]] = []
        self._columns: dict[tuple[int, str, bool], SpecColumns] = {}
        self._kinds: dict[str, tuple[str, WorkloadKind]] = {}
        """The Kubernetes kind and the trace's kind, by the name of a workload."""
        self._examples: dict[str, str] = {}
        """By the metadata of a DaemonSet's template, the name of a pod that has it."""
        self._pods = [*self._daemons(), *(pod for pod in record.pods if self._owner(pod) not in NODE_BOUND)]

    def _owner(self, pod: RecordedPod) -> str | None:
        kind: str | None = at(self._metadata[pod.metadata], "owner.kind")
        return kind

    # -- workloads --------------------------------------------------------------------------------------------

    def _daemons(self) -> Iterator[RecordedPod]:
        """Yield a pod for each template of the DaemonSets and static pods, which lasts as long as they did."""
        groups: defaultdict[tuple[str, str, bool], list[RecordedPod]] = defaultdict(list)
        for pod in self._record.pods:
            if (kind := self._owner(pod)) in NODE_BOUND:
                meta = self._metadata[pod.metadata]
                name = pod.name.removesuffix(f"-{pod.node}") if kind == "Node" else meta["owner"]["name"]
                groups[meta["namespace"], name, kind == "Node"].append(pod)
        nodes = [node for node, _ in self._nodes]
        for (namespace, name, is_static), pods in groups.items():
            pods.sort(key=lambda pod: pod.submit)
            ends = [pod.end for pod in pods if pod.end is not None]
            last_end = max(ends) if len(ends) == len(pods) else None
            owner = self._objects.get("DaemonSet", namespace, name)
            placed = [DaemonPod(pod.node, pod.spec, pod.submit, pod.end) for pod in pods]
            templates = daemon_templates(f"{namespace}/{name}", placed, nodes, owner=owner, is_static=is_static)
            for number, template in enumerate(templates):
                for node, more in template.node_labels.items():
                    self._node_labels[node] |= more
                own = f"{name}-{number + 1}" if number else name
                marks: Json = {}
                if is_static:
                    marks["static"] = True
                elif number:
                    marks["variantOf"] = name
                end = last_end
                if template.end < math.inf:
                    marks["replaced"] = True
                    end = template.end
                yield replace(self._daemon_row(own, template, pods, marks), end=end)

    def _daemon_row(self, name: str, template: DaemonTemplate, pods: Sequence[RecordedPod], marks: Json) -> RecordedPod:
        example = pods[template.example]
        meta = {**self._metadata[example.metadata], "owner": {"kind": "DaemonSet", "name": name}, **marks}
        meta.pop("unready", None)  # the example stands for the pods of all nodes
        text = canonical(meta)
        self._metadata[text] = meta
        self._examples[text] = example.name
        row = replace(example, name=name, metadata=text, spec=template.spec, node=None, state=None)
        row.submit = row.start = max(template.begin, pods[0].submit)
        members = [pods[position] for position in template.pods]
        row.measured = on_nodes(
            [(valid_node_name(pod.node), own) for pod in members if pod.node for own in pod.measured]
        )
        return row

    def _job(self, pod: RecordedPod) -> str:
        """Name a pod's workload, and note its kind."""
        meta, owner = self._metadata[pod.metadata], self._owner(pod)
        kind, name = self._objects.workload_of(meta, pod.name)
        submitted = pod.submitted or RecordedJob(kind)
        kind = submitted.kind
        job = pod.job or f"{meta['namespace']}/{name}"
        if self._kinds.get(job, (kind,))[0] != kind:
            job = f"{job} ({kind})"
        is_service = owner in SERVICE_OWNERS or (pod.restarts and pod.state != "finished" and not submitted.is_finite)
        role = WorkloadKind.DAEMON if owner == "DaemonSet" else WorkloadKind.SERVICE if is_service else WorkloadKind.JOB
        self._kinds.setdefault(job, (kind, role))
        return job

    def _queues(self) -> dict[str, dict[str, str]]:
        """Return the columns for Kueue, by the text of a pod's metadata."""
        kinds = ("Job", "Deployment", *SERVICE_OWNERS) if self._objects.has_queues else ()
        owners = {owner_key(obj): obj for obj in map(parse, self._objects.every(*kinds))}
        found = {}
        for text, meta in self._metadata.items():
            if owners or QUEUE_NAME in meta.get("labels", ()):
                references = [{**meta["owner"], "controller": True}] if "owner" in meta else []
                given = {"namespace": meta["namespace"], "labels": meta.get("labels"), "ownerReferences": references}
                found[text] = queue_columns(Pod.model_validate({"metadata": given}), owners)
        return found

    def _owners(self) -> Iterator[Json]:
        """Yield the owners of the services' pods, each with its most replicas. A timed replay scales them."""
        groups: defaultdict[tuple[str, str, str], list[RecordedPod]] = defaultdict(list)
        for pod in self._pods:
            if (kind := self._owner(pod)) in SERVICE_OWNERS:
                meta = self._metadata[pod.metadata]
                groups[kind, meta["namespace"], meta["owner"]["name"]].append(pod)
        for key, pods in groups.items():
            steps = sorted([(pod.submit, 1) for pod in pods] + [(pod.end, -1) for pod in pods if pod.end is not None])
            labels = [self._metadata[text].get("labels", {}) for text in dict.fromkeys(pod.metadata for pod in pods)]
            if owner := self._objects.owner(*key, labels, max(accumulate(step for _, step in steps))):
                yield owner

    # -- budgets ----------------------------------------------------------------------------------------------

    def _with_budget_histories(self, objects: Iterable[Json], zero: float) -> Iterator[Json]:
        for obj in objects:
            if obj["kind"] == PodDisruptionBudget.KIND:
                yield from self._record.budgets.rows(obj, zero, self._pod_span)
            else:
                yield obj

    @cached_property
    def _pods_by_metadata(self) -> defaultdict[str, dict[str, list[RecordedPod]]]:
        """The pods by their namespace and the text of their metadata."""
        groups: defaultdict[str, dict[str, list[RecordedPod]]] = defaultdict(dict)
        for pod in self._pods:
            groups[self._metadata[pod.metadata]["namespace"]].setdefault(pod.metadata, []).append(pod)
        return groups

    def _pod_span(self, manifest: Json) -> tuple[float, float]:
        """Return the first submission and the last end of the pods that a budget selects."""
        budget = parse(manifest, lenient=True)
        assert isinstance(budget, PodDisruptionBudget)
        matcher = matcher_of(budget.spec.selector)
        selected = []
        for text, pods in self._pods_by_metadata[namespace_of(manifest)].items():
            if matcher.matches(self._metadata[text].get("labels", {})):
                selected += pods
        first = min((pod.submit for pod in selected), default=math.inf)
        last = max((pod.end or math.inf for pod in selected), default=-math.inf)
        return first, last

    # -- specs ------------------------------------------------------------------------------------------------

    def _spec(self, pod: RecordedPod) -> SpecColumns:
        meta, spec = self._metadata[pod.metadata], pod.spec
        has_volumes = has_restricting_volumes(spec)
        reads_metadata = has_volumes or "affinity" in spec or "topologySpreadConstraints" in spec
        key = id(spec), pod.metadata if reads_metadata else "", has_volumes and pod.node is None
        volumes = [volume for volume in spec.get("volumes", ()) if self._is_known(pod, volume)]
        if key not in self._columns:
            if "priority" not in spec and spec.get("priorityClassName") and not self._classes:
                self._lacks("PriorityClasses", "pods without a priority have the lowest")
            with self._record.reading_pod(meta["namespace"], pod.name):
                columns = spec_columns({**spec, "volumes": volumes}, meta.get("labels", {}), self._classes)
            self._columns[key] = columns._replace(template=None) if self._drops_selectors else columns
        columns = self._columns[key]
        if '"namespaceSelector":{"' in (columns.template or "") and not self._objects.every("Namespace"):
            self._lacks("Namespaces", "a namespaceSelector sees only their names")
            constraint = f"the namespaceSelector of pod {meta['namespace']}/{pod.name} (Namespaces are missing)"
            self._record.note_unmodelled(pod.node, constraint)
        return columns

    def _is_known(self, pod: RecordedPod, volume: Json) -> bool:
        """Return whether the record has what decides where a volume can be used, and note its claim if so."""
        if CLAIM not in volume:
            return True
        namespace, claim = self._metadata[pod.metadata]["namespace"], volume[CLAIM].get("claimName", "")
        if missing := self._objects.missing_storage(namespace, claim, is_pending=pod.node is None):
            self._lacks(missing, "pods are placed without the zones of their volumes")
            self._record.note_unmodelled(pod.node, f"the volumes of pod {namespace}/{pod.name} ({missing} are missing)")
            return False
        self._claims.append((namespace, claim))
        return True

    def _lacks(self, kinds: str, effect: str) -> None:
        self._record.warn("missing-kind", f"{kinds} are missing, so {effect}", names=[kinds], hint=EXPORT)

    # -- tables -----------------------------------------------------------------------------------------------

    def trace(
        self, name: str, manifest: Mapping[str, Any], node_events: Sequence[Mapping[str, Any]], end: float | None
    ) -> Trace:
        specs = list(map(self._spec, self._pods))
        nodes = pd.DataFrame([{**node_sizes(node), **life} for node, life in self._nodes])
        nodes = nodes.dropna(axis="columns", how="all")
        jobs = self._job_table(specs)
        trace = from_jobs(
            _ObjectRows.of(jobs, name, self._pod_place),
            _ObjectRows.of(nodes, name, self._node_place) if self._nodes else None,
            name=name,
            units=_UNITS,
            node_units=_UNITS if self._nodes else None,
            manifest={"columns": {}, **manifest, "changes": {**manifest.get("changes", {}), **self._record.changes}},
        )
        tables = trace.tables()
        tables |= self._pod_tables(tables["pods"], specs)
        tables["workloads"] = self._workloads(tables["workloads"], jobs["job"])
        if usage := self._usage():
            tables["usage"] = usage_table(usage, trace.manifest.epoch_unix_us or 0)
        if self._nodes:
            tables["nodes"] = self._node_table(tables["nodes"], specs)
        if node_events:
            tables["node_events"] = _event_table(node_events, trace)
        namespaces = (meta["namespace"] for meta in self._metadata.values())
        objects = [*self._objects.needed(namespaces, self._claims), *self._owners(), *self._record.device_objects]
        if self._claims and any(at(obj, "spec.csi") for obj in objects) and not self._objects.every("CSINode"):
            self._lacks("CSINodes", "a node can attach any number of volumes")
        if end is not None:
            objects = list(self._with_budget_histories(objects, (trace.manifest.epoch_unix_us or 0) / 1e6))
            objects += self._objects.kueue.replayable(
                QueueUse.of(jobs), self._record.warn, trace.manifest.epoch_unix_us
            )
        objects += self._objects.node_pools.existing(end)
        for schema, rows in ((OBJECTS, objects), (CONTROLLERS, self._record.controllers)):
            columns = {"kind": [obj["kind"] for obj in rows], "manifest": list(map(canonical, rows))}
            tables[schema.name] = table_of(schema, columns)
        changes = {why: count for why, count in trace.manifest.changes.items() if why not in (UNKNOWN_RUN, NO_START)}
        noted = trace.manifest.with_notes(self._record.warnings.values())
        facts: Json = {"changes": changes}
        if end is not None:
            observed = round((end - min(pod.submit for pod in self._pods)) * 1e6)
            facts["t_end_us"] = max(trace.manifest.t_end_us, observed)
        return Trace.from_tables(noted.model_copy(update=facts), tables, trace.where)

    def _pod_place(self, row: int) -> str:
        pod = self._pods[row]
        return self._record.place(
            "Pod", self._metadata[pod.metadata]["namespace"], self._examples.get(pod.metadata, pod.name)
        )

    def _node_place(self, row: int) -> str:
        return self._record.place("Node", "", self._nodes[row][0].name)

    def _job_table(self, specs: Sequence[SpecColumns]) -> pd.DataFrame:
        pods, queues = self._pods, self._queues()
        columns: dict[str, list[Any]] = {"job": list(map(self._job, pods))}
        columns |= {name: [getattr(pod, name) for pod in pods] for name in ("submit", "start", "end", "state")}
        columns["node"] = [pod.node if pod.start is not None else None for pod in pods]
        columns["tenant"] = [self._metadata[pod.metadata]["namespace"] for pod in pods]
        columns |= {name: [spec.requests[name] for spec in specs] for name in specs[0].requests}
        columns["priority"] = [spec.priority for spec in specs]
        submitted = [pod.submitted or _UNKNOWN_JOB for pod in pods]
        for name in ("queue", "labels"):
            of_pods = (queues.get(pod.metadata, {}).get(name) for pod in pods)
            columns[name] = [getattr(job, name) or own for job, own in zip(submitted, of_pods, strict=True)]
        columns["task"] = [row if pod.replica is None else pod.replica for row, pod in enumerate(pods)]
        if any(pod.attempt for pod in pods):
            columns["attempt"] = [pod.attempt for pod in pods]
        if any(job.gang_min > 1 for job in submitted):
            columns["gang_min"] = [job.gang_min for job in submitted]
        jobs = pd.DataFrame(columns).dropna(axis="columns", how="all")
        if "labels" in jobs:  # the other pods need no quota, although they have a tenant
            jobs["labels"] = jobs["labels"].fillna(f"{SOURCE_NAMESPACE}=" + jobs["tenant"])
        return jobs

    def _pod_tables(self, pods: pa.Table, specs: Sequence[SpecColumns]) -> dict[str, pa.Table]:
        rows = column(pods, "pod_id")
        templates = {
            text: number for number, text in enumerate(dict.fromkeys(filter(None, (s.template for s in specs))))
        }
        for name, values in (
            ("censor_left", pa.array([pod.is_older for pod in self._pods])),
            ("name", pa.array([pod.name for pod in self._pods])),
            ("metadata", pa.array([pod.metadata for pod in self._pods]).dictionary_encode()),
            ("containers", pa.array([spec.containers for spec in specs]).dictionary_encode()),
            ("priority", pa.array([spec.priority for spec in specs], pa.int32())),
            ("extended", pa.array([spec.extended for spec in specs], EXTENDED)),
            ("spec_ref", pa.array([templates.get(spec.template or "") for spec in specs], pa.int32())),
        ):
            pods = with_column(pods, name, values.take(rows))
        run_us = np.where(valid(pods, "run_us"), column(pods, "run_us"), np.nan)
        for position, row in enumerate(rows.tolist()):
            pod = self._pods[row]
            if pod.state == "pending":
                run_us[position] = np.nan
            elif pod.run is not None:
                run_us[position] = np.rint(pod.run * 1e6)
        pods = with_column(pods, "run_us", pa.array(np.nan_to_num(run_us).astype(np.int64), mask=np.isnan(run_us)))
        return {
            "pods": pods,
            "templates": table_of(TEMPLATES, {"spec_ref": range(len(templates)), "spec": [*templates]}),
        }

    def _usage(self) -> dict[int, list[Windows]]:
        """Return the series of the measured pods, by their IDs."""
        by_pod_id = {}
        for pod_id, pod in enumerate(self._pods):
            usage = [windows for measured in pod.measured for windows in measured.usage]
            if usage:
                by_pod_id[pod_id] = usage
        return by_pod_id

    @cached_property
    def _node_memory(self) -> dict[str, int]:
        return {valid_node_name(node.name): node_sizes(node)["memory"] or 0 for node, _ in self._nodes}

    def _sizing_facts(self, pods: Sequence[RecordedPod]) -> Json:
        """Return the entries of ``source_meta`` that bear on the requests of a workload with these pods."""
        facts = incidents([measured for pod in pods for measured in pod.measured])
        meta = self._metadata[pods[0].metadata]
        kind, name = self._objects.workload_of(meta, pods[0].name)
        if kind == "Job" and (cron_job := self._record.cron_jobs.get((meta["namespace"], name))):
            facts[CRON_JOB] = cron_job
        if kind == "Deployment" and (spec := self._record.deployment_specs.get((meta["namespace"], name))):
            facts[DEPLOYMENT_SPEC] = spec
        if kind == "DaemonSet":
            nodes = {windows.node for measured in pods[0].measured for windows in measured.usage}
            if nodes:
                facts[NODE_MEMORY] = {node: self._node_memory.get(node, 0) for node in sorted(nodes)}
        resources = self._record.autoscaled.of(meta["namespace"], kind, name)
        if resources is not None:
            facts[AUTOSCALED] = sorted(resources)
        return facts

    def _workloads(self, workloads: pa.Table, jobs: Iterable[str]) -> pa.Table:
        pods_of: defaultdict[str, list[RecordedPod]] = defaultdict(list)
        for job, pod in zip(jobs, self._pods, strict=True):
            pods_of[job].append(pod)
        roles = []
        texts = []
        for row in workloads.select(["name", "source_meta"]).to_pylist():
            kind, role = self._kinds[row["name"]]
            meta = {**json.loads(row["source_meta"] or "{}"), KUBERNETES_KIND: kind}
            meta |= self._sizing_facts(pods_of[row["name"]])
            if row["name"] in self._record.never_admitted:
                meta[NEVER_ADMITTED] = True
            roles.append(role.value)
            texts.append(canonical(meta))
        return with_column(with_column(workloads, "kind", roles), "source_meta", texts)

    def _node_table(self, nodes: pa.Table, specs: Sequence[SpecColumns]) -> pa.Table:
        by_name = {valid_node_name(node.name): node for node, _ in self._nodes}
        images = set()
        for parts in map(json.loads, {spec.containers for spec in specs}):
            images |= {one["image"] for field in ("containers", "initContainers") for one in parts.get(field, ())}
        images |= {f"{image}:latest" for image in images}
        rows = []
        for node in map(by_name.__getitem__, nodes["name"].to_pylist()):
            labelled = node.replaced(
                metadata=node.metadata.replaced(labels=node.metadata.labels | self._node_labels[node.name])
            )
            csi_node = self._objects.get("CSINode", "", node.name) if self._claims else None
            details = node_details(node, images, csi_node, self._record.node_details[node.name])
            rows.append({**node_extras(labelled), "details": details})
        for name in rows[0]:
            nodes = with_column(nodes, name, [row[name] for row in rows])
        return nodes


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
