"""RackConsolidation: keep each gang within one rack, by migration if necessary."""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.objects.node_labels import resolve_label
from ksched.tables import NodeView
from ksched_plugins.plugin_args import PluginArgs


class RackConsolidationArgs(PluginArgs):
    """The topology, and when a migration pays."""

    topology_key: str = Field("rack", description="a node label, or a column of the trace's nodes such as zone")
    min_remaining_seconds: float = Field(600, ge=0, description="jobs expected to end sooner are not migrated")


class RackConsolidation:
    """Starts a gang in the fullest rack that holds it. If none does it is spread, and migrated once a rack has room.

    Source: migration for locality of Xiao et al. (Gandiva), OSDI 2018
    Claimed: jobs get fast links without waiting for them
    """

    name = "RackConsolidation"
    Args = RackConsolidationArgs

    def __init__(self, args: RackConsolidationArgs) -> None:
        self._args = args

    @property
    def required_node_labels(self) -> tuple[str, ...]:
        """The ``topologyKey``."""
        return (self._args.topology_key,)

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        _, rack = np.unique(nodes.label(resolve_label(self._args.topology_key, nodes.label_keys)), return_inverse=True)

        def consolidate(row: int) -> None:
            own = np.bincount(plan.nodes(row), minlength=len(nodes))
            room = np.bincount(rack, plan.room(row) + own)
            for candidate in np.argsort(room, kind="stable"):
                if room[candidate] >= plan.sizes[row] and plan.start(row, plan.sizes[row], among=rack == candidate):
                    return

        for row in np.flatnonzero(jobs.size >= jobs.min_size.clip(2)).tolist():
            if len(set(rack[jobs.nodes(row)])) > 1 and jobs.end_s[row] - plan.now_s >= self._args.min_remaining_seconds:
                consolidate(row)
        while started := plan.fill(plan.order, count=1):
            if plan.sizes[started[0]] > 1 and not jobs.running[started[0]]:
                consolidate(started[0])
