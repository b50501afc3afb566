"""Express a trace's GPUs through dynamic resource allocation.

Each GPU is a device with a model and memory. A pod's claim template asks for a share of its capacity or for whole
devices, and selects the allowed models.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any
from zlib import crc32

from ksched.objects import KubeObject, Node, NodeDevices
from ksched.objects.apis.devices import DeviceClass, ResourceClaimTemplate, ResourceSlice
from ksched.objects.gpu import CLAIMABLE_GPUS_LABEL, CLAIMED_GPU_MILLI, GPU_RESOURCES, MILLI_PER_GPU, node_devices
from ksched.objects.gpu_drivers import OWN_GPU_DRIVER as DRIVER
from ksched.objects.wellknown import DEFAULT_NAMESPACE

GPU_CLAIM = "gpu"
"""The name of the claim within a pod."""
_MILLI = "milli"
"""The device capacity that shares consume."""


@lru_cache(maxsize=1024)
def gpu_template(count: int, milli: int, models: tuple[str, ...]) -> ResourceClaimTemplate:
    """Build the claim template for ``count`` GPUs, ``milli`` thousandths each, of one of ``models`` (empty: any).

    Its name holds the total thousandths, which :func:`ksched.objects.gpu.gpu_request` reads.
    """
    request: dict[str, Any] = {"deviceClassName": DRIVER, "count": count}
    if milli < MILLI_PER_GPU:
        request["capacity"] = {"requests": {_MILLI: str(milli)}}
    kind = "any"
    if models:
        wanted = json.dumps(models)
        request["selectors"] = [{"cel": {"expression": f"device.attributes['{DRIVER}'].model in {wanted}"}}]
        kind = f"model-{crc32(wanted.encode()):08x}"
    metadata = {"name": f"{kind}.{count * milli}{CLAIMED_GPU_MILLI}", "namespace": DEFAULT_NAMESPACE}
    devices = {"requests": [{"name": GPU_CLAIM, "exactly": request}]}
    return ResourceClaimTemplate.model_validate({"metadata": metadata, "spec": {"spec": {"devices": devices}}})


def claimable(nodes: Iterable[Node], templates: Sequence[ResourceClaimTemplate]) -> list[KubeObject]:
    """Return ``nodes`` with their GPUs as devices instead of resources, and the other objects that claims need."""
    objects: list[KubeObject] = [DeviceClass.model_validate({"metadata": {"name": DRIVER}}), *templates]
    for node in nodes:
        objects += claimable_node(node, templates)
    return objects


def claimable_node(node: Node, templates: Sequence[ResourceClaimTemplate]) -> tuple[KubeObject, ...]:
    """Return the node without its GPU resource, and its ResourceSlice. GPUs are shareable if a template needs that."""
    gpus = node_devices(node)
    if not gpus.count:
        return (node,)
    requests = [request.exactly for template in templates for request in template.spec.spec.devices.requests]
    shared = any(request is not None and request.capacity for request in requests)
    return _without_resource(node, gpus), _slice(node.name, gpus, shared=shared)


def _without_resource(node: Node, gpus: NodeDevices) -> Node:
    left = {name: value for name, value in node.status.allocatable.items() if name not in GPU_RESOURCES}
    metadata = node.metadata.replaced(labels=node.metadata.labels | {CLAIMABLE_GPUS_LABEL: str(gpus.count)})
    return node.replaced(metadata=metadata, status=node.status.replaced(allocatable=left, capacity=left))


def _slice(node: str, gpus: NodeDevices, *, shared: bool) -> ResourceSlice:
    """Build the node's ResourceSlice."""
    capacity: dict[str, Any] = {}
    if gpus.memory_b:
        # A claim that asks for no memory takes none: shares are counted in thousandths alone.
        capacity["memory"] = {"value": str(gpus.memory_b), "requestPolicy": {"default": "0"}}
    if shared:
        capacity[_MILLI] = {"value": str(MILLI_PER_GPU)}
    device = {"attributes": {"model": {"string": gpus.model}}, "capacity": capacity, "allowMultipleAllocations": shared}
    spec = {
        "driver": DRIVER,
        "nodeName": node,
        "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": f"gpu-{index}", **device} for index in range(gpus.count)],
    }
    return ResourceSlice.model_validate({"metadata": {"name": f"{node}-{DRIVER}"}, "spec": spec})
