"""The books of a timed replay: its ledger, its table of pods and its end.

A route decides when things happen, and reports that here: pod by pod, or as counts during the run and columns after it.
Pods that are objects are followed by the ledger and the pod log themselves, which observe the api-server.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from typing import TYPE_CHECKING

from ksched.runs.jobs.ledger import CountedPods
from ksched.runs.jobs.run_end import RunEnd
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster
    from ksched.runs.direct.pod_row import PodRow, Submission


class Books:
    """Keeps the ``ledger``, the log of ``pods`` and the run's ``end`` in agreement."""

    def __init__(
        self,
        cluster: AssembledCluster,
        recorder: Recorder,
        stop: Callable[[], object],
        *,
        horizon: int | None,
        last_node_change: int,
    ) -> None:
        assert recorder.ledger is not None
        self.ledger = recorder.ledger
        self.pods = recorder.pods
        self.end = RunEnd(
            cluster, cluster.features, self.ledger, stop, horizon=horizon, last_node_change=last_node_change
        )
        self._kernel = cluster.kernel
        self._features = cluster.features

    def take_counted_pods(self, route: CountedPods) -> None:
        """Let a route answer for the pods that are no objects."""
        self.ledger.counted_pods = route

    # -- the table loop: counts, and columns at the end -----------------------------------------------------

    def count(self, submitted: int = 0, started: int = 0, ended: int = 0) -> None:
        """Count the pods that were created, have started, and have done their work since the last report."""
        self.pods.count(submitted, started, ended)
        self.ledger.count_replicas(submitted, started, ended)
        if ended:
            self.end.replica_ended()

    def fill(self, pods: FinalPods) -> None:
        """Enter all such pods, after the run."""
        self.pods.fill(pods)
        self.ledger.log.fill(pods)
        for feature in self._features:
            feature.fill(pods)

    # -- rows -----------------------------------------------------------------------------------------------

    def submitted(self, submission: Submission, indexes: Sequence[int]) -> None:
        """Open the replicas of an arrival whose pods are rows."""
        info = submission.admitted.submitted
        submission.first_replica = self.ledger.count(submission.arrival, submission.name, info, indexes)

    def created(self, rows: Sequence[PodRow]) -> None:
        """Enter new pods."""
        self.pods.add(rows, self._kernel.now // 1000)
        self.ledger.notify()

    def started(self, rows: Sequence[PodRow]) -> None:
        """Note that pods have been bound, and run."""
        self.pods.started(rows, self._kernel.now // 1000)
        self.ledger.count_replicas(started=len(rows))

    def finished(self, rows: Sequence[PodRow], useful_ns: int, wasted_ns: int) -> None:
        """Note that pods of one submission have done their work."""
        submission = rows[0].submission
        self.pods.finished(rows, self._kernel.now // 1000, useful_ns, wasted_ns)
        positions = [row.position for row in rows]
        self.ledger.complete(submission.arrival, submission.first_replica, positions, submission.gang)

    def suspended(self, row: PodRow, useful_ns: int, wasted_ns: int, overhead_ns: int) -> None:
        """Note that a job policy has stopped a pod, which keeps its work. Its start took ``overhead_ns``."""
        self.pods.suspended(row, self._kernel.now // 1000, useful_ns, wasted_ns)
        replica = row.submission.first_replica + row.position
        self.ledger.record_suspension(row, replica, overhead_ns, has_worked=useful_ns > 0)

    def follow(self, submission: Submission, completed: Container[int]) -> None:
        """Follow the replicas of a submission as objects from now on, except at the ``completed`` positions."""
        arrival = submission.arrival
        self.ledger.follow(arrival, submission.first_replica, completed)
        for position, saved in submission.saved.items():
            if position not in completed:
                self.ledger.progress.restore((arrival.workload, arrival.indexes[position]), *saved)

    def adopt(self, row: PodRow, run_ns: int | None) -> None:
        """Follow a pod of such a submission, which has become an object."""
        assert row.stored is not None
        self.ledger.adopt(row.stored_object, row.number, is_running=row.exit is not None)
        if row.exit is not None:
            self.ledger.progress.start(row.pod, row.stored.work, run_ns, since=row.started_ns)
