"""Convert Kubernetes nodes, and their changes, to rows of the tables ``nodes`` and ``node_events``."""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from typing import Any

from ksched.objects import Node
from ksched.objects.gpu import GPU_RESOURCES, node_devices
from ksched.objects.machinery.meta import condition_of
from ksched.objects.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, amounts
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.traces.kubernetes.reduction import Json, at, canonical, picked, reduced_annotations
from ksched.traces.replaying.nodes import CORDON_TAINT
from ksched.traces.schema import NodeEventKind

_CONDITION_TAINTS = tuple(
    f"node.kubernetes.io/{name}"
    for name in ("not-ready", "unreachable", "disk-pressure", "memory-pressure", "pid-pressure", "network-unavailable")
)


def usable_node(node: Node) -> Node:
    """Cordon a node that is not ready or is under pressure, since a replay's kubelet would clear its taints."""
    ready = condition_of(node.status.conditions, "Ready")
    taints = tuple(taint for taint in node.spec.taints if taint.key not in _CONDITION_TAINTS)
    if len(taints) == len(node.spec.taints) and (ready is None or ready.status == "True"):
        return node
    return node.replaced(spec=node.spec.replaced(taints=taints, unschedulable=True))


def extended_resources(sizes: Mapping[str, int]) -> list[Json] | None:
    """List the resources that have no column of their own."""
    own = (CPU, MEMORY, EPHEMERAL_STORAGE, PODS, *GPU_RESOURCES)
    return [{"name": name, "qty": float(value)} for name, value in sizes.items() if name not in own and value] or None


def _allocatable(node: Node) -> dict[str, int]:
    status = node.status
    return amounts(status.allocatable or status.capacity)


def _reserved(node: Node) -> dict[str, int]:
    """Return the CPU and memory of a node's capacity that are not allocatable."""
    usable, capacity = _allocatable(node), amounts(node.status.capacity)
    return {
        name: capacity[name] - usable[name] for name in (CPU, MEMORY) if 0 < usable.get(name, 0) < capacity.get(name, 0)
    }


def node_sizes(node: Node) -> Json:
    """Return a node's columns in a node list, as :func:`ksched.traces.from_jobs` takes it."""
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


def node_extras(node: Node) -> Json:
    """Return a node's columns ``extended``, ``labels`` and ``taints``. A cordon is a taint."""
    taints = [{key: taint.to_dict().get(key) for key in ("key", "value", "effect")} for taint in node.spec.taints]
    if node.spec.unschedulable and CORDON_TAINT not in [taint["key"] for taint in taints]:
        taints.append({"key": CORDON_TAINT, "value": None, "effect": "NoSchedule"})
    labels = [(key, value) for key, value in sorted(node.metadata.labels.items()) if key != HOSTNAME_LABEL]
    return {"extended": extended_resources(_allocatable(node)), "labels": labels or None, "taints": taints or None}


def node_details(node: Node, images: Container[str], csi_node: Json | None, more: Json) -> str:
    """Return a node's column ``details``, with those of its images that are among ``images``, and ``more`` keys."""
    status, hostname = node.status, node.metadata.labels.get(HOSTNAME_LABEL)
    used = [
        {"names": [n for n in image.names if n in images], "sizeBytes": image.size_bytes} for image in status.images
    ]
    drivers = at(csi_node, "spec.drivers") or ()
    details = {
        "hostname": None if hostname == node.name else hostname,
        "annotations": reduced_annotations(node.metadata.annotations),
        "gpuResource": next((name for name in GPU_RESOURCES if _allocatable(node).get(name)), None),
        "reserved": _reserved(node),
        "kubeletVersion": status.node_info and status.node_info.kubelet_version,
        "images": [image for image in used if image["names"]],
        "declaredFeatures": list(status.declared_features),
        "csiDrivers": [picked(driver, ("name", "topologyKeys", "allocatable")) for driver in drivers],
    }
    return canonical(picked(details, details) | more)


def node_differences(old: Node, new: Node) -> Iterator[dict[str, Any]]:
    """Yield the ``node_events`` that turn one state of a node into the next."""
    before, after = node_sizes(old), node_sizes(new)
    if any(before[name] != after[name] for name in ("cpu", "memory", "gpu")):
        sizes = {"cpu_milli": after["cpu"], "memory_b": after["memory"], "gpu_count": after["gpu"]}
        yield {"kind": NodeEventKind.UPDATE, **sizes}
    extras = node_extras(old), node_extras(new)
    labels = [dict(extra["labels"] or ()) for extra in extras]
    taints = [{f"{t['key']}:{t['effect']}": t["value"] or "" for t in extra["taints"] or ()} for extra in extras]
    for (before, after), added, removed in (
        (labels, NodeEventKind.ATTR_SET, NodeEventKind.ATTR_DEL),
        (taints, NodeEventKind.TAINT, NodeEventKind.UNTAINT),
    ):
        yield from ({"kind": added, "key": k, "value": v} for k, v in after.items() if before.get(k) != v)
        yield from ({"kind": removed, "key": key} for key in before if key not in after)
