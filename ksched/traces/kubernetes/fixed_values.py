"""Name the objects of a history that changed a value of which a trace keeps only one state."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from ksched.common.nouns import first_of
from ksched.objects.wellknown import REGION_LABEL, ZONE_LABEL
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.reduction import Json, at, picked, reduced_object
from ksched.traces.kubernetes.states import disruption_annotations
from ksched.traces.kubernetes.submissions import LATE_LINKS

_TEXTS = {
    "resized-pods": "pods that were resized in place keep their first requests",
    "changed-pods": "pods whose labels, protections or deletion costs changed keep their first ones",
    "changed-nodes": "nodes whose protections changed keep their first ones",
    "changed-node-pools": "NodePools were created, changed or deleted, but those at the end apply throughout",
    "changed-objects": "objects that changed have their last state throughout",
}
"""By the kind of the warning."""
_FIELDS = {
    "Namespace": ("metadata.labels",),
    "Service": ("spec.selector",),
    "DaemonSet": ("spec.template.spec.affinity",),
    "PersistentVolume": ("spec.nodeAffinity",),
    "StorageClass": ("provisioner", "volumeBindingMode", "allowedTopologies"),
    "CSIDriver": ("spec",),
    "CSIStorageCapacity": ("capacity", "maximumVolumeSize"),
}
_LATE_LABELS = (*LATE_LINKS, "kueue.x-k8s.io/", ZONE_LABEL, REGION_LABEL)
_NAMED = 3


def marks_of(pod: Mapping[str, Any]) -> int:
    """Hash a pod's labels and protections, without the labels that it gets from its group, admission or binding."""
    labels = pod["metadata"].get("labels") or {}
    own = sorted(label for label in labels.items() if not label[0].startswith(_LATE_LABELS))
    return hash(repr((own, disruption_annotations(pod))))


class FixedValues:
    """Collects the names for each kind of warning."""

    def __init__(self) -> None:
        self._names: defaultdict[str, set[str]] = defaultdict(set)
        self._assigned: dict[tuple[str, str], Any] = {}

    def note(self, warning: str, name: str) -> None:
        """Note that an object changed."""
        self._names[warning].add(name)

    def compare_object(self, old: Json, manifest: Mapping[str, Any]) -> None:
        """Compare an object of the inventory with its next state."""
        new = reduced_object(manifest)
        key = "/".join(picked(new["metadata"], ("namespace", "name")).values())
        name = f"{new['kind']} {key}"
        if any(at(old, path) != at(new, path) for path in _FIELDS.get(new["kind"], ())):
            self.note("changed-objects", name)
        for field, value in (*_assigned_values(old).items(), *_assigned_values(new).items()):
            if self._assigned.setdefault((name, field), value) != value:
                self.note("changed-objects", name)

    def warn(self, record: ClusterRecord) -> None:
        """Add the warnings to a record."""
        for kind, text in _TEXTS.items():
            if names := sorted(self._names[kind]):
                record.warn(kind, f"{text} ({first_of(names, _NAMED)})", count=len(names), names=names)


def _assigned_values(obj: Json) -> Json:
    """Return a claim's volume or a CSINode's limits. Every such object gets them only after its creation."""
    limits = {driver.get("name"): driver.get("allocatable") for driver in at(obj, "spec.drivers") or ()}
    return limits | picked(obj.get("spec"), ["volumeName"])
