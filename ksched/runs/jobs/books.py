"""The books of a timed replay: its ledger, its table of pods and its end.

A route decides when things happen, and reports that here: pod by pod, or as counts during the run and columns after it.
Pods that are objects are followed by the ledger and the pod log themselves, which observe the api-server.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ksched.runs.jobs.ledger import CountedPods
from ksched.runs.jobs.run_end import RunEnd
from ksched.runs.recording.pod_log import FinalPods
from ksched.runs.recording.recorder import Recorder

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster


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

    def count_withdrawn(self) -> None:
        """Count a pod that the trace has deleted while it waited."""
        self.pods.pending -= 1
        self.ledger.counted -= 1
        self.end.replica_ended()

    def fill(self, pods: FinalPods) -> None:
        """Enter all such pods, after the run."""
        self.pods.fill(pods)
        self.ledger.log.fill(pods)
        for feature in self._features:
            feature.fill(pods)
