"""GPU requests of pods, devices of nodes, and device assignments of bound pods.

Two conventions are understood. ``alibabacloud.com/gpu-milli`` (Alibaba's GPU sharing, as in the openb trace) counts
thousandths of one device: below 1000 a pod shares one device, a multiple of 1000 takes whole devices.
``nvidia.com/gpu`` and ``amd.com/gpu`` (device plugins) count whole devices. A pod that asks for whole devices shares
none of them.
"""

from __future__ import annotations

import re
from collections.abc import Container, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from ksched.errors import InputError
from ksched.objects.resources import amount, pod_requests

if TYPE_CHECKING:
    from ksched.objects.core.node import Node
    from ksched.objects.core.pod import Pod, PodSpec

GPU_MILLI: Final = "alibabacloud.com/gpu-milli"
NVIDIA_GPU: Final = "nvidia.com/gpu"
WHOLE_GPU_RESOURCES: Final = (NVIDIA_GPU, "amd.com/gpu")
ANY_GPU: Final = "gpu"
"""The name by which plugins read whole GPUs of any vendor."""
GPU_RESOURCES: Final = (GPU_MILLI, *WHOLE_GPU_RESOURCES)
MODEL_LABEL: Final = "alibabacloud.com/gpu-card-model"
MODEL_LABELS: Final = (MODEL_LABEL, "nvidia.com/gpu.product", "amd.com/gpu.product-name")
GPU_INDEX_ANNOTATION: Final = "alibabacloud.com/gpu-index"
MILLI_PER_GPU: Final = 1000
CLAIMABLE_GPUS_LABEL: Final = "ksched.dev/claimable-gpus"
"""Label with the number of a node's GPUs that are offered through claims instead of as a resource."""
CLAIMED_GPU_MILLI: Final = ".gpu-milli.ksched.dev"
"""Name suffix of GPU claim templates. The prefix is the equivalent gpu-milli request."""
_ACCELERATOR = re.compile(r".+/(v?gpu|gpu-milli|mig-\d.*|neuron(core|device)?|gaudi|tpu|npu|fpga|i915|xe|Ascend\d\w*)")


def is_accelerator(resource: str) -> bool:
    """Return whether a name is that of a device plugin's GPUs or other accelerators, of any vendor."""
    return _ACCELERATOR.fullmatch(resource) is not None


def means_whole_gpus(name: str, resources: Container[str]) -> bool:
    """Return whether a plugin that reads ``name`` gets a count of devices from objects with these ``resources``.

    ``gpu`` counts the devices under any name. ``nvidia.com/gpu`` also counts those that are written in thousandths, as
    all imported tables have them, but not those of another vendor. A resource of that very name has precedence.
    """
    if name in resources:
        return False
    if name == NVIDIA_GPU:
        return GPU_MILLI in resources
    return name == ANY_GPU


@dataclass(frozen=True, slots=True)
class GpuRequest:
    """``count`` devices with ``milli`` thousandths of each; count is 1 when milli is below 1000."""

    count: int
    milli: int

    @property
    def total_milli(self) -> int:
        """Thousandths over all devices."""
        return self.count * self.milli


@dataclass(frozen=True, slots=True)
class NodeDevices:
    """``count`` equal devices of ``model`` ("" unknown) with ``memory_b`` bytes each (0 unknown)."""

    count: int
    model: str
    memory_b: int


def allowed_models(spec: PodSpec) -> tuple[str, ...]:
    """Return the device models that required node affinity allows, in its order; () allows any."""
    required = spec.required_nodes
    models: list[str] = []
    for term in required.node_selector_terms if required else ():
        named = [r for r in term.match_expressions if r.key in MODEL_LABELS and r.operator == "In"]
        if not named:
            return ()  # terms are alternatives
        models += named[0].values
    return tuple(models)


_AMOUNT: Final = re.compile(r"[0-9]{1,9}", re.ASCII)
_INDEX: Final = re.compile(r"[0-9]{1,4}", re.ASCII)
_MEBIBYTES: Final = re.compile(r"[0-9]{1,12}", re.ASCII)
_BYTES: Final = re.compile(r"([0-9]{1,15})(Ki|Mi|Gi|Ti|KiB|MiB|GiB|TiB)?", re.ASCII)


def gpu_request(spec: PodSpec) -> GpuRequest | None:
    """Return the pod's GPU request or None. Raise InputError for an amount that no set of devices can provide.

    The amount is the effective request (:func:`ksched.objects.resources.pod_requests`), or what its claims are for.
    """
    requests = pod_requests(spec)
    asked = [name for name in GPU_RESOURCES if requests.get(name, 0) > 0]
    if spec.resource_claims and not asked and (claimed := _claimed_milli(spec)):
        requests, asked = {GPU_MILLI: claimed}, [GPU_MILLI]
    if not asked:
        return None
    if len(asked) > 1:
        raise InputError(f"a pod asks for GPUs in one way only, not by {' and '.join(asked)} at once")
    value = requests[asked[0]]
    if asked[0] != GPU_MILLI:
        return GpuRequest(value, MILLI_PER_GPU)
    if value < MILLI_PER_GPU:
        return GpuRequest(1, value)
    if value % MILLI_PER_GPU:
        raise InputError(
            f"{GPU_MILLI}: {value} is neither below 1000 (a share of one device) nor a multiple of 1000 (whole devices)"
        )
    return GpuRequest(value // MILLI_PER_GPU, MILLI_PER_GPU)


def _claimed_milli(spec: PodSpec) -> int:
    templates = [claim.resource_claim_template_name or "" for claim in spec.resource_claims]
    amounts = [
        name.removesuffix(CLAIMED_GPU_MILLI).rpartition(".")[2] for name in templates if CLAIMED_GPU_MILLI in name
    ]
    return sum(int(text) for text in amounts if _AMOUNT.fullmatch(text))


def node_devices(node: Node) -> NodeDevices:
    """Return the node's devices from allocatable and labels; count 0 when it has none.

    A node advertises GPUs one way: gpu-milli (1000 per device) wins over whole-device resources, those over its label
    for GPUs that are claimed.
    """
    allocatable = node.status.allocatable or node.status.capacity
    labels = node.metadata.labels
    count = 0
    if GPU_MILLI in allocatable:
        count = amount(GPU_MILLI, allocatable[GPU_MILLI]) // MILLI_PER_GPU
    else:
        for name in WHOLE_GPU_RESOURCES:
            if name in allocatable:
                count = amount(name, allocatable[name])
                break
        else:
            claimable = labels.get(CLAIMABLE_GPUS_LABEL, "")
            count = int(claimable) if _INDEX.fullmatch(claimable) else 0
    if count <= 0:
        return NodeDevices(0, "", 0)
    model = next((labels[key] for key in MODEL_LABELS if key in labels), "")
    memory = _memory(labels.get("nvidia.com/gpu.memory", ""), labels.get("alibabacloud.com/gpu-card-memory", ""))
    return NodeDevices(count, model, memory)


@lru_cache(maxsize=1024)
def _memory(mebibytes: str, size: str) -> int:
    """Return bytes per device from NVIDIA's label (MiB) or Alibaba's (bytes, with an optional suffix)."""
    if _MEBIBYTES.fullmatch(mebibytes):
        return int(mebibytes) * 1024 * 1024
    shape = _BYTES.fullmatch(size)
    if shape is None:
        return 0
    factor: int = 1024 ** " KMGT".index((shape[2] or " ")[0])
    return int(shape[1]) * factor


def device_indices(pod: Pod) -> tuple[int, ...]:
    """Return the sorted device indices of a bound pod, or () without the annotation.

    The annotation lists indices joined by ``-``, as Alibaba's GPU-sharing scheduler writes it: ``"2"``, ``"0-3"``
    (devices 0 and 3, not a range), ``"0-1-2-3"``.
    """
    text = pod.metadata.annotations.get(GPU_INDEX_ANNOTATION, "")
    return parse_indices(text, where=f"{pod.key}: annotation {GPU_INDEX_ANNOTATION}") if text else ()


def parse_indices(text: str, *, where: str | None = None) -> tuple[int, ...]:
    """Parse device indices such as ``"0-3"`` (0 and 3). Raise InputError if malformed or repeated."""
    parts = text.split("-")
    if not all(_INDEX.fullmatch(part) for part in parts):
        raise InputError(
            f"{text!r} is not a list of device indices", where=where, hint='join indices by "-": "0" or "0-2-3"'
        )
    indices = sorted(int(part) for part in parts)
    if len(set(indices)) != len(indices):
        raise InputError(f"{text!r} names a device twice", where=where)
    return tuple(indices)


def device_annotations(indices: Sequence[int] | None) -> dict[str, str]:
    """Return the annotations that binding adds to a pod that takes these devices."""
    if not indices:
        return {}
    return {GPU_INDEX_ANNOTATION: _in_order(tuple(indices))}


@lru_cache(maxsize=1024)  # of a few devices there are few choices
def _in_order(indices: tuple[int, ...]) -> str:
    return "-".join(map(str, sorted(indices)))
