"""What the loops of a timed table do with or without a job policy: place a pod, run it, and hand over the results."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.framework.decide.evaluation import Placed, Rejected
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.loop.placement import Devices, Placer
from ksched.runs.direct.loop.processes import processes_for
from ksched.runs.direct.loop.table_jobs import TableJobs, TablePod
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.drivers import TimedDriver
from ksched.runs.jobs.ledger import CountedPods
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder
from ksched.runs.run_spec import Progress
from ksched.runs.source import Source
from ksched.tables.run_times import Execution


class TableDriver(TimedDriver, CountedPods):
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
        self._placer = Placer(cluster.scheduler)
        self._watchers: dict[int, Callable[[TablePod], object]] = {}

    def watch(self, number: int, watcher: Callable[[TablePod], object]) -> None:
        """Call a function before the plugins are asked about the pod in a row of the table ``pods``."""
        self._watchers[number] = watcher

    def _open_books(self) -> None:
        super()._open_books()
        self._books.pods.reserve(self._jobs.pod_count)
        self._books.end.expect()  # the last arrival
        self._books.take_counted_pods(self)
        self._jobs.name_pods()
        self._processes = processes_for(self._jobs, self.cluster.processes.work, self.kernel, self._exited)

    def _choose(self, pod: TablePod) -> Placed | Rejected:
        """Filter and score the nodes for a pod."""
        if pod.number in self._watchers:
            self._watchers[pod.number](pod)
        return self._placer.choose(pod, self._jobs.nodes_with_room)

    def _reserve(self, pod: TablePod, choice: Placed) -> Devices:
        """Record a decision, and give the pod its node."""
        if self.recorder.keeps_decisions:
            self.recorder.decided(self._placer.decision(choice))
        else:
            self.recorder.count_bindings(1)
        return self._placer.reserve(pod, choice, has_reserve_plugins=pod.template.reserves)

    def _exited(self, pod: TablePod) -> None:
        """End a pod whose process has done its work."""
        raise NotImplementedError

    # -- what the ledger asks -------------------------------------------------------------------------------

    def head_start(self, uid: str) -> int:
        return 0

    def execution(self, uid: str) -> Execution | None:
        return self._processes.execution(uid)

    def makes_progress(self) -> bool:
        if self._processes.are_stalled():
            leave_table_loop("all running pods have the speed 0, and no signal will change that")
        return self._books.pods.running > 0

    # -- results --------------------------------------------------------------------------------------------

    def _results(self) -> FinalPods:
        raise NotImplementedError

    def finish(self) -> None:
        pods = self._results()
        self.arrived_replicas = len(pods.keys)
        self._books.fill(pods)
        super().finish()
        self._close_books()
