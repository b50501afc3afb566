"""PodGroupPodsCount: of several placements for a PodGroup, the one that fits most of its pods.

Upstream: pkg/scheduler/framework/plugins/podgrouppodscount.
"""

from __future__ import annotations

from ksched.framework import Cycle
from ksched.framework.pod_groups import PodGroupAssignments, PodGroupInfo
from ksched.tables.arrays import Int64Array


class PodGroupPodsCount:
    """Prefers the rack or zone that fits the most pods of the PodGroup.

    Source: podgrouppodscount of kube-scheduler (KEP-5732)
    Claimed: fewer pods of a group are left waiting
    Use: filter: [GangScheduling, TopologyPlacementGenerator, PodGroupPodsCount]
    """

    name = "PodGroupPodsCount"
    needs_plugins = ("GangScheduling", "TopologyPlacementGenerator")

    def score_placement(self, cycle: Cycle, group: PodGroupInfo, placement: PodGroupAssignments) -> int:
        """Count the group's placed pods, including earlier ones so that a difference of one weighs less."""
        return len(group.nodes) + len(placement.assignments)

    def normalize_placement_score(self, cycle: Cycle, group: PodGroupInfo, scores: Int64Array) -> Int64Array:
        """Scale the scores so that the placement with the most pods gets 100."""
        most = int(scores.max())
        return scores * 100 // most
