"""Manifests of GPUs as the DRA drivers of NVIDIA, AMD and Intel publish them, and of pods that claim them."""

from __future__ import annotations

API = "resource.k8s.io/v1"
NVIDIA, AMD, INTEL = "gpu.nvidia.com", "gpu.amd.com", "gpu.intel.com"
MODELS = {NVIDIA: "NVIDIA A100-SXM4-40GB", AMD: "AMD_Instinct_MI300X", INTEL: "Flex 170"}
_ATTRIBUTES = {
    NVIDIA: {"type": "gpu", "productName": MODELS[NVIDIA], "brand": "Nvidia"},
    AMD: {"type": "amdgpu", "productName": MODELS[AMD], "family": "AI"},
    INTEL: {"type": "gpu", "model": MODELS[INTEL], "family": "Data Center Flex"},
}

SPY = '''
import json
from pathlib import Path

from ksched.framework import BestOnlyNormalizer


class Spy:
    """Packs GPUs, and appends what it sees to a file."""

    name = "Spy"
    normalizer = BestOnlyNormalizer()

    def pre_filter(self, cycle, pod):
        nodes = cycle.cluster
        seen = {"pod": pod.name, "gpus": pod.gpu and pod.gpu.count}
        seen["count"] = dict(zip(nodes.names.tolist(), nodes.devices.count.tolist()))
        seen["free"] = dict(zip(nodes.names.tolist(), nodes.devices.wholly_free.tolist()))
        with Path(LOG).open("a") as log:
            print(json.dumps(seen), file=log)

    def score(self, cycle, pod, nodes):
        return -nodes.devices.wholly_free
'''


def gpu(name: str, driver: str = NVIDIA, **fields) -> dict:
    attributes = {key: {"string": value} for key, value in _ATTRIBUTES.get(driver, {}).items()}
    return {"name": name, "attributes": attributes, "capacity": {"memory": {"value": "40Gi"}}, **fields}


def gpu_slice(node: str, devices: int | list[dict], driver: str = NVIDIA, generation: int = 1) -> dict:
    if isinstance(devices, int):
        devices = [gpu(f"gpu-{number}", driver) for number in range(devices)]
    pool = {"name": node, "generation": generation, "resourceSliceCount": 1}
    spec = {"driver": driver, "nodeName": node, "pool": pool, "devices": devices}
    return {"apiVersion": API, "kind": "ResourceSlice", "metadata": {"name": f"{node}-{generation}"}, "spec": spec}


def device_class(driver: str = NVIDIA, name: str | None = None, of_type: str = "gpu") -> dict:
    expression = f"device.driver == '{driver}'"
    if driver == NVIDIA:
        expression += f" && device.attributes['{driver}'].type == '{of_type}'"
    spec = {"selectors": [{"cel": {"expression": expression}}]}
    return {"apiVersion": API, "kind": "DeviceClass", "metadata": {"name": name or driver}, "spec": spec}


def _claim_spec(count: int, class_name: str, **request) -> dict:
    exactly = {"deviceClassName": class_name, "count": count, **request}
    return {"devices": {"requests": [{"name": "gpu", "exactly": exactly}]}}


def claim(name: str, count: int = 1, class_name: str = NVIDIA, **request) -> dict:
    metadata = {"name": name, "namespace": "default"}
    spec = _claim_spec(count, class_name, **request)
    return {"apiVersion": API, "kind": "ResourceClaim", "metadata": metadata, "spec": spec}


def template(name: str, count: int = 1, class_name: str = NVIDIA, **request) -> dict:
    whole = claim(name, count, class_name, **request)
    return whole | {"kind": "ResourceClaimTemplate", "spec": {"spec": whole["spec"]}}


def claiming_pod(name: str, *, template: str | None = None, claim: str | None = None, **spec) -> dict:
    source = {"resourceClaimTemplateName": template} if template else {"resourceClaimName": claim}
    container = {"name": "c", "image": "x", "resources": {"requests": {"cpu": "1"}, "claims": [{"name": "gpu"}]}}
    spec = {"containers": [container], "resourceClaims": [{"name": "gpu", **source}], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default"}, "spec": spec}
