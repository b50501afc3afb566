"""An index of pods by the objects that select them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from ksched.cluster.controllers.common.context import Context
from ksched.objects.core.pod import Pod

Selects = Callable[[Mapping[str, str]], bool]
OnChange = Callable[[Pod | None, Pod | None, Sequence[str], Sequence[str]], object]
"""Called with the pod before and after (None: absent), and the names of the objects selecting it before and after."""


class SelectedPods:
    """Pods by namespace and name of the objects that select them. Pods are watched from the first such object on."""

    def __init__(self, context: Context, on_change: OnChange) -> None:
        self._context = context
        self._on_change = on_change
        self._selectors: dict[str, dict[str, tuple[Selects, dict[str, Pod]]]] = {}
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

    def forget(self, namespace: str, name: str) -> None:
        """Remove an object's selector."""
        self._selectors.get(namespace, {}).pop(name, None)

    def of(self, namespace: str, name: str) -> list[Pod]:
        """Return the pods an object selects, in the order they became known."""
        _, pods = self._selectors.get(namespace, {}).get(name, (None, {}))
        return list(pods.values())

    def _changed(self, old: Pod | None, new: Pod | None) -> None:
        pod = new or old
        assert pod is not None
        uid = pod.metadata.uid or ""
        before, after = [], []
        for name, (selects, pods) in self._selectors.get(pod.namespace, {}).items():
            if uid in pods:
                before.append(name)
            if new is not None and selects(new.metadata.labels):
                pods[uid] = new
                after.append(name)
            else:
                pods.pop(uid, None)
        self._on_change(old, new, before, after)
