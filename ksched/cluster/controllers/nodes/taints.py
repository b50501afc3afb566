"""Condition taints and NoExecute eviction (pkg/controller/nodelifecycle, tainteviction; pkg/util/taints)."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from typing import Any, Final, Generic, NamedTuple, TypeVar

from ksched.cluster.apiserver.client import Client
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.status import patch_field, set_pod_condition
from ksched.cluster.controllers.common.workqueue import Steps, WorkQueue, if_found, unless_gone
from ksched.cluster.priorities import RECONCILE
from ksched.objects.core.node import Node, Taint
from ksched.objects.core.pod import Pod, Toleration
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE, tolerates
from ksched.objects.machinery.meta import Condition, ObjectReference, condition_of
from ksched.objects.wellknown import DISRUPTION_TARGET, UNREACHABLE_TAINT
from ksched.sim.kernel import SECOND, Kernel, Timer

NOT_READY: Final = "node.kubernetes.io/not-ready"
UNREACHABLE: Final = UNREACHABLE_TAINT
UNSCHEDULABLE: Final = "node.kubernetes.io/unschedulable"
OUT_OF_SERVICE: Final = "node.kubernetes.io/out-of-service"

KEYS_OF_CONDITIONS: Final = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
}
"""The key of the taint for a condition in this state."""

_MANAGED: Final = {*KEYS_OF_CONDITIONS.values(), UNSCHEDULABLE}


def ready_status(node: Node) -> str | None:
    """Return the status of the Ready condition, or None if absent."""
    condition = condition_of(node.status.conditions, "Ready")
    return condition.status if condition is not None else None


def has_taint(node: Node, key: str, effect: str | None = None) -> bool:
    """Return whether the node has a taint of this key, and of this effect if one is given."""
    return any(taint.key == key and effect in (None, taint.effect) for taint in node.spec.taints)


def no_schedule_changes(node: Node) -> tuple[list[str], list[str]]:
    """Return the NoSchedule taint keys to add and to remove."""
    wanted = [
        key
        for condition in node.status.conditions
        if (key := KEYS_OF_CONDITIONS.get((condition.type or "", condition.status or ""))) is not None
    ]
    if node.spec.unschedulable:
        wanted.append(UNSCHEDULABLE)
    existing = [taint.key or "" for taint in node.spec.taints if taint.effect == NO_SCHEDULE and taint.key in _MANAGED]
    return [key for key in wanted if key not in existing], [key for key in existing if key not in wanted]


def swap_taints(client: Client, node: Node, effect: str, add: Sequence[str], remove: Sequence[str], now: str) -> Any:
    """Add the new taints, then remove the old ones, as sync steps."""

    def write(keys: Sequence[str], *new: Taint) -> Any:
        def change(taints: tuple[Taint, ...]) -> tuple[Taint, ...]:
            return (*(taint for taint in taints if taint.effect != effect or taint.key not in keys), *new)

        return unless_gone(patch_field(client, node, "spec", "taints", change))

    if add:
        yield from write(add, *(Taint(key=key, effect=effect, time_added=now) for key in add))
    if any(has_taint(node, key, effect) for key in remove):
        yield from write(remove)


PodKey = TypeVar("PodKey", bound=Hashable)
Key = tuple[str, str, str | None]
"""Namespace, name and uid: a pod that reuses the name of an evicted one must not be deleted in its place."""


class _Eviction(NamedTuple):
    """A planned eviction: the seconds that the pod tolerates run from ``since`` until ``timer`` fires."""

    since: int
    timer: Timer


class EvictionTimers(Generic[PodKey]):
    """Calls ``evict`` for each pod whose node has had NoExecute taints for longer than it tolerates."""

    def __init__(
        self,
        kernel: Kernel,
        evict: Callable[[PodKey], object],
        on_cancel: Callable[[PodKey], object] = lambda key: None,
    ) -> None:
        self._kernel = kernel
        self._evict = evict
        self._on_cancel = on_cancel
        self._evictions: dict[PodKey, _Eviction] = {}

    def consider(self, key: PodKey, taints: Sequence[Taint], tolerations: Sequence[Toleration]) -> None:
        """Plan, cancel or carry out a pod's eviction, given the NoExecute taints that its node has now."""
        seconds = tolerated_for(taints, tolerations)
        if not seconds:
            self.cancel(key)
            if seconds == 0:
                self._evict(key)
            return
        planned = self._evictions.get(key)
        since = self._kernel.now
        if planned is not None:
            if planned.since < since:
                return  # a planned eviction keeps its time when taints change
            self.cancel(key)
        timer = self._kernel.call_at(since + seconds * SECOND, self._due, key, priority=RECONCILE)
        self._evictions[key] = _Eviction(since, timer)

    def _due(self, key: PodKey) -> None:
        del self._evictions[key]
        self._evict(key)

    def cancel(self, key: PodKey) -> None:
        """Forget a pod's eviction, if one is planned."""
        planned = self._evictions.pop(key, None)
        if planned is not None:
            planned.timer.cancel()
            self._on_cancel(key)


def no_execute_taints(node: Node) -> tuple[Taint, ...]:
    """Return the taints of a node that evict pods."""
    return tuple(taint for taint in node.spec.taints if taint.effect == NO_EXECUTE)


def disruption_by_taint(pod: Pod) -> Condition:
    """Return the condition that a pod gets before a taint evicts it."""
    return Condition(
        type=DISRUPTION_TARGET,
        observed_generation=pod.metadata.generation,
        status="True",
        reason="DeletionByTaintManager",
        message="Taint manager: deleting due to NoExecute taint",
    )


class TaintEvictionController(Controller):
    """``queue`` holds the keys of pods due for eviction, ``nodes`` the names of nodes whose taints changed.

    Pods are watched from the first such taint on.
    """

    COMPONENT = "taint-eviction-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._taints: dict[str, tuple[Taint, ...]] = {}
        """By name of the node."""
        self._timers = EvictionTimers(context.kernel, self.queue.add, self._report_cancellation)
        self._watches_pods = False
        self.nodes = WorkQueue(context.kernel, self.sync_node, context.config)
        context.informer(Node).follow(self._node_changed, self._node_gone)

    # -- events -----------------------------------------------------------------------------------------------

    def _node_changed(self, node: Node) -> None:
        taints = no_execute_taints(node)
        if not self._context.manages(node):
            # A trace that records node failures also records their effect on pods.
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
        self._timers.cancel((pod.namespace, pod.name, pod.metadata.uid))

    # -- eviction deadlines ------------------------------------------------------------------------------------

    def sync_node(self, name: str) -> Steps:
        """Check the node's pods against its current taints."""
        for pod in (yield from self._context.pods_on(name)):
            self._consider(pod, self._taints.get(name, ()))

    def _consider(self, pod: Pod, taints: Sequence[Taint]) -> None:
        self._timers.consider((pod.namespace, pod.name, pod.metadata.uid), taints, pod.spec.tolerations)

    def _report_cancellation(self, key: Key) -> None:
        self._report(key, f"Cancelling deletion of Pod {key[0]}/{key[1]}")

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: Key) -> Steps:
        """Record the disruption in the pod's status, then delete it."""
        self._report(key, f"Marking for deletion Pod {key[0]}/{key[1]}")
        namespace, name, uid = key
        pod = yield from if_found(self._client.get, Pod, namespace, name)
        if pod is not None and pod.metadata.uid == uid:
            reason = disruption_by_taint(pod)
            now = self._context.clock.timestamp()
            if set_pod_condition(pod, reason, now) is not pod:
                change = partial(set_pod_condition, new=reason, now=now)
                pod = yield from if_found(self._client.patch, Pod, *key[:2], change, subresource="status", uid=uid)
            if pod is not None:
                yield from if_found(self._client.delete, Pod, namespace, name, uid=uid)

    def _report(self, key: Key, message: str) -> None:
        pod = ObjectReference(kind=Pod.KIND, namespace=key[0], name=key[1], api_version=Pod.API_VERSION)
        self._record(pod, "TaintManagerEviction", message)


def tolerated_for(taints: Sequence[Taint], tolerations: Sequence[Toleration]) -> int | None:
    """Return how many seconds a pod may stay under these taints; None: for ever.

    Each taint uses its first matching toleration; the shortest time wins.
    """
    seconds = []
    for taint in taints:
        covering = next((toleration for toleration in tolerations if tolerates(toleration, taint)), None)
        if covering is None:
            return 0
        if covering.toleration_seconds is not None:
            seconds.append(max(covering.toleration_seconds, 0))
    return min(seconds, default=None)
