"""Generation and scoring of candidate placements for pod groups.

Upstream: RunPlacementGeneratePlugins and RunPlacementScorePlugins in pkg/scheduler/framework/runtime, findBestPlacement
in pkg/scheduler.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from ksched.errors import PluginError
from ksched.framework.configure.profile import Profile
from ksched.framework.cycle import Cycle
from ksched.framework.decide.best_nodes import best
from ksched.framework.decide.evaluation import Scored, ScoresOfRows
from ksched.framework.decide.invoke import raw_scores
from ksched.framework.normalizers import MAX_NODE_SCORE
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.pod_groups import PodGroupAssignments, PodGroupInfo
from ksched.framework.status import Status
from ksched.tables.arrays import BoolArray


class GroupPlacementPlugins:
    """The PlacementGenerate and PlacementScore plugins of a profile. ``plugins`` by name."""

    def __init__(self, profile: Profile, plugins: Mapping[str, PluginRecord]) -> None:
        self._generators = [plugins[enabled.plugin.name] for enabled in profile.points["placementGenerate"]]
        self._scorers: list[tuple[PluginRecord, int]] = []
        for entry in profile.points["placementScore"]:
            plugin = plugins[entry.plugin.name]
            scale = profile.score_scale("placementScore", plugin)
            self._scorers.append((replace(plugin, scale=scale), entry.weight))

    def generate(self, cycle: Cycle, group: PodGroupInfo) -> dict[str, frozenset[str] | None] | Status:
        """Return the node names of each placement (None: all nodes), or a rejecting status."""
        if not self._generators:
            return {"": None}
        (plugin,) = self._generators
        nodes = cycle.cluster
        cycle.plugin = plugin.name
        found: Mapping[str, BoolArray] = plugin.call("generate_placements", cycle, group, nodes)
        if isinstance(found, Status):
            return found.by(plugin.name)
        if not found:
            return Status.unschedulable("no feasible placements found").by(plugin.name)
        return {name: None if mask.all() else frozenset(nodes.names[mask].tolist()) for name, mask in found.items()}

    def best(self, cycle: Cycle, group: PodGroupInfo, ways: Sequence[PodGroupAssignments]) -> int:
        """Return the index of the best placement in ``ways``, breaking ties at random."""
        numbers = np.arange(len(ways))
        totals = np.zeros(len(ways))
        parts = []
        for plugin, weight in self._scorers if len(ways) > 1 else ():
            cycle.plugin = plugin.name
            scores = np.array([plugin.call("score_placement", cycle, group, way) for way in ways])
            if "normalize_placement_score" in plugin.hooks:
                scores = plugin.call("normalize_placement_score", cycle, group, scores)
            scores = raw_scores(plugin, scores, len(ways), "score_placement")
            _check(plugin, scores, ways)
            points = plugin.scale.points(scores)
            totals += weight * points
            unrounded = scores if plugin.scale.may_round(None) else None
            parts.append(ScoresOfRows(plugin.name, weight, numbers, points, unrounded))
        tied = best(Scored(numbers, totals, parts))
        cycle.plugin = "selectPlacement"
        return int(tied[cycle.random() % len(tied)])


def _check(plugin: PluginRecord, scores: Any, ways: Sequence[PodGroupAssignments]) -> None:
    scale = plugin.scale
    outside = ~((scores >= scale.lowest) & (scores <= scale.highest))
    if outside.any():
        place = int(outside.nonzero()[0][0])
        expected = "a finite number" if scale.has_any_range else f"a finite number from 0 to {MAX_NODE_SCORE}"
        raise PluginError(
            f"plugin {plugin.name}: score of placement {ways[place].placement!r} is {scores[place]}, "
            f"expected {expected}",
            hint="bring it into the range in normalize_placement_score(cycle, group, scores)",
        )
