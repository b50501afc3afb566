"""Tell a dump's machines from its virtual nodes, and the pods that an operator runs on each machine from replicas."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

from ksched.objects import Node, OwnerReference, Pod
from ksched.objects.daemons import belongs_to_node
from ksched.objects.protection import DAEMON_SET_POD, is_replicated
from ksched.traces.kubernetes import vendor_labels
from ksched.traces.kubernetes.vendor_labels import has_mark
from ksched.traces.pools import pool_label


def is_virtual(node: Node) -> bool:
    """Return whether a node stands for a service that runs pods, such as Fargate."""
    taints = {taint.key or "": taint.value or "" for taint in node.spec.taints}
    return has_mark(taints | node.metadata.labels, vendor_labels.VIRTUAL_NODE)


def per_node_pods(pods: Sequence[Pod], nodes: Sequence[Node]) -> list[Pod]:
    """Find the pods that an operator runs for one node each, as Longhorn does its instance managers.

    Such a pod has its node's name in a label. Unless that label is known, every node of its pool must have one too.
    """
    per_node = {}
    candidates: defaultdict[tuple[str | None, ...], list[Pod]] = defaultdict(list)
    for pod in pods:
        owner = pod.metadata.controller
        if not pod.spec.node_name or belongs_to_node(pod):
            continue
        if pod.metadata.annotations.get(DAEMON_SET_POD) == "true":
            per_node[pod.key] = pod
        elif owner is not None and not is_replicated(pod):
            for key, value in pod.metadata.labels.items():
                if value == pod.spec.node_name and key not in vendor_labels.PLACEMENT_POD_LABELS:
                    candidates[key, pod.namespace, owner.kind].append(pod)
    pool_of = {node.name: pool_label(node.metadata.labels) for node in nodes}
    for (label, _, _), group in candidates.items():
        hosts = sorted(pod.spec.node_name or "" for pod in group)
        pools = {pool_of.get(host) for host in hosts}
        is_everywhere = len(hosts) > 1 and hosts == sorted(name for name in pool_of if pool_of[name] in pools)
        if is_everywhere or label in vendor_labels.PER_NODE_POD_LABELS:
            per_node |= {pod.key: pod for pod in group}
    return list(per_node.values())


def as_static_pods(pods: Sequence[Pod]) -> dict[str, Pod]:
    """Give per-node pods the owner and the names of static pods, which follow their nodes. Return them by key."""
    numbers: Counter[tuple[str | None, ...]] = Counter()
    static = {}
    for pod in pods:
        node = pod.spec.node_name
        owner = pod.metadata.controller
        kind = str(owner.kind if owner else pod.KIND).lower()
        numbers[pod.namespace, kind, node] += 1
        reference = OwnerReference.model_validate(
            {"apiVersion": "v1", "kind": "Node", "name": node, "controller": True}
        )
        name = f"{kind}-{numbers[pod.namespace, kind, node]}-{node}"
        static[pod.key] = pod.replaced(metadata=pod.metadata.replaced(name=name, owner_references=(reference,)))
    return static
