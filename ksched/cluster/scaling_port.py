"""All that autoscalers, the descheduler and a trace's node changes ask of a cluster."""

from __future__ import annotations

from collections.abc import Callable

from ksched.cluster.apiserver.client import Client, PersistentClient
from ksched.cluster.apiserver.errors import Then
from ksched.cluster.apiserver.framework_objects import start_informers
from ksched.cluster.scheduler.port import Handlers
from ksched.framework.listers import Listers
from ksched.objects import KubeObject, Node, Pod, PodDisruptionBudget
from ksched.tables import Namespaces


class ScalingPort:
    """A connection to the api-server. The direct path replaces the methods for pods.

    Attributes:
        objects: Writes nodes and other objects that are not pods, and retries during an outage.
    """

    def __init__(self, client: Client) -> None:
        self.kernel = client.api.kernel
        self.objects = PersistentClient(client)
        self._client = client

    def watch_kind(self, kind: type[KubeObject], handlers: Handlers) -> None:
        """Subscribe to the objects of a kind other than pods."""
        self._client.informer(kind, **handlers._asdict())

    def watch_objects(self, objects: Listers, namespaces: Namespaces, on_change: Callable[[], object]) -> None:
        """Keep what a scheduler's plugins read current, apart from nodes and pods."""
        start_informers(self._client, objects, namespaces, lambda event, old, new: on_change())

        def budget_changed(*budgets: PodDisruptionBudget) -> None:
            on_change()

        # A budget raises no event in a scheduler, but its change can free a node.
        self._client.informer(PodDisruptionBudget, on_update=budget_changed, on_delete=budget_changed)

    def change_node(self, name: str, change: Callable[[Node], Node], *, retries: bool = True) -> None:
        """Patch a node."""
        writer = self.objects if retries else self._client
        writer.patch(Node, None, name, change)

    # -- pods -----------------------------------------------------------------------------------------------

    def watch_pods(self, handlers: Handlers) -> None:
        """Subscribe to all pods."""
        self._client.informer(Pod, **handlers._asdict())

    def require_finished_pods(self) -> None:
        """Announce that a decision depends on the pods that have finished and are not yet deleted."""

    def evict(self, pod: Pod, then: Then | None = None, *, grace_seconds: int | None = None) -> None:
        """Delete a pod if its disruption budget allows it."""
        self._client.evict(pod.namespace, pod.name, then, uid=pod.metadata.uid, grace_seconds=grace_seconds)

    def delete(self, pod: Pod, grace_seconds: int) -> None:
        """Delete a pod whatever its budget."""
        self._client.delete(Pod, pod.namespace, pod.name, uid=pod.metadata.uid, grace_seconds=grace_seconds)

    def force_delete(self, pod: Pod) -> None:
        """Remove a pod at once, so that its Job counts no failure."""
        uid = pod.metadata.uid
        if pod.metadata.finalizers:
            self.objects.patch(Pod, pod.namespace, pod.name, _without_finalizers, uid=uid)
        self.objects.delete(Pod, pod.namespace, pod.name, uid=uid, grace_seconds=0)


def _without_finalizers(pod: Pod) -> Pod:
    return pod.replaced(metadata=pod.metadata.replaced(finalizers=()))
