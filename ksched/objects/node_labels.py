"""The labels of modelled nodes: the well-known ones, and those for the columns of a trace's node table."""

from __future__ import annotations

import re
from collections.abc import Container, Mapping

from ksched.objects.core.node import Node
from ksched.objects.gpu import MODEL_LABEL
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.wellknown import ARCH_LABEL, HOSTNAME_LABEL, INSTANCE_TYPE_LABEL, OS_LABEL, REGION_LABEL, ZONE_LABEL

RACK_LABEL = "ksched.dev/rack"
PARTITION_LABEL = "ksched.dev/partition"
PLATFORM_LABEL = "ksched.dev/platform"
GPU_MEMORY_LABEL = "alibabacloud.com/gpu-card-memory"
NODE_LABELS = {
    "zone": ZONE_LABEL,
    "rack": RACK_LABEL,
    "partition": PARTITION_LABEL,
    "platform": PLATFORM_LABEL,
    "gpu_model": MODEL_LABEL,
    "gpu_mem_b": GPU_MEMORY_LABEL,
}
"""Columns of ``nodes`` that a replay turns into labels."""
BETA_LABELS = (("beta.kubernetes.io/os", OS_LABEL), ("beta.kubernetes.io/arch", ARCH_LABEL))
"""Deprecated labels that kubelets still set, and the label whose value each has."""
_CLOUD_ZONE = re.compile(r"([a-z]{2}(?:-[a-z]+)+-\d+)[a-z]|([a-z]+-[a-z]+\d+)-[a-z]")
"""Zone names that contain their region: ``us-east-1a`` (AWS) and ``europe-west4-b`` (Google Cloud)."""


def with_well_known_labels(
    labels: Mapping[str, str], hostname: str, *, instance_type: str | None = None
) -> dict[str, str]:
    """Return ``labels`` plus those that a kubelet and a cloud provider would set. Given labels take precedence."""
    known = {HOSTNAME_LABEL: hostname, OS_LABEL: "linux", ARCH_LABEL: "amd64"}
    for beta, label in BETA_LABELS:
        known[beta] = known[label] = labels.get(label, labels.get(beta, known[label]))
    if instance_type is not None:
        known[INSTANCE_TYPE_LABEL] = instance_type
    if zone := _CLOUD_ZONE.fullmatch(labels.get(ZONE_LABEL, "")):
        known[REGION_LABEL] = zone[1] or zone[2]
    return {**known, **labels}


def registered(obj: KubeObject) -> KubeObject:
    """Add the well-known labels to a hand-written Node. Exported nodes, which have a uid, and other kinds are kept."""
    if not isinstance(obj, Node) or obj.metadata.uid or not obj.name:
        return obj
    hostname = obj.name[:63].rstrip("-.")  # a label value is shorter than a name may be
    return obj.replaced(metadata=obj.metadata.replaced(labels=with_well_known_labels(obj.metadata.labels, hostname)))


def resolve_label(key: str, known: Container[str]) -> str:
    """Return ``key`` if it is a ``known`` label, and otherwise the label of the column of that name, if any."""
    return key if key in known else NODE_LABELS.get(key, key)


def topology_label(level: str, known: Container[str]) -> str:
    """Return the label of a topology level, as :func:`resolve_label` does; ``node`` stands for the hostname."""
    return HOSTNAME_LABEL if level == "node" else resolve_label(level, known)
