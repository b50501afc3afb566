"""Read a snapshot from ``ksched snapshot`` or ``kubectl get nodes,pods,... -A -o json``, without finished pods.

It over-represents long-lived pods and has no arrival rate, so a replay places all pods at once.
"""

from __future__ import annotations

import warnings
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

from ksched.common.nouns import first_of
from ksched.errors import InputError
from ksched.objects import (
    Deployment,
    Job,
    KubeObject,
    ManifestWarning,
    Node,
    Pod,
    PodDisruptionBudget,
    ReplicaSet,
    StatefulSet,
    UnknownFieldWarning,
)
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.core.limits import OF_ADMISSION
from ksched.objects.daemons import belongs_to_node
from ksched.objects.machinery.meta import condition_of
from ksched.objects.machinery.selectors import matcher_of
from ksched.objects.manifests import no_collections, objects_in
from ksched.objects.wellknown import DEFAULT_NAMESPACE, FINISHED, PENDING, RUNNING
from ksched.traces.formats.raw_files import stem
from ksched.traces.known_files import is_pipe
from ksched.traces.kubernetes.allowed_fields import INDEX_FAILURES
from ksched.traces.kubernetes.cluster_record import UNREAD_BUDGETS, ClusterRecord, RecordedPod, seconds
from ksched.traces.kubernetes.controllers import TEMPLATES_VERSION, controller_manifests
from ksched.traces.kubernetes.demand import count_resize, warn_of_autoscalers, warn_of_missing_requests
from ksched.traces.kubernetes.device_claims import DeviceClaims, UnusableClaims
from ksched.traces.kubernetes.dump_files import DumpFiles
from ksched.traces.kubernetes.inventory import EXPORT
from ksched.traces.kubernetes.machines import as_static_pods, is_virtual, per_node_pods
from ksched.traces.kubernetes.measurements import Measured, Windows
from ksched.traces.kubernetes.node_rows import usable_node
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION
from ksched.traces.kubernetes.reduction import CLAIM, KINDS, Json, at, in_pod_group, namespace_of, selected_labels
from ksched.traces.kubernetes.vendor_labels import SERVERLESS_POD, has_mark
from ksched.traces.trace import Trace

SURVIVORS = "a snapshot of survivors: pods that were gone are missing, so long ones are over-represented"
_APPLIED = "workloads without pods: their replicas are created at once, by name unless shuffled, and never end"
_READ_KINDS = {*KINDS, "Node", "Pod", Deployment.KIND, Job.KIND, HorizontalPodAutoscaler.KIND}
_ANY_NO_SCHEDULE = {"operator": "Exists", "effect": "NoSchedule"}


@no_collections()
def read_dump(dump: DumpFiles, record: ClusterRecord) -> list[KubeObject]:
    """Read the objects of a dump, and note in ``record`` those that cannot be read."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", ManifestWarning)
        also: list[type[KubeObject]] = [HorizontalPodAutoscaler, *OF_ADMISSION]
        objects = objects_in(dump.documents(), None, also=also, ignored=CONFIGURATION)
    for manifest in dump.configuration:
        try:
            record.objects.add(manifest)
        except InputError as error:
            record.warn("manifest", f"{error.message}; it is left out")
    for warning in caught:
        text = str(warning.message)
        if skipped := getattr(warning.message, "skipped", None):
            if skipped.reason != "irrelevant-kind":
                record.warn(skipped.reason, text, count=skipped.number, names=skipped.names)
            elif kinds := sorted(_READ_KINDS.intersection(skipped.names)):
                text = f"objects with an unknown apiVersion are left out: {', '.join(kinds)}"
                record.warn("unknown-version", text, names=kinds)
        elif not issubclass(warning.category, UnknownFieldWarning):
            record.warn("manifest", text)
    record.files = dump.files
    return objects


def dump_name(paths: Sequence[Path]) -> str:
    """Name a dump after its file or folder, if it has only one."""
    if len(paths) > 1 or is_pipe(paths[0]):
        return "cluster"
    return stem(paths[0].resolve())


def trace_of(
    dump: DumpFiles,
    record: ClusterRecord,
    objects: list[KubeObject],
    name: str,
    usage: Mapping[str, Sequence[Windows]],
    *,
    are_applied: bool,
) -> Trace:
    """Build the trace of a dump's objects. If they ``are_applied``, the model's controllers have created the pods.

    ``usage`` is that of some pods from their submission on, by key. It needs a replay that lasts as long.
    """
    drops = Counter[str]()
    origin = _APPLIED if are_applied else SURVIVORS
    # In the api-server's order, so that the order of the files decides only who gets a scarce quota.
    objects.sort(key=lambda obj: obj.key)
    pods = [found for found in objects if isinstance(found, Pod)]
    nodes = [usable_node(found) for found in objects if isinstance(found, Node)]
    if not pods:
        for warning in record.warnings.values():
            if warning.kind == "unreadable-object" and warning.count:
                more = f"; and {warning.count - 1} more" if warning.count > 1 else ""
                raise InputError(f"holds no readable Pods: {warning.names[0]}{more}", where=dump.where, hint=EXPORT)
        raise InputError("holds no Pods", where=dump.where, hint=EXPORT)
    _warn_of_files(record, dump, pods, nodes)
    nodes, pods = _on_machines(record, nodes, pods, dump.where)
    _note_identities(record, dump, nodes, pods)
    for found in objects:
        if not isinstance(found, Pod | Node):
            record.objects.add(found.to_dict())
    created = []
    for pod in pods:
        if pod.metadata.creation_timestamp:
            with record.reading_pod(pod.namespace, pod.name):
                created.append(seconds(pod.metadata.creation_timestamp))
    begin = min(created, default=0)
    holders = Counter(
        label for node in nodes for label in (*node.metadata.labels.items(), ("metadata.name", node.name))
    )
    tied = set()
    pinned = _pinned_pods(objects, are_applied=are_applied)
    devices = DeviceClaims(objects)
    for pod in pods:
        if reason := _reason_to_drop(pod):
            drops[reason] += 1
            continue
        manifest = pod.to_dict()
        with record.reading_pod(pod.namespace, pod.name):
            is_tied = belongs_to_node(pod) or pod.key in pinned or _is_tied(manifest, record, holders)
            submit = begin
            if pod.metadata.creation_timestamp and not is_tied:
                submit = seconds(pod.metadata.creation_timestamp)
            row = _add_pod(record, devices, pod, manifest, submit, is_pinned=pod.key in pinned)
            if pod.key in usage:
                row.measured = (Measured(pod.name, usage[pod.key]).moved(submit),)
            row.state = (pod.status.phase or "pending").casefold()
            if pod.status.start_time:
                row.start = seconds(pod.status.start_time)
            elif pod.spec.node_name:
                row.start = submit
        tied |= {id(row)} if is_tied else set()
    # A pod that only one node can run goes first, or the others could take its place.
    record.pods.sort(key=lambda row: id(row) not in tied)
    record.device_objects = devices.objects()
    for node, details in devices.node_details():
        record.node_details[node] |= details
    kept = [pod for pod in pods if not _reason_to_drop(pod)]
    record.controllers = list(controller_manifests(objects, kept))
    warn_of_missing_requests(record, kept)
    warn_of_autoscalers(record, kept)
    if not kept:
        raise InputError("holds no pods to replay: all have ended or are terminating", where=dump.where)
    _warn_of_parts(record, dump, pods, nodes)
    if Pod.KIND not in dump.complete_kinds:  # a snapshot lists pods and controllers at different moments
        _warn_of_missing_pods(record, objects)
    _warn_of_unread_budgets(record, dump, objects)
    # Replicas on virtual nodes are not missing.
    _warn_of_rollouts(record, objects, [obj for obj in objects if isinstance(obj, Pod) and not _reason_to_drop(obj)])
    suspended = sum(isinstance(found, Job) and bool(found.spec.suspend) for found in objects)
    drops["suspended Jobs, such as those that wait in Kueue: they have no pods"] = suspended
    if suspended:
        text = f"suspended Jobs ({suspended:,}) have no pods, and no room is kept for them"
        record.warn("suspended-jobs", text, count=suspended)
    facts = {
        "source": "a Kubernetes cluster at one moment",
        "drops": dict(drops),
        "changes": {origin: 1},
        "replay_mode": "timestamp" if usage else "snapshot",
        "lists_budgets": bool(dump.budgets) or PodDisruptionBudget.KIND in dump.complete_kinds,
        "importer": __name__,
        "importer_version": TEMPLATES_VERSION,
        "source_files": tuple(dump.sources),
    }
    end = max((own.ends[-1] for row in record.pods for pod in row.measured for own in pod.usage), default=None)
    return record.trace([(node, {}) for node in nodes], name=name, manifest=facts, end=end)


def has_run(objects: Sequence[KubeObject]) -> bool:
    """Return whether a cluster has created or placed any of the pods."""
    pods = (obj for obj in objects if isinstance(obj, Pod))
    return any(pod.metadata.uid or pod.metadata.controller or pod.spec.node_name for pod in pods)


def _pinned_pods(objects: Sequence[KubeObject], *, are_applied: bool) -> set[str]:
    """Return the keys of the pods whose node their template names. Of applied manifests, no other pod has one."""
    templates: dict[tuple[str | None, ...], str | None] = {}
    for obj in objects:
        if isinstance(obj, ReplicaSet | StatefulSet | Job) and obj.spec.template is not None:
            templates[obj.KIND, obj.namespace, obj.name] = obj.spec.template.spec.node_name
    pinned = set()
    for pod in objects:
        if not (isinstance(pod, Pod) and pod.spec.node_name and (owner := pod.metadata.controller)):
            continue
        if are_applied or templates.get((owner.kind, pod.namespace, owner.name)) == pod.spec.node_name:
            pinned.add(pod.key)
    return pinned


def _on_machines(record: ClusterRecord, nodes: list[Node], pods: list[Pod], where: str) -> tuple[list[Node], list[Pod]]:
    """Leave out virtual nodes with their pods, and tie the per-node pods of operators to their nodes."""
    virtual = {node.name for node in nodes if is_virtual(node)}
    machines = [node for node in nodes if node.name not in virtual]
    kept = [pod for pod in pods if pod.spec.node_name not in virtual]
    kept = [pod for pod in kept if pod.spec.node_name or not has_mark(pod.metadata.labels, SERVERLESS_POD)]
    if virtual and not (machines and kept):
        raise InputError("all pods run on virtual nodes, so there is nothing to place on machines", where=where)
    if virtual or len(kept) < len(pods):
        serverless = len(pods) - len(kept)
        text = f"virtual nodes ({len(virtual):,}) are no machines, and are left out with their pods ({serverless:,})"
        record.warn("virtual-nodes", text, count=len(virtual), names=sorted(virtual))
    static = as_static_pods(per_node_pods([pod for pod in kept if not _reason_to_drop(pod)], machines))
    if static:
        text = (
            f"an operator's per-node pods ({len(static):,}), such as {next(iter(static))}, go with their nodes; "
            "have the operator move any data off a node before you remove it"
        )
        record.warn("per-node-pods", text, count=len(static), names=list(static))
    return machines, [static.get(pod.key, pod) for pod in kept]


def _note_identities(record: ClusterRecord, dump: DumpFiles, nodes: list[Node], pods: list[Pod]) -> None:
    """Note what a drain script needs to recognize the cluster: UIDs, and the pods that the trace drops or renames."""
    for node in nodes:
        if node.metadata.uid:
            record.node_details[node.name]["uid"] = node.metadata.uid
    named = {(pod.namespace or DEFAULT_NAMESPACE, pod.name) for pod in pods}
    for key in sorted(dump.bound_pods.keys() - named):
        record.node_details[dump.bound_pods[key]].setdefault("otherPods", []).append("/".join(key))


def _add_pod(
    record: ClusterRecord, devices: DeviceClaims, pod: Pod, manifest: Json, submit: float, *, is_pinned: bool
) -> RecordedPod:
    """Add a pod with what its status says: its readiness, the resources that it holds, and its devices."""
    count_resize(pod, manifest)
    state = _health(pod)
    if failures := pod.metadata.annotations.get(INDEX_FAILURES):
        state["indexFailures"] = failures
    if in_pod_group(manifest):
        state["inPodGroup"] = True
    claims: list[Json] = []
    try:
        claims, allocations = devices.convert(pod, manifest)
        if allocations:
            state["allocations"] = allocations
    except UnusableClaims as reason:
        hint = "use `ksched snapshot`" if str(reason).endswith("missing") else ""
        record.warn("dropped-claims", f"resource claims are left out, as {reason}", hint=hint)
        record.note_unmodelled(pod.spec.node_name, f"the device claims of pod {pod.key} ({reason})")
    if pod.spec.resource_claims:
        del manifest["spec"]["resourceClaims"]
    if is_pinned:  # it bypasses the scheduler, and a kubelet ignores these taints
        manifest["spec"]["tolerations"] = [*manifest["spec"].get("tolerations", ()), _ANY_NO_SCHEDULE]
    return record.add_pod(manifest, submit, pinned=is_pinned, state=state, claims=claims)


def _health(pod: Pod) -> Json:
    """Return the key ``unready``, with its phase, for a pod that is not ready. A bound one is, unless it says so."""
    phase = pod.status.phase or (RUNNING if pod.spec.node_name else PENDING)
    ready = condition_of(pod.status.conditions, "Ready")
    if phase == RUNNING and (ready is None or ready.status == "True"):
        return {}
    return {"unready": phase}


def _reason_to_drop(pod: Pod) -> str | None:
    if pod.status.phase in FINISHED:
        return "pods that had ended: they hold no resources"
    owner = pod.metadata.controller
    # These two controllers create the replacement only when the pod is gone.
    if pod.metadata.deletion_timestamp and (owner is None or owner.kind not in ("StatefulSet", "DaemonSet")):
        return "terminating pods: they are about to free their resources"
    return None


def _is_tied(pod: dict[str, object], record: ClusterRecord, holders: Counter[tuple[str, str]]) -> bool:
    """Return whether a pod, or one of its volumes, selects a label that only the pod's node has."""
    sources = [pod]
    for volume in at(pod, "spec.volumes") or ():
        claim = record.objects.get("PersistentVolumeClaim", namespace_of(pod), at(volume, f"{CLAIM}.claimName") or "")
        sources.append(record.objects.get("PersistentVolume", "", at(claim, "spec.volumeName") or "") or {})
    node = at(pod, "spec.nodeName")
    return any(value == node and holders[key, node] == 1 for key, value in selected_labels(sources) if node)


def _count_by_owner(pods: Sequence[Pod]) -> tuple[Counter[tuple[str, str]], set[tuple[str, str]]]:
    """Count the pods by their owner's kind and key. Also return the revisions of each Deployment."""
    counts: Counter[tuple[str, str]] = Counter()
    hashes = set()
    for pod in pods:
        if owner := pod.metadata.controller:
            name = f"{pod.namespace}/{owner.name}"
            counts[owner.kind or "", name] += 1
            if revision := pod.metadata.labels.get("pod-template-hash"):
                name = name.removesuffix(f"-{revision}")
                counts["Deployment", name] += 1
                hashes.add((name, revision))
    return counts, hashes


def _warn_of_rollouts(record: ClusterRecord, objects: list[KubeObject], kept: list[Pod]) -> None:
    """Warn of services that have more or fewer pods than usual, since only the pods that exist count."""
    counts, hashes = _count_by_owner(kept)
    short = [
        f"{one.namespace}/{(one.metadata.controller or one).name}"
        for one in objects
        if isinstance(one, Deployment | ReplicaSet | StatefulSet)
        and counts[type(one).__name__, one.key] < (one.spec.replicas or 0)
    ]
    revisions = Counter(name for name, _ in hashes)
    if rolling := sorted(name for name, count in revisions.items() if count > 1):
        text = (
            f"Deployments in a rollout ({len(rolling):,}, such as {rolling[0]}) count with all their old and new pods"
        )
        record.warn("rollout", text, count=len(rolling), names=rolling)
    if short := sorted(set(short)):
        text = f"services lack pods ({len(short):,}, such as {short[0]}), and no room is kept for the missing ones"
        record.warn("missing-replicas", text, count=len(short), names=short)


def _warn_of_files(record: ClusterRecord, dump: DumpFiles, pods: list[Pod], nodes: list[Node]) -> None:
    """Note the pods that could not be read, and warn of files that cover too little or overlap."""
    read = {(pod.namespace or DEFAULT_NAMESPACE, pod.name) for pod in pods}
    for namespace, name in dump.bound_pods.keys() - read:
        constraint = f"the requests of pod {namespace}/{name} (it cannot be read)"
        record.note_unmodelled(dump.bound_pods[namespace, name], constraint)
    # By default it lists two namespaces, whereas every cluster has at least three.
    if 0 < dump.dumped_namespaces <= 2:
        text = "the pods of other namespaces are missing: `kubectl cluster-info dump` needs -A"
        record.warn("some-namespaces", text)
        for node in nodes:
            record.note_unmodelled(node.name, "the pods of other namespaces (the dump was made without -A)")
    if dump.repeated_nodes:
        text = f"{dump.repeated_nodes} repeats Nodes: if the files are of different times, replaced pods count twice"
        record.warn("repeated-nodes", text)


def _warn_of_parts(record: ClusterRecord, dump: DumpFiles, pods: list[Pod], nodes: list[Node]) -> None:
    """Warn of a dump that covers only some namespaces or nodes."""
    namespaces = {pod.namespace or "default" for pod in pods}
    is_exported = any(node.status.node_info is not None for node in nodes)
    if is_exported and len(namespaces) == 1 and Pod.KIND not in dump.complete_kinds:
        (only,) = namespaces
        text = f"all Pods are of namespace {only}, but others use the nodes too"
        record.warn("one-namespace", text, names=[only], hint=EXPORT)
    unknown = {pod.spec.node_name for pod in pods if pod.status.phase not in FINISHED} - {node.name for node in nodes}
    if nodes and (names := sorted(filter(None, unknown))):
        text = f"Nodes that pods run on are missing ({len(names):,}, such as {names[0]})"
        record.warn("missing-nodes", text, count=len(names), names=names, hint=EXPORT)


def _warn_of_missing_pods(record: ClusterRecord, objects: Sequence[KubeObject]) -> None:
    """Warn of controllers and budgets that report more ready pods than the dump has: its pods were filtered."""
    if any(warning.kind == "unreadable-object" for warning in record.warnings.values()):
        return  # these may be the pods, and their nodes stay
    pods = [obj for obj in objects if isinstance(obj, Pod)]
    counts, _ = _count_by_owner(pods)
    labels: dict[str | None, Counter[frozenset[tuple[str, str]]]] = defaultdict(Counter)
    for pod in pods:
        labels[pod.namespace][frozenset(pod.metadata.labels.items())] += 1
    names = []
    for obj in objects:
        if isinstance(obj, Deployment | ReplicaSet | StatefulSet):
            is_short = counts[obj.KIND, obj.key] < (obj.status.ready_replicas or 0)
        elif isinstance(obj, PodDisruptionBudget) and obj.spec.selector and obj.status.current_healthy:
            matcher = matcher_of(obj.spec.selector)
            selected = sum(count for own, count in labels[obj.namespace].items() if matcher.matches(dict(own)))
            is_short = selected < obj.status.current_healthy
        else:
            continue
        if is_short:
            names.append(f"{obj.KIND} {obj.key}")
    if names:
        text = f"running pods of {first_of(names, 3)} are missing"
        record.warn("missing-pods", text, count=len(names), names=names, hint=EXPORT)


def _warn_of_unread_budgets(record: ClusterRecord, dump: DumpFiles, objects: Sequence[KubeObject]) -> None:
    read = {(obj.namespace or DEFAULT_NAMESPACE, obj.name) for obj in objects if isinstance(obj, PodDisruptionBudget)}
    if names := sorted("/".join(key) for key in dump.budgets - read):
        text = f"PodDisruptionBudgets cannot be read ({len(names):,}, such as {names[0]})"
        record.warn(UNREAD_BUDGETS, text, count=len(names), names=names)
