"""Find the row of the trace's table ``pods`` from which a replayed pod was made."""

from __future__ import annotations

from ksched.objects.scaling import WORKER_OF, WORKER_SUFFIX
from ksched.tables import PodView
from ksched.traces.replaying.replay import Arrival, Replay


class PodRowIndex:
    """The pods that have arrived, with an entry for each in ``workloads``, ``indexes`` and ``rows``.

    Registering a pod only appends to these lists. They are indexed when a row is first asked for.
    """

    def __init__(self) -> None:
        self.workloads: list[str] = []
        self.indexes: list[int] = []
        self.rows: list[int] = []
        self._by_pod: dict[tuple[str, int | None], int] = {}
        self._indexed = 0

    def follow(self, replay: Replay) -> Replay:
        """Return a replay whose pods are registered by the time that they arrive."""
        plain = replay.plain_jobs()
        if plain is None:
            return replay.changed(self._register)
        self.workloads += [plain.names[job] for job in plain.job.tolist()]
        self.indexes += plain.indexes.tolist()
        self.rows += plain.rows.tolist()
        return replay

    def _register(self, arrival: Arrival) -> Arrival:
        self.workloads += [arrival.workload] * len(arrival.pod_rows)
        self.indexes += arrival.indexes
        self.rows += arrival.pod_rows
        return arrival

    def row_of(self, pod: PodView) -> int | None:
        """Return a pod's row; None for one that a controller has made up, as for a DaemonSet."""
        for position in range(self._indexed, len(self.rows)):
            workload = self.workloads[position]
            self._by_pod[workload, self.indexes[position]] = self.rows[position]
            self._by_pod.setdefault((workload, None), self.rows[position])
        self._indexed = len(self.rows)
        row = self._by_pod.get((pod.workload, pod.index))
        if row is not None:
            return row
        # The further workers of an elastic job are like its first pod.
        workload = pod.workload
        if WORKER_OF in pod.plain_annotations:
            workload = workload.rpartition(WORKER_SUFFIX)[0]
        return self._by_pod.get((workload, None))
