"""React to interrupted pods as the users of a cluster would: resubmit bare pods, and restart gangs as a whole.

Jobs and Deployments replace their pods themselves. The recorded owners of a Kubernetes cluster do not, so their pods
are resubmitted after any interruption. docs/reference/rules/job-states.md states the rules.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import TYPE_CHECKING

from ksched.cluster.kubelet.node.admission import is_refusal
from ksched.cluster.priorities import END, SUBMIT
from ksched.objects import Pod
from ksched.objects.protection import RESUBMITTED
from ksched.objects.wellknown import FINISHED
from ksched.runs.jobs import interruptions
from ksched.runs.jobs.interruptions import Interruption, interruption_of
from ksched.runs.jobs.ledger import Attempt, Gang, JobLedger, Replica
from ksched.sim.kernel import MINUTE, SECOND

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster

_FINAL = (interruptions.NODE_PRESSURE, interruptions.OUT_OF_MEMORY, interruptions.DELETION)
_IMMEDIATE_RETRIES = 5
"""Rejections by a kubelet after which resubmission backs off, so that virtual time advances."""
_MAX_BACKOFF = 10 * MINUTE


class Recovery:
    """Applies the recovery rules to one run.

    Args:
        resubmit_preempted: Whether a preempted bare pod is submitted again. Otherwise it is lost, as in Kubernetes.
        resubmit_rejected: Likewise for a bare pod that a kubelet rejected.
    """

    def __init__(
        self, cluster: AssembledCluster, ledger: JobLedger, *, resubmit_preempted: bool, resubmit_rejected: bool
    ) -> None:
        self.restarts: Counter[str] = Counter()
        """Interrupted pods that were due to be replaced, by reason."""
        self._kernel = cluster.kernel
        self._machines = cluster.kubelets.by_node
        self._client = cluster.workload_client(cluster.api.client("trace"))
        self._ledger = ledger
        self._resubmit_preempted = resubmit_preempted
        self._resubmit_rejected = resubmit_rejected
        self._keeps_gangs = any(framework.permits for framework in cluster.scheduler.frameworks.values())
        self._due_gangs: set[Gang] = set()
        self._terminating: dict[str, tuple[Replica, int]] = {}
        """Bare pods to resubmit once their name is free, by uid, with the delay."""
        ledger.on_interrupted.append(self._interrupted)
        ledger.on_bound.append(self._bound)
        cluster.kubelets.on_machine.append(self._machine_changed)
        cluster.pod_observers.changed.append(self._pod_changed)
        cluster.pod_observers.deleted.append(self._pod_deleted)

    def _interrupted(self, replica: Replica, attempt: Attempt, cause: Interruption) -> None:
        is_owned = attempt.pod.metadata.controller is not None
        if is_owned and type(replica.arrival.objects[0]) is not Pod:
            self.restarts[cause.reason] += 1
        elif replica.lost_to is None and (is_owned or attempt.is_suspended or self._resubmits(attempt.pod, cause)):
            self.restarts[cause.reason] += 1
            may_repeat = is_refusal(cause.reason) or cause is interruptions.NODE_PRESSURE
            self._terminating[attempt.uid] = (replica, self._backoff(replica) if may_repeat else 0)
        else:
            self._ledger.abandon(replica, cause)
        gang = replica.gang
        if gang is None or not self._keeps_gangs or cause is interruptions.GANG_RESTART:
            return
        if attempt.node or replica.lost_to is not None:
            self._check_soon(gang)

    # -- bare pods ------------------------------------------------------------------------------------------

    def _resubmits(self, pod: Pod, cause: Interruption) -> bool:
        if cause is interruptions.PREEMPTION:
            return self._resubmit_preempted or RESUBMITTED in pod.metadata.annotations
        if cause is interruptions.NODE_PRESSURE and pod.spec.restart_policy == "Always":
            return True  # a service runs until it is deleted
        return self._resubmit_rejected if is_refusal(cause.reason) else cause not in _FINAL

    def _backoff(self, replica: Replica) -> int:
        excess = self._ledger.futile_restarts[replica.row] - _IMMEDIATE_RETRIES
        return min(SECOND << excess, _MAX_BACKOFF) if excess > 0 else 0

    def _pod_deleted(self, pod: Pod, t_us: int) -> None:
        if self._terminating and pod.metadata.uid in self._terminating:
            replica, delay = self._terminating.pop(pod.metadata.uid)
            self._kernel.call_later(delay, self._resubmit, replica, pod, priority=SUBMIT)

    def _pod_changed(self, pod: Pod, t_us: int) -> None:
        if not self._terminating or pod.metadata.uid not in self._terminating:
            return
        has_failed = pod.status.phase in FINISHED and pod.metadata.deletion_timestamp is None
        if has_failed or interruption_of(pod) is interruptions.NODE_UNREACHABLE:
            # No kubelet will remove it, and a Job would replace it without waiting.
            self._kernel.call_later(0, partial(self._delete, pod, grace_seconds=0), priority=SUBMIT)

    def _resubmit(self, replica: Replica, pod: Pod) -> None:
        def created(result: object, error: Exception | None) -> None:
            if not replica.is_open:  # the trace deleted it while the request was in flight
                self._client.delete(Pod, pod.namespace, pod.name)

        if replica.is_open:
            self._client.resubmit(replica.arrival, replica.arrival.indexes.index(replica.number), created)

    def _delete(self, pod: Pod, grace_seconds: int | None = None) -> None:
        self._client.delete(Pod, pod.namespace, pod.name, uid=pod.metadata.uid, grace_seconds=grace_seconds)

    # -- gangs ----------------------------------------------------------------------------------------------

    def _bound(self, attempt: Attempt) -> None:
        """Stop a member whose binding arrives after its gang has restarted, unless the others are back."""
        gang = attempt.replica.gang if attempt.missed_restart and attempt.replica is not None else None
        if gang is not None and sum(replica.active is not None for replica in gang.members.values()) < gang.quorum:
            self._check_soon(gang)

    def _check_soon(self, gang: Gang) -> None:
        if gang not in self._due_gangs:
            self._due_gangs.add(gang)
            # After the evictions of this instant: a gang that is preempted as a whole has no survivors.
            self._kernel.call_later(0, self._restart_gang, gang, priority=END)

    def _restart_gang(self, gang: Gang) -> None:
        """Stop the survivors of a gang that is below its quorum; for good, if it cannot reach it again."""
        self._due_gangs.discard(gang)
        members = [replica for replica in gang.members.values() if replica.lost_to is None]
        active = [replica.active for replica in members if replica.active is not None]
        survivors = [attempt for attempt in active if attempt.node]
        if len(survivors) >= gang.quorum:
            return
        for attempt in active:
            attempt.missed_restart = not attempt.node
        if gang.lost_to is not None and len(members) < gang.quorum:
            survivors = active
            for replica in members:
                self._ledger.abandon(replica, gang.lost_to)
        for attempt in survivors:
            self._ledger.interrupt(attempt, interruptions.GANG_RESTART)
            self._delete(attempt.pod)

    def _machine_changed(self, node: str) -> None:
        """Stop the checkpoints of gangs that a crash has left below their quorum."""
        if node in self._machines or not self._keeps_gangs:
            return
        replicas = [attempt.replica for attempt in self._ledger.attempts_on(node) if attempt.replica is not None]
        for gang in dict.fromkeys(replica.gang for replica in replicas if replica.gang is not None):
            active = [replica.active for replica in gang.members.values() if replica.active is not None]
            survivors = [attempt for attempt in active if attempt.node in self._machines]
            if len(survivors) < gang.quorum:
                for attempt in survivors:
                    self._ledger.progress.freeze(attempt.uid)
