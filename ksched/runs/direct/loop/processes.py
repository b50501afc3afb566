"""Run the pods that a loop has started, as kubelets would, and tell the loop of their ends.

A pod that keeps one speed needs only a timer. Under a run-time model or the signal ``speed``, it is handed to
:class:`~ksched.cluster.kubelet.execution.work.Work`, as on every other route.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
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
    """Runs pods at the nominal speed, and keeps the ``runs`` of all pods."""

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None]) -> None:
        nodes, started_ns, ended_ns = np.full((3, jobs.pod_count), NEVER)
        self.runs = PodRuns(nodes, started_ns, ended_ns, work_ns=jobs.run_ns.copy())
        self._jobs = jobs
        self._kernel = kernel
        self._on_exit = on_exit
        self._running: dict[str, TablePod] = {}
        """By uid."""

    def start(self, bound: Sequence[Bound]) -> None:
        """Start the pods that were bound together."""
        for pod, row in bound:
            self.runs.node[pod.number] = row
            self.runs.started_ns[pod.number] = self._kernel.now
            self._running[pod.uid] = pod
            self._begin(pod, row, self._jobs.run_ns.item(pod.number))

    def _begin(self, pod: TablePod, row: int, run_ns: int) -> None:
        if run_ns != NEVER:
            self._kernel.call_later(run_ns, self._exit, pod, priority=END)

    def _exit(self, pod: TablePod) -> None:
        self._end(pod)
        self._on_exit(pod)

    def _end(self, pod: TablePod) -> None:
        self.runs.ended_ns[pod.number] = self._kernel.now
        del self._running[pod.uid]

    def delete(self, pod: TablePod) -> None:
        """End a pod that has no run time of its own, whether it runs or waits."""
        if pod.uid in self._running:
            self.runs.work_ns[pod.number] = self._done_ns(pod)
            self._end(pod)
        else:
            self.runs.ended_ns[pod.number] = self._kernel.now

    def _done_ns(self, pod: TablePod) -> int:
        started_ns: int = self.runs.started_ns.item(pod.number)
        return self._kernel.now - started_ns

    def execution(self, uid: str) -> Execution | None:
        """Return how a pod works now; None unless it runs and has a speed."""
        pod = self._running.get(uid)
        return None if pod is None else self._execution(pod)

    def _execution(self, pod: TablePod) -> Execution | None:
        return Execution(self._done_ns(pod) / SECOND, 1.0, self._kernel.now)

    def are_stalled(self) -> bool:
        """Return whether pods run, and none of them will ever get further."""
        return False

    def enter(self, pods: Int64Array, nodes: Int64Array, started_ns: Int64Array) -> None:
        """Add pods that have run at the nominal speed, and whose ends the loop has kept track of itself."""
        runs = self.runs
        runs.node[pods] = nodes
        runs.started_ns[pods] = started_ns
        run_ns = self._jobs.run_ns[pods]
        elapsed_ns = self._kernel.now - started_ns
        runs.ended_ns[pods] = np.where(run_ns <= elapsed_ns, started_ns + run_ns, NEVER)
        runs.work_ns[pods] = np.minimum(run_ns, elapsed_ns)

    def finish(self) -> PodRuns:
        """Return the ``runs``, with the work so far of the pods that a horizon has cut short."""
        for pod in self._running.values():
            self.runs.work_ns[pod.number] = self._done_ns(pod)
        return self.runs


class _SteadyTimers(Timers):
    """Runs each pod at the one speed that it has on its node."""

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None]) -> None:
        super().__init__(jobs, kernel, on_exit)
        self._speeds = np.ones(jobs.pod_count)
        self.runs = self.runs._replace(speeds=self._speeds)
        self._table = jobs.framework.table
        self._node_speeds: list[float] | None = None
        """Those of all pods, unless a pod has its own."""
        run_times = self._table.run_times
        if run_times is not None and run_times.depends_only_on_node:
            self._node_speeds = list(map(annotated_speed, self._table.nodes))

    def _begin(self, pod: TablePod, row: int, run_ns: int) -> None:
        speed = pace_on(pod, self._table.nodes[row]).speed if self._node_speeds is None else self._node_speeds[row]
        if not speed:
            leave_table_loop("a pod has no speed on its node")
        self._speeds[pod.number] = speed
        duration_ns = SteadyPace(speed).duration_ns(run_ns)
        if self._kernel.now + duration_ns > LAST_END_NS:
            leave_table_loop("a pod is too slow to end within the time limit")  # Work refuses it
        super()._begin(pod, row, duration_ns)

    def _pace(self, pod: TablePod) -> SteadyPace:
        return SteadyPace(self._speeds.item(pod.number))

    def _done_ns(self, pod: TablePod) -> int:
        return self._pace(pod).work_ns(super()._done_ns(pod))

    def _execution(self, pod: TablePod) -> Execution:
        return Execution(self._done_ns(pod) / SECOND, self._pace(pod).speed, self._kernel.now)


class _WorkedPods(Timers):
    """Leaves the speeds and the ends of pods to ``work``."""

    def __init__(self, jobs: TableJobs, kernel: Kernel, on_exit: Callable[[TablePod], None], work: Work) -> None:
        super().__init__(jobs, kernel, on_exit)
        self._work = work
        self._containers: dict[str, RuntimeContainer] = {}
        self._numbers: dict[str, int] = {}
        self.runs = self.runs._replace(rows_by_uid=self._numbers)

    def start(self, bound: Sequence[Bound]) -> None:
        # Each kubelet starts all its new pods in turn. A model with a state notices that order.
        by_node: dict[int, list[Bound]] = {}
        for pod, row in bound:
            by_node.setdefault(row, []).append((pod, row))
        for on_node in by_node.values():
            super().start(on_node)

    def _begin(self, pod: TablePod, row: int, run_ns: int) -> None:
        self._numbers[pod.uid] = pod.number
        container = RuntimeContainer(PodSandbox(pod.pod), pod.pod.spec.containers[0], 0)
        self._containers[pod.uid] = container
        self._work.begin(pod.node_name, container, None if run_ns == NEVER else run_ns, partial(self._exit, pod))

    def _end(self, pod: TablePod) -> None:
        self._work.stop(self._containers.pop(pod.uid))
        self._work.forget(pod.uid)
        super()._end(pod)

    def _done_ns(self, pod: TablePod) -> int:
        return self._work.done(pod.uid)

    def _execution(self, pod: TablePod) -> Execution | None:
        pace = self._work.pace(pod.uid)
        return None if pace is None else Execution(self._done_ns(pod) / SECOND, *pace)

    def are_stalled(self) -> bool:
        return bool(self._running) and all(map(self._work.is_stalled, self._running))
