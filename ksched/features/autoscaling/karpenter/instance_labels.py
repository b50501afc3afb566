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


def labels_of_type(name: str, *, cores: int, memory_mib: int, gpus: int) -> dict[str, str]:
    """Derive a type's labels from its name and its nominal size, in which 0 means none or unknown."""
    sizes = {"cpu": cores, "memory": memory_mib, "gpu-count": gpus}
    labels = {prefix + key: str(size) for prefix in (*_AWS, _AZURE) for key, size in sizes.items() if size}
    if parts := _AWS_NAME.fullmatch(name):
        labels |= {prefix + key: parts[key] for prefix in _AWS for key in ("family", "category", "generation", "size")}
        is_arm = parts["options"].startswith("g") or parts["family"] == "a1"  # Graviton
        labels[ARCH_LABEL] = "arm64" if is_arm else "amd64"
    elif parts := _AZURE_NAME.fullmatch(name):
        labels |= {
            f"{_AZURE}name": name,
            f"{_AZURE}family": parts["family"],
            f"{_AZURE}version": parts["version"] or "1",
        }
        labels[ARCH_LABEL] = "arm64" if "p" in parts["options"] else "amd64"
    return labels
