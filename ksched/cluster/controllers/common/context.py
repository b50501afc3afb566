"""What all controllers share: the client, informers, indexes of their objects, and the event recorder."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from itertools import count
from typing import Any, NamedTuple, cast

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
from ksched.objects.machinery.selectors import LabelSelectorMatcher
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


Label = tuple[str, str]
OnChange = Callable[[Pod | None, Pod | None, Sequence[str], Sequence[str]], object]
"""Called with the pod before and after (None: absent), and the names of the objects selecting it before and after."""


class _Selector(NamedTuple):
    """An object's selector with its ``pods`` by UID. ``number`` orders the objects by when they became known."""

    matcher: LabelSelectorMatcher
    pods: dict[str, Pod]
    number: int


class SelectedPods:
    """Pods by namespace and name of the objects that select them. Pods are watched from the first such object on."""

    def __init__(self, context: Context, on_change: OnChange) -> None:
        self._context = context
        self._on_change = on_change
        self._selectors: dict[str, dict[str, _Selector]] = {}
        self._numbers = count()
        self._by_anchor: dict[tuple[str, Label | None], set[str]] = {}
        """The objects by their namespace, and a label that all their pods have."""
        self._by_label: dict[tuple[str, str], dict[str | None, list[Pod]]] = {}
        """For a namespace and a label's key, the pods by its value, until a pod changes."""
        self._matched: dict[str, tuple[Mapping[str, str], list[str]]] = {}
        """By UID, a pod's labels and the objects that select it, until a selector changes."""
        self._watches = False

    def select(self, namespace: str, name: str, matcher: LabelSelectorMatcher) -> None:
        """Add or replace an object's selector."""
        if not self._watches:
            self._watches = True
            self._context.informer(Pod).add_handler(
                lambda pod: self._changed(None, pod), self._changed, lambda pod: self._changed(pod, None)
            )
        pods = self._pods_with(namespace, matcher.anchor)
        found = {pod.metadata.uid or "": pod for pod in pods if matcher.matches(pod.metadata.labels)}
        selectors = self._selectors.setdefault(namespace, {})
        earlier = selectors.get(name)
        if earlier is not None:
            self._by_anchor[namespace, earlier.matcher.anchor].remove(name)
        selectors[name] = _Selector(matcher, found, next(self._numbers) if earlier is None else earlier.number)
        self._matched.clear()
        self._by_anchor.setdefault((namespace, matcher.anchor), set()).add(name)

    def _pods_with(self, namespace: str, label: Label | None) -> list[Pod]:
        """List the pods of a namespace that have a label, or all of them."""
        key, value = label or ("", None)
        if (namespace, key) not in self._by_label:
            by_value = self._by_label[namespace, key] = {}
            for pod in self._context.informer(Pod).store.values():
                if pod.namespace == namespace:
                    by_value.setdefault(pod.metadata.labels.get(key), []).append(pod)
        return self._by_label[namespace, key].get(value, [])

    def _selecting(self, pod: Pod) -> list[str]:
        """Name the objects that select a pod."""
        selectors = self._selectors.get(pod.namespace, {})
        labels = pod.metadata.labels
        names = [name for label in (None, *labels.items()) for name in self._by_anchor.get((pod.namespace, label), ())]
        names.sort(key=lambda name: selectors[name].number)
        return [name for name in names if selectors[name].matcher.matches(labels)]

    def forget(self, namespace: str, name: str) -> None:
        """Remove an object's selector."""
        if selector := self._selectors.get(namespace, {}).pop(name, None):
            self._by_anchor[namespace, selector.matcher.anchor].remove(name)
        self._matched.clear()

    def of(self, namespace: str, name: str) -> list[Pod]:
        """Return the pods an object selects, in the order they became known."""
        selector = self._selectors.get(namespace, {}).get(name)
        return [] if selector is None else list(selector.pods.values())

    def _changed(self, old: Pod | None, new: Pod | None) -> None:
        pod = new or old
        assert pod is not None
        self._by_label.clear()
        uid = pod.metadata.uid or ""
        selectors = self._selectors.get(pod.namespace, {})
        labels, before = self._matched.pop(uid, (None, None))
        if before is None:
            # The labels of a deleted pod may have changed with its last write.
            names = list(selectors) if new is None else self._selecting(old or new)
            before = [name for name in names if uid in selectors[name].pods]
        after = []
        if new is not None:
            after = before
            if labels != new.metadata.labels:
                after = self._selecting(new)
            self._matched[uid] = new.metadata.labels, after
        for name in before:
            if name not in after:
                del selectors[name].pods[uid]
        for name in after:
            selectors[name].pods[uid] = pod
        self._on_change(old, new, before, after)
