"""The client, informers and event recorder that all controllers share."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.common.events import NORMAL, Recorder
from ksched.cluster.controllers.common.pods import Dependents
from ksched.cluster.controllers.common.workqueue import Steps, WorkQueue, checked
from ksched.cluster.controllers.config import ControllersConfig
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import KubeObject, ObjectReference
from ksched.sim.kernel import Kernel


class Context:
    """Shared controller dependencies. Informers start on first use.

    ``is_full_control_plane`` is false in trace runs, where kubelets do not report node status.
    """

    def __init__(self, kernel: Kernel, clock: Clock, client: Client, config: ControllersConfig) -> None:
        self.kernel = kernel
        self.clock = clock
        self.client = client
        self.config = config
        self.is_full_control_plane = client.api.config.admission == "strict"
        self.events = Recorder(client, clock, enabled=self.is_full_control_plane)
        self._informers: dict[str, Informer[Any]] = {}
        self._dependents: dict[str, Dependents] = {}

    def informer(self, cls: type[KubeObject]) -> Informer[Any]:
        """Return the shared informer of a kind."""
        informer = self._informers.get(cls.KIND)
        if informer is None:
            informer = self._informers[cls.KIND] = self.client.informer(cls)
        return informer

    def dependents(self, cls: type[KubeObject]) -> Dependents:
        """Return the shared index of a kind by controller."""
        index = self._dependents.get(cls.KIND)
        if index is None:
            index = self._dependents[cls.KIND] = Dependents(self.informer(cls))
        return index

    def manages(self, node: Node) -> bool:
        """Return whether controllers manage the node's taints, labels and annotations."""
        return self.is_full_control_plane or any(condition.type == "Ready" for condition in node.status.conditions)

    def kinds(self) -> list[Kind[Any]]:
        """Serve and return all stored built-in kinds."""
        found = [kind for kind in list(DECLARED.values()) if kind.stored and kind.is_built_in]
        for kind in found:
            self.client.api.serve(kind)
        return found

    def pods_on(self, node: str) -> Any:
        """List the pods bound to a node, as a sync step."""
        found = yield from checked(self.client.list, Pod, field_selector=f"spec.nodeName={node}", cached=True)
        return found.items


class Controller:
    """Syncs the keys in ``queue`` and records events as ``COMPONENT``."""

    COMPONENT = ""

    def __init__(self, context: Context, workers: int | None = None) -> None:
        self._context = context
        self._kernel = context.kernel
        self._clock = context.clock
        self._client = context.client
        self.queue = WorkQueue(context.kernel, self.sync, context.config, workers)

    def sync(self, key: Any, /) -> Steps:
        """Bring the object of ``key`` to its desired state."""
        raise NotImplementedError

    def _enqueue(self, obj: Any, /) -> None:
        self.queue.add(obj.key)

    def _record(self, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL) -> None:
        self._context.events.record(self.COMPONENT, about, reason, message, kind)
