"""Tell job policies which lost pods of a trace will be replaced. In a cluster, they would read that from the Jobs."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ksched.cluster.controllers.jobs.failures import is_suspended
from ksched.cluster.scheduler.workloads import LostPods
from ksched.objects import Deployment
from ksched.runs.jobs.interruptions import Interruption
from ksched.runs.jobs.ledger import Attempt, JobLedger, Replica
from ksched.traces.replaying.replay import Arrival


class LedgerLostPods(LostPods):
    """The lost pods of a ledger's open replicas. ``replan`` is called when such a replica ends."""

    def __init__(self, ledger: JobLedger, replan: Callable[[], object]) -> None:
        self._ledger = ledger
        self._replan = replan
        self._uids: set[str] = set()
        self._by_workload: dict[int, dict[Replica, list[str]]] = {}
        ledger.on_interrupted.append(self._interrupted)
        ledger.on_closed.append(self._closed)

    def will_be_replaced(self, uid: str) -> bool:
        return uid in self._uids

    def predecessors(self, uid: str) -> Sequence[str]:
        attempt = self._ledger.attempts.get(uid)
        if attempt is None or attempt.replica is None:
            return ()
        lost = self._by_workload.get(attempt.replica.arrival.workload_id, {}).get(attempt.replica, [])
        # A scheduler may hear of a pod only after it was lost too.
        return lost[: lost.index(uid)] if uid in lost else lost

    def _interrupted(self, replica: Replica, attempt: Attempt, cause: Interruption) -> None:
        if is_suspended(attempt.pod) or not replica.is_open:
            return
        if type(replica.arrival.objects[0]) is Deployment:  # its pods have no identity to pass on
            return
        if attempt.pod.metadata.controller is None and replica.gang is None:  # its user submits a new one
            return
        self._uids.add(attempt.uid)
        replicas = self._by_workload.setdefault(replica.arrival.workload_id, {})
        replicas.setdefault(replica, []).append(attempt.uid)

    def _closed(self, arrival: Arrival) -> None:
        replicas = self._by_workload.get(arrival.workload_id)
        if replicas is None:
            return
        for replica in [replica for replica in replicas if not replica.is_open]:
            self._uids.difference_update(replicas.pop(replica))
            self._replan()
        if not replicas:
            del self._by_workload[arrival.workload_id]
