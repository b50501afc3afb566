"""Rebuild the objects of a Kubernetes cluster from a trace: pods' metadata, DaemonSets, and the table ``objects``."""

from __future__ import annotations

import json
import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Any, NamedTuple, cast

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.objects import (
    DaemonSet,
    KubeObject,
    Node,
    OwnerReference,
    Pod,
    PodDisruptionBudget,
    allocatable_amounts,
    pod_requests,
)
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.core.networking import Service
from ksched.objects.core.pod import PodStatus
from ksched.objects.daemons import DaemonNodes, daemon_tolerations
from ksched.objects.kueue_labels import absences_of
from ksched.objects.manifests import parse
from ksched.objects.resources import PODS
from ksched.objects.wellknown import (
    COMPLETION_INDEX,
    DEFAULT_NAMESPACE,
    JOB_ANNOTATION,
    MIRROR_POD,
    ROUTING_FIELDS,
    RUNNING,
    WORKLOAD_ANNOTATION,
)
from ksched.traces.kubernetes.inventory import EXPORT, SERVICE_OWNERS, recorded_owner, recorded_uid
from ksched.traces.kubernetes.queue_lifetimes import move_absences
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION, KUEUE_CONFIGURATION, NODE_POOL, GroupKind
from ksched.traces.kubernetes.reduction import SCHEDULER, at
from ksched.traces.replaying.specs import object_name, shapes_of
from ksched.traces.times import daemon_rows, first_submission
from ksched.traces.trace import Array, Trace, column, per_trace, workload_rows
from ksched.traces.trace import is_cluster as is_cluster

KUBERNETES_KIND = "kubernetes_kind"
"""The key in ``workloads.source_meta`` of the kind that a workload had in its cluster."""
NEVER_ADMITTED = "never_admitted"
"""The key there that marks a job which its cluster never admitted."""
_SCORING_PROFILES = ("gke.io/default-scheduler", "gke.io/optimize-utilization-scheduler")
"""Vendors' names for kube-scheduler with its usual filters."""


def require_nodes(trace: Trace) -> None:
    """Raise InputError if a cluster's nodes were not in its dump, and no edit has given it others."""
    if trace.nodes["details"].null_count and not trace.manifest.edits:
        where = ", ".join(file.name for file in trace.manifest.source_files[:3]) or trace.where
        raise InputError("holds no Nodes", where=where, hint=f"give a node table with --nodes, or {EXPORT}")


def unmodelled_constraints(trace: Trace) -> dict[str, str]:
    """Name, by node, a constraint of one of its pods that the import dropped and that could change its pool's size.

    An example is ``the device claims of pod ml/llm-0 (ResourceSlices are missing)``.
    """
    constraints = {}
    for row in trace.nodes.select(["name", "details"]).to_pylist():
        if constraint := json.loads(row["details"] or "{}").get("unmodelled"):
            constraints[row["name"]] = constraint
    nodes = recorded_nodes(trace)
    for row, name in named_schedulers(trace).items():
        if name not in _SCORING_PROFILES and (node := nodes[row]) and node not in constraints:
            pod = f"{origins_of(trace).metadata(row).get('namespace')}/{trace.pods['name'][row].as_py()}"
            constraints[node] = f"the scheduler {name} of pod {pod} (the policy has no such profile)"
    return constraints


def recorded_nodes(trace: Trace) -> list[str | None]:
    """List the name of the node of each row of ``pods``."""
    names = dict(zip(trace.nodes["node_id"].to_pylist(), trace.nodes["name"].to_pylist(), strict=True))
    return list(map(names.get, trace.pods["node_id"].to_pylist()))


def named_schedulers(trace: Trace) -> dict[int, str]:
    """Return, by row of ``pods``, the scheduler that a pod named in its cluster and does not name in a replay."""
    origins = origins_of(trace)
    codes, rows = np.unique(origins.code, return_index=True)
    names = {code: origins.metadata(row).get(SCHEDULER) for code, row in zip(codes.tolist(), rows, strict=True)}
    return {row: name for row, code in enumerate(origins.code.tolist()) if (name := names[code])}


@per_trace
def bare_workloads(trace: Trace) -> frozenset[int]:
    """Return the IDs of the workloads that were pods without a controller. A replay gives such a job a Job."""
    if not is_cluster(trace):
        return frozenset()
    rows = trace.workloads.select(["workload_id", "source_meta"]).drop_null().to_pylist()
    return frozenset(row["workload_id"] for row in rows if json.loads(row["source_meta"]).get(KUBERNETES_KIND) == "Pod")


def never_admitted_pods(trace: Trace) -> Array:
    """Mark the rows of ``pods`` whose job its cluster never admitted."""
    texts = trace.workloads["source_meta"].to_pylist()
    is_marked = np.array([NEVER_ADMITTED in json.loads(text or "{}") for text in texts], dtype=np.bool_)
    return is_marked[workload_rows(trace)]


def workload_titles(trace: Trace) -> list[str]:
    """Name each workload for a message: ``Deployment shop/web``."""
    rows = trace.workloads.select(["workload_id", "name", "source_meta"]).to_pylist()
    kinds = (json.loads(row["source_meta"] or "{}").get(KUBERNETES_KIND, "job") for row in rows)
    return [
        f"{kind} {(row['name'] or str(row['workload_id'])).removesuffix(f' ({kind})')}"
        for kind, row in zip(kinds, rows, strict=True)
    ]


class BudgetChange(NamedTuple):
    """A disruption budget is created, changed or deleted, at a time of a replay."""

    time_ns: int
    old: PodDisruptionBudget | None
    new: PodDisruptionBudget | None


@per_trace
def recorded_objects(trace: Trace) -> tuple[KubeObject, ...]:
    """Return the objects that a replay begins with, beside nodes, pods and DaemonSets."""
    zero_us = first_submission(trace)
    budgets = {id(_budget_at(states, zero_us)) for states in _budget_states(trace)}
    return tuple(
        obj for obj in _parsed_objects(trace) if not isinstance(obj, PodDisruptionBudget) or id(obj) in budgets
    )


def budget_changes(trace: Trace) -> Iterator[BudgetChange]:
    """Yield the changes of each budget after the start of a replay."""
    zero_us = first_submission(trace)
    for states in _budget_states(trace):
        old = _budget_at(states, zero_us)
        for time_us in sorted({time for times, _ in states for time in times if zero_us < time < math.inf}):
            new = _budget_at(states, time_us)
            if new is not old:
                yield BudgetChange(1000 * int(time_us - zero_us), old, new)
            old = new


_BudgetStates = list[tuple[list[float], PodDisruptionBudget]]
"""The rows of one budget, each with its absences (us)."""


def _budget_states(trace: Trace) -> list[_BudgetStates]:
    by_key: dict[str, _BudgetStates] = {}
    for obj in _parsed_objects(trace):
        if isinstance(obj, PodDisruptionBudget):
            absences_us = [round(time * 1e6, 0) for time in absences_of(obj.metadata.annotations)]
            by_key.setdefault(obj.key, []).append((absences_us, obj))
    return list(by_key.values())


def _budget_at(states: _BudgetStates, time_us: float) -> PodDisruptionBudget | None:
    """Return the state that applies. Of several, as after a merge, the later row counts."""
    for absences_us, budget in reversed(states):
        if bisect_right(absences_us, time_us) % 2 == 0:
            return budget
    return None


@per_trace
def _parsed_objects(trace: Trace) -> tuple[KubeObject, ...]:
    """Parse the table ``objects``, without custom resources and without autoscalers, which must not act in a replay."""
    return tuple(
        parse(_without_routing(manifest), where=where, lenient=True)
        for manifest, where in _manifests(trace)
        if manifest.get("kind") != HorizontalPodAutoscaler.KIND and GroupKind.of(manifest) not in CONFIGURATION
    )


def recorded_queues(trace: Trace) -> list[dict[str, Any]]:
    """List the manifests of Kueue's configuration, on the clock of a replay.

    Of two with one name, as after a merge, the later one counts.
    """
    by_name = {
        (manifest["kind"], at(manifest, "metadata.namespace"), at(manifest, "metadata.name")): manifest
        for manifest, _ in _manifests(trace)
        if GroupKind.of(manifest) in KUEUE_CONFIGURATION
    }
    for manifest in by_name.values():
        move_absences(manifest, lambda time: time - first_submission(trace))
    return list(by_name.values())


def recorded_node_pools(trace: Trace) -> list[dict[str, Any]]:
    """List the manifests of Karpenter's NodePools, as they were at the end of the history.

    Of two with one name, as after a merge, the later one counts.
    """
    pools = (manifest for manifest, _ in _manifests(trace) if GroupKind.of(manifest) == NODE_POOL)
    return list({at(pool, "metadata.name"): pool for pool in pools}.values())


def recorded_pod_autoscalers(trace: Trace) -> list[dict[str, Any]]:
    """List the manifests of the HorizontalPodAutoscalers in a dump, or in the snapshot of a history."""
    return [manifest for manifest, _ in _manifests(trace) if manifest.get("kind") == HorizontalPodAutoscaler.KIND]


def recorded_services(trace: Trace) -> list[Service]:
    """Return the Services of a trace, with their routing rules."""
    services = (pair for pair in _manifests(trace) if pair[0].get("kind") == Service.KIND)
    return [cast(Service, parse(manifest, where=where, lenient=True)) for manifest, where in services]


def _without_routing(manifest: dict[str, Any]) -> dict[str, Any]:
    """Drop a Service's routing: in a replay it is headless, and serves only to spread its pods."""
    if manifest.get("kind") != Service.KIND:
        return manifest
    spec = {name: value for name, value in (manifest.get("spec") or {}).items() if name not in ROUTING_FIELDS}
    return manifest | {"spec": spec}


def _manifests(trace: Trace) -> Iterator[tuple[dict[str, Any], str]]:
    table = trace.table("objects")
    if table is not None:
        for number, text in enumerate(table["manifest"].to_pylist(), 1):
            where = f"{trace.where}: objects, row {number}"
            yield _json(text, where), where


def _json(text: str, where: str) -> dict[str, Any]:
    try:
        return dict(json.loads(text))
    except (ValueError, TypeError) as error:
        raise InputError(f"not a JSON object: {error}", where=where) from None


class Origin(NamedTuple):
    """What a pod was in its cluster. ``owners`` has its controller, unless that ends with the pod as a Job does."""

    namespace: str
    labels: dict[str, str]
    annotations: dict[str, str]
    owners: tuple[OwnerReference, ...]


class Origins:
    """The origins of a trace's pods. ``code`` int[pods] is equal for equal ones, and -1 for pods without."""

    def __init__(self, trace: Trace) -> None:
        encoded = trace.pods["metadata"].cast(pa.utf8()).combine_chunks().dictionary_encode()
        self.code: Array = pc.fill_null(encoded.indices, -1).to_numpy(zero_copy_only=False)
        self._texts, self._where = encoded.dictionary, f"{trace.where}: pods, column metadata"
        self._parsed: dict[int, Origin] = {}
        table = trace.table("objects")
        owners = [] if table is None else table.filter(pc.is_in(table["kind"], pa.array(SERVICE_OWNERS)))["manifest"]
        self._stored = {json.loads(text.as_py())["metadata"].get("uid") for text in owners}

    def metadata(self, row: int) -> dict[str, Any]:
        """Parse the column ``metadata`` of a row of ``pods``."""
        code = self.code.item(row)
        if code < 0:
            return {}
        return _json(self._texts[code].as_py(), self._where)

    def of(self, row: int) -> Origin | None:
        """Return the origin of a row of ``pods``."""
        code = self.code.item(row)
        if code >= 0 and code not in self._parsed:
            meta = self.metadata(row)
            namespace, owner = meta.get("namespace", DEFAULT_NAMESPACE), meta.get("owner", {})
            kind = owner.get("kind")
            uid = recorded_uid(kind, namespace, owner.get("name"))
            is_kept = uid in self._stored if kind in SERVICE_OWNERS else kind not in (None, "Job", "Deployment")
            reference = {"apiVersion": SERVICE_OWNERS.get(kind, "apps/v1"), **owner, "uid": uid, "controller": True}
            owners = (OwnerReference.model_validate(reference),) if is_kept else ()
            self._parsed[code] = Origin(namespace, meta.get("labels", {}), meta.get("annotations", {}), owners)
        return self._parsed.get(code)


@per_trace
def origins_of(trace: Trace) -> Origins:
    """Return the cached origins of a trace's pods."""
    return Origins(trace)


def as_recorded(trace: Trace, row: int, pod: Pod) -> Pod:
    """Give the pod of a row what a drain reads and a replay cannot have: its controller, phase and readiness.

    A static pod, which a replay runs through a DaemonSet, gets its mirror annotation and its node as the controller.
    """
    recorded = origins_of(trace).metadata(row)
    metadata = pod.metadata
    owner = recorded.get("owner")
    if recorded.get("static"):
        owner = {"apiVersion": "v1", "kind": "Node", "name": pod.spec.node_name}
        metadata = metadata.replaced(annotations=metadata.annotations | {MIRROR_POD: "true"}, owner_references=())
    if owner and not metadata.owner_references:
        uid = recorded_uid(owner.get("kind"), pod.namespace, owner.get("name"))
        reference = OwnerReference.model_validate({**owner, "uid": uid, "controller": True})
        metadata = metadata.replaced(owner_references=(reference,))
    return pod.replaced(metadata=metadata, status=_status(recorded.get("unready")))


@cache
def _status(unready_phase: str | None) -> PodStatus:
    ready = {"type": "Ready", "status": str(unready_phase is None)}
    return PodStatus.model_validate({"phase": unready_phase or RUNNING, "conditions": [ready]})


class Daemon(NamedTuple):
    """A DaemonSet of a trace, its row of ``pods``, and when it is created and deleted (ns of a timed replay)."""

    daemon_set: DaemonSet
    row: int
    workload: str
    begin_ns: int
    end_ns: int | None

    @property
    def job(self) -> str:
        """The job of its pods in a timed replay."""
        annotations = self.daemon_set.spec.template.metadata.annotations
        return annotations.get(JOB_ANNOTATION, f"daemonset/{self.daemon_set.name}")


def daemons(trace: Trace, *, claims: bool = False) -> list[Daemon]:
    """Build the DaemonSets of a trace."""
    rows = np.flatnonzero(daemon_rows(trace))
    if not len(rows):
        return []
    shapes, origins, zero = shapes_of(trace), origins_of(trace), first_submission(trace)
    workloads = trace.workloads.take(workload_rows(trace)[rows]).select(["name", "workload_id"]).to_pylist()
    pods = trace.pods.take(rows).select(["t_submit", "t_end"]).to_pylist()
    found, taken = [], set[tuple[str, str]]()
    for row, workload, pod in zip(rows.tolist(), workloads, pods, strict=True):
        own = object_name(workload["name"], workload["workload_id"])
        namespace, labels, annotations, owners = origins.of(row) or Origin(DEFAULT_NAMESPACE, {}, {}, ())
        name = owners[0].name if owners and owners[0].name and (namespace, owners[0].name) not in taken else own
        if trace.manifest.rows.get("usage") and any(name == other for _, other in taken):
            # Usage is found by the name of the job, which another namespace has already.
            annotations = annotations | {JOB_ANNOTATION: own}
        taken.add((namespace, name))
        selected = {WORKLOAD_ANNOTATION: own}
        spec = shapes.spec(shapes.code.item(row), "Always", claims=claims)
        template = {"metadata": {"labels": labels | selected, "annotations": annotations}, "spec": spec}
        body = {"selector": {"matchLabels": selected}, "template": template}
        daemon_set = DaemonSet.model_validate({"metadata": {"name": name, "namespace": namespace}, "spec": body})
        end = None if pod["t_end"] is None else (pod["t_end"] - zero) * 1000
        found.append(Daemon(daemon_set, row, own, (pod["t_submit"] - zero) * 1000, end))
    return found


def is_replaced(trace: Trace, daemon: Daemon) -> bool:
    """Return whether a later version of a DaemonSet takes this one's place within a trace."""
    return daemon.end_ns is not None and "replaced" in origins_of(trace).metadata(daemon.row)


def idle_owner(daemon: Daemon) -> KubeObject:
    """Build the DaemonSet that owns :func:`daemon_pods` in a replay without time. Its controller does nothing."""
    selector = daemon.daemon_set.spec.selector
    assert selector is not None
    place = daemon.daemon_set.namespace, daemon.daemon_set.name
    return parse(recorded_owner("DaemonSet", *place, selector.to_dict(), selector.match_labels))


def daemon_pods(daemons: Sequence[Daemon], nodes: Sequence[Node]) -> Iterator[tuple[Daemon, Node, Pod | None]]:
    """Yield the pod that each DaemonSet has on each node that it selects; None if its requests do not fit there."""
    free = [Counter(allocatable_amounts(node.status)) for node in nodes] if daemons else []
    for daemon in daemons:
        owner, template = daemon.daemon_set, daemon.daemon_set.spec.template
        eligible, spec = (
            DaemonNodes(template.spec),
            template.spec.replaced(tolerations=daemon_tolerations(template.spec)),
        )
        asked, uid = {**pod_requests(spec), PODS: 1}, recorded_uid(owner.KIND, owner.namespace, owner.name)
        reference = {"apiVersion": "apps/v1", "kind": owner.KIND, "name": owner.name, "uid": uid, "controller": True}
        meta = {"namespace": owner.namespace, "labels": template.metadata.labels, "ownerReferences": [reference]}
        blank = Pod.model_validate({"metadata": {**meta, "name": owner.name, "annotations": {}}, "spec": spec})
        for number, (node, left) in enumerate(zip(nodes, free, strict=True)):
            if not eligible.on(node)[0]:
                continue
            if any(amount > left[name] for name, amount in asked.items()):
                yield daemon, node, None
                continue
            left.subtract(asked)
            annotations = {
                **template.metadata.annotations,
                WORKLOAD_ANNOTATION: daemon.workload,
                COMPLETION_INDEX: str(number),
            }
            metadata = blank.metadata.replaced(name=f"{owner.name}-{node.name}"[:253], annotations=annotations)
            yield daemon, node, blank.replaced(metadata=metadata, spec=spec.replaced(node_name=node.name))


def pods_per_row(trace: Trace, nodes: Sequence[Node]) -> Array:
    """Count the pods that each row of ``pods`` stands for on these nodes: more than one only for a DaemonSet."""
    counts = (~daemon_rows(trace)).astype(column(trace.pods, "t_submit").dtype)
    for daemon in daemons(trace):
        eligible = DaemonNodes(daemon.daemon_set.spec.template.spec)
        counts[daemon.row] = sum(eligible.on(node)[0] for node in nodes)
    return counts
