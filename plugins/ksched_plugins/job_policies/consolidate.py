"""Consolidate: empty the nodes that have the fewest pods, within a budget of moves."""

from __future__ import annotations

import numpy as np
from pydantic import Field

from ksched.framework import JobPlan, JobTable
from ksched.framework.jobs.staged_moves import StagedMoves
from ksched.objects.protection import protecting_annotation
from ksched.tables import NodeView
from ksched_plugins.plugin_args import PluginArgs


class ConsolidateArgs(PluginArgs):
    """How many pods may move, and when."""

    budget: float = Field(2, ge=0, le=1e6, description="the most moves per 100 submitted pods, without DaemonSets")
    interval_seconds: float = Field(3600, ge=1, le=366 * 86400, description="the time between two rounds")


class Consolidate:
    """Empties the nodes with the fewest pods, if all their pods fit on other nodes that are in use.

    The profile's filters and scores choose the new nodes. Combine it with a score that packs, such as MostAllocated:
    one that spreads puts the next pod on the node that was just emptied.

    In a real cluster, it keeps half of a workload's replicas ready, and offers only the nodes that it would empty last.

    Source: server consolidation by live migration, as in Hermenier et al. (Entropy), VEE 2009
    Claimed: a few moves free more nodes than any choice of score
    """

    name = "Consolidate"
    Args = ConsolidateArgs
    job_stage = "admit"
    restricts_nodes = True
    saves_work = True

    def __init__(self, args: ConsolidateArgs) -> None:
        self._args = args
        self._submitted = 0
        self._moved = 0

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        if not plan.new_round(self._args.interval_seconds):
            return
        self._submitted = max(self._submitted, jobs.count_submitted())
        allowed = self._args.budget * self._submitted / 100
        owners = plan.planner.owners
        if owners is not None and owners.is_real:
            self._empty_in_stages(plan, jobs, nodes, StagedMoves(plan, owners), allowed)
        else:
            self._empty_at_once(plan, jobs, nodes, allowed)

    def _empty_at_once(self, plan: JobPlan, jobs: JobTable, nodes: NodeView, allowed: float) -> None:
        counts = jobs.pods_per_node
        leaving, arriving = plan.planner.pods_in_transit()  # the moves of the last round may still be under way
        is_in_use = counts > leaving
        has_received = arriving > 0
        for node in np.argsort(counts, kind="stable")[np.count_nonzero(counts == 0) :].tolist():
            if self._moved + counts[node] > allowed:
                break
            rows = jobs.on_node(node)
            moves = int(jobs.size[rows].sum())  # a gang moves with its pods on other nodes
            if has_received[node] or self._moved + moves > allowed or not self._may_be_freed(jobs, nodes, node):
                continue
            others = is_in_use.copy()
            others[node] = False
            if plan.move(rows, among=others):
                self._moved += moves
                is_in_use[node] = False
                for row in rows.tolist():
                    has_received[plan.nodes(row)] = True

    def _empty_in_stages(
        self, plan: JobPlan, jobs: JobTable, nodes: NodeView, staged: StagedMoves, allowed: float
    ) -> None:
        """Empty nodes of a real cluster. The replicas that cannot be spared yet follow in later rounds."""
        if self._moved + 1 > allowed:
            return
        leaving, arriving = plan.planner.pods_in_transit()
        counts = jobs.pods_per_node - leaving
        is_in_use = counts > 0
        order = np.argsort(counts, kind="stable")[np.count_nonzero(~is_in_use) :]
        staying = arriving > 0
        for node in order[leaving[order] == 0].tolist():
            if not self._may_be_freed(jobs, nodes, node) or not staged.may_move(jobs.on_node(node).tolist()):
                staying[node] = True

        for node in order.tolist():
            if self._moved + counts[node] > allowed:
                break
            if staying[node]:
                continue
            is_in_use[node] = False
            if leaving[node]:  # an earlier round is still emptying it
                continue
            rows = jobs.on_node(node)
            moved = None
            if self._moved + jobs.size[rows].sum() <= allowed:
                ranked = np.lexsort((counts, staying))[::-1]
                moved = staged.move(rows.tolist(), ranked[is_in_use[ranked]], staying)
            if moved is None:
                is_in_use[node] = True
                staying[node] = True
                continue
            for row in moved:
                self._moved += int(jobs.size[row])
                staying[plan.nodes(row)] = True

    def _may_be_freed(self, jobs: JobTable, nodes: NodeView, node: int) -> bool:
        """Return whether moving its jobs would empty a node, and the node may go."""
        rows = jobs.on_node(node).tolist()
        # Pods of another scheduler, and those that are terminating, belong to no job.
        if sum(np.count_nonzero(jobs.nodes(row) == node) for row in rows) < jobs.pods_per_node[node]:
            return False
        return not protecting_annotation(nodes.objects[node])
