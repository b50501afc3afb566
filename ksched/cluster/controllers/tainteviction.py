"""Evicts pods from nodes with NoExecute taints that they do not tolerate, or not for ever.

Upstream: pkg/controller/tainteviction/taint_eviction.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from ksched.cluster.controllers.conditions import set_pod_condition
from ksched.cluster.controllers.context import Context
from ksched.cluster.controllers.node_taints import NOT_READY, UNREACHABLE, no_execute_taints
from ksched.cluster.controllers.steps import Steps, call
from ksched.cluster.controllers.workqueue import WorkQueue
from ksched.cluster.priorities import RECONCILE
from ksched.objects.meta import Condition, ObjectReference
from ksched.objects.node import Node, Taint
from ksched.objects.pod import Pod, Toleration
from ksched.objects.tolerations import tolerates
from ksched.objects.wellknown import DISRUPTION_TARGET
from ksched.sim.kernel import SECOND, Timer

COMPONENT = "taint-eviction-controller"
Key = tuple[str, str, str | None]
"""Namespace, name and uid: a pod that reuses the name of an evicted one must not be deleted in its place."""


class _Eviction(NamedTuple):
    """A planned eviction: the seconds that the pod tolerates run from ``since`` until ``timer`` fires."""

    since: int
    timer: Timer


class TaintEvictionController:
    """``queue`` holds the keys of pods that have to go now, ``nodes`` the names of nodes whose taints changed.

    Pods are watched from the first such taint on.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._kernel = context.kernel
        self._client = context.client
        self._taints: dict[str, tuple[Taint, ...]] = {}
        """By name of the node."""
        self._evictions: dict[Key, _Eviction] = {}
        self._watches_pods = False
        self.queue = WorkQueue(context.kernel, self.sync, context.config)
        self.nodes = WorkQueue(context.kernel, self.sync_node, context.config)
        context.informer(Node).add_handler(
            self._node_changed, lambda old, new: self._node_changed(new), self._node_gone
        )

    # -- events -----------------------------------------------------------------------------------------------

    def _node_changed(self, node: Node) -> None:
        taints = no_execute_taints(node)
        if not self._context.looks_after(node):
            # A trace that says when its nodes fail also says what becomes of their pods.
            taints = tuple(taint for taint in taints if taint.key not in (NOT_READY, UNREACHABLE))
        before = self._taints.get(node.name, ())
        if taints == before:
            return
        if taints:
            self._taints[node.name] = taints
        else:
            del self._taints[node.name]
        if not self._watches_pods:
            self._watches_pods = True
            pods = self._context.informer(Pod)
            pods.add_handler(on_update=self._pod_changed, on_delete=self._pod_gone)
        self.nodes.add(node.name)

    def _node_gone(self, node: Node) -> None:
        self._taints.pop(node.name, None)

    def _pod_changed(self, old: Pod, new: Pod) -> None:
        if old.spec is not new.spec:
            taints = self._taints.get(new.spec.node_name or "")
            if taints:
                self._consider(new, taints)

    def _pod_gone(self, pod: Pod) -> None:
        self._cancel((pod.namespace, pod.name, pod.metadata.uid))

    # -- who has to go, and when ------------------------------------------------------------------------------

    def sync_node(self, name: str) -> Steps:
        """Look at the node's pods under its present taints."""
        for pod in (yield from self._context.pods_on(name)):
            self._consider(pod, self._taints.get(name, ()))

    def _consider(self, pod: Pod, taints: Sequence[Taint]) -> None:
        key = (pod.namespace, pod.name, pod.metadata.uid)
        seconds = tolerated_for(taints, pod.spec.tolerations)
        if seconds is None:
            self._cancel(key)
            return
        if seconds == 0:
            self._cancel(key)
            self.queue.add(key)
            return
        planned = self._evictions.get(key)
        since = self._kernel.now
        if planned is not None:
            if planned.since < since:
                return  # a planned eviction keeps its time when taints change
            self._cancel(key)
        timer = self._kernel.call_at(since + seconds * SECOND, self._due, key, priority=RECONCILE)
        self._evictions[key] = _Eviction(since, timer)

    def _due(self, key: Key) -> None:
        del self._evictions[key]
        self.queue.add(key)

    def _cancel(self, key: Key) -> None:
        planned = self._evictions.pop(key, None)
        if planned is not None:
            planned.timer.cancel()
            self._record(key, f"Cancelling deletion of Pod {key[0]}/{key[1]}")

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: Key) -> Steps:
        """Say in the pod's status why it goes, then delete it."""
        self._record(key, f"Marking for deletion Pod {key[0]}/{key[1]}")
        namespace, name, uid = key
        pod, error = yield call(self._client.get, Pod, namespace, name)
        if error is None and pod.metadata.uid == uid:
            reason = Condition(
                type=DISRUPTION_TARGET,
                observed_generation=pod.metadata.generation,
                status="True",
                reason="DeletionByTaintManager",
                message="Taint manager: deleting due to NoExecute taint",
            )
            now = self._context.clock.timestamp()
            if set_pod_condition(pod, reason, now) is not pod:
                change = partial(set_pod_condition, new=reason, now=now)
                _, error = yield call(self._client.patch, Pod, namespace, name, change, subresource="status", uid=uid)
            if error is None:
                _, error = yield call(self._client.delete, Pod, namespace, name, uid=uid)
        if error is not None and not error.is_not_found:
            raise error

    def _record(self, key: Key, message: str) -> None:
        pod = ObjectReference(kind=Pod.KIND, namespace=key[0], name=key[1], api_version=Pod.API_VERSION)
        self._context.events.record(COMPONENT, pod, "TaintManagerEviction", message)


def tolerated_for(taints: Sequence[Taint], tolerations: Sequence[Toleration]) -> int | None:
    """How many seconds a pod may stay under these taints; None: for ever.

    Of the tolerations that cover a taint the first counts, and of all taints the shortest time.
    """
    seconds = []
    for taint in taints:
        covering = next((toleration for toleration in tolerations if tolerates(toleration, taint)), None)
        if covering is None:
            return 0
        if covering.toleration_seconds is not None:
            seconds.append(max(covering.toleration_seconds, 0))
    return min(seconds, default=None)
