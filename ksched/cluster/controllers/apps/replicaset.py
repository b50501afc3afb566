"""The ReplicaSet and ReplicationController controllers (pkg/controller/replicaset, replication)."""

from __future__ import annotations

from typing import Any, ClassVar

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.owned import Owned
from ksched.cluster.controllers.common.pods import (
    available_in,
    controller_reference,
    deletion_order,
    is_active,
    is_terminating,
    pod_from_template,
    ready_since,
)
from ksched.cluster.controllers.common.status import same_status, without
from ksched.cluster.controllers.common.workqueue import Steps, call, checked
from ksched.objects.apis.apps import ReplicaSet, ReplicationController
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import Condition, KubeObject, condition_of
from ksched.objects.machinery.selectors import LabelSelectorMatcher
from ksched.objects.wellknown import RECORDED

REPLICA_FAILURE = "ReplicaFailure"


class ReplicaSetController(Controller):
    """Keys are ``namespace/name`` of ReplicaSets, or of objects of another ``MODEL`` with the same fields."""

    MODEL: ClassVar[type[KubeObject]] = ReplicaSet
    COUNTS_TERMINATING: ClassVar[bool] = True
    """Whether the status counts terminating pods."""

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._burst = context.config.burst_replicas
        self._sets = context.informer(self.MODEL)
        self._siblings = context.dependents(self.MODEL)
        self._pods = Owned(context, Pod, self.MODEL, self.queue.add)
        self._sets.follow(self._enqueue, self._pods.owner_deleted)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Reconcile a ReplicaSet's pods and status."""
        replica_set = self._sets.find(key)
        if replica_set is None or RECORDED in replica_set.metadata.annotations:
            self._pods.expectations.forget(key)
            return
        may_act = self._pods.expectations.satisfied(key)
        pods = yield from self._pods.claim(replica_set, is_active)
        terminating = self._terminating(replica_set)
        failure: ApiError | None = None
        if may_act and replica_set.metadata.deletion_timestamp is None:
            failure = yield from self._manage(replica_set, pods)
        yield from self._update_status(replica_set, self._status(replica_set, pods, terminating, failure))
        if failure is not None:
            raise failure

    def _terminating(self, replica_set: Any) -> int | None:
        if not self.COUNTS_TERMINATING:
            return None
        terminating = [pod for pod in self._pods.of(replica_set) if is_terminating(pod)]
        selector = LabelSelectorMatcher(replica_set.spec.selector) if terminating else None
        return sum(selector is not None and selector.matches(pod.metadata.labels) for pod in terminating)

    def _manage(self, replica_set: Any, pods: list[Pod]) -> Any:
        difference = len(pods) - (replica_set.spec.replicas or 0)
        failure = None
        if difference < 0:
            pod = pod_from_template(replica_set.spec.template, replica_set, controller_reference(replica_set))
            _, failure = yield from self._pods.create(replica_set.key, [pod] * min(-difference, self._burst))
        elif difference > 0:
            surplus = self._surplus(replica_set, pods, min(difference, self._burst))
            _, failure = yield from self._pods.delete(replica_set.key, surplus)
        return failure

    def _surplus(self, replica_set: Any, pods: list[Pod], number: int) -> list[Pod]:
        """Return the pods to delete; those of all sets of the same owner count as neighbours on a node."""
        if number == len(pods):
            return pods
        owner = replica_set.metadata.controller
        siblings = self._siblings.of(owner.uid or "") if owner is not None else []
        related = [pod for sibling in siblings for pod in self._pods.of(sibling)]
        return deletion_order(pods, self._clock, related)[:number]

    # -- status -----------------------------------------------------------------------------------------------

    def _update_status(self, replica_set: Any, status: Any) -> Any:
        """Write a changed status, retrying once on conflict."""
        if same_status(status, replica_set.status):
            return
        _, error = yield call(self._client.update_status, replica_set.replaced(status=status))
        if error is None or error.is_not_found:
            return
        newest = yield from checked(self._client.get, self.MODEL, replica_set.namespace, replica_set.name)
        yield from checked(self._client.update_status, newest.replaced(status=status))

    def _status(self, replica_set: Any, pods: list[Pod], terminating: int | None, failure: ApiError | None) -> Any:
        labels = LabelSelectorMatcher(replica_set.spec.template.metadata.labels)
        min_ready = replica_set.spec.min_ready_seconds or 0
        waits = [available_in(pod, min_ready, self._clock) for pod in pods]
        pending = [wait for wait in waits if wait]
        if pending:
            self.queue.add_after(replica_set.key, min(pending))
        changes: dict[str, Any] = {
            "replicas": len(pods),
            "fully_labeled_replicas": sum(labels.matches(pod.metadata.labels) for pod in pods),
            "ready_replicas": sum(ready_since(pod) is not None for pod in pods),
            "available_replicas": sum(wait == 0 for wait in waits),
            "observed_generation": replica_set.metadata.generation,
            "conditions": self._conditions(replica_set, failure, len(pods)),
        }
        if self.COUNTS_TERMINATING:
            changes["terminating_replicas"] = terminating
        return replica_set.status.replaced(**changes)

    def _conditions(self, replica_set: Any, failure: ApiError | None, pods: int) -> tuple[Condition, ...]:
        old: tuple[Condition, ...] = replica_set.status.conditions
        if failure is None:
            return without(old, REPLICA_FAILURE) if old else old
        if condition_of(old, REPLICA_FAILURE) is not None:
            return old
        reason = "FailedCreate" if pods < (replica_set.spec.replicas or 0) else "FailedDelete"
        now = self._clock.timestamp()
        fields = {"type": REPLICA_FAILURE, "status": "True", "last_transition_time": now}
        return (*old, Condition(**fields, reason=reason, message=failure.message))


class ReplicationManager(ReplicaSetController):
    """Keys are ``namespace/name`` of ReplicationControllers."""

    MODEL = ReplicationController
    COUNTS_TERMINATING: ClassVar[bool] = False
