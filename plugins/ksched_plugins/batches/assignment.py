"""BatchAssignment: as many pods of a batch as possible, found as an integer programme.

Among plans that place the most pods, it picks one with little free capacity on the nodes it uses. This is the
generalised assignment problem (Martello, Toth: Knapsack Problems, 1990, ch. 7) with a capacity for each resource and
each GPU of a node. HiGHS solves it, through scipy.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from pydantic import Field

from ksched.framework import Batch, Cycle, EventToRegister, Status
from ksched.framework.extensions.batch_plan import ROOM
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, IntArray
from ksched_plugins.batches.best_fit_decreasing import PlannedPod, largest_first
from ksched_plugins.batches.programme import Programme
from ksched_plugins.capacity import FreeCapacity
from ksched_plugins.plugin_args import PluginArgs


class BatchAssignmentArgs(PluginArgs):
    """``batchSize``: how many pods are placed together at most. ``searchLimit``: the number of search nodes after which
    the solver returns its best plan; a time limit would not be reproducible."""

    batch_size: int = Field(default=32, gt=0)
    search_limit: int = Field(default=200, gt=0)


class BatchAssignment:
    """Maximizes the number of pending pods placed, by integer programming.

    Source: Martello, Toth: Knapsack Problems, 1990, ch. 7 (the generalised assignment problem)
    Measured: experiments/batches
    Claimed: no plan for the same pods places more of them
    Use: place: BatchAssignment
    """

    name = "BatchAssignment"
    Args = BatchAssignmentArgs

    def __init__(self, args: BatchAssignmentArgs) -> None:
        self.batch_size = args.batch_size
        self._search_limit = args.search_limit
        self._devices: dict[str, tuple[str, tuple[int, ...]]] = {}
        """By uid of a pod: its planned node and the GPUs there."""

    def events_to_register(self) -> Sequence[EventToRegister]:
        """Retry when node capacity is freed."""
        return ROOM

    def place(self, cycle: Cycle, pods: Batch, nodes: NodeView) -> IntArray:
        """Return the planned node row of each pod."""
        capacity, rows, names = FreeCapacity(pods.pods, nodes), np.full(len(pods), -1, dtype=np.intp), nodes.names
        self._devices = {}
        for priority in sorted(set(pods.priority.tolist()), reverse=True):
            tier = np.flatnonzero(pods.priority == priority)
            for one in self._plan([pods[i] for i in tier.tolist()], pods.fits[tier], capacity):
                i = int(tier[one.pod])
                rows[i] = one.row
                self._devices[pods[i].uid] = (str(names[one.row]), one.devices)
        return rows

    def _plan(self, pods: Sequence[PodView], fits: BoolArray, capacity: FreeCapacity) -> list[PlannedPod]:
        """Plan the pods of one priority and subtract them from ``capacity``."""
        able = [i for i, pod in enumerate(pods) if (fits[i] & capacity.takes(pod)).any()]
        trial = capacity.copy()
        greedy = largest_first(pods, fits, trial)
        programme = Programme([pods[i] for i in able], fits[able], capacity) if len(greedy) < len(able) else None
        found = programme.solve(self._search_limit) if programme is not None else None
        if found is None or len(found) <= len(greedy):
            capacity.free, capacity.devices = trial.free, trial.devices
            return greedy
        # Shares first: a pod that takes whole GPUs gets those that are left.
        plan = []
        for one in sorted(found, key=lambda one: one.device < 0):
            i = able[one.pod]
            if capacity.takes(pods[i])[one.row]:  # the solver counts in floating point
                plan.append(
                    PlannedPod(i, one.row, capacity.put(pods[i], one.row, one.device if one.device >= 0 else None))
                )
        return plan

    def reserve(self, cycle: Cycle, pod: PodView, node_name: str) -> Status | None:
        """Take the planned GPUs if they are still free."""
        planned, devices = self._devices.pop(pod.uid, ("", ()))
        if pod.gpu is not None and devices and planned == node_name:
            free = cycle.free_devices(node_name)
            if all(free[device] >= pod.gpu.milli for device in devices):
                cycle.devices = devices
        return None

    def unreserve(self, cycle: Cycle, pod: PodView, node_name: str) -> None:
        """Do nothing: Reserve only selects the devices."""
