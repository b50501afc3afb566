"""Recover the names of labels and resources, whose punctuation kube-state-metrics replaces by underscores."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from ksched.objects.gpu import GPU_RESOURCES, MODEL_LABELS
from ksched.objects.resources import shown
from ksched.objects.wellknown import (
    ARCH_LABEL,
    CAPACITY_TYPE_LABEL,
    INSTANCE_TYPE_LABEL,
    NODE_POOL_LABEL,
    OS_LABEL,
    REGION_LABEL,
    ZONE_LABEL,
)
from ksched.traces.kubernetes.reduction import Json, at, selected_labels
from ksched.traces.kubernetes.vendor_labels import POOL_LABELS, SPOT_NODE

_OF_KARPENTER = (
    NODE_POOL_LABEL,
    CAPACITY_TYPE_LABEL,
    INSTANCE_TYPE_LABEL,
    ZONE_LABEL,
    REGION_LABEL,
    ARCH_LABEL,
    OS_LABEL,
)
_OF_ITS_PROVIDERS = re.compile(r"(karpenter\.[\w.]+|eks\.amazonaws\.com)/(instance|sku)-.+|topology\.k8s\.aws/zone-id")
_DOMAIN = re.compile(r"(.+?_(?:com|io|net|org|ai|dev|sh|aws))_(.+)")
_WELL_KNOWN = (*GPU_RESOURCES, *MODEL_LABELS, *POOL_LABELS, *dict(SPOT_NODE))


class Names:
    """The names that a snapshot uses. Others are guessed, and in the same way for nodes and for pods.

    Attributes:
        of_karpenter: The labels of nodes, by their names in Karpenter's series (pkg/controllers/metrics/node).
    """

    def __init__(self, snapshot: Iterable[Json], labels_of_pools: Iterable[str] = ()) -> None:
        names = set(labels_of_pools)
        for manifest in snapshot:
            names.update(at(manifest, "metadata.labels") or ())
            names.update(at(manifest, "status.allocatable") or ())
            names.update(key for key, _ in selected_labels(manifest))
            for container in at(manifest, "spec.containers") or ():
                names.update(at(container, "resources.requests") or ())
        keys = (*filter(_OF_ITS_PROVIDERS.fullmatch, sorted(names)), *_OF_KARPENTER)
        self.of_karpenter = {re.sub(r"\W", "_", key.partition("/")[2]).lower(): key for key in keys}
        self._originals = {}
        for name in (*_WELL_KNOWN, *sorted(names)):
            as_resource = re.sub(r"[^A-Za-z0-9_]", "_", name)
            as_label = re.sub(r"([a-z0-9])([A-Z])", r"\1_\2", as_resource).lower()
            self._originals[as_resource] = self._originals[as_label] = name

    def original(self, name: str) -> str:
        """Convert a name such as ``nvidia_com_gpu``."""
        if name not in self._originals:
            guess = name.strip("_").replace("_", "-")
            if match := _DOMAIN.fullmatch(name):
                guess = f"{match[1].replace('_', '.')}/{match[2].replace('_', '-')}"
            self._originals[name] = guess
        return self._originals[name]

    def labels(self, pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
        """Convert the names of labels."""
        return {self.original(name): value for name, value in pairs}

    def quantities(self, amounts: Mapping[str, float]) -> dict[str, str]:
        """Convert amounts in cores, bytes or pieces to a resource list."""
        quantities = {}
        for name, amount in sorted(amounts.items()):
            resource = self.original(name)
            quantities[resource] = shown(resource, round(amount * 1000 if name == "cpu" else amount))
        return quantities
