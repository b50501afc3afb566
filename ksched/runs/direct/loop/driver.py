"""What the table loop does with or without a job policy: choose a pod's node, and hand over the results."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NoReturn

from ksched.cluster.apiserver.client import Client
from ksched.framework.decide.evaluation import Placed, Rejected
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.drivers import TimedDriver
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder
from ksched.runs.run_spec import Progress
from ksched.runs.source import Source


class _NoQueue:
    """Stands for the scheduling queue and the pods that Permit holds, of which the loop has neither."""

    def waiting(self, plugin: str = "") -> NoReturn:
        leave_table_loop("a plugin reads cycle.queue or the waiting pods, or activates pods")

    def activate(self, uids: Iterable[str]) -> NoReturn:
        self.waiting()


class TableDriver(TimedDriver):
    """Replays ``jobs``, in place of the scheduling queue, the binding cycle, the Job controller and the kubelets."""

    def __init__(
        self,
        jobs: TableJobs,
        cluster: AssembledCluster,
        client: Client,
        recorder: Recorder,
        source: Source,
        options: dict[str, Any],
        progress: Progress,
    ) -> None:
        super().__init__(cluster, client, recorder, source, options, progress)
        self._jobs = jobs
        self._framework = jobs.framework
        self._scheduler = cluster.scheduler
        self._table = cluster.scheduler.cache.table
        self._others = _NoQueue()
        self._watchers: dict[int, Callable[[TablePod], object]] = {}

    def watch(self, number: int, watcher: Callable[[TablePod], object]) -> None:
        """Call a function before the plugins are asked about the pod in a row of the table ``pods``."""
        self._watchers[number] = watcher

    def _open_books(self) -> None:
        super()._open_books()
        self._books.pods.reserve(self._jobs.pod_count)
        self._books.end.expect()  # the last arrival
        self._framework.pods.before_listing = self._others.waiting
        self._jobs.name_pods()

    def _choose(self, pod: TablePod) -> Placed | Rejected:
        """Filter and score the nodes for a pod."""
        if pod.number in self._watchers:
            self._watchers[pod.number](pod)
        cycle = self._framework.new_cycle(pod, now=self.kernel.now, attempt=pod.earlier_attempts + 1)
        cycle.others = self._others
        return self._framework.choose(pod, cycle, self._jobs.nodes_with_room, checks_gang=False)

    def _reserve(self, pod: TablePod, choice: Placed) -> tuple[int, ...] | None:
        """Record a decision, and give the pod its node. Return the GPU devices that a plugin has chosen."""
        framework = self._framework
        if self.recorder.keeps_decisions:
            self.recorder.decided(framework.decision(choice, self._scheduler.state.candidates))
        else:
            self.recorder.count_bindings(1)
        cycle = choice.evaluation.cycle
        if pod.template.reserves and framework.reserve(cycle, pod, self._table.node_names[choice.row]) is not None:
            leave_table_loop("a Reserve plugin rejects a pod")
        self._jobs.add_to_table(pod, choice.row, cycle.devices)
        return cycle.devices

    def _results(self) -> FinalPods:
        raise NotImplementedError

    def finish(self) -> None:
        self.arrived_replicas = self._jobs.pod_count
        self._books.fill(self._results())
        super().finish()
        self._close_books()
