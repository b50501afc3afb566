"""Set up new namespaces, and empty terminating ones, pods first (pkg/controller/namespace)."""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

from ksched.cluster.apiserver.deletion import BACKGROUND
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.pods import is_finished
from ksched.cluster.controllers.common.workqueue import Steps, WorkQueue, call, checked, if_found
from ksched.objects.core.configuration import ConfigMap, ServiceAccount
from ksched.objects.core.namespace import Namespace
from ksched.objects.core.pod import Pod
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import Kind
from ksched.objects.machinery.meta import Condition, KubeObject, ObjectMeta, set_condition
from ksched.sim.kernel import MINUTE, SECOND

FINALIZER = "kubernetes"
GRACE = 5 * SECOND
"""Delay before a sync, during which other API servers may still create objects."""
FOR_FINALIZERS = 15
"""Seconds that finalizers are expected to take."""

_WHEN_DONE = {
    "NamespaceDeletionDiscoveryFailure": ("ResourcesDiscovered", "All resources successfully discovered"),
    "NamespaceDeletionGroupVersionParsingFailure": ("ParsedGroupVersions", "All legacy kube types successfully parsed"),
    "NamespaceDeletionContentFailure": (
        "ContentDeleted",
        "All content successfully deleted, may be waiting on finalization",
    ),
    "NamespaceContentRemaining": ("ContentRemoved", "All content successfully removed"),
    "NamespaceFinalizersRemaining": ("ContentRemoved", "All content successfully removed"),
}
"""Reason and message of the conditions that report no trouble, by type."""


class _Left(NamedTuple):
    """The objects and finalizers that remain after a deletion, with an estimate in seconds."""

    objects: int
    finalizers: Counter[str]
    seconds: int


class NamespaceController:
    """Keys are names of namespaces that are being deleted."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._client = context.client
        self._clock = context.clock
        config = context.config.model_copy(update={"max_delay": MINUTE})
        self.queue = WorkQueue(context.kernel, self.sync, config, workers=10)
        context.informer(Namespace).follow(self._changed)

    def _changed(self, namespace: Namespace) -> None:
        if namespace.metadata.deletion_timestamp is not None:
            self.queue.add_after(namespace.name, GRACE)

    def sync(self, name: str) -> Steps:
        """Delete the namespace's content, then finalize it."""
        namespace = yield from if_found(self._client.get, Namespace, None, name)
        if namespace is None:
            return
        if namespace.metadata.deletion_timestamp is None or not namespace.spec.finalizers:
            return
        if namespace.status.phase != "Terminating":
            namespace = yield from self._write_status(namespace, phase="Terminating")
        seconds = yield from self._empty(namespace)
        if seconds:
            self.queue.add_after(name, (seconds // 2 + 1) * SECOND)
            return
        yield from if_found(self._client.patch, Namespace, None, name, _finalized, subresource="finalize")

    def _empty(self, namespace: Namespace) -> Any:
        """Delete pods, then all other objects. Return the estimated seconds remaining."""
        pods = yield from self._delete_all(DECLARED[Pod], namespace)
        if pods.objects:
            yield from self._report(namespace, {})
            return pods.seconds
        left: dict[str, _Left] = {}
        for kind in self._context.kinds():
            if kind.model.NAMESPACED and kind.model is not Pod:
                remaining = yield from self._delete_all(kind, namespace)
                if remaining.objects:
                    group = kind.model.API_VERSION.rpartition("/")[0]
                    left[f"{kind.model.PLURAL}.{group}"] = remaining
        yield from self._report(namespace, left)
        return max((remaining.seconds for remaining in left.values()), default=0)

    def _delete_all(self, kind: Kind[Any], namespace: Namespace) -> Any:
        """Delete every object of a kind and return the remainder."""
        existing = yield from self._list(kind, namespace.name)
        if not existing:
            return _Left(0, Counter(), 0)
        seconds = self._grace(existing, namespace) if kind.model is Pod else 0
        answers = yield [
            call(self._client.delete, kind.model, namespace.name, obj.name, propagation=BACKGROUND) for obj in existing
        ]
        for _, error in answers:
            if error is not None and not error.is_not_found:
                raise error
        left = yield from self._list(kind, namespace.name)
        finalizers = Counter(finalizer for obj in left for finalizer in obj.metadata.finalizers)
        return _Left(len(left), finalizers, seconds or (FOR_FINALIZERS if left else 0))

    def _grace(self, pods: list[Pod], namespace: Namespace) -> int:
        """Return the pods' grace period in seconds, or 0 if it has elapsed since the namespace's deletion."""
        seconds = [pod.spec.termination_grace_period_seconds or 0 for pod in pods if not is_finished(pod)]
        since = self._clock.parse(namespace.metadata.deletion_timestamp or "")
        longest = max(seconds, default=0)
        return longest if self._clock.kernel.now < since + longest * SECOND else 0

    def _list(self, kind: Kind[Any], namespace: str) -> Any:
        found = yield from checked(self._client.list, kind.model, namespace=namespace)
        return found.items

    def _report(self, namespace: Namespace, left: dict[str, _Left]) -> Any:
        """Report remaining content in the namespace's conditions."""
        trouble = {}
        if left:
            objects = ", ".join(f"{name} has {some.objects} resource instances" for name, some in sorted(left.items()))
            trouble["NamespaceContentRemaining"] = ("SomeResourcesRemain", f"Some resources are remaining: {objects}")
        finalizers = sum((some.finalizers for some in left.values()), Counter())
        if finalizers:
            names = ", ".join(f"{name} in {count} resource instances" for name, count in sorted(finalizers.items()))
            message = f"Some finalizers are remaining: {names}"
            trouble["NamespaceFinalizersRemaining"] = ("SomeFinalizerRemain", message)
        conditions, now = namespace.status.conditions, self._clock.timestamp()
        for kind, (reason, message) in (_WHEN_DONE | trouble).items():
            new = Condition(type=kind, status=str(kind in trouble), reason=reason, message=message)
            conditions = set_condition(conditions, new, now)
        if conditions != namespace.status.conditions:
            yield from self._write_status(namespace, conditions=conditions)

    def _write_status(self, namespace: Namespace, **changes: Any) -> Any:
        def change(current: Namespace) -> Namespace:
            return current.replaced(status=current.status.replaced(**changes))

        return (yield from checked(self._client.patch, Namespace, None, namespace.name, change, subresource="status"))


def _finalized(namespace: Namespace) -> Namespace:
    kept = tuple(name for name in namespace.spec.finalizers if name != FINALIZER)
    return namespace.replaced(spec=namespace.spec.replaced(finalizers=kept))


ROOT_CERTIFICATE = "kube-root-ca.crt"
_ABOUT = (
    "Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as the "
    "internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of Kubernetes "
    "clusters."
)


class ServiceAccountController(Controller):
    """Creator of each namespace's ``default`` service account and root certificate. Keys are namespace names.

    Upstream: pkg/controller/serviceaccount and pkg/controller/certificates/rootcacertpublisher.
    """

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._namespaces = context.informer(Namespace)
        self._accounts = context.informer(ServiceAccount)
        self._maps = context.informer(ConfigMap)
        self._namespaces.follow(self._changed)
        self._accounts.add_handler(on_delete=self._gone)
        self._maps.add_handler(on_delete=self._gone)

    def _changed(self, namespace: Namespace) -> None:
        self.queue.add(namespace.name)

    def _gone(self, obj: KubeObject) -> None:
        if obj.name in ("default", ROOT_CERTIFICATE):
            self.queue.add(obj.namespace)

    def sync(self, name: str) -> Steps:
        """Create the missing objects, unless the namespace is terminating."""
        namespace = self._namespaces.get(None, name)
        if namespace is None or namespace.status.phase != "Active":
            return
        wanted: list[KubeObject] = []
        if self._accounts.get(name, "default") is None:
            wanted.append(ServiceAccount(metadata=ObjectMeta(name="default", namespace=name)))
        if self._maps.get(name, ROOT_CERTIFICATE) is None:
            about = {"kubernetes.io/description": _ABOUT}
            metadata = ObjectMeta(name=ROOT_CERTIFICATE, namespace=name, annotations=about)
            wanted.append(ConfigMap(metadata=metadata, data={"ca.crt": ""}))
        for obj in wanted:
            _, error = yield call(self._client.create, obj)
            # 403: the namespace is terminating.
            if error is not None and not error.is_already_exists and error.code not in (403, 404):
                raise error
