"""Create the replicas that a trace lists as fast as their controllers' rate limits would allow.

The trace decides when such a pod is due, and no controller acts on its owner. The requests follow those of
pkg/controller/replicaset and pkg/controller/deployment; only the pods are really written.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import empty_request
from ksched.cluster.controllers.common.pods import is_active, ready_since
from ksched.cluster.controllers.common.workqueue import Call, Steps, in_batches
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import ObjectReference

_Status = tuple[int, int]
"""The replicas of an owner, and the ready ones."""


class TraceReplicas(Controller):
    """Keys are the uids of owners. With ``of_deployments``, a Deployment creates each owner first."""

    def __init__(self, context: Context, of_deployments: Context | None = None) -> None:
        super().__init__(context)
        self._writer = PersistentClient(context.client)
        self._pods = context.dependents(Pod)
        self._due: dict[str, dict[str, Call]] = defaultdict(dict)
        self._statuses: dict[str, _Status] = {}
        self._deployments = None
        if of_deployments is not None:
            self._deployments = _Deployments(of_deployments, self._statuses, self.queue.add)
        context.informer(Pod).follow(self._pod_changed, self._pod_changed)

    def create(self, pod: Pod, then: Then) -> None:
        """Create a pod in the next sync of its owner."""
        key = _owner_uid(pod)
        self._due[key][pod.name] = partial(self._create_one, pod, then)
        if self._deployments is None or key in self._deployments.written:
            self.queue.add(key)
        else:
            self._deployments.queue.add(key)

    def cancel(self, pod: Pod) -> None:
        """Drop a pod that is no longer wanted, unless a sync has begun to create it."""
        self._due.get(_owner_uid(pod), {}).pop(pod.name, None)

    def _create_one(self, pod: Pod, notify: Then, then: Then) -> None:
        def created(result: Any, error: ApiError | None) -> None:
            self._record(ObjectReference(uid=_owner_uid(pod)), "SuccessfulCreate", f"Created pod: {pod.name}")
            notify(result, error)
            then(result, None)  # the trace's client handles an error, and the other pods are still due

        self._writer.create(pod, created)

    def _pod_changed(self, pod: Pod) -> None:
        if self._due and (key := _owner_uid(pod)) in self._due:
            self.queue.add(key)

    def sync(self, key: str) -> Steps:
        """Create the pods that are due, and write the status that the sync began with."""
        active = [pod for pod in self._pods.of(key) if is_active(pod)]
        status = len(active), sum(ready_since(pod) is not None for pod in active)
        due = self._due[key]
        names = list(due)[: self._context.config.burst_replicas]
        yield from in_batches([due.pop(name) for name in names])
        if status == self._statuses.get(key):
            return
        yield empty_request(self._client)
        self._statuses[key] = status
        if self._deployments is not None:
            self._deployments.queue.add(key)


class _Deployments(Controller):
    """Makes the requests of the Deployments above some ReplicaSets, whose ``statuses`` it copies."""

    def __init__(self, context: Context, statuses: dict[str, _Status], on_created: Callable[[str], None]) -> None:
        super().__init__(context)
        self._statuses = statuses
        self._on_created = on_created
        self.written: dict[str, _Status | None] = {}

    def sync(self, key: str) -> Steps:
        """Create a ReplicaSet, or copy its status."""
        request = empty_request(self._client)
        if key in self.written:
            status = self._statuses.get(key, (0, 0))
            if status != self.written[key]:
                self.written[key] = status
                yield request
            return
        yield request  # creates the ReplicaSet
        self.written[key] = None
        self._on_created(key)
        self._record(ObjectReference(uid=key), "ScalingReplicaSet", "Scaled up replica set")
        yield request  # writes the new revision
        yield request  # writes the status, which conflicts with that write and is retried
        self.queue.add(key)


def _owner_uid(pod: Pod) -> str:
    owner = pod.metadata.controller
    return "" if owner is None else owner.uid or ""
