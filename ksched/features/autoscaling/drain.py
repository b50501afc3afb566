"""Drain a node: evict its pods within their disruption budgets and wait for them to terminate."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.scaling_port import ScalingPort
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.objects.core.node import Node, Taint
from ksched.objects.core.pod import Pod
from ksched.objects.core.tolerations import NO_SCHEDULE
from ksched.objects.machinery.selectors import label_integer
from ksched.objects.wellknown import DELETION_COST, DISRUPTION_COST
from ksched.sim.kernel import SECOND, Kernel
from ksched.tables import PodView

RETRY = 10 * SECOND
"""Delay before a refused eviction is retried."""
LOOK = 5 * SECOND
"""Polling interval for pod termination."""
HEADROOM = 30 * SECOND
"""Time that a pod may take beyond its grace period."""
_GRACE_S = 30


def grace_of(pod: Pod) -> int:
    """Return a pod's termination grace period (ns)."""
    own = pod.spec.termination_grace_period_seconds
    return (_GRACE_S if own is None else own) * SECOND


class Drain:
    """The eviction of a node's ``pods``, which ends with ``done(all are gone)``.

    ``grace`` caps their grace periods; ``patience`` limits the wait for disruption budgets. Both are optional.
    """

    def __init__(
        self,
        kernel: Kernel,
        port: ScalingPort,
        snapshot: ClusterSnapshot,
        pods: Iterable[PodView],
        done: Callable[[bool], object],
        *,
        grace: int | None = None,
        patience: int | None = None,
    ) -> None:
        self._kernel = kernel
        self._port = port
        self._snapshot = snapshot
        self._done = done
        self._grace = grace
        self._give_up = None if patience is None else kernel.now + patience
        self._going = {pod.uid: pod for pod in pods}
        self._left = set(self._going)
        """Pods whose eviction is not accepted yet."""
        self._failed = False
        for pod in self._going.values():
            self._evict(pod)
        if not self._left:
            self._wait()

    def _evict(self, pod: PodView) -> None:
        seconds = grace_of(pod.pod) // SECOND
        if self._grace is not None:
            seconds = min(seconds, self._grace // SECOND)

        def answered(result: object, error: ApiError | None) -> None:
            if error is not None and not (error.is_not_found or error.is_conflict):
                if self._give_up is None or self._kernel.now + RETRY < self._give_up:
                    self._kernel.call_later(RETRY, self._evict, pod)
                    return
                self._failed = True
            self._left.remove(pod.uid)
            if not self._left:
                self._wait()

        self._port.evict(pod.pod, answered, grace_seconds=seconds)

    def _wait(self) -> None:
        """Wait for the evicted pods to terminate, up to their deadline."""
        self._until = None if self._grace is None else self._kernel.now + self._grace + HEADROOM
        self._look()

    def _look(self) -> None:
        if self._failed:
            self._done(False)
        elif not any(self._snapshot.table.node_of(uid) for uid in self._going):
            self._done(True)
        elif self._until is not None and self._kernel.now >= self._until:
            self._done(False)
        else:
            self._kernel.call_later(LOOK, self._look)


def release(port: ScalingPort, snapshot: ClusterSnapshot, cloud: Cloud, node_name: str) -> None:
    """Return a drained node. The pods that a drain leaves are evicted, so that they do not count as lost to a fault."""
    for pod in snapshot.workload_on(node_name):
        if not pod.terminating:
            port.evict(pod.pod, grace_seconds=0)
    cloud.release(node_name)


def taint(
    port: ScalingPort, node_name: str, key: str, *, on: bool, effect: str = NO_SCHEDULE, retries: bool = True
) -> None:
    """Put a taint on a node, or take it off."""

    def change(node: Node) -> Node:
        others = tuple(one for one in node.spec.taints if one.key != key)
        added = (Taint(key=key, effect=effect),) if on else ()
        return node.replaced(spec=node.spec.replaced(taints=(*others, *added)))

    port.change_node(node_name, change, retries=retries)


def needs_a_node(pod: PodView) -> bool:
    """Test whether a pod of a leaving node has no successor yet. Only a StatefulSet is known to wait for its end."""
    owner = pod.pod.metadata.controller
    return not pod.terminating or (owner is not None and owner.kind == "StatefulSet")


def eviction_cost(pod: PodView) -> float:
    """Compute a pod's eviction cost: 1, adjusted by its annotated cost and priority (pkg/utils/disruption)."""
    cost = 1.0 + pod.priority / 2**25 + _annotated_cost(pod.annotations) / 2**27
    return min(max(cost, -10.0), 10.0)


def _annotated_cost(annotations: Mapping[str, str]) -> int:
    """Read Karpenter's own annotation, or without it the deletion cost. Only a 32-bit integer counts."""
    text = annotations.get(DISRUPTION_COST, annotations.get(DELETION_COST))
    cost = None if text is None else label_integer(text)
    if cost is None or not -(2**31) <= cost < 2**31:
        return 0
    return cost


def disruption_cost(pods: Iterable[PodView]) -> float:
    """Return the cost against which Karpenter's policy Balanced weighs the saving, if these pods have to move."""
    return 1 + sum(max(0.0, eviction_cost(pod)) for pod in pods)
