"""The labels that follow from an instance type, as Karpenter's providers for AWS and Azure set them."""

from __future__ import annotations

import re

from ksched.objects.gpu import MODEL_LABEL
from ksched.objects.node_labels import GPU_MEMORY_LABEL, PLATFORM_LABEL
from ksched.objects.wellknown import ARCH_LABEL, CAPACITY_TYPE_LABEL, INSTANCE_TYPE_LABEL
from ksched.traces.kubernetes.vendor_labels import SPOT_NODE

_AWS = ("karpenter.k8s.aws/instance-", "eks.amazonaws.com/instance-", "karpenter.kwok.sh/instance-")
_AZURE = "karpenter.azure.com/sku-"
_AWS_NAME = re.compile(
    r"(?P<family>(?P<category>[a-z]+)(?:-\d+tb)?(?P<generation>\d+)(?P<options>[\w-]*))\.(?P<size>[\w-]+)"
)
_AZURE_NAME = re.compile(r"Standard_(?P<family>[A-Z])[A-Z]*\d+(?:-\d+)?(?P<options>[a-z]*)\w*?(?:_v(?P<version>\d+))?")
_AZURE_PARTS = re.compile(r"standard_(?P<series>[a-z]+)(?P<size>\d[a-z\d-]*)(?P<hardware>\w*?)(?P<version>_v\d+)?")
_GOOGLE_NAME = re.compile(r"(?P<series>[a-z]\d[a-z]?)-(standard|high|ultra|mega|custom|micro|small|medium)[\w-]*")
_GOOGLE_SERIES = {
    "arm64": "t2a c4a n4a a4x",
    "amd64": "e2 n1 n2 n2d n4 n4d t2d c2 c2d c3 c3d c4 c4d h3 m1 m2 m3 m4 z3 a2 a3 g2",
}
OF_GPUS = (*(f"{prefix}gpu-" for prefix in (*_AWS, _AZURE)), "nvidia.com/gpu.", MODEL_LABEL, GPU_MEMORY_LABEL)
OF_ACCELERATORS = tuple(f"{prefix}accelerator-" for prefix in _AWS)
LOCAL_DISK_LABELS = tuple(f"{prefix}local-nvme" for prefix in _AWS)
ARCHITECTURE_LABELS = (ARCH_LABEL, "beta.kubernetes.io/arch")
_OF_TYPE = (
    *(*_AWS, _AZURE, "kubernetes.azure.com/sku-", "nvidia.com/gpu.", "feature.node.kubernetes.io/"),
    *("beta.kubernetes.io/instance-type", "beta.kubernetes.io/arch"),
    *(INSTANCE_TYPE_LABEL, ARCH_LABEL, MODEL_LABEL, GPU_MEMORY_LABEL, PLATFORM_LABEL),
)
_OF_CAPACITY_TYPE = frozenset({CAPACITY_TYPE_LABEL, *dict(SPOT_NODE)})
_OF_PROVIDER = re.compile(r"(karpenter\.[\w.]+|([\w.]+\.)?(kubernetes\.io|k8s\.aws|amazonaws\.com|azure\.com))/.*")


def describes_type(key: str) -> bool:
    """Return whether all machines of an instance type share a label."""
    return key.startswith(_OF_TYPE)


def describes_zone(key: str) -> bool:
    """Return whether a label names a zone, as those of storage drivers do too."""
    return key.endswith(("/zone", "/zone-id"))


def describes_offering(key: str) -> bool:
    """Return whether a label follows from what is bought, and not from its NodePool."""
    return describes_type(key) or describes_zone(key) or key in _OF_CAPACITY_TYPE


def is_set_by_provider(key: str) -> bool:
    """Return whether a label is Kubernetes' or a cloud's. Karpenter itself sets any other that a NodePool requires."""
    return bool(_OF_PROVIDER.fullmatch(key))


def provider_spelling(name: str) -> str:
    """Write a type of AWS, Azure or Google in the letter case of its nodes' labels. Any other name stays."""
    lower = name.lower()
    if _AWS_NAME.fullmatch(lower) or _GOOGLE_NAME.fullmatch(lower):
        return lower
    parts = _AZURE_PARTS.fullmatch(lower)
    if parts is None:
        return name
    start = f"Standard_{parts['series'].upper()}{parts['size']}"
    version = parts["version"] or ""
    if name.startswith(start) and name.endswith(version):  # what lies between follows no rule
        return name
    return start + parts["hardware"].upper() + version


def labels_of_type(name: str, *, cores: int, memory_mib: int, gpus: int) -> dict[str, str]:
    """Derive a type's labels from its name and its nominal size, in which 0 means none or unknown."""
    name = provider_spelling(name)
    sizes = {"cpu": cores, "memory": memory_mib, "gpu-count": gpus}
    labels = {prefix + key: str(size) for prefix in (*_AWS, _AZURE) for key, size in sizes.items() if size}
    if parts := _AWS_NAME.fullmatch(name):
        labels |= {prefix + key: parts[key] for prefix in _AWS for key in ("family", "category", "generation", "size")}
    elif parts := _AZURE_NAME.fullmatch(name):
        labels |= {
            f"{_AZURE}name": name,
            f"{_AZURE}family": parts["family"],
            f"{_AZURE}version": parts["version"] or "1",
        }
    if architecture := architecture_of(name):
        labels[ARCH_LABEL] = architecture
    return labels


def architecture_of(name: str) -> str | None:
    """Return the architecture that a type's name tells, if any."""
    name = provider_spelling(name)
    if (parts := _AWS_NAME.fullmatch(name)) and parts["category"] != "mac":
        is_graviton = parts["options"].startswith("g") or parts["family"] == "a1"
        return "arm64" if is_graviton else "amd64"
    if parts := _AZURE_NAME.fullmatch(name):
        return "arm64" if "p" in parts["options"] else "amd64"
    parts = _GOOGLE_NAME.fullmatch(name)
    for architecture, series in _GOOGLE_SERIES.items():
        if architecture in name.lower().split("-") or (parts and parts["series"] in series.split()):
            return architecture
    return None


def is_without_devices(name: str) -> bool:
    """Return whether a type is of one of AWS's categories that have neither GPUs nor other accelerators."""
    parts = _AWS_NAME.fullmatch(name.lower())
    return parts is not None and parts["category"] in ("c", "m", "r", "t", "i", "x", "z")


def has_local_disk(name: str) -> bool | None:
    """Return whether a type of AWS has an instance store, or None if its name does not tell."""
    parts = _AWS_NAME.fullmatch(name.lower())
    if parts is None:
        return None
    if "d" in parts["options"] or parts["category"] in ("i", "im", "is", "d", "h"):
        return True
    is_plain = parts["category"] == "t" or (parts["category"] in ("c", "m", "r") and int(parts["generation"]) > 3)
    return False if is_plain else None
