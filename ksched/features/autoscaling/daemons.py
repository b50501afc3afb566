"""The DaemonSet pods that a node is expected to run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from ksched.cluster.apiserver.client import Client
from ksched.cluster.controllers.apps.daemon_pods import Placement, is_updated, unpinned_pod
from ksched.objects import default
from ksched.objects.apis.apps import DaemonSet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod


@dataclass(slots=True)
class _Daemon:
    daemon_set: DaemonSet
    placement: Placement
    pod: Pod
    is_admitted: bool = False
    """Whether ``pod`` has the spec of a real pod."""


class Daemons:
    """Watches DaemonSets. ``version`` increases whenever :meth:`on` may give another result."""

    def __init__(self, client: Client, on_change: Callable[[], object]) -> None:
        self.version = 0
        self._on_change = on_change
        self._by_uid: dict[str | None, _Daemon] = {}
        client.informer(DaemonSet, on_add=self._put, on_update=lambda old, new: self._put(new), on_delete=self._remove)

    def __bool__(self) -> bool:
        return bool(self._by_uid)

    def on(self, node: Node) -> list[Pod]:
        """Return one pod of each DaemonSet whose selector, affinity and tolerations admit the node."""
        return [daemon.pod for daemon in self._by_uid.values() if daemon.placement.on(node)[0]]

    def observe(self, pod: Pod) -> None:
        """Prefer a real pod's spec to the template, because admission may add requests (LimitRange, RuntimeClass)."""
        owner = pod.metadata.controller
        daemon = None if owner is None else self._by_uid.get(owner.uid)
        if daemon is not None and not daemon.is_admitted and is_updated(daemon.daemon_set, pod, ""):
            spec = pod.spec.replaced(affinity=daemon.pod.spec.affinity, node_name=None)
            daemon.pod, daemon.is_admitted = daemon.pod.replaced(spec=spec), True
            self.version += 1

    def _put(self, daemon_set: DaemonSet) -> None:
        known = self._by_uid.get(daemon_set.metadata.uid)
        if daemon_set.metadata.deletion_timestamp is not None:
            self._remove(daemon_set)
        elif known is None or known.daemon_set.spec.template != daemon_set.spec.template:
            pod = unpinned_pod(daemon_set, "")
            meta = pod.metadata.replaced(name=daemon_set.name, namespace=daemon_set.namespace)
            pod = default(pod.replaced(metadata=meta))
            self._by_uid[daemon_set.metadata.uid] = _Daemon(daemon_set, Placement(daemon_set), pod)
            self._changed()

    def _remove(self, daemon_set: DaemonSet) -> None:
        if self._by_uid.pop(daemon_set.metadata.uid, None) is not None:
            self._changed()

    def _changed(self) -> None:
        self.version += 1
        self._on_change()
