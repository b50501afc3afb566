"""The kinds through which jobs are submitted, queued and given nodes. Most are custom resources."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ksched.objects.unmodelled import KUEUE_GROUP


class GroupKind(NamedTuple):
    """A kind in any version. The group tells apart the kinds called Workload, and those called PodGroup."""

    group: str
    kind: str

    @classmethod
    def of(cls, manifest: Mapping[str, Any]) -> GroupKind:
        """Return the kind of an object, or of an owner reference."""
        return cls((manifest.get("apiVersion") or "").rpartition("/")[0], manifest.get("kind") or "")

    @property
    def plural(self) -> str:
        """The name of its resource."""
        if self.kind.endswith("y"):
            return self.kind.lower()[:-1] + "ies"
        return self.kind.lower() + ("es" if self.kind.endswith("s") else "s")


JOB = GroupKind("batch", "Job")
KUEUE_WORKLOAD = GroupKind(KUEUE_GROUP, "Workload")
POD_GROUPS = tuple(
    GroupKind(group, "PodGroup")
    for group in ("scheduling.k8s.io", "scheduling.x-k8s.io", "scheduling.volcano.sh", "scheduling.run.ai")
)
SUBMISSIONS = (JOB, KUEUE_WORKLOAD, *POD_GROUPS)
"""A history follows each of these objects from its creation to its end."""
KUEUE_CONFIGURATION = tuple(
    GroupKind(KUEUE_GROUP, kind)
    for kind in ("ClusterQueue", "LocalQueue", "ResourceFlavor", "WorkloadPriorityClass", "Cohort", "Topology")
)
NODE_POOL = GroupKind("karpenter.sh", "NodePool")
CONFIGURATION = (*KUEUE_CONFIGURATION, NODE_POOL)
"""A trace keeps one state of each of these objects. They have no models."""
