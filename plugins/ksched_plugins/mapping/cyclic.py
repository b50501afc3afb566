"""CyclicAssignment: the round robin of papers on task mapping."""

from __future__ import annotations

from math import nan

import numpy as np

from ksched.framework import JobPlan, JobTable
from ksched.tables.arrays import IntArray
from ksched_plugins.mapping.node_queues import NodeQueues


class CyclicAssignment(NodeQueues):
    """Gives each arriving job to the next node of the node table, for which it waits even if others are idle.

    A node that is too small for a job, or that it may not use, is skipped. Run times are not read, so a job may wait
    for a node that a service never frees.

    Source: DatacenterBroker.submitCloudlets of CloudSim, with space-shared machines
    Claimed: equal numbers of jobs on all nodes, without any knowledge of their load
    """

    name = "CyclicAssignment"

    def __init__(self) -> None:
        super().__init__()
        self._next_node = 0

    def _map_arrivals(self, plan: JobPlan, jobs: JobTable, waiting: IntArray, arrivals: IntArray) -> None:
        node_of = plan.memory("node", nan)
        turn_of = plan.memory("turn", nan)
        turn_of[arrivals] = self._turns + np.arange(len(arrivals))
        self._turns += len(arrivals)
        for row in arrivals[jobs.pods[arrivals] == 1].tolist():
            suitable = np.flatnonzero(plan.room(row, empty=True))
            if len(suitable):
                node = suitable.item(suitable.searchsorted(self._next_node) % len(suitable))
                node_of[row] = node
                self._next_node = node + 1
