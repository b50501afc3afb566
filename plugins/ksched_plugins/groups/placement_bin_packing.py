"""PlacementBinPacking: of several placements for a PodGroup, the one that is fullest with it.

Upstream gives NodeResourcesFit this part (ScorePlacement in pkg/scheduler/framework/plugins/noderesources), with the
strategy MostAllocated.
"""

from __future__ import annotations

from ksched.framework import Cycle
from ksched.framework.pod_groups import PodGroupAssignments, PodGroupInfo
from ksched.objects import CPU, MEMORY


class PlacementBinPacking:
    """Prefers the rack or zone that is fullest after placing the PodGroup.

    Source: ScorePlacement of kube-scheduler's NodeResourcesFit (KEP-5732)
    Claimed: emptier racks stay free for larger groups
    Use: filter: [GangScheduling, TopologyPlacementGenerator, PlacementBinPacking]
    """

    name = "PlacementBinPacking"
    needs_plugins = ("GangScheduling", "TopologyPlacementGenerator")

    def score_placement(self, cycle: Cycle, group: PodGroupInfo, placement: PodGroupAssignments) -> float:
        """Return the requested share of cpu and memory on all its nodes together, 0 to 100."""
        shares = []
        for resource in (CPU, MEMORY):
            capacity = int(placement.nodes.allocatable(resource).sum())
            coming = sum(pod.request(resource) for pod in group.pods if pod.uid in placement.assignments)
            if capacity:
                shares.append((int(placement.nodes.requested(resource).sum()) + coming) / capacity)
        return min(100 * sum(shares) / len(shares), 100) if shares else 0
