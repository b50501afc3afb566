"""Run the pods that a loop has started, as kubelets would, and tell the loop of their ends.

A pod that keeps one speed needs only a timer. Under a run-time model or the signal ``speed``, it is handed to
:class:`~ksched.cluster.kubelet.execution.work.Work`, as on every other route.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

import numpy as np

from ksched.cluster.kubelet.execution.work import LAST_END_NS, SteadyPace, Work
from ksched.cluster.kubelet.runtime.cri import PodSandbox, RuntimeContainer
from ksched.cluster.priorities import END
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import PodRuns
from ksched.sim.kernel import SECOND, Kernel
from ksched.tables.arrays import Int64Array
from ksched.tables.run_times import Execution, annotated_speed, pace_on

Bound = tuple[TablePod, int]
"""A pod, and the row of its node in the node table."""


def processes_for(jobs: TableJobs, work: Work | None, kernel: Kernel, on_exit: Callable[[TablePod], None]) -> Timers:
    """Choose how the pods of a table run. ``on_exit`` is called with each that has done its work."""
    if work is None:
        return Timers(jobs, kernel, on_exit)
    # A pod without work ends when it has been given its speed, and only Work knows that moment.
    if work.is_steady and jobs.run_ns.min() > 0:
        return _SteadyTimers(jobs, kernel, on_exit)
    return _WorkedPods(jobs, kernel, on_exit, work)


class Timers:
    """Runs pods at the nominal speed, and keeps the ``runs`` of all pods. A pod is known by its number."""

    knows_ends = True
    """Whether a pod's end is certain at its start. A loop may then keep track of it, and :meth:`enter` it later."""

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None]) -> None:
        nodes, started_ns, ended_ns = np.full((3, jobs.pod_count), NEVER)
        self.runs = PodRuns(nodes, started_ns, ended_ns, work_ns=jobs.run_ns.copy())
        self._durations_ns = jobs.run_ns
        self._jobs = jobs
        self._kernel = kernel
        self._on_exit = on_exit
        self._running: dict[str, int] = {}
        """The numbers of the pods that were started here, by uid."""

    def start(self, bound: Sequence[Bound]) -> None:
        """Start the pods that were bound together."""
        for pod, row in bound:
            self.runs.node[pod.number] = row
            self.runs.started_ns[pod.number] = self._kernel.now
            self._running[pod.uid] = pod.number
            self._begin(pod, row)

    def _begin(self, pod: TablePod, row: int) -> None:
        duration_ns = self.duration_ns(pod.number, row)
        if duration_ns != NEVER:
            self._kernel.call_later(duration_ns, self._exit, pod, priority=END)

    def duration_ns(self, number: int, row: int) -> int:
        """Return how long a pod runs on the node on which it starts now; NEVER if until it is deleted."""
        duration_ns: int = self._durations_ns.item(number)
        return duration_ns

    def slowest_speed(self, numbers: Iterable[int]) -> float:
        """Return the least speed of some pods that have their durations."""
        return 1.0

    def _exit(self, pod: TablePod) -> None:
        self._end(pod)
        self._on_exit(pod)

    def _end(self, pod: TablePod) -> None:
        self.runs.ended_ns[pod.number] = self._kernel.now
        del self._running[pod.uid]

    def delete(self, pod: TablePod) -> None:
        """End a pod that has no run time of its own, whether it runs or waits."""
        if pod.uid in self._running:
            self.runs.work_ns[pod.number] = self._done_ns(pod.number)
            self._end(pod)
        else:
            self.runs.ended_ns[pod.number] = self._kernel.now

    def _done_ns(self, number: int) -> int:
        started_ns: int = self.runs.started_ns.item(number)
        return self._kernel.now - started_ns

    def execution(self, uid: str) -> Execution | None:
        """Return how a pod works now; None unless it was started here, runs and has a speed."""
        number = self._running.get(uid)
        return None if number is None else self._execution(number)

    def _execution(self, number: int) -> Execution | None:
        return Execution(self._done_ns(number) / SECOND, 1.0, self._kernel.now)

    def are_stalled(self) -> bool:
        """Return whether pods run, and none of them will ever get further."""
        return False

    def enter(self, pods: Int64Array, nodes: Int64Array, started_ns: Int64Array) -> None:
        """Add the pods whose ends the loop has kept track of."""
        self.runs.node[pods] = nodes
        self.runs.started_ns[pods] = started_ns
        ends_ns = started_ns + self._durations_ns[pods]
        self.runs.ended_ns[pods] = np.where(ends_ns <= self._kernel.now, ends_ns, NEVER)

    def finish(self) -> PodRuns:
        """Return the ``runs``, with the work so far of the pods that a horizon has cut short."""
        runs = self.runs
        for number in np.flatnonzero((runs.started_ns != NEVER) & (runs.ended_ns == NEVER)).tolist():
            runs.work_ns[number] = self._done_ns(number)
        return runs


class _SteadyTimers(Timers):
    """Runs each pod at the one speed that it has on its node."""

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None]) -> None:
        super().__init__(jobs, kernel, on_exit)
        self._durations_ns = jobs.run_ns.copy()
        self._speeds = np.ones(jobs.pod_count)
        self.runs = self.runs._replace(speeds=self._speeds)
        self._table = jobs.framework.table
        self._node_speeds: list[float] | None = None
        """Those of all pods, unless a pod has its own."""
        run_times = self._table.run_times
        if run_times is not None and run_times.depends_only_on_node:
            self._node_speeds = list(map(annotated_speed, self._table.nodes))

    def duration_ns(self, number: int, row: int) -> int:
        if self._node_speeds is None:
            speed = pace_on(self._jobs.pod(number), self._table.nodes[row]).speed
        else:
            speed = self._node_speeds[row]
        if not speed:
            leave_table_loop("a pod has no speed on its node")
        duration_ns = SteadyPace(speed).duration_ns(self._jobs.run_ns.item(number))
        if self._kernel.now + duration_ns > LAST_END_NS:
            leave_table_loop("a pod is too slow to end within the time limit")  # Work refuses it
        self._speeds[number] = speed
        self._durations_ns[number] = duration_ns
        return duration_ns

    def slowest_speed(self, numbers: Iterable[int]) -> float:
        return float(min(map(self._speeds.item, numbers)))

    def _pace(self, number: int) -> SteadyPace:
        return SteadyPace(self._speeds.item(number))

    def _done_ns(self, number: int) -> int:
        return self._pace(number).work_ns(super()._done_ns(number))

    def _execution(self, number: int) -> Execution:
        return Execution(self._done_ns(number) / SECOND, self._pace(number).speed, self._kernel.now)


class _WorkedPods(Timers):
    """Leaves the speeds and the ends of pods to ``work``."""

    knows_ends = False

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None], work: Work) -> None:
        super().__init__(jobs, kernel, on_exit)
        self._work = work
        self._containers: dict[int, RuntimeContainer] = {}
        self._numbers: dict[str, int] = {}
        self.runs = self.runs._replace(rows_by_uid=self._numbers)

    def start(self, bound: Sequence[Bound]) -> None:
        # Each kubelet starts all its new pods in turn. A model with a state notices that order.
        by_node: dict[int, list[Bound]] = {}
        for pod, row in bound:
            by_node.setdefault(row, []).append((pod, row))
        for on_node in by_node.values():
            super().start(on_node)

    def _begin(self, pod: TablePod, row: int) -> None:
        self._numbers[pod.uid] = pod.number
        container = RuntimeContainer(PodSandbox(pod.pod), pod.pod.spec.containers[0], 0)
        self._containers[pod.number] = container
        run_ns = self._jobs.run_ns.item(pod.number)
        self._work.begin(pod.node_name, container, None if run_ns == NEVER else run_ns, partial(self._exit, pod))

    def _end(self, pod: TablePod) -> None:
        self._work.stop(self._containers.pop(pod.number))
        self._work.forget(pod.uid)
        super()._end(pod)

    def _uid(self, number: int) -> str:
        return self._containers[number].sandbox.pod.metadata.uid or ""

    def _done_ns(self, number: int) -> int:
        return self._work.done(self._uid(number))

    def _execution(self, number: int) -> Execution | None:
        pace = self._work.pace(self._uid(number))
        return None if pace is None else Execution(self._done_ns(number) / SECOND, *pace)

    def are_stalled(self) -> bool:
        return bool(self._running) and all(map(self._work.is_stalled, self._running))
