"""The GPUs among the devices that drivers publish for dynamic resource allocation.

Upstream: cmd/gpu-kubelet-plugin/deviceinfo.go of kubernetes-sigs/dra-driver-nvidia-gpu,
cmd/gpu-kubeletplugin/deviceinfo.go of ROCm/k8s-gpu-dra-driver, and cmd/kubelet-gpu-plugin/node_state.go of
intel/intel-resource-drivers-for-kubernetes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from ksched.objects.apis.devices import Device, DeviceSubRequest
from ksched.objects.gpu import MILLI_PER_GPU

_NANOS: Final = 10**9
_GPU_WORD: Final = re.compile(r"gpu|(?<![a-z])mig(?![a-z])")


class GpuDriver(NamedTuple):
    """How a driver describes a GPU. Its memory is the capacity ``memory``."""

    model_attribute: str
    gpu_type: str | None = None
    """The attribute ``type`` of a GPU, if the driver's device class of GPUs leaves out other types."""


GPU_DRIVERS: Final[Mapping[str, GpuDriver]] = {
    "gpu.nvidia.com": GpuDriver("productName", gpu_type="gpu"),
    "gpu.amd.com": GpuDriver("productName"),
    "gpu.intel.com": GpuDriver("model"),
}
"""By the driver's name, which is also that of its device class."""
OWN_GPU_DRIVER: Final = "gpu.ksched.dev"
"""The driver and class of the GPUs that a replay offers as claims. Labels and specs name those, and pods hold them."""


def is_gpu(driver: str, device: Device) -> bool:
    """Return whether a device counts as a GPU: NVIDIA's MIG instances do not, AMD's partitions and Intel's VFs do."""
    if driver not in GPU_DRIVERS:
        return False
    gpu_type = GPU_DRIVERS[driver].gpu_type
    return gpu_type is None or device_type(driver, device) in (gpu_type, "")


def suggests_gpus(name: str) -> bool:
    """Return whether the name of a driver, device class or resource is probably one of GPUs."""
    return _GPU_WORD.search(name) is not None


def device_type(driver: str, device: Device) -> str:
    """Return a device's attribute ``type``; "" if it has none."""
    return _text(driver, device, "type")


def gpu_model(driver: str, device: Device) -> str:
    """Return the model of a GPU; "" if it is unknown."""
    return _text(driver, device, GPU_DRIVERS[driver].model_attribute)


def _text(driver: str, device: Device, name: str) -> str:
    attribute = device.attributes.get(name) or device.attributes.get(f"{driver}/{name}")
    return (attribute and attribute.string) or ""


def gpu_memory(driver: str, device: Device) -> int:
    """Return the memory of a GPU in bytes; 0 if it is unknown."""
    memory = device.capacity.get("memory") or device.capacity.get(f"{driver}/memory")
    if memory is None or memory.value is None:
        return 0
    return min(max(memory.value.nano // _NANOS, 0), 1 << 62)


def consumed_milli(device: Device, consumed: Mapping[str, int]) -> int:
    """Return the largest share that amounts, in nanos, take of a capacity of a device; at least one thousandth."""
    milli = 1
    for name, capacity in device.capacity.items():
        if capacity.value is not None and capacity.value.nano > 0:
            milli = max(milli, consumed.get(name, 0) * MILLI_PER_GPU // capacity.value.nano)
    return min(milli, MILLI_PER_GPU)


def requested_milli(device: Device, request: DeviceSubRequest) -> int:
    """Return the thousandths of a device that a request takes, before the driver's policy rounds them up."""
    if not device.allow_multiple_allocations:
        return MILLI_PER_GPU
    asked = request.capacity.requests if request.capacity is not None else {}
    consumed = {}
    for name, capacity in device.capacity.items():
        policy = capacity.request_policy
        if name in asked:
            consumed[name] = asked[name].nano
        elif policy is not None and policy.default is not None:
            consumed[name] = policy.default.nano
        elif capacity.value is not None:
            consumed[name] = capacity.value.nano
    return consumed_milli(device, consumed)
