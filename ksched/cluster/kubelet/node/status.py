"""Node status and leases (pkg/kubelet/nodestatus, nodelease).

Periodic heartbeats are not simulated: a lease is written only when heartbeats stop or resume.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from ksched.cluster.apiserver.client import Client, PersistentClient
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.clock import Clock
from ksched.cluster.kubelet.context import KubeletContext, deferred_while_stalled
from ksched.cluster.priorities import KUBELET
from ksched.objects.apis.scheduling import Lease, LeaseSpec
from ksched.objects.core.node import ContainerImage, Node
from ksched.objects.machinery.meta import Condition, ObjectMeta, condition_of
from ksched.objects.wellknown import NODE_LEASES
from ksched.sim.kernel import SECOND

_MAX_IMAGES = 50
MEMORY_PRESSURE: Final = "MemoryPressure"
DISK_PRESSURE: Final = "DiskPressure"
_UPDATES: Final = 10 * SECOND
_PRESSED: Final = {
    MEMORY_PRESSURE: ("KubeletHasInsufficientMemory", "kubelet has insufficient memory available"),
    DISK_PRESSURE: ("KubeletHasDiskPressure", "kubelet has disk pressure"),
}
_HEALTHY = (
    ("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
    ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
    ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
    ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
)


def is_given_up(node: Node) -> bool:
    """Return whether the node controller has marked the node Unknown."""
    ready = condition_of(node.status.conditions, "Ready")
    return ready is not None and ready.reason == "NodeStatusUnknown"


def report_ready(client: Client | PersistentClient, clock: Clock, name: str) -> None:
    """Set the node's Ready condition unless it is already true."""
    now = clock.timestamp()

    def change(node: Node) -> Node:
        before = {condition.type: condition for condition in node.status.conditions}
        if (ready := before.get("Ready")) is not None and ready.status == "True":
            return node
        for kind, status, reason, message in _HEALTHY:
            before[kind] = _condition(kind, status, reason, message, now)
        return node.replaced(status=node.status.replaced(conditions=tuple(before.values())))

    client.patch(Node, None, name, change, subresource="status")


def _condition(kind: str, status: str, reason: str, message: str, now: str) -> Condition:
    return Condition(
        type=kind, status=status, last_heartbeat_time=now, last_transition_time=now, reason=reason, message=message
    )


class PressureReporter:
    """Writes the pressure conditions of one node."""

    def __init__(self, node: str, client: PersistentClient, clock: Clock) -> None:
        self._node = node
        self._client = client
        self._clock = clock
        self._pressures: frozenset[str] = frozenset()

    def reconcile(self, node: Node) -> None:
        """Report the pressures again if the node shows others, as it may after a restart or a loss of contact."""
        reported = {one.type for one in node.status.conditions if one.type in _PRESSED and one.status == "True"}
        if reported != self._pressures:
            self._patch(self._with_pressures)

    def set_pressures(self, pressures: Collection[str]) -> None:
        """Replace the set of active pressure conditions."""
        if frozenset(pressures) != self._pressures:
            self._pressures = frozenset(pressures)
            self._patch(self._with_pressures)

    def _with_pressures(self, node: Node) -> Node:
        """Set the conditions as they are now: retried writes may arrive late and in any order."""
        conditions = {condition.type: condition for condition in node.status.conditions}
        for kind, status, reason, message in _HEALTHY:
            if kind in self._pressures:
                status, (reason, message) = "True", _PRESSED[kind]
            old = conditions.get(kind)
            if old is None or old.status != status:
                conditions[kind] = _condition(kind, status, reason, message, self._clock.timestamp())
        return node.replaced(status=node.status.replaced(conditions=tuple(conditions.values())))

    def _patch(self, change: Callable[[Node], Node]) -> None:
        self._client.patch(Node, None, self._node, change, subresource="status")


class NodeStatusManager(PressureReporter):
    """Also reports the images of the node: every ten seconds, if they have changed."""

    def __init__(self, kubelet: KubeletContext, client: PersistentClient) -> None:
        super().__init__(kubelet.node_name, client, kubelet.clock)
        self.kubelet = kubelet
        self._is_waiting = False

    def images_changed(self) -> None:
        """Schedule a report of the image list."""
        if not self._is_waiting:
            self._is_waiting = True
            kernel = self.kubelet.kernel
            kernel.call_later(_UPDATES - kernel.now % _UPDATES, self._write_images, priority=KUBELET)

    @deferred_while_stalled
    def _write_images(self) -> None:
        self._is_waiting = False
        if not self.kubelet.is_stopped:
            images = _reported_images(self.kubelet)
            self._patch(lambda node: node.replaced(status=node.status.replaced(images=images)))


_LEASE_SECONDS = 40
_RETRY = SECOND


class Heartbeats:
    """Node leases. A node without one counts as healthy. The latest write is retried until it succeeds."""

    def __init__(self, client: Client, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        self._pending: dict[str, bool] = {}
        """Whether the node is reachable, for each pending lease write."""

    def report(self, name: str, *, is_reachable: bool) -> None:
        """Resume the node's heartbeats or, if it is unreachable, renew its lease for the last time."""
        is_writing = name in self._pending
        self._pending[name] = is_reachable
        if not is_writing:
            self._write(name)

    def _write(self, name: str) -> None:
        is_reachable = self._pending[name]

        def written(result: object, error: ApiError | None) -> None:
            if error is not None and error.is_temporary:
                self._client.api.kernel.call_later(_RETRY, self._write, name)
            elif self._pending[name] != is_reachable:
                self._write(name)
            else:
                del self._pending[name]

        if is_reachable:
            self._client.delete(Lease, NODE_LEASES, name, written)
            return
        now = self._clock.micro_timestamp()
        spec = LeaseSpec(holder_identity=name, lease_duration_seconds=_LEASE_SECONDS, renew_time=now)
        self._client.create(Lease(metadata=ObjectMeta(name=name, namespace=NODE_LEASES), spec=spec), written)


def _reported_images(kubelet: KubeletContext) -> tuple[ContainerImage, ...]:
    """Return the node's largest images, in descending order of size."""
    images = sorted(kubelet.runtime.list_images(), key=lambda image: -image.size)
    return tuple(ContainerImage(names=(image.name,), size_bytes=image.size) for image in images[:_MAX_IMAGES])
