"""The node labels that stand for the columns of a trace's node table."""

from __future__ import annotations

from collections.abc import Container

from ksched.objects.gpu import MODEL_LABEL
from ksched.objects.wellknown import ZONE_LABEL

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


def resolve_label(key: str, known: Container[str]) -> str:
    """Return ``key`` if it is a ``known`` label, and otherwise the label of the column of that name, if any."""
    return key if key in known else NODE_LABELS.get(key, key)
