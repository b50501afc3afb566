"""What all controllers share: the client, informers, indexes of their objects, and the event recorder."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from typing import Any, cast

from ksched.cluster.apiserver.client import Client, RateLimitedClient, TokenBucket
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.clock import Clock
from ksched.cluster.controllers.common.events import NORMAL, QueuedRecorder, Recorder
from ksched.cluster.controllers.common.pods import Dependents
from ksched.cluster.controllers.common.workqueue import Backoff, Steps, WorkQueue, checked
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

    def with_own_client(self, qps_factor: int = 1, burst_factor: int = 1) -> Context:
        """Return the context of one controller: the informers are shared, but the client's rate limit is its own."""
        limit = self.config.client
        if limit is None:
            return self
        own = copy(self)
        bucket = TokenBucket(limit.qps * qps_factor, limit.burst * burst_factor)
        own.client = cast(Client, RateLimitedClient(self.client, self.kernel, bucket))
        own.events = QueuedRecorder(own.client, self.clock, stores=self.is_full_control_plane)
        return own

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

    def __init__(self, context: Context, workers: int | None = None, backoff: Backoff | None = None) -> None:
        self._context = context
        self._kernel = context.kernel
        self._clock = context.clock
        self._client = context.client
        self.queue = WorkQueue(context.kernel, self.sync, context.config, workers, backoff)

    def sync(self, key: Any, /) -> Steps:
        """Bring the object of ``key`` to its desired state."""
        raise NotImplementedError

    def _enqueue(self, obj: Any, /) -> None:
        self.queue.add(obj.key)

    def _record(self, about: KubeObject | ObjectReference, reason: str, message: str, kind: str = NORMAL) -> None:
        self._context.events.record(self.COMPONENT, about, reason, message, kind)


Selects = Callable[[Mapping[str, str]], bool]
OnChange = Callable[[Pod | None, Pod | None, Sequence[str], Sequence[str]], object]
"""Called with the pod before and after (None: absent), and the names of the objects selecting it before and after."""


class SelectedPods:
    """Pods by namespace and name of the objects that select them. Pods are watched from the first such object on."""

    def __init__(self, context: Context, on_change: OnChange) -> None:
        self._context = context
        self._on_change = on_change
        self._selectors: dict[str, dict[str, tuple[Selects, dict[str, Pod]]]] = {}
        self._matched: dict[str, tuple[Mapping[str, str], list[str]]] = {}
        """By UID, a pod's labels and the objects that select it, until a selector changes."""
        self._watches = False

    def select(self, namespace: str, name: str, selects: Selects) -> None:
        """Add or replace an object's selector."""
        if not self._watches:
            self._watches = True
            self._context.informer(Pod).add_handler(
                lambda pod: self._changed(None, pod), self._changed, lambda pod: self._changed(pod, None)
            )
        pods = [pod for pod in self._context.informer(Pod).store.values() if pod.namespace == namespace]
        found = {pod.metadata.uid or "": pod for pod in pods if selects(pod.metadata.labels)}
        self._selectors.setdefault(namespace, {})[name] = (selects, found)
        self._matched.clear()

    def forget(self, namespace: str, name: str) -> None:
        """Remove an object's selector."""
        self._selectors.get(namespace, {}).pop(name, None)
        self._matched.clear()

    def of(self, namespace: str, name: str) -> list[Pod]:
        """Return the pods an object selects, in the order they became known."""
        _, pods = self._selectors.get(namespace, {}).get(name, (None, {}))
        return list(pods.values())

    def _changed(self, old: Pod | None, new: Pod | None) -> None:
        pod = new or old
        assert pod is not None
        uid = pod.metadata.uid or ""
        selectors = self._selectors.get(pod.namespace, {})
        labels, before = self._matched.pop(uid, (None, None))
        if before is None:
            before = [name for name, (_, pods) in selectors.items() if uid in pods]
        after = []
        if new is not None:
            after = before
            if labels != new.metadata.labels:
                after = [name for name, (selects, _) in selectors.items() if selects(new.metadata.labels)]
            self._matched[uid] = new.metadata.labels, after
        for name in before:
            if name not in after:
                del selectors[name][1][uid]
        for name in after:
            selectors[name][1][uid] = pod
        self._on_change(old, new, before, after)
