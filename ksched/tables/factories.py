"""Node and pod factories for tests.

They go through the same parsing and defaulting as a manifest, so a test cannot build what a user could not.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ksched.objects import Node, Pod, default, parse
from ksched.objects.core.tolerations import parse_taint, parse_toleration
from ksched.objects.gpu import GPU_MILLI, MODEL_LABEL
from ksched.objects.node_labels import with_well_known_labels
from ksched.objects.resources import is_extended
from ksched.objects.wellknown import PRICE_ANNOTATION
from ksched.tables import NodeTable, PodView

Amount = str | int | float


def make_node(
    name: str,
    *,
    cpu: Amount | None = 4,
    memory: Amount | None = "16Gi",
    pods: Amount | None = 110,
    gpus: int = 0,
    gpu_model: str = "T4",
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
    taints: Iterable[str] = (),
    unschedulable: bool = False,
    images: Mapping[str, int] | None = None,
    resources: Mapping[str, Amount] | None = None,
    price: float | None = None,
) -> Node:
    """Create a Node. An amount of None omits the resource.

    Args:
        name: Its name.
        cpu: Allocatable CPU, as a number or a quantity.
        memory: Allocatable memory.
        pods: The most pods that it runs.
        gpus: The number of GPUs.
        gpu_model: Their model.
        labels: Labels that add to or override the hostname, operating system and architecture.
        annotations: Its annotations.
        taints: Taints in kubectl's syntax: "key=value:NoSchedule", "key:NoExecute".
        unschedulable: Whether it is cordoned.
        images: The size in bytes of each image on it.
        resources: Other allocatable resources.
        price: Its hourly price.

    Returns:
        The node.

    Raises:
        InputError: A quantity is malformed.

    Examples:
        >>> ksched.testing.make_node("a", taints=["gpu:NoSchedule"]).spec.taints[0].effect
        'NoSchedule'
    """
    amounts: dict[str, Amount | None] = {"cpu": cpu, "memory": memory, "pods": pods, **(resources or {})}
    all_labels = with_well_known_labels(labels or {}, name)
    if gpus:
        amounts[GPU_MILLI] = 1000 * gpus
        all_labels.setdefault(MODEL_LABEL, gpu_model)
    status: dict[str, Any] = {"allocatable": {r: str(a) for r, a in amounts.items() if a is not None}}
    if images:
        status["images"] = [{"names": [image], "sizeBytes": size} for image, size in images.items()]
    spec: dict[str, Any] = {}
    if taints:
        spec["taints"] = [parse_taint(text) for text in taints]
    if unschedulable:
        spec["unschedulable"] = True
    metadata = {"name": name, "labels": all_labels}
    if price is not None:
        annotations = {**(annotations or {}), PRICE_ANNOTATION: str(price)}
    if annotations:
        metadata["annotations"] = dict(annotations)
    node = _parse({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec, "status": status})
    assert isinstance(node, Node)
    return node


def make_pod(
    name: str = "pod",
    *,
    namespace: str = "default",
    cpu: Amount | None = None,
    memory: Amount | None = None,
    gpu_milli: int | None = None,
    requests: Mapping[str, Amount] | None = None,
    limits: Mapping[str, Amount] | None = None,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
    tolerations: Iterable[str] = (),
    node_selector: Mapping[str, str] | None = None,
    affinity: Mapping[str, Any] | None = None,
    host_ports: Iterable[int] = (),
    images: Iterable[str] = ("app:1",),
    priority: int | None = None,
    node_name: str | None = None,
    **spec: Any,
) -> Pod:
    """Create a Pod. Requests belong to its first container, and None omits one.

    Args:
        name: Its name.
        namespace: Its namespace.
        cpu: The CPU request, as a number or a quantity.
        memory: The memory request.
        gpu_milli: The GPU request, in thousandths of a GPU.
        requests: Other requests.
        limits: The limits of its first container.
        labels: Its labels.
        annotations: Its annotations.
        tolerations: "key=value:Effect" or "key:Effect" (operator Exists). Omit ":Effect" for all effects; "*" tolerates
            everything.
        node_selector: Labels that its node must have.
        affinity: As in a manifest; see :func:`node_affinity`.
        host_ports: The host ports of its first container.
        images: One image per container.
        priority: Its priority.
        node_name: The node that it is bound to.
        **spec: Other fields of the spec, as in a manifest (camelCase).

    Returns:
        The pod.

    Raises:
        InputError: A field is malformed.

    Examples:
        >>> ksched.testing.make_pod("web", cpu="500m", schedulerName="mine").spec.scheduler_name
        'mine'
    """
    asked = {"cpu": cpu, "memory": memory, GPU_MILLI: gpu_milli, **(requests or {})}
    containers: list[dict[str, Any]] = [{"name": f"c{i}", "image": image} for i, image in enumerate(images)]
    amounts = {name: str(amount) for name, amount in asked.items() if amount is not None}
    capped = {name: amount for name, amount in amounts.items() if is_extended(name)}  # the api-server requires them
    capped |= {name: str(amount) for name, amount in (limits or {}).items()}
    containers[0]["resources"] = {"requests": amounts} | ({"limits": capped} if capped else {})
    ports = [{"containerPort": port, "hostPort": port} for port in host_ports]
    if ports:
        containers[0]["ports"] = ports
    optional = {
        "tolerations": [parse_toleration(text) for text in tolerations],
        "nodeSelector": dict(node_selector or {}),
        "affinity": affinity,
        "priority": priority,
        "nodeName": node_name,
    }
    body = {"containers": containers, **{k: v for k, v in optional.items() if v not in (None, [], {})}, **spec}
    metadata = {
        "name": name,
        "namespace": namespace,
        "uid": f"{namespace}/{name}",
        "labels": dict(labels or {}),
        "annotations": dict(annotations or {}),
    }
    pod = _parse({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": body})
    assert isinstance(pod, Pod)
    return pod


def make_table(nodes: Iterable[Node], placed: Iterable[tuple[Pod, str]] = ()) -> NodeTable:
    """Create a node table.

    Args:
        nodes: The nodes, one per row.
        placed: Running pods, as (pod, node name) pairs.

    Returns:
        The table. Plugins read it through a :class:`NodeView`.

    Examples:
        >>> from ksched.testing import make_node, make_pod, make_table
        >>> table = make_table([make_node("a"), make_node("b")], [(make_pod(cpu=1), "a")])
        >>> ksched.tables.NodeView(table).free("cpu").tolist()
        [3000, 4000]
    """
    table = NodeTable()
    for node in nodes:
        table.add_node(node)
    for pod, node_name in placed:
        table.add_pod(PodView(pod), node_name)
    return table


def node_affinity(
    *required: Mapping[str, Any], preferred: Iterable[tuple[int, Mapping[str, Any]]] = ()
) -> dict[str, Any]:
    """Build a pod's node affinity from node selector terms (see :func:`term`).

    Args:
        *required: Terms of which a node must match at least one.
        preferred: (weight, term) pairs.

    Returns:
        The ``affinity`` of a pod spec, as in a manifest.

    Examples:
        >>> from ksched.testing import node_affinity, term
        >>> list(node_affinity(term("disk In ssd"))["nodeAffinity"])
        ['requiredDuringSchedulingIgnoredDuringExecution']
    """
    rules: dict[str, Any] = {}
    if required:
        rules["requiredDuringSchedulingIgnoredDuringExecution"] = {
            "nodeSelectorTerms": [dict(term) for term in required]
        }
    weighted = [{"weight": weight, "preference": dict(term)} for weight, term in preferred]
    if weighted:
        rules["preferredDuringSchedulingIgnoredDuringExecution"] = weighted
    return {"nodeAffinity": rules}


def term(*expressions: str, fields: Iterable[str] = ()) -> dict[str, Any]:
    """Build a node selector term.

    Args:
        *expressions: Requirements on labels, such as "key In a,b", "key NotIn a", "key Exists" or "key Gt 3".
        fields: Requirements on fields, in the same syntax.

    Returns:
        The term, as in a manifest.

    Examples:
        >>> ksched.testing.term("zone In a,b")
        {'matchExpressions': [{'key': 'zone', 'operator': 'In', 'values': ['a', 'b']}]}
    """
    out: dict[str, Any] = {}
    if expressions:
        out["matchExpressions"] = [_requirement(text) for text in expressions]
    wanted = [_requirement(text) for text in fields]
    if wanted:
        out["matchFields"] = wanted
    return out


def _requirement(text: str) -> dict[str, Any]:
    key, operator, *values = text.split(" ", 2)
    requirement: dict[str, Any] = {"key": key, "operator": operator}
    if values:
        requirement["values"] = values[0].split(",")
    return requirement


def _parse(manifest: Mapping[str, Any]) -> Any:
    return default(parse(manifest, where="make"))
