"""Would one more node help? A node is copied with the pods that every such node has, and the scheduler asked."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ksched.framework.explain.explain import explain
from ksched.framework.explain.obstacles import Obstacle
from ksched.framework.framework import Framework
from ksched.objects import Node, Pod
from ksched.objects.core.storage import CSINode
from ksched.objects.wellknown import HOSTNAME_LABEL, MIRROR_POD
from ksched.tables import PodView

_OF_THIS_NODE = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""Domains of taints that tell the state of a node, which a new one does not share."""


def another_node(framework: Framework, pod: PodView, names: Iterable[str]) -> dict[str, tuple[Obstacle, ...]]:
    """For each node named, what would keep ``pod`` from a new one like it; nothing where that would take the pod.

    The copy carries the node's DaemonSet and static pods. The table is afterwards what it was.
    """
    return {name: _obstacles(framework, pod, name) for name in names}


def _obstacles(framework: Framework, pod: PodView, name: str) -> tuple[Obstacle, ...]:
    table, objects = framework.table, framework.objects
    original = table.nodes[table.index[name]]
    copy = f"{name}-copy"
    labels = original.metadata.labels
    if HOSTNAME_LABEL in labels:
        labels = labels | {HOSTNAME_LABEL: copy}
    meta = original.metadata.replaced(name=copy, uid=None, labels=labels)
    volumes = objects.get(CSINode, "", name)
    own = list(_own_pods(framework, name, copy))
    taints = tuple(taint for taint in original.spec.taints if not (taint.key or "").startswith(_OF_THIS_NODE))
    spec = original.spec.replaced(taints=taints, unschedulable=None)
    table.add_node(Node.replaced(original, metadata=meta, spec=spec))
    if volumes is not None:
        volumes = volumes.replaced(metadata=volumes.metadata.replaced(name=copy))
        objects.put(volumes)
    for other in own:
        table.add_pod(other, copy)
    try:
        return explain(framework, pod, fit_on=[copy]).obstacles[copy]
    finally:
        for other in own:
            table.remove_pod(other.uid)
        table.remove_node(copy)
        if volumes is not None:
            objects.remove(volumes)


def _own_pods(framework: Framework, node: str, copy: str) -> Iterator[PodView]:
    for placed in list(framework.table.pods_on(node)):
        pod: Pod = placed.pod.pod
        owner = pod.metadata.controller
        if (owner is not None and owner.kind == "DaemonSet") or MIRROR_POD in pod.metadata.annotations:
            yield PodView(pod.replaced(metadata=pod.metadata.replaced(name=f"{pod.name}-{copy}", uid=None)))
