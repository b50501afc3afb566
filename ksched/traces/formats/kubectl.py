"""Read a snapshot from ``kubectl get nodes,pods -A -o json`` or ``ksched snapshot``, without finished pods.

It over-represents long-lived pods and has no arrival rate, so a replay places all pods at once.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from ksched.errors import InputError
from ksched.objects import Job, Node, Pod, read_manifests
from ksched.objects.kueue_labels import owner_key
from ksched.objects.wellknown import MIRROR_POD
from ksched.traces.formats.kube_objects import PodTable, pinned, queue_columns, seconds, workload_of
from ksched.traces.formats.raw_files import file_format, named_files, provenance
from ksched.traces.trace import Trace

ENDED = ("Succeeded", "Failed")
SURVIVORS = "a snapshot of survivors: pods that were gone are missing, so long ones are over-represented"
VARIANTS = named_files("kubectl/*.json", "kubectl/*.yaml", "cluster.json")


def _belongs_to_node(pod: Pod) -> bool:
    """Return whether this is a bound DaemonSet pod or a static pod."""
    owner = pod.metadata.controller
    local = MIRROR_POD in pod.metadata.annotations or (owner is not None and owner.kind in ("DaemonSet", "Node"))
    return local and bool(pod.spec.node_name)


def _read(path: Path, variant: str) -> Trace:
    objects = read_manifests(path, brief=True)
    pods = [found for found in objects if isinstance(found, Pod)]
    if not pods:
        hint = "write it with: kubectl get nodes,pods -A -o json"
        raise InputError("holds no pods", where=str(path), hint=hint)
    drops: Counter[str] = Counter()
    table = PodTable()
    owners = {owner_key(found): found for found in objects if not isinstance(found, Pod)}
    begin = min((seconds(time) for pod in pods if (time := pod.metadata.creation_timestamp)), default=0)
    # Pods that belong to one node go first, or the others could take their place.
    for pod in sorted(pods, key=lambda pod: not _belongs_to_node(pod)):
        if pod.status.phase in ENDED:
            drops["pods that had ended: they hold no resources"] += 1
            continue
        created = seconds(pod.metadata.creation_timestamp)
        table.add(
            pinned(pod.spec) if _belongs_to_node(pod) else pod.spec,
            job=workload_of(pod),
            submit=begin if _belongs_to_node(pod) or not pod.metadata.creation_timestamp else created,
            start=seconds(pod.status.start_time),
            node=pod.spec.node_name,
            tenant=pod.namespace or None,
            state=(pod.status.phase or "pending").casefold(),
            **queue_columns(pod, owners),
        )
    suspended = sum(isinstance(found, Job) and bool(found.spec.suspend) for found in objects)
    drops["suspended Jobs, such as those that wait in Kueue: they have no pods"] = suspended
    manifest = {
        "source": "a Kubernetes cluster at one moment",
        "drops": dict(drops),
        "changes": {SURVIVORS: 1},
        "replay_mode": "snapshot",
        **provenance(__name__, path),
    }
    nodes = [node for node in objects if isinstance(node, Node)]
    return table.trace([(node, {}) for node in nodes], name=variant, manifest=manifest)


FORMAT = file_format(
    "kubectl",
    "A cluster's objects as kubectl prints them",
    VARIANTS,
    _read,
    verified=False,
    files="kubectl/*.json, kubectl/*.yaml, cluster.json",
)
