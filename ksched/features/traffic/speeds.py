"""The speeds of the pods that serve calls: as they ran in a timed replay, or as a placement gives them."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from ksched.cluster.kubelet.execution.run_time_model import RunningPod
from ksched.cluster.kubelet.execution.work import Work
from ksched.objects import Node, Pod
from ksched.sim.kernel import Kernel
from ksched.tables import PodView
from ksched.tables.arrays import FloatArray, Int64Array
from ksched.tables.run_times import annotated_speed

_FOREVER_US = 2**62


class Speeds(NamedTuple):
    """The periods (us) in which a ``row`` of a table of pods had another speed than 1."""

    row: Int64Array
    begin: Int64Array
    end: Int64Array
    speed: FloatArray

    @classmethod
    def of(cls, periods: Sequence[tuple[int, int, int, float]] = ()) -> Speeds:
        """Build the columns from rows, leaving out those at speed 1."""
        kept = [period for period in periods if period[3] != 1]
        row, begin, end = np.array([period[:3] for period in kept], np.int64).reshape(-1, 3).T
        return cls(row, begin, end, np.array([period[3] for period in kept], np.float64))


class SpeedLog:
    """Records each change in the speed of the pods of some ``jobs``."""

    def __init__(self, kernel: Kernel, work: Work, jobs: Collection[str]) -> None:
        self._kernel = kernel
        self._jobs = jobs
        self._changes: defaultdict[tuple[str, str], tuple[list[int], list[float]]] = defaultdict(lambda: ([], []))
        """By pod and node, the times (us) and speeds."""
        work.on_speed.append(self._note)

    def _note(self, pod: PodView, node: str, speed: float) -> None:
        if pod.job not in self._jobs:
            return
        times_us, speeds = self._changes[pod.key, node]
        if not speeds or speeds[-1] != speed:
            times_us.append(self._kernel.now // 1000)
            speeds.append(speed)

    def speeds(self, pods: pa.Table) -> Speeds:
        """Match them to the table ``pods``, in which a name may recur."""
        periods = []
        columns = (pods[name].to_pylist() for name in ("pod", "node", "t_running_us", "t_end_us"))
        for row, (key, node, begin_us, end_us) in enumerate(zip(*columns, strict=True)):
            if begin_us is None or (key, node) not in self._changes:
                continue
            times_us, speeds = self._changes[key, node]
            first = max(bisect_right(times_us, begin_us) - 1, 0)
            last = len(times_us) if end_us is None else bisect_right(times_us, end_us)
            edges_us = [*times_us[first:last], _FOREVER_US]
            periods += [(row, *period) for period in zip(edges_us, edges_us[1:], speeds[first:last], strict=False)]
        return Speeds.of(periods)


class _PlacedPod(RunningPod):
    """A pod of a replay without times. It has no containers, and uses its requests."""

    def _demand(self, resource: str) -> int:
        return self.info.requests.get(resource, 0)


class PlacedSpeeds:
    """Asks the run-time model, if there is any ``work``, about whole placements.

    Args:
        work: It has the model.
        knows_node_speeds: Whether that includes the nodes' own speeds, as it does in a timed replay.
    """

    def __init__(self, work: Work | None, *, knows_node_speeds: bool) -> None:
        self._work = work
        self._knows_node_speeds = knows_node_speeds
        self._pods: dict[tuple[str, int], Pod] = {}

    def add(self, pod: PodView) -> None:
        """Note a pod that was created."""
        self._pods[pod.job, pod.index] = pod.pod

    def speeds(self, pods: pa.Table, nodes: Mapping[str, Node]) -> Speeds:
        """Return the lasting speeds of some pods, which have a ``job``, an ``index`` and a ``node``."""
        by_node: defaultdict[str, dict[int, tuple[str, int]]] = defaultdict(dict)
        columns = (pods[name].to_pylist() for name in ("job", "index", "node"))
        for row, (job, index, node) in enumerate(zip(*columns, strict=True)):
            if node in nodes:
                by_node[node][row] = job, index
        periods = []
        for name, replicas in by_node.items():
            factor = 1.0 if self._knows_node_speeds else annotated_speed(nodes[name])
            speeds = dict.fromkeys(replicas, 1.0)
            if self._work is not None:
                known = {row: _PlacedPod(self._pods[key]) for row, key in replicas.items() if key in self._pods}
                speeds.update(zip(known, self._work.speeds_together(nodes[name], [*known.values()]), strict=True))
            periods += [(row, 0, _FOREVER_US, factor * speed) for row, speed in speeds.items()]
        return Speeds.of(periods)
