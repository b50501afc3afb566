"""Delete orphaned, unscheduled terminating and old finished pods (pkg/controller/podgc).

Upstream scans all pods every 20 s. Here a node's pods are checked 10 s, the mean delay, after a relevant event.
"""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import is_finished
from ksched.cluster.controllers.common.workqueue import Steps, call
from ksched.cluster.controllers.config import NODE_QUARANTINE, POD_COLLECTION_PERIOD
from ksched.cluster.controllers.nodes.taints import OUT_OF_SERVICE, has_taint, ready_status
from ksched.cluster.priorities import PERIODIC
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import Condition, set_condition
from ksched.objects.wellknown import DISRUPTION_TARGET, FAILED
from ksched.sim.kernel import Timer

PERIOD = POD_COLLECTION_PERIOD
QUARANTINE = NODE_QUARANTINE
_NODE_IS_GONE = Condition(
    type=DISRUPTION_TARGET, status="True", reason="DeletionByPodGC", message="PodGC: node no longer exists"
)
_NO_NODE = ""


class PodGarbageCollector(Controller):
    """Keys are names of nodes that are gone or out of service, "" for pods without a node.

    Keeps the configured number of terminated pods, newest first. Pods with a controller are skipped: they are deleted
    with their Job.
    """

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._most = context.config.terminated_pods
        self._ended: dict[str, Pod] = {}
        self._timer: Timer | None = None
        self._nodes = context.informer(Node)
        self._checks: dict[str, int] = {}
        """Time of the next check (ns), by key."""
        self._quarantined: set[str] = set()
        """Names of missing nodes that may still return."""
        self._nodes.add_handler(on_update=self._node_changed, on_delete=lambda node: self.queue.add(node.name))
        context.informer(Pod).add_handler(self._check_at, self._updated, self._gone)

    # -- pods that have ended ---------------------------------------------------------------------------------

    def _updated(self, old: Pod, new: Pod) -> None:
        if old.status is not new.status:
            self._check_at(new)
        if old.spec is not new.spec or new.metadata.deletion_timestamp is not None:
            self._find_orphans(new)

    def _check_at(self, pod: Pod) -> None:
        if self._most and is_finished(pod) and not pod.metadata.owner_references:
            self._ended[pod.metadata.uid or ""] = pod
            if len(self._ended) > self._most and self._timer is None:
                next_check = (self._kernel.now // PERIOD + 1) * PERIOD
                self._timer = self._kernel.call_background(next_check, self._collect, priority=PERIODIC)

    def _gone(self, pod: Pod) -> None:
        self._ended.pop(pod.metadata.uid or "", None)

    def _collect(self) -> None:
        self._timer = None
        oldest = sorted(self._ended.values(), key=lambda pod: (pod.metadata.creation_timestamp, pod.metadata.name))
        for pod in oldest[: len(oldest) - self._most]:
            self._client.collect(pod)

    # -- pods without a working node --------------------------------------------------------------------------

    def _find_orphans(self, pod: Pod) -> None:
        name = pod.spec.node_name or _NO_NODE
        node = self._nodes.get(None, name)
        if node is None or (pod.metadata.deletion_timestamp is not None and _is_out_of_service(node)):
            self.queue.add(name)

    def _node_changed(self, old: Node, new: Node) -> None:
        if _is_out_of_service(new):
            self.queue.add(new.name)

    def sync(self, name: str) -> Steps:
        """Remove the pods of a node that no kubelet will remove, with upstream's timing."""
        now = self._kernel.now
        node = self._nodes.get(None, name)
        pods = yield from self._context.pods_on(name)
        is_missing = node is None and name != _NO_NODE
        if not is_missing:
            self._quarantined.discard(name)
            pods = [pod for pod in pods if pod.metadata.deletion_timestamp is not None]
        if not pods or not (node is None or _is_out_of_service(node)):
            self._checks.pop(name, None)
            return
        if name not in self._checks:
            self._check_after(name, PERIOD // 2)
        elif now >= self._checks[name]:
            del self._checks[name]
            failure: ApiError | None = None
            if not is_missing:
                failure = yield from self._remove(pods)
            elif name not in self._quarantined:
                self._quarantined.add(name)
                self._check_after(name, QUARANTINE)
            else:
                _, failure = yield call(self._client.get, Node, None, name)
                if failure is not None and failure.is_not_found:
                    failure = yield from self._remove(pods, _NODE_IS_GONE)
            if failure is not None:
                self._check_after(name, PERIOD)

    def _check_after(self, name: str, delay: int) -> None:
        due = self._checks[name] = self._kernel.now + delay
        # Finalizers hold pods without a node, which their controllers mostly take off before.
        later = self._kernel.call_background if name == _NO_NODE else self._kernel.call_at
        later(due, self.queue.add, name, priority=PERIODIC)

    def _remove(self, pods: list[Pod], why: Condition | None = None) -> Any:
        """Mark unfinished pods as failed and force-delete all. Return the last error."""
        failure = None
        for pod in pods:
            target = (Pod, pod.namespace, pod.name)
            if not is_finished(pod):
                change = _failed(why, self._context.clock.timestamp())
                _, error = yield call(self._client.patch, *target, change, subresource="status", uid=pod.metadata.uid)
                if error is not None:
                    failure = failure if error.is_not_found else error
                    continue
            _, error = yield call(self._client.delete, *target, grace_seconds=0, uid=pod.metadata.uid)
            if error is not None and not error.is_not_found:
                failure = error
        return failure


def _is_out_of_service(node: Node) -> bool:
    """Return whether the node has the taint out-of-service, which an administrator sets, and is not Ready."""
    return has_taint(node, OUT_OF_SERVICE) and ready_status(node) != "True"


def _failed(why: Condition | None, now: str) -> Any:
    def change(pod: Pod) -> Pod:
        status, generation = pod.status, pod.metadata.generation
        if why is not None:
            reason = why.replaced(observed_generation=generation)
            status = status.replaced(conditions=set_condition(status.conditions, reason, now))
        return pod.replaced(status=status.replaced(phase=FAILED, observed_generation=generation))

    return change
